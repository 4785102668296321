package masterslave

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// rebooted is the file system of a machine with another boot id.
type rebooted struct {
	vfs.Unsynced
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
	n.T.Helper()
	root := n.StorePath()
	saved := check.Must(os.MkdirTemp(n.StorePath(".."), "saved")) // A rename cannot leave the file system.
	testcluster.CopyStore(n.T, n.Server, saved)
	f()
	n.kill()
	check.NoError(n.T, errors.Join(os.RemoveAll(root), os.Rename(saved, root)))
	n.FS = rebooted{id: saved}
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
	n.T.Helper()
	check.Until(n.T, fmt.Sprint(count, " replicas are in sync"), func() (any, bool) {
		info := testcluster.Body[body.HARuntimeInfo](n.T, n.call(code.GetBrokerHAStatus, nil, nil))
		got := int(info.InSyncSlaveNums) + 1
		return got, got == count
	})
}

func TestMasterFetchesItsLostTailFromTheLongestSlave(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"SYNC_MASTER", "ASYNC_MASTER"} {
		t.Run(role, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				c := newCluster(t, nil)
				master := c.broker("a", role, 0, keys{"haListenPort": "0", "totalReplicas": "3"})
				short, long := c.broker("a", "SLAVE", 1, nil), c.broker("a", "SLAVE", 2, nil)
				master.create()
				master.awaitCopies(3)
				master.losePower(func() {
					master.send(code.Success, "one")
					short.holds(topic, "one")
					short.stop()
					for range 5 { // These fill several answers and segments.
						master.send(code.Success, strings.Repeat("x", 600<<10), "DELAY", "18")
					}
					master.send(code.Success, "two")
					long.holds(topic, "one", "two")
				})
				long.stop()
				short.start(nil)
				master.start(nil)
				time.Sleep(time.Second) // The master must not be content with the first slave.
				long.start(nil)
				master.send(code.Success, "three")
				for _, n := range []*node{master, short, long} {
					n.holds(topic, "one", "two", "three")
				}
				if doubt := master.Status(master.Addr)["lostTail"]; doubt != "" {
					t.Error(doubt)
				}
			})
		})
	}
}

func TestMasterServesWhenNoSlaveAnswersInTime(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := syncPair(t)
		slave.stop()
		master.start(keys{"slaveTailWaitMillis": "300"})
		master.awaitStatus("lostTail",
			"list 0 of 1 slaves, so the logs of the others cannot be checked); if a slave has them, make it master")
		master.holds(topic, "one")

		master.stop() // The next start is clean, and waits for nobody.
		master.start(keys{"slaveTailWaitMillis": "3600000"})
		master.holds(topic, "one")

		master.stop() // The manual's way out.
		slave.start(keys{"brokerRole": "SYNC_MASTER", "brokerId": "0", "haListenPort": "0"})
		master.Wipe(master.Server)
		master.start(keys{"brokerRole": "SLAVE", "brokerId": "1"})
		master.holds(topic, "one", "two")
	})
}

func TestDoubtEndsWhenTheSlaveFollows(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := syncPair(t)
		slave.stop()
		master.start(keys{"slaveTailWaitMillis": "0"})
		master.awaitStatus("lostTail", "may be missing")
		slave.Wipe(slave.Server)
		slave.start(nil)
		master.awaitCopies(2)
		if doubt := master.Status(master.Addr)["lostTail"]; doubt != "" {
			t.Error(doubt)
		}
	})
}

func TestMasterThatIsStoppedWhileItWaitsFetchesAtItsNextStart(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := syncPair(t)
		slave.stop()
		master.start(keys{"metricsExporterType": "PROM", "metricsPromExporterPort": "0"})
		check.Eventually(t, "/readyz names the power loss", func() bool {
			return strings.Contains(master.Get(master.Metrics(), "/readyz"), "after a power loss")
		})
		master.stop()
		slave.start(nil)
		master.start(nil)
		master.holds(topic, "one", "two")
	})
}

func TestMasterTakesNoTailOfAnotherHistory(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := syncPair(t)
		slave.stop()
		master.start(keys{"slaveTailWaitMillis": "0"})
		master.send(code.FlushSlaveTimeout, "2")
		master.losePower(func() {})
		slave.start(nil)
		master.start(keys{"slaveTailWaitMillis": "3600000"})
		master.awaitStatus("lostTail", "log differs from the master's")
		master.holds(topic, "one", "2")
	})
}

func TestBadRequestsForTheTailAreRefused(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := newCluster(t, nil).pair()
		for request, want := range map[string]string{
			`{"brokerName":"other","segmentSize":1048576}`:                    "this is a slave of a",
			`{"brokerName":"a","segmentSize":4096}`:                           "mappedFileSizeCommitLog=1048576",
			`{"brokerName":"a","segmentSize":1048576,"offset":5000}`:          "cannot compare",
			`{"brokerName":"a","segmentSize":1048576,"sumFrom":-1}`:           "cannot compare",
			`{"brokerName":"a","segmentSize":1048576,"offset":1,"sumFrom":2}`: "cannot compare",
		} {
			err := slave.call(code.FetchLogTail, nil, []byte(request)).Err()
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: got %v, want %q", request, err, want)
			}
		}
		err := master.call(code.FetchLogTail, nil, []byte("{}")).Err()
		if !strings.Contains(fmt.Sprint(err), "not a slave") {
			t.Errorf("a master answers %v", err)
		}
	})
}

func TestMasterTakesNoDamagedTail(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := syncPair(t)
		slave.holds(topic, "one", "two")
		path := slave.StorePath("commitlog", "00000000000000000000")
		segment, err := os.ReadFile(path)
		check.NoError(t, err)
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		check.NoError(t, err)
		_, err = file.WriteAt([]byte("T"), int64(bytes.Index(segment, []byte("\x00\x03two"))+2))
		check.NoError(t, errors.Join(err, file.Close()))
		master.start(keys{"slaveTailWaitMillis": "0"})
		master.holds(topic, "one")
		master.awaitStatus("lostTail", "record at")
	})
}

func TestMasterWaitsForASlaveThatItsKeysDoNotMention(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master, slave := c.broker("a", "ASYNC_MASTER", 0, keys{"haListenPort": "0"}), c.broker("a", "SLAVE", 1, nil)
		master.create()
		count := master.StorePath("castor.slaves")
		master.awaitSavedSlaves("1")
		master.losePower(func() {
			master.send(code.Success, "one")
			slave.holds(topic, "one")
		})
		slave.stop()
		master.start(keys{"slaveTailWaitMillis": "300"})
		master.awaitStatus("lostTail", "slave 1 followed this master")

		master.stop()
		check.NoError(t, os.WriteFile(count, []byte("-1"), 0o600))
		if err := c.StartAgain(master.Server); !strings.Contains(fmt.Sprint(err), count) {
			t.Errorf("a damaged file gives %v", err)
		}
	})
}

func (n *node) awaitSavedSlaves(want string) {
	n.T.Helper()
	check.Until(n.T, fmt.Sprintf("castor.slaves holds %q", want), func() (any, bool) {
		text, err := os.ReadFile(n.StorePath("castor.slaves"))
		return fmt.Sprintf("%q (%v)", text, err), err == nil && strings.TrimSpace(string(text)) == want
	})
}

func TestSlaveThatWasAwayDoesNotAnswerForTheOneThatFollowed(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master := c.broker("a", "SYNC_MASTER", 0,
			keys{"inSyncReplicas": "2", "haListenPort": "0", "flushDiskType": "ASYNC_FLUSH"})
		current, away := c.broker("a", "SLAVE", 1, nil), c.broker("a", "SLAVE", 2, nil)
		master.create()
		master.awaitCopies(3)
		master.send(code.Success, "one")
		away.holds(topic, "one")
		master.awaitSavedSlaves("1\n2")
		away.stop()
		master.awaitSavedSlaves("1")
		master.losePower(func() { master.send(code.Success, "two") })
		current.stop()
		away.start(nil)
		master.start(keys{"slaveTailWaitMillis": "2000"})
		master.holds(topic, "one")
		if master.Status(master.Addr)["lostTail"] == "" {
			t.Error(`the master serves without the acknowledged message "two", and reports no doubt`)
		}
	})
}

func TestRemovedSlaveIsForgottenAfterARestart(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master, slave := c.broker("a", "ASYNC_MASTER", 0, keys{"haListenPort": "0"}), c.broker("a", "SLAVE", 1, nil)
		master.create()
		master.awaitSavedSlaves("1")
		master.stop()
		slave.stop() // It never returns.
		master.start(nil)
		master.awaitSavedSlaves("")

		// Cold storage and the repair of records must not take it for a single broker.
		master.stop()
		master.start(nil)
		if got := master.Status(master.Addr)["acknowledged"]; !strings.Contains(got, "slave") {
			t.Errorf("a master that has had a slave starts as a single broker: %s", got)
		}
	})
}

func TestSlaveKeepsWhatAMasterOnAnOldDiskLacks(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := syncPair(t)
		slave.holds(topic, "one", "two")
		slave.losePower(func() {})
		master.start(keys{"slaveTailWaitMillis": "0"})
		master.send(code.FlushSlaveTimeout, strings.Repeat("x", 20_000))
		slave.start(nil)
		check.Eventually(t, "the slave names the way out", func() bool {
			return strings.Contains(fmt.Sprint(slave.Status(slave.Addr)), "make this slave the master")
		})
		master.stop()
		slave.holds(topic, "one", "two")
	})
}

func TestMasterOnAnOldDiskAsksItsSlavesInTheSameBoot(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := newCluster(t, nil).pair()
		master.awaitSavedSlaves("1")
		master.losePower(func() {
			master.send(code.Success, "one")
			slave.holds(topic, "one")
		})
		master.FS = vfs.Unsynced{}
		master.start(nil)
		master.holds(topic, "one")
	})
}
