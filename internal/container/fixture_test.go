package container

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/tools/admin"
	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/namesrv"
	"github.com/castor-mq/castor/remoting"
)

type keys = map[string]string

// fixture is a name server, a client and a folder of brokers' files.
type fixture struct {
	*testing.T
	dir, names string
	secretFile string
	disk       vfs.FS
	client     *adminclient.Client
}

func newFixture(t *testing.T) *fixture { return newFixtureWithSecret(t, "") }

func newFixtureWithSecret(t *testing.T, file string) *fixture {
	t.Parallel()
	f := &fixture{T: t, dir: t.TempDir(), disk: vfs.OS{}, secretFile: file}
	cfg, _, err := conf.Load[conf.Namesrv]("",
		keys{"listenPort": "0", "bindAddress": "127.0.0.1", "kvConfigPath": f.dir + "/kv", "clusterSecretFile": file}, nil)
	f.check(err)
	s, err := namesrv.New(cfg, namesrv.Options{Log: zap.NewNop(), Clock: clock.Real{}, FS: vfs.OS{}})
	f.check(err)
	f.run(s.Run)
	transport := remoting.NewClient(nil, nil)
	t.Cleanup(transport.Close)
	f.names, f.client = s.Addr().String(), adminclient.New(adminclient.Config{Transport: transport})
	return f
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) contains(got any, want ...string) {
	f.Helper()
	for _, text := range want {
		if !strings.Contains(fmt.Sprint(got), text) {
			f.Fatalf("got %v, want %q", got, text)
		}
	}
}

func (f *fixture) await(want string, get func() any) {
	f.Helper()
	deadline, got := time.Now().Add(time.Minute), get()
	for ; !strings.Contains(fmt.Sprint(got), want) && time.Now().Before(deadline); got = get() {
		time.Sleep(50 * time.Millisecond)
	}
	f.contains(got, want)
}

func (f *fixture) run(serve func(context.Context) error) (kill func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := serve(ctx); err != nil {
			f.Error(err)
		}
	})
	kill = func() { cancel(broker.ErrKilled); running.Wait() }
	f.Cleanup(kill)
	return kill
}

// file writes a broker's file. The first letter of the name is its brokerName.
func (f *fixture) file(name, settings string) string {
	store := filepath.Join(f.dir, name)
	text := "listenPort=0 brokerIP1=127.0.0.1 brokerIP2=127.0.0.1 mappedFileSizeCommitLog=1048576 maxHashSlotNum=100 " +
		"maxIndexNum=4000 brokerClusterName=C brokerName=" + name[:1] + " storePathRootDir=" + store + " " + settings
	f.check(os.WriteFile(store+".conf", []byte(strings.ReplaceAll(text, " ", "\n")), 0o600))
	return store + ".conf"
}

func (f *fixture) config(files ...string) *conf.Container {
	cfg, _, err := conf.Load[conf.Container]("", keys{
		"listenPort": "0", "bindAddress": "127.0.0.1", "namesrvAddr": f.names, "clusterSecretFile": f.secretFile,
		"brokerConfigPaths": strings.Join(files, ":"), "brokerConfigDirPath": f.dir,
		"metricsExporterType": "PROM", "metricsPromExporterPort": "0",
	}, nil)
	f.check(err)
	return cfg
}

func (f *fixture) container(files ...string) (c *Container, kill func()) {
	cfg, log := f.config(files...), zaptest.NewLogger(f, zaptest.Level(zap.WarnLevel))
	specs, err := LoadAll(cfg, nil)
	f.check(err)
	c, err = New(cfg, specs, Options{
		Log: log, FS: f.disk, Clock: clock.Real{}, Started: func(Identity) {},
		BrokerLog: func(id Identity) (*zap.Logger, func()) { return log.Named(id.String()), func() {} },
	})
	f.check(err)
	return c, f.run(c.Run)
}

// queue waits for a broker, and returns a queue of the topic that has the broker's name.
func (f *fixture) queue(c *Container, name string) (q adminclient.Queue) {
	f.Helper()
	f.await("127.0.0.1", func() any {
		for _, t := range c.list() {
			if b := t.broker.Load(); t.id.Name == name && b != nil && b.Serving() {
				q = adminclient.Broker{Name: name, Addr: b.Addr()}.Queue(name, 0)
			}
		}
		return q.Addr
	})
	return q
}

func (f *fixture) trySend(q adminclient.Queue, text string) any {
	return fmt.Sprint(f.client.Send(f.Context(), q, adminclient.Outgoing{Body: []byte(text)}))
}

func (f *fixture) send(c *Container, name, text string) {
	f.Helper()
	f.await("SEND_OK", func() any { return f.trySend(f.queue(c, name), text) })
}

func (f *fixture) holds(c *Container, name, text string) {
	f.Helper()
	var bodies string
	var next int64
	f.await(text, func() any {
		result, err := f.client.Pull(f.Context(), f.queue(c, name), adminclient.PullOptions{Offset: next, Limit: 32})
		if err != nil {
			return err
		}
		for _, m := range result.Messages {
			bodies, next = bodies+string(m.Body)+" ", next+1
		}
		return bodies
	})
}

func (f *fixture) mqadmin(args ...string) string {
	var out strings.Builder
	admin.Main(f.Context(), append(args, "-n", f.names), &out, &out)
	return out.String()
}

func (f *fixture) awaitStatus(c *Container, name, text string) {
	f.Helper()
	f.await(text, func() any { return f.mqadmin("brokerStatus", "-b", f.queue(c, name).Addr) })
}
