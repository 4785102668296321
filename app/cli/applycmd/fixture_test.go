package applycmd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// fixture is a protected cluster with the broker groups a and b.
type fixture struct {
	*testcluster.Cluster
	t       *testing.T
	brokers map[string]*testcluster.Server
	client  *adminclient.Client
	env     map[string]string
	dir     string
}

func start(t *testing.T, keys testcluster.Keys) *fixture {
	c := testcluster.Start(t, testcluster.Options{Keys: testcluster.Merge(testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser":               `{"username":"root","password":"root-secret"}`,
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"inner-secret"}`,
	}, keys)})
	f := &fixture{Cluster: c, t: t, brokers: map[string]*testcluster.Server{}, dir: t.TempDir()}
	f.env = map[string]string{
		"NAMESRV_ADDR": c.Names, "ROCKETMQ_HOME": f.dir, "ROCKETMQ_ACCESS_KEY": "root",
		"ROCKETMQ_SECRET_KEY": "root-secret", "PW": "first-secret",
	}
	f.client = adminclient.New(adminclient.Config{
		NameServers: []string{c.Names}, Transport: c.Transport, Timeout: check.Timeout,
		Credentials: auth.Credentials{AccessKey: "root", SecretKey: "root-secret"},
	})
	for _, name := range []string{"a", "b"} {
		f.brokers[name] = c.AddBroker(testcluster.Keys{"brokerName": name})
		c.AwaitRoute(name)
	}
	return f
}

// getenv has a password for every variable that an export names.
func (f *fixture) getenv(name string) string {
	if strings.HasPrefix(name, "CASTOR_PASSWORD_") && name != "CASTOR_PASSWORD_ROOT" &&
		name != "CASTOR_PASSWORD_INNER" {
		return f.env["PW"]
	}
	return f.env[name]
}

// run returns the output and the error of a command, in which no password may be.
func (f *fixture) run(command func(cli.Env) cli.Command, answer string, args ...string) string {
	f.t.Helper()
	var out strings.Builder
	env := cli.Env{Getenv: f.getenv, Net: f.Net, Stdin: strings.NewReader(answer), Stdout: &out, Stderr: &out}
	if err := command(env).Run(f.t.Context(), args); err != nil {
		out.WriteString("failed: " + err.Error())
	}
	if strings.Contains(out.String(), "-secret") {
		f.t.Fatalf("a password is shown:\n%s", &out)
	}
	return out.String()
}

func (f *fixture) save(name, text string) string {
	path := filepath.Join(f.dir, name)
	check.NoError(f.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// apply applies a text with -yes, and expects some parts in the output.
func (f *fixture) apply(text, flags string, want ...string) string {
	f.t.Helper()
	args := append(strings.Fields(flags), "-yes", "-f", f.save("c.yaml", text))
	return expect(f.t, f.run(ApplyCommand, "", args...), want...)
}

func (f *fixture) export(args ...string) string {
	f.t.Helper()
	return f.run(ExportCommand, "", args...)
}

func (f *fixture) send(group, topic string, queue int32) {
	h := testcluster.Send(topic, queue, "KEYS", "k")
	f.As("root", "root-secret").OK(f.brokers[group].Addr, code.SendMessage, h, []byte("x"))
}

func expect(t *testing.T, output string, parts ...string) string {
	t.Helper()
	for _, part := range parts {
		if absent, ok := strings.CutPrefix(part, "!"); strings.Contains(output, absent) == ok {
			t.Fatalf("want %q in:\n%s", part, output)
		}
	}
	return output
}

// failing is a transport that ends after some requests.
type failing struct {
	adminclient.Transport
	left atomic.Int32
}

func (f *failing) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if f.left.Add(-1) < 0 {
		return nil, errors.New("interrupted")
	}
	return f.Transport.Call(ctx, addr, rc, h, data)
}

// forgetting is a transport on which one broker acknowledges changes of topics, and does not keep them.
type forgetting struct {
	adminclient.Transport
	addr string
}

func (f forgetting) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if addr == f.addr && (rc == code.UpdateAndCreateTopicList || rc == code.UpdateAndCreateTopic) {
		rc = code.GetSystemTopicListFromBroker
	}
	return f.Transport.Call(ctx, addr, rc, h, data)
}

// interrupt makes the first requests of a plan, and reports whether there were more.
func (f *fixture) interrupt(text string, requests int32) bool {
	t := &tool{Env: cli.Env{Getenv: f.getenv, Net: f.Net, Stderr: os.Stderr}, client: f.client}
	file := decode("c.yaml", []byte(text))
	file.readPasswords(t.Env)
	p := check.Must(t.plan(f.t.Context(), file, applyOptions{prune: true}))
	cfg, transport := f.client.Config, &failing{Transport: f.client.Transport}
	transport.left.Store(requests)
	cfg.Transport = transport
	t.client = adminclient.New(cfg)
	return t.write(f.t.Context(), p) != nil
}
