package static_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestRepeatedSendIsStoredOnceAlthoughItsQueueHasMoved(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		stored := testcluster.Send(topic, queue, "UNIQ_KEY", "stored")
		lost := testcluster.Send(topic, queue, "UNIQ_KEY", "lost")
		w.OK(w.addrs["a"], code.SendMessage, stored, []byte("stored"))
		w.move("b")
		w.awaitListed("b")
		for _, at := range []string{"a", "b", "c"} {
			for text, h := range map[string]header.Appender{"stored": stored, "lost": lost} {
				h = rocketmq.WithFields(h, rocketmq.RepeatedField, "true")
				r := w.OK(w.addrs[at], code.SendMessage, h, []byte(text))
				check.Equal(t, text+" is in the first item", field(r, "queueOffset") == 0, text == "stored")
			}
		}
		w.expect("b", "g", 0, "stored", "lost")
	})
}

func TestSendThatIsPassedOnIsStoredOnceAlthoughTheOwnerCrashes(t *testing.T) {
	for _, property := range []string{"UNIQ_KEY", "TAGS"} {
		t.Run("with "+property, func(t *testing.T) { sendThroughACrashOfTheOwner(t, property) })
	}
}

func sendThroughACrashOfTheOwner(t *testing.T, property string) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{FixedPorts: true, Keys: testcluster.Keys{"flushDiskType": "SYNC_FLUSH"}})
		owner := w.Broker(w.addrs["a"])
		var isSlow atomic.Bool
		owner.FS = vfs.Faulty(vfs.Unsynced{}, func(op vfs.Op, path string, _, _ int64) error {
			if op == vfs.OpSyncData && strings.Contains(path, "commitlog") && isSlow.Swap(false) {
				time.Sleep(200 * time.Millisecond)
			}
			return nil
		})
		w.Crash(owner)
		w.Restart(owner)
		w.send("c", "first")
		isSlow.Store(true) // The owner writes the message, and crashes before it answers.
		var restart sync.WaitGroup
		restart.Go(func() {
			time.Sleep(100 * time.Millisecond)
			w.Crash(owner)
			w.Restart(owner)
		})
		offset := w.send("c", "second", property, "k")
		restart.Wait()
		check.Equal(t, "the offset", offset, 1)
		w.expect("a", "g", 0, "first", "second")
	})
}
