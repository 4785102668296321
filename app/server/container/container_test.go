package container

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/server/mounts"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
)

func TestCrossedMastersAndSlaves(t *testing.T) {
	f := newFixture(t)
	const common = "totalReplicas=2 inSyncReplicas=2 enableAutoInSyncReplicas=true syncBrokerMemberGroupPeriod=50 "
	const master, slave = common + "brokerRole=SYNC_MASTER", common + "brokerRole=SLAVE brokerId=1"
	files := []string{f.file("a0", master), f.file("b1", slave)}
	one, kill := f.container(files...)
	two, _ := f.container(f.file("a1", slave), f.file("b0", master))
	f.awaitStatus(one, "a", "the master and 1 of 1 slaves")
	f.send(one, "a", "first")
	f.holds(two, "a", "first")
	kill()
	f.holds(two, "a", "first")
	f.send(two, "b", "second")
	one, _ = f.container(files...)
	f.holds(one, "b", "second")
	f.send(one, "a", "third")
	f.holds(two, "a", "third")
}

func TestHungDiskSparesNeighbours(t *testing.T) {
	f := newFixture(t)
	var hung, blocked atomic.Bool
	f.disk = vfs.Faulty(vfs.Unsynced{}, func(op vfs.Op, path string, _, _ int64) error {
		if hung.Load() && vfs.Within(f.dir+"/a", path) {
			blocked.CompareAndSwap(false, op == vfs.OpWriteAt && vfs.Within(f.dir+"/a/commitlog", path))
			<-t.Context().Done()
		}
		return nil
	})
	c, _ := f.container(f.file("a", ""), f.file("b", ""))
	f.send(c, "a", "before")
	hung.Store(true)
	var sends sync.WaitGroup
	t.Cleanup(sends.Wait)
	q := f.queue(c, "a")
	sends.Go(func() { f.trySend(q, "stuck") })
	f.await("true", func() any { return blocked.Load() })
	for i := range runtime.GOMAXPROCS(0) { // One of these connections would share the blocked poller.
		transport, other := remoting.NewClient(nil, nil), *f
		defer transport.Close()
		other.client = adminclient.New(adminclient.Config{Transport: transport})
		other.send(c, "b", fmt.Sprint("during", i))
		other.holds(c, "b", fmt.Sprint("during", i))
	}
	f.contains(f.mqadmin("removeBroker", "-c", c.Addr().String(), "-b", "C:b:0"), "success")
}

func TestFailedBrokerStartsAgain(t *testing.T) {
	f := newFixture(t)
	var repaired atomic.Bool
	f.disk = vfs.Faulty(vfs.Unsynced{}, func(_ vfs.Op, path string, _, _ int64) error {
		if !repaired.Load() && vfs.Within(f.dir+"/a", path) {
			return syscall.EIO
		}
		return nil
	})
	c, _ := f.container(f.file("a", ""), f.file("b", ""))
	f.send(c, "b", "one")
	response, err := http.Get(fmt.Sprintf("http://%s/metrics", c.endpoint.MetricsAddr()))
	check.NoError(f, err)
	text, err := io.ReadAll(response.Body)
	check.NoError(f, errors.Join(err, response.Body.Close()))
	f.contains(string(text), `node_id="a",node_type="container"} 0`, `node_id="b",node_type="container"} 1`)
	repaired.Store(true)
	f.send(c, "a", "two")
}

func TestAddAndRemove(t *testing.T) {
	f := newFixture(t)
	c, _ := f.container()
	add := func(file string) string { return f.mqadmin("addBroker", "-c", c.Addr().String(), "-b", file) }
	remove := func(id string) string { return f.mqadmin("removeBroker", "-c", c.Addr().String(), "-b", id) }
	f.contains(add(f.file("a", fmt.Sprint("fastListenPort=", c.Addr().Port))), "in use")
	f.contains(add(f.file("a", "")), "success")
	f.send(c, "a", "kept")
	settings, err := f.client.BrokerConfig(t.Context(), f.queue(c, "a").Addr)
	check.NoError(f, err)
	f.contains(settings, "isInBrokerContainer:true", "bindAddress:127.0.0.1", "namesrvAddr:"+f.names)
	f.contains(add("a.conf"), "C_a_0 has already been added")
	f.contains(add(f.file("b", "storePathCommitLog="+f.dir+"/b1,"+f.dir+"/a/log")), "storePathCommitLog of")
	f.contains(add(f.file("b", "readOnlyCommitLogStorePaths="+f.dir+"/a/log")), "readOnlyCommitLogStorePaths of")
	f.contains(add(f.file("b", "storePathCommitLog="+f.dir+"/a/log")), "storePathCommitLog of", "storePathRootDir of")

	outside := filepath.Join(t.TempDir(), "c.conf")
	check.NoError(f, errors.Join(os.Rename(f.file("c", ""), outside), os.Symlink(outside, f.dir+"/link.conf")))
	for _, name := range []string{outside, "link.conf", "../missing.conf"} {
		f.contains(add(name), "neither in brokerConfigDirPath")
	}
	f.contains(add("a"), "not a properties file")
	_, err = f.client.UpdateBrokerConfig(t.Context(), c.Addr().String(), "brokerConfigDirPath", t.TempDir())
	f.contains(err, "black list")

	f.contains(remove("C:a"), "clusterName:brokerName:brokerId")
	f.contains(remove("C:a:0"), "success")
	f.contains(remove("C:a:0"), "Broker not exist")
	f.contains(add("a.conf"), "success")
	f.holds(c, "a", "kept")
}

func TestContradictionsNameBothKeys(t *testing.T) {
	f := newFixture(t)
	first := f.file("a", "listenPort=7000 metricsExporterType=PROM")
	check.NoError(f, os.Symlink(f.dir, f.dir+"/link"))
	const dledger = "enableDLegerCommitLog=true dLegerPeers=n0-127.0.0.1:7001 dLegerSelfId=n0 "
	for settings, want := range map[string][]string{
		"listenPort=7002":                       {"fastListenPort of", " listenPort of", "7000"},
		"metricsExporterType=PROM":              {"metricsPromExporterPort", "a.conf", "b.conf"},
		"storePathRootDir=" + f.dir + "/link/a": {"overlaps", "a.conf", "b.conf"},
		dledger:                                 {"dLegerPeers", "listenPort+1"},
		dledger + "enableControllerMode=true":   {"enableDLegerCommitLog", "enableControllerMode"},
		dledger + "asyncLearner=true":           {"enableDLegerCommitLog", "asyncLearner"},
		dledger + "dLegerSelfId=":               {"dLegerPeers", "dLegerSelfId"},
		dledger + "preferredLeaderId=n7":        {"dLegerPeers", "preferredLeaderId"},
		dledger + "minInSyncReplicas=2":         {"dLegerPeers", "minInSyncReplicas"},
		dledger + "listenPort=7001":             {"dLegerPeers", "listenPort=7001"},
	} {
		_, err := LoadAll(f.config(first, f.file("b", settings)), nil)
		f.contains(err, want...)
	}
}

func TestAccessControlLimitsAdministrationToLoopback(t *testing.T) {
	const external = "192.0.2.1:10811" // It is only parsed.
	c, spec := &Container{}, &Spec{Config: conf.Default[conf.Broker]()}
	check.NoError(t, errors.Join(c.reserve(&tenant{}, spec), c.checkCaller(external)))
	spec.Config.AuthenticationEnabled = true
	for local, allowed := range map[string]bool{external: false, "127.0.0.1:10811": true, "[::1]:10811": true} {
		if err := c.checkCaller(local); (err == nil) != allowed {
			t.Errorf("on %s: %v", local, err)
		}
	}
}

func TestAContainerThatCanHoldNoBrokerSaysSo(t *testing.T) {
	f := newFixture(t)
	for dir, warnings := range map[string]int{"": 1, f.dir: 0} {
		cfg := f.config()
		cfg.BrokerConfigDirPath = dir
		core, logs := observer.New(zap.WarnLevel)
		c := check.Must(New(cfg, nil, Options{Log: zap.New(core), FS: f.disk, Clock: clock.Real{}}))
		testcluster.Run(f, c.Run)
		check.Equal(f, "warnings", logs.FilterMessageSnippet("addBroker").Len(), warnings)
	}
}

func TestBrokerDoesNotStartWithoutItsDisk(t *testing.T) {
	disk, notes := vfs.Resolve(t.TempDir()), t.TempDir()
	t.Setenv(mounts.Variable, notes)
	note := filepath.Join(notes, "disk", mounts.NoteName(filepath.Join(disk, "castor.checkpoint")))
	check.NoError(t, os.Mkdir(filepath.Dir(note), 0o700))
	check.NoError(t, os.WriteFile(note, fmt.Appendf(nil, `{"mounts":[%q,"/tmp","/dev/shm","/"]}`, disk), 0o600))
	cfg := conf.Default[conf.Broker]()
	cfg.StorePathRootDir = disk
	b := &tenant{log: zap.NewNop()}
	b.spec.Store(&Spec{Config: cfg})
	got := fmt.Sprint(new(Container).serve(t.Context(), b))
	check.Equal(t, got, strings.Contains(got, "is not mounted at "+disk), true)
}
