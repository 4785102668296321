package masterslave

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// rebooted is the file system of a machine with another boot id.
type rebooted struct {
	vfs.OS
	id string
}

func (r rebooted) ReadFile(path string) ([]byte, error) {
	if strings.HasSuffix(path, "/boot_id") {
		return []byte(r.id), nil
	}
	return r.OS.ReadFile(path)
}

// losePower kills the broker after f, and leaves its store as it was on the disk before f.
func (n *node) losePower(f func()) {
	n.t.Helper()
	root, saved := n.keys["storePathRootDir"], n.t.TempDir()
	n.eventually(func() error { // The store may rename a file meanwhile.
		return errors.Join(os.RemoveAll(saved), os.CopyFS(saved, os.DirFS(root)))
	})
	f()
	n.kill()
	n.check(errors.Join(os.RemoveAll(root), os.Rename(saved, root)))
	n.fs = rebooted{id: saved}
}

func (n *node) status() map[string]string {
	var status body.KVTable
	n.check(fastjson.Unmarshal(n.call(code.GetBrokerRuntimeInfo, nil, nil).Body, &status))
	return status.Table
}

// syncPair returns a master and a slave that hold the message "one", and only the slave also "two".
// The master is down after a power loss.
func syncPair(t *testing.T) (master, slave *node) {
	c := newCluster(t, nil)
	master = c.broker("a", "SYNC_MASTER", 0, keys{"inSyncReplicas": "2", "haListenPort": "0"})
	slave = c.broker("a", "SLAVE", 1, nil)
	master.create()
	master.awaitCopies(2)
	master.send(code.Success, "one")
	master.losePower(func() { master.send(code.Success, "two") })
	return master, slave
}

func (n *node) awaitCopies(count int) {
	n.t.Helper()
	n.eventually(func() error {
		var info body.HARuntimeInfo
		n.check(fastjson.Unmarshal(n.call(code.GetBrokerHAStatus, nil, nil).Body, &info))
		if got := int(info.InSyncSlaveNums) + 1; got != count {
			return fmt.Errorf("%d replicas are in sync, want %d", got, count)
		}
		return nil
	})
}

func TestMasterFetchesItsLostTailFromTheLongestSlave(t *testing.T) {
	for _, role := range []string{"SYNC_MASTER", "ASYNC_MASTER"} {
		t.Run(role, func(t *testing.T) {
			c := newCluster(t, nil)
			master := c.broker("a", role, 0, keys{"haListenPort": "0", "totalReplicas": "3"})
			short, long := c.broker("a", "SLAVE", 1, nil), c.broker("a", "SLAVE", 2, nil)
			master.create()
			master.awaitCopies(3)
			master.losePower(func() {
				master.send(code.Success, "one")
				short.holds(topic, "one")
				short.stop(nil)
				for range 5 { // These fill several answers and segments.
					master.send(code.Success, strings.Repeat("x", 600<<10), "DELAY", "18")
				}
				master.send(code.Success, "two")
				long.holds(topic, "one", "two")
			})
			long.stop(nil)
			short.start(nil)
			master.start(nil)
			time.Sleep(time.Second) // The master must not be content with the first slave.
			long.start(nil)
			master.send(code.Success, "three")
			for _, n := range []*node{master, short, long} {
				n.holds(topic, "one", "two", "three")
			}
			if doubt := master.status()["lostTail"]; doubt != "" {
				t.Error(doubt)
			}
		})
	}
}

func TestMasterServesWhenNoSlaveAnswersInTime(t *testing.T) {
	master, slave := syncPair(t)
	slave.stop(nil)
	master.start(keys{"slaveTailWaitMillis": "300"})
	master.awaitStatus("lostTail", "list 0 of 1 slaves); if a slave has them, make it master")
	master.holds(topic, "one")

	master.stop(nil) // The next start is clean, and waits for nobody.
	master.start(keys{"slaveTailWaitMillis": "3600000"})
	master.holds(topic, "one")

	master.stop(nil) // The manual's way out.
	slave.start(keys{"brokerRole": "SYNC_MASTER", "brokerId": "0", "haListenPort": "0"})
	master.check(os.RemoveAll(master.keys["storePathRootDir"]))
	master.start(keys{"brokerRole": "SLAVE", "brokerId": "1"})
	master.holds(topic, "one", "two")
}

func TestDoubtEndsWhenTheSlaveFollows(t *testing.T) {
	master, slave := syncPair(t)
	slave.stop(nil)
	master.start(keys{"slaveTailWaitMillis": "0"})
	master.awaitStatus("lostTail", "may be missing")
	slave.check(os.RemoveAll(slave.keys["storePathRootDir"]))
	slave.start(nil)
	master.awaitCopies(2)
	if doubt := master.status()["lostTail"]; doubt != "" {
		t.Error(doubt)
	}
}

func TestMasterThatIsStoppedWhileItWaitsFetchesAtItsNextStart(t *testing.T) {
	master, slave := syncPair(t)
	slave.stop(nil)
	master.keys["metricsExporterType"], master.keys["metricsPromExporterPort"] = "PROM", "0"
	cfg, _, err := conf.Load[conf.Broker]("", master.keys, nil)
	master.check(err)
	b, err := broker.New(cfg, broker.Options{Log: zap.NewNop(), FS: master.fs})
	master.check(err)
	stop := master.run(b.Run)
	master.eventually(func() error {
		response, err := http.Get("http://" + b.MetricsAddr() + "/readyz")
		master.check(err)
		text, err := io.ReadAll(response.Body)
		if !strings.Contains(string(text), "after a power loss") {
			err = fmt.Errorf("/readyz answers %q", text)
		}
		return errors.Join(err, response.Body.Close())
	})
	stop(nil)
	slave.start(nil)
	master.start(nil)
	master.holds(topic, "one", "two")
}

func TestMasterTakesNoTailOfAnotherHistory(t *testing.T) {
	master, slave := syncPair(t)
	slave.stop(nil)
	master.start(keys{"slaveTailWaitMillis": "0"})
	master.send(code.FlushSlaveTimeout, "2")
	master.losePower(func() {})
	slave.start(nil)
	master.start(keys{"slaveTailWaitMillis": "3600000"})
	master.awaitStatus("lostTail", "log differs from the master's")
	master.holds(topic, "one", "2")
}

func TestBadRequestsForTheTailAreRefused(t *testing.T) {
	master, slave := newCluster(t, nil).pair()
	for request, want := range map[string]string{
		`{"brokerName":"other","segmentSize":1048576}`:                    "this is a slave of a",
		`{"brokerName":"a","segmentSize":4096}`:                           "mappedFileSizeCommitLog=1048576",
		`{"brokerName":"a","segmentSize":1048576,"offset":5000}`:          "cannot compare",
		`{"brokerName":"a","segmentSize":1048576,"sumFrom":-1}`:           "cannot compare",
		`{"brokerName":"a","segmentSize":1048576,"offset":1,"sumFrom":2}`: "cannot compare",
	} {
		if err := slave.call(code.FetchLogTail, nil, []byte(request)).Err(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", request, err, want)
		}
	}
	err := master.call(code.FetchLogTail, nil, []byte("{}")).Err()
	if !strings.Contains(fmt.Sprint(err), "not a slave") {
		t.Errorf("a master answers %v", err)
	}
}

func TestMasterTakesNoDamagedTail(t *testing.T) {
	master, slave := syncPair(t)
	slave.holds(topic, "one", "two")
	path := filepath.Join(slave.keys["storePathRootDir"], "commitlog", "00000000000000000000")
	segment, err := os.ReadFile(path)
	slave.check(err)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	slave.check(err)
	_, err = file.WriteAt([]byte("T"), int64(bytes.Index(segment, []byte("\x00\x03two"))+2))
	slave.check(errors.Join(err, file.Close()))
	master.start(keys{"slaveTailWaitMillis": "0"})
	master.holds(topic, "one")
	master.awaitStatus("lostTail", "record at")
}

func TestMasterWaitsForASlaveThatItsKeysDoNotMention(t *testing.T) {
	c := newCluster(t, nil)
	master, slave := c.broker("a", "ASYNC_MASTER", 0, keys{"haListenPort": "0"}), c.broker("a", "SLAVE", 1, nil)
	master.create()
	count := filepath.Join(master.keys["storePathRootDir"], "castor.slaves")
	master.eventually(func() error { _, err := os.Stat(count); return err })
	master.losePower(func() {
		master.send(code.Success, "one")
		slave.holds(topic, "one")
	})
	slave.stop(nil)
	master.start(keys{"slaveTailWaitMillis": "300"})
	master.awaitStatus("lostTail", "slave 1 followed this master")

	master.stop(nil)
	master.check(os.WriteFile(count, []byte("-1"), 0o600))
	cfg, _, err := conf.Load[conf.Broker]("", master.keys, nil)
	master.check(err)
	if _, err := broker.New(cfg, broker.Options{Log: zap.NewNop()}); !strings.Contains(fmt.Sprint(err), count) {
		t.Errorf("a damaged file gives %v", err)
	}
}

func (n *node) awaitSavedSlaves(want string) {
	n.t.Helper()
	n.eventually(func() error {
		text, err := os.ReadFile(filepath.Join(n.keys["storePathRootDir"], "castor.slaves"))
		if got := strings.TrimSpace(string(text)); err == nil && got != want {
			err = fmt.Errorf("castor.slaves holds %s, want %s", got, want)
		}
		return err
	})
}

func TestSlaveThatWasAwayDoesNotAnswerForTheOneThatFollowed(t *testing.T) {
	c := newCluster(t, nil)
	master := c.broker("a", "SYNC_MASTER", 0,
		keys{"inSyncReplicas": "2", "haListenPort": "0", "flushDiskType": "ASYNC_FLUSH"})
	current, away := c.broker("a", "SLAVE", 1, nil), c.broker("a", "SLAVE", 2, nil)
	master.create()
	master.awaitCopies(3)
	master.send(code.Success, "one")
	away.holds(topic, "one")
	master.awaitSavedSlaves("1\n2")
	away.stop(nil)
	master.awaitSavedSlaves("1")
	master.losePower(func() { master.send(code.Success, "two") })
	current.stop(nil)
	away.start(nil)
	master.start(keys{"slaveTailWaitMillis": "2000"})
	master.holds(topic, "one")
	if master.status()["lostTail"] == "" {
		t.Error(`the master serves without the acknowledged message "two", and reports no doubt`)
	}
}

func TestRemovedSlaveIsForgottenAfterARestart(t *testing.T) {
	c := newCluster(t, nil)
	master, slave := c.broker("a", "ASYNC_MASTER", 0, keys{"haListenPort": "0"}), c.broker("a", "SLAVE", 1, nil)
	master.create()
	master.awaitSavedSlaves("1")
	master.stop(nil)
	slave.stop(nil) // It never returns.
	master.start(nil)
	master.awaitSavedSlaves("")

	// Cold storage and the repair of records must not take it for a single broker.
	master.stop(nil)
	master.start(nil)
	if got := master.status()["acknowledged"]; !strings.Contains(got, "slave") {
		t.Errorf("a master that has had a slave starts as a single broker: %s", got)
	}
	if got := master.status()["formatLevel"]; got == "3" {
		t.Error("a request for the status has raised the format level")
	}
}
