package change_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/applycmd"
	"github.com/castor-mq/castor/app/cli/clustercmd"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/app/console"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// never is a number of requests that no tool reaches.
const never = 1 << 30

var root = auth.Credentials{AccessKey: "root", SecretKey: "root-secret"}

// fixture is a protected cluster with the broker groups a and b.
type fixture struct {
	*testcluster.Cluster
	t       *testing.T
	user    testcluster.Client // It signs as root.
	signer  auth.Credentials   // Those of the tools.
	admin   *adminclient.Client
	masters []adminclient.Broker
	dir     string
	// name replaces NAME in all commands. Each attempt at a change has its own.
	name     string
	attempts int
}

func start(t *testing.T) *fixture { return startWith(t, testcluster.Options{}) }

// startWith can give the servers a cluster secret, which the tools lack. A simulated network has no such
// secret, so that needs real time.
func startWith(t *testing.T, o testcluster.Options) *fixture {
	o.Keys = testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser":               `{"username":"root","password":"root-secret"}`,
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"inner-secret"}`,
	}
	c := testcluster.Start(t, o)
	f := &fixture{Cluster: c, t: t, signer: root, user: c.As(root.AccessKey, root.SecretKey), dir: t.TempDir()}
	for _, name := range []string{"a", "b"} {
		server := f.AddBroker(testcluster.Keys{"brokerName": name})
		f.AwaitRoute(name)
		f.masters = append(f.masters, adminclient.Broker{Name: name, Addr: server.Addr})
	}
	f.admin = adminclient.New(adminclient.Config{
		NameServers: []string{f.Names}, Transport: f.Transport, Credentials: root,
	})
	check.NoError(t, os.WriteFile(filepath.Join(f.dir, "password"), []byte("secret-1"), 0o600))
	return f
}

// mortal is the network of a tool that is killed when it has sent some requests that are no reads.
// A kill before a read would leave the same state as one before the next other request.
type mortal struct {
	netw.Network
	left atomic.Int64
	kill func()
}

func (m *mortal) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := netw.Dial(ctx, m.Network, addr)
	if err != nil {
		return nil, err
	}
	return &mortalConn{conn, m}, nil
}

type mortalConn struct {
	net.Conn
	tool *mortal
}

// reads matches the names of the requests that only read.
var reads = regexp.MustCompile(`^(AUTH_)?(GET|LIST|QUERY|SEARCH|PULL|VIEW)_`)

// Write takes whole frames.
func (c *mortalConn) Write(frames []byte) (written int, _ error) {
	for written < len(frames) {
		end := written + 4 + int(binary.BigEndian.Uint32(frames[written:]))
		var request remoting.Command
		if err := request.Parse(frames[written+4 : end]); err != nil {
			return written, err
		}
		if !reads.MatchString(code.Request(request.Code).String()) && c.tool.left.Add(-1) < 0 {
			c.tool.kill()
			return written, errors.New("the tool was killed")
		}
		if _, err := c.Conn.Write(frames[written:end]); err != nil {
			return written, err
		}
		written = end
	}
	return written, nil
}

// result is the outcome of one run of a tool.
type result struct {
	ok, killed bool
	output     string
}

// run runs a command, whose first word names its tool, and lets it send some changes. The rest of
// the command is the arguments, a file for apply, or a path and a form for the console.
func (f *fixture) run(command string, requests int64) result {
	ctx, kill := context.WithCancel(f.t.Context())
	defer kill()
	network := &mortal{Network: f.Net, kill: kill}
	network.left.Store(requests)
	variables := map[string]string{
		"NAMESRV_ADDR": f.Names, "ROCKETMQ_HOME": f.dir, "TZ": "UTC",
		"ROCKETMQ_ACCESS_KEY": f.signer.AccessKey, "ROCKETMQ_SECRET_KEY": f.signer.SecretKey,
	}
	var out strings.Builder
	getenv := func(name string) string { return variables[name] }
	env := cli.Env{Getenv: getenv, Stdout: &out, Stderr: &out, Net: network}
	command = strings.NewReplacer("NAME", f.name, "DIR", f.dir).Replace(command)
	tool, rest, _ := strings.Cut(command, " ")
	var ok bool
	switch tool {
	case "castor":
		program := &cli.Command{Name: "castor", Sub: clustercmd.Commands(env)}
		ok = program.Main(ctx, strings.Fields(rest), &out, &out) == 0
	case "mqadmin":
		ok = mqadmin.MainIn(ctx, env, strings.Fields(rest)) == 0
	case "apply":
		text, prunes := strings.CutPrefix(rest, "-prune ")
		path := filepath.Join(f.dir, "cluster.yaml")
		check.NoError(f.t, os.WriteFile(path, []byte(text), 0o600))
		err := applycmd.ApplyCommand(env).Run(ctx, []string{"-yes", fmt.Sprint("-prune=", prunes), "-f", path})
		fmt.Fprint(&out, err)
		ok = err == nil
	case "console":
		ok = f.post(ctx, env, rest)
	}
	killed := ctx.Err() != nil
	f.settle() // The broker groups and the name server learn of the change.
	return result{ok, killed, out.String()}
}

// settle lets background work end. A test in real time must not depend on any.
func (f *fixture) settle() {
	if simnet.Of(f.t) != nil {
		time.Sleep(time.Second)
	}
}

// signing spares the console a login.
type signing struct {
	adminclient.Transport
	user auth.Credentials
}

func (s signing) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	return s.Transport.Call(ctx, addr, rc, s.user.Sign(h, data), data)
}

// post sends a confirmed form to a new console.
func (f *fixture) post(ctx context.Context, env cli.Env, pathAndForm string) bool {
	client, closeAll, err := env.Connect("")
	check.NoError(f.t, err)
	defer closeAll()
	client.Transport = signing{client.Transport, f.signer}
	web := check.Must(console.New(console.Config{Admin: client.Config, Listen: "127.0.0.1:0", Log: zap.NewNop()}))
	path, form, _ := strings.Cut(pathAndForm, " ")
	req := httptest.NewRequestWithContext(ctx, "POST", web.URL()+path, strings.NewReader(form+"&confirmed=yes"))
	req.Header.Set("Origin", web.URL())
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response := httptest.NewRecorder()
	web.Handler().ServeHTTP(response, req)
	fmt.Fprint(env.Stdout, response.Body)
	f.settle() // A resend goes on after its page.
	ended, end := context.WithCancel(ctx)
	end()
	check.NoError(f.t, web.Run(ended)) // It frees the port.
	return response.Code < http.StatusBadRequest
}

// must runs commands that have to succeed.
func (f *fixture) must(commands ...string) {
	f.t.Helper()
	for _, command := range commands {
		if r := f.run(command, never); !r.ok {
			f.t.Fatalf("%s has failed: %s", command, r.output)
		}
	}
}

// useTopic creates a topic and a consumer group. On each broker group, that has consumed one of two
// messages, and has given up the other.
func (f *fixture) useTopic() {
	f.must("mqadmin updateTopic -c DefaultCluster -t NAME -r 1 -w 1", "castor consumer create NAME")
	for _, b := range f.masters {
		f.user.OK(b.Addr, code.SendMessage, testcluster.Send(f.name, 0, message.PropUniqueKey, "1"+b.Name), []byte("x"))
		reply := f.user.OK(b.Addr, code.SendMessage, testcluster.Send(f.name, 0, message.PropUniqueKey, "2"+b.Name),
			[]byte("y"))
		id, _ := reply.Ext("msgId")
		_, position, err := message.ParseID(id)
		check.NoError(f.t, err)
		f.user.OK(b.Addr, code.UpdateConsumerOffset, testcluster.Commit(f.name, f.name, 0, 1), nil)
		f.user.OK(b.Addr, code.UpdateAndCreateTopic, testcluster.NewTopic(message.RetryPrefix+f.name, 1), nil)
		f.user.OK(b.Addr, code.UpdateConsumerOffset, testcluster.Commit(f.name, message.RetryPrefix+f.name, 0, 0), nil)
		giveUp := &header.ConsumerSendMsgBackRequest{Group: f.name, Offset: position, DelayLevel: -1}
		f.user.OK(b.Addr, code.ConsumerSendMsgBack, giveUp, nil)
	}
	time.Sleep(time.Second)
}

// state returns sorted lines about all that the cluster has under the present name.
func (f *fixture) state() (lines []string) {
	ctx := f.t.Context()
	add := func(format string, args ...any) {
		if line := fmt.Sprintf(format, args...); strings.Contains(line, f.name) {
			lines = append(lines, strings.ReplaceAll(line, f.name, "NAME"))
		}
	}
	for _, s := range f.admin.ReadSettings(ctx, f.masters) {
		check.NoError(f.t, errors.Join(slices.Collect(maps.Values(s.Unread))...))
		for key, value := range s.Values {
			for field, text := range adminclient.Fields(value) {
				add("%s: %v: %s %s", s.Name, key, field, text)
			}
		}
		for subscription, offsets := range s.Offsets {
			for queue, offset := range offsets {
				add("%s: offset in %s/%d of %s: %d", s.Name, subscription.Topic, queue, subscription.Group, offset)
			}
		}
		for _, prefix := range []string{"", message.RetryPrefix, message.DLQPrefix} {
			used := check.Must(f.admin.TopicUsage(ctx, []adminclient.Broker{s.Broker}, prefix+f.name))
			for topic, u := range used {
				if prefix == message.RetryPrefix && u.Messages > 0 { // An interrupted resend may repeat one.
					add("%s: %s has messages", s.Name, topic)
				} else if rocketmq.IsGroupTopic(topic) || u.Messages > 0 {
					add("%s: %s has %d messages", s.Name, topic, u.Messages)
				}
			}
		}
		if open := check.Must(f.admin.DeadLetterCounts(ctx, s.Addr, f.name))[f.name].Open; open > 0 {
			add("%s: %s%s has %d open", s.Name, message.DLQPrefix, f.name, open)
		}
		add("%s: msgTraceTopicName is %s", s.Name, check.Must(f.admin.BrokerConfig(ctx, s.Addr))["msgTraceTopicName"])
	}
	for _, topic := range check.Must(f.admin.Topics(ctx)) {
		add("the name server has %s", topic)
	}
	for topic, list := range check.Must(f.admin.KVTable(ctx, adminclient.OrderNamespace)) {
		add("the fixed list of %s is %s", topic, list)
	}
	slices.Sort(lines)
	return lines
}
