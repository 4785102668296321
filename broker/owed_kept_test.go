package broker

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// In the cases of this file, neither keep.unread nor a grace keeps a message that is owed.

// onlyForceLoses runs a case by default, where it must keep all its messages, and with Apache's forced deletion.
func onlyForceLoses(t *testing.T, run func(t *testing.T, mode string) (kept, sent int)) {
	for _, mode := range []string{"consumed", "true"} {
		t.Run(mode, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				if kept, sent := run(t, mode); (kept < sent) != (mode == "true") {
					t.Errorf("%d of %d messages are kept", kept, sent)
				}
			})
		})
	}
}

// moreThanAThird is a number of large messages, on a disk of 30 segments.
const moreThanAThird = 12 * 16

func startKeepingWith(t *testing.T, mode string) *smallBroker {
	b := startSmallBroker(t, clock.Real{}, 30, map[string]string{"cleanFileForciblyEnable": mode})
	b.client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
	b.setOffset("G", "T", 0)
	return b
}

// passADisk sends as much as the disk holds to a topic that nobody reads.
func (b *smallBroker) passADisk() {
	for range b.segments * 16 {
		check.NoError(b.t, b.sendSlowly("Other"))
	}
}

func TestOwedMessagesOutlastTheRoomOfAGrace(t *testing.T) {
	onlyForceLoses(t, func(t *testing.T, mode string) (kept, sent int) {
		b := startKeepingWith(t, mode)
		b.alter("-keep.unread")
		for range moreThanAThird {
			b.client.send("T", 0, bulk)
		}
		b.passADisk()
		return len(b.readable("T")), moreThanAThird
	})
}

func TestDeadLettersBeyondTheCeilingOfAKeptTopicStayUntilTheyExpire(t *testing.T) {
	onlyForceLoses(t, func(t *testing.T, mode string) (kept, sent int) {
		b := startKeepingWith(t, mode)
		for range moreThanAThird {
			b.kill("G", "Logs", bulk)
			time.Sleep(time.Second)
		}
		b.passADisk()
		return len(b.readable("%DLQ%G")), moreThanAThird
	})
}

func TestWipedReplicaWithALoweredRatioKeepsWhatIsOwed(t *testing.T) {
	onlyForceLoses(t, func(t *testing.T, mode string) (kept, sent int) {
		g := startSmallGroup(t, 30, 30, 30)
		master, wiped := g[0], g[1]
		master.setKeys("cleanFileForciblyEnable=" + mode)
		time.Sleep(11 * time.Minute) // That change has a grace of its own.
		master.owe("T")
		master.client.send("T", 0, "owed")
		master.sendSegments(12)
		wiped.stop()
		check.NoError(t, wiped.mem.RemoveAll(wiped.store.Dir()))
		wiped.keys["diskSpaceCleanForciblyRatio"] = "20"
		wiped.start()
		master.awaitInSync(3)
		time.Sleep(5 * time.Minute)
		check.Equal(t, "the replica has applied the ratio", wiped.store.Log.Min() > 0, true)
		from, to := wiped.waiting.Span("T", 0, 0) // A pull would also be served from another replica.
		return int(to - from), 1
	})
}
