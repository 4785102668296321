package container

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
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

// These tests run several hosts in one process, and hang the disk of one. Pollers write the log, so that host would
// stop the others too if they shared them.
func TestMain(m *testing.M) {
	netw.LeaveNetpoll()
	m.Run()
}

func newFixture(t *testing.T) *fixture { return newFixtureWithSecret(t, "") }

func newFixtureWithSecret(t *testing.T, file string) *fixture {
	t.Parallel()
	c := testcluster.Start(t, testcluster.Options{SecretFile: file})
	client := adminclient.New(adminclient.Config{Transport: c.Transport})
	return &fixture{T: t, dir: t.TempDir(), names: c.Names, secretFile: file, disk: vfs.Unsynced{}, client: client}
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
	check.Until(f, fmt.Sprintf("%q appears", want), func() (any, bool) {
		got := fmt.Sprint(get())
		return got, strings.Contains(got, want)
	})
}

// file writes a broker's file. The first letter of the name is its brokerName.
func (f *fixture) file(name, settings string) string {
	store := filepath.Join(f.dir, name)
	text := "listenPort=0 brokerIP1=127.0.0.1 brokerIP2=127.0.0.1 mappedFileSizeCommitLog=1048576 maxHashSlotNum=100 " +
		"maxIndexNum=4000 brokerClusterName=C brokerName=" + name[:1] + " storePathRootDir=" + store + " " + settings
	check.NoError(f, os.WriteFile(store+".conf", []byte(strings.ReplaceAll(text, " ", "\n")), 0o600))
	return store + ".conf"
}

func (f *fixture) config(files ...string) *conf.Container {
	cfg, _, err := conf.Load[conf.Container]("", keys{
		"listenPort": "0", "bindAddress": "127.0.0.1", "namesrvAddr": f.names, "clusterSecretFile": f.secretFile,
		"brokerConfigPaths": strings.Join(files, ":"), "brokerConfigDirPath": f.dir,
		"metricsExporterType": "PROM", "metricsPromExporterPort": "0",
	}, nil)
	check.NoError(f, err)
	return cfg
}

func (f *fixture) container(files ...string) (c *Container, kill func()) {
	cfg, log := f.config(files...), zaptest.NewLogger(f, zaptest.Level(zap.WarnLevel))
	specs, err := LoadAll(cfg, nil)
	check.NoError(f, err)
	c, err = New(cfg, specs, Options{
		Log: log, FS: f.disk, Clock: clock.Real{}, Started: func(Identity) {},
		BrokerLog: func(id Identity) (*zap.Logger, func()) { return log.Named(id.String()), func() {} },
	})
	check.NoError(f, err)
	stop := testcluster.Run(f, c.Run)
	return c, func() { stop(broker.ErrKilled) }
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
			bodies, next = bodies+string(m.Record.Body())+" ", next+1
		}
		return bodies
	})
}

func (f *fixture) mqadmin(args ...string) string {
	var out strings.Builder
	mqadmin.Main(f.Context(), append(args, "-n", f.names), &out, &out)
	return out.String()
}

func (f *fixture) awaitStatus(c *Container, name, text string) {
	f.Helper()
	f.await(text, func() any { return f.mqadmin("brokerStatus", "-b", f.queue(c, name).Addr) })
}
