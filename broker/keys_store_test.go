package broker

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

type halfFullDisk struct{ vfs.OS }

func (halfFullDisk) Usage(string) (total, avail int64, err error) { return 2 << 40, 1 << 40, nil }

func TestKeysOfRetention(t *testing.T) {
	t.Parallel()
	b := startBrokerAt(t, clock.NewManual(time.Date(2030, 1, 1, 12, 0, 0, 0, time.Local)),
		map[string]string{"mappedFileSizeCommitLog": "65536"})
	b.disk = halfFullDisk{}
	b.restart()
	for range 8 {
		b.client.send("T", 0, strings.Repeat("x", 40_000))
	}
	b.setOffset("G", "T", 8) // Unread messages would get a time of grace.
	for _, step := range []struct {
		update  string
		deleted int64
	}{
		{"deleteWhen=12 fileReservedTime=2600000", 0},
		{"deleteWhen=13 fileReservedTime=0 deleteFileBatchMax=1", 0},
		{"deleteWhen=12", 1},
		{"deleteWhen=13 diskMaxUsedSpaceRatio=40 deleteFileBatchMax=2", 2},
		{"fileReservedTime=1 diskSpaceCleanForciblyRatio=40 cleanFileForciblyEnable=false", 0},
		{"cleanFileForciblyEnable=true", 2},
	} {
		b.setKeys(strings.Fields(step.update)...)
		before := b.store.Log.Min()
		err := b.store.Clean(false)
		if deleted := (b.store.Log.Min() - before) / 65536; err != nil || deleted != step.deleted {
			t.Errorf("%s: deleted %d segments, want %d: %v", step.update, deleted, step.deleted, err)
		}
	}
}

func TestKeysOfFlushAndScrub(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		clk := clock.NewManual(time.Now())
		b := startBrokerAt(t, clk, map[string]string{"flushIntervalCommitLog": "1", "scrubBytesPerSecond": "0"})
		b.client.send("T", 0, "the body")
		b.until("the log is flushed", func() bool {
			clk.Advance(40 * time.Microsecond) // The default of 500 ms is out of reach.
			return b.store.Log.Flushed() == b.store.Log.End()
		})
		path := b.store.Log.Segments()[0].Path
		data, readErr := os.ReadFile(path)
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt([]byte("?"), int64(bytes.Index(data, []byte("the body"))))
		}
		check.NoError(t, errors.Join(readErr, err, f.Close()))
		b.setKeys("scrubBytesPerSecond=1m")
		b.until("the damage is found", func() bool { clk.Advance(time.Second); return b.store.Damaged() })
	})
}

// restartWithBlockable returns a lock that blocks an operation on the commit log while it is held. It leaves
// out operations on fewer bytes than least.
func (b *testBroker) restartWithBlockable(blockable vfs.Op, least int64) *sync.Mutex {
	var blocked sync.Mutex
	b.disk = vfs.Faulty(vfs.Unsynced{}, func(op vfs.Op, path string, _, size int64) error {
		if op == blockable && size >= least && strings.Contains(path, "commitlog") {
			blocked.Lock()
			defer blocked.Unlock()
		}
		return nil
	})
	b.restart()
	return &blocked
}

func TestKeysOfReplicaTimeouts(t *testing.T) {
	t.Parallel()
	g := startGroup(t, map[string]string{
		"flushDiskType": "SYNC_FLUSH", "slaveTimeout": "600000",
		"syncFlushTimeout": "600000", "controllerHeartBeatTimeoutMills": "60000",
	})
	m := g.master
	inSync := func(n int) func() bool { return func() bool { return len(m.ha.Status().Role.SyncStateSet) == n } }
	g.replica.stop()
	m.until("the replica has left", inSync(1))
	m.client.send("T", 0, "x")
	// The replica must block at the send, and not at one of the master's own small records.
	large := strings.Repeat("x", 16<<10)
	blocked := g.replica.restartWithBlockable(vfs.OpWriteAt, int64(len(large)))
	m.until("the replica is back", inSync(2))
	m.setKeys("slaveTimeout=1", "flushDiskType=ASYNC_FLUSH")
	blocked.Lock()
	defer blocked.Unlock()
	m.client.refused(code.SendMessage, sendToQueueZero("T"), large, code.FlushSlaveTimeout, "")
}

func TestKeysOfReplicaFiles(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		epochs, identity := filepath.Join(t.TempDir(), "e"), filepath.Join(t.TempDir(), "i")
		b := startBroker(t, map[string]string{
			"enableControllerMode": "true", "controllerAddr": startController(t),
			"storePathEpochFile": epochs, "storePathBrokerIdentity": identity,
		})
		for _, path := range []string{epochs, identity} {
			b.until(path+" is written", func() bool { text, _ := os.ReadFile(path); return len(text) > 0 })
		}
	})
}

func TestKeysOfSyncFlush(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"syncFlushTimeout": "600000"})
	blocked := b.restartWithBlockable(vfs.OpSyncData, 0)
	b.client.send("T", 0, "x")
	b.setKeys("flushDiskType=SYNC_FLUSH", "syncFlushTimeout=1")
	blocked.Lock()
	defer blocked.Unlock()
	b.client.refused(code.SendMessage, sendToQueueZero("T"), "x", code.FlushDiskTimeout, "")
}
