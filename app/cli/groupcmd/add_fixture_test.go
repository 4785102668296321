package groupcmd

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// growing is a cluster of single brokers, each of which is a group.
type growing struct {
	*testcluster.Cluster
	t      *testing.T
	client *adminclient.Client
	addr   map[string]string // By group.
	vars   map[string]string // The environment of the tools.
}

// rootKeys switch access control on. The tools of every test sign as this user.
var rootKeys = testcluster.Keys{
	"authenticationEnabled": "true", "authorizationEnabled": "true",
	"initAuthenticationUser": `{"username":"root","password":"root-secret"}`,
}

func startGrowing(t *testing.T, keys testcluster.Keys, groups ...string) *growing {
	return startGrowingWith(t, testcluster.Options{Keys: keys}, groups...)
}

func startGrowingWith(t *testing.T, o testcluster.Options, groups ...string) *growing {
	o.NamesKeys = testcluster.Merge(o.NamesKeys, testcluster.Keys{"orderMessageEnable": "true"})
	c := testcluster.Start(t, o)
	g := &growing{Cluster: c, t: t, addr: map[string]string{}}
	var root auth.Credentials
	if o.Keys["initAuthenticationUser"] != "" {
		root = auth.Credentials{AccessKey: "root", SecretKey: "root-secret"}
	}
	g.client = adminclient.New(adminclient.Config{
		NameServers: []string{c.Names}, Transport: c.Transport, Credentials: root, Timeout: check.Timeout,
	})
	g.vars = map[string]string{
		"ROCKETMQ_HOME": t.TempDir(), "TMPDIR": t.TempDir(), "NAMESRV_ADDR": c.Names,
		"ROCKETMQ_ACCESS_KEY": root.AccessKey, "ROCKETMQ_SECRET_KEY": root.SecretKey,
	}
	for _, name := range groups {
		g.start(name)
	}
	return g
}

// start runs the broker of a new group, and waits until it has registered its system topics.
func (g *growing) start(name string) {
	g.addr[name] = g.AddBroker(testcluster.Keys{"brokerName": name}).Addr
	g.AwaitRoute(name)
}

// env is the environment of a tool that reaches the cluster.
func (g *growing) env(answers string, stdout, stderr io.Writer) cli.Env {
	return cli.Env{
		Getenv: func(name string) string { return g.vars[name] }, Net: g.Net,
		Stdin: strings.NewReader(answers), Stdout: stdout, Stderr: stderr,
	}
}

// mqadmin runs a command, in which @NAME stands for the address of a group.
func (g *growing) mqadmin(line string) (output string, exit int) {
	args := strings.Fields(line)
	for i, word := range args {
		if name, ok := strings.CutPrefix(word, "@"); ok {
			args[i] = g.addr[name]
		}
	}
	var out strings.Builder
	exit = mqadmin.MainIn(g.t.Context(), g.env("", &out, &out), args)
	return out.String(), exit
}

func (g *growing) setUp(lines ...string) {
	g.t.Helper()
	for _, line := range lines {
		if out, exit := g.mqadmin(line); exit != 0 {
			g.t.Fatalf("%s: %s", line, out)
		}
	}
}

// watcher keeps a command's output, and runs a function before the command goes on from a line.
type watcher struct {
	strings.Builder
	on map[string]func() // By a part of the line.
}

func (w *watcher) Write(p []byte) (int, error) {
	for part, f := range w.on {
		if strings.Contains(string(p), part) {
			delete(w.on, part)
			f()
		}
	}
	return w.Builder.Write(p)
}

// watch runs `castor group add` with answers on its input, and returns its output and its error.
func (g *growing) watch(ctx context.Context, line, answers string, on map[string]func()) string {
	out := &watcher{on: on}
	args := strings.Fields("add -route-wait 1ms " + line)
	if err := runGroup(ctx, g.env(answers, out, io.Discard), args); err != nil {
		return out.String() + "failed: " + err.Error()
	}
	return out.String()
}

func (g *growing) add(line string, want ...string) string {
	g.t.Helper()
	return g.expect(g.watch(g.t.Context(), line, "", nil), want...)
}

func (g *growing) expect(output string, parts ...string) string {
	g.t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			g.t.Fatalf("want %q in:\n%s", part, output)
		}
	}
	return output
}

// settings returns those of the groups, in the order of their names.
func (g *growing) settings() []*adminclient.Settings {
	return g.client.ReadSettings(g.t.Context(), check.Must(g.client.Brokers(g.t.Context(), "")))
}

// differences returns one line for each.
func (g *growing) differences() (text string) {
	for _, d := range adminclient.Compare(g.settings()) {
		text += d.String() + "\n"
	}
	return text
}

// topic returns a topic's configuration on a group. Its name is empty if there is none.
func (g *growing) topic(group, name string) body.TopicConfig {
	c, err := g.client.TopicConfig(g.t.Context(), g.addr[group], name)
	if adminclient.Code(err) == code.TopicNotExist {
		return body.TopicConfig{}
	}
	check.NoError(g.t, err)
	return c.TopicConfig
}

// awaitSenders waits until producers are routed to exactly these groups, such as "a b".
func (g *growing) awaitSenders(topic, want string) {
	g.t.Helper()
	check.Eventually(g.t, topic+" takes sends on "+want, func() bool {
		route, err := g.client.Route(g.t.Context(), topic)
		var names []string
		for _, name := range []string{"a", "b", "c"} {
			for i := 0; err == nil && i < len(route.QueueDatas); i++ {
				if q := route.QueueDatas[i]; q.BrokerName == name && q.Perm&2 != 0 {
					names = append(names, name)
				}
			}
		}
		return err == nil && strings.Join(names, " ") == want
	})
}

func (g *growing) commit(broker, group, topic string, offset int64) {
	q := adminclient.Broker{Addr: g.addr[broker]}.Queue(topic, 0)
	check.NoError(g.t, g.client.CommitOffset(g.t.Context(), q, group, offset))
}

// runGroup runs a command line of castor group.
func runGroup(ctx context.Context, env cli.Env, args []string) error {
	group := cli.Command{Sub: Commands(env)}
	in := group.Resolve(args)
	return in.Run(ctx, in.Args)
}
