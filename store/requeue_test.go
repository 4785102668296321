package store

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/state"
)

// deletion is what a test keeps of a deleted topic.
type deletion struct {
	topic  string
	to     int64
	queues []DeletedQueue
}

func (s *testStore) deleteTopic(topic string) deletion {
	d := deletion{topic: topic, to: s.Dispatched()}
	for _, q := range s.Queues.Topic(topic).Queues() {
		d.queues = append(d.queues, DeletedQueue{ID: q.ID, End: q.Max()})
	}
	check.NoError(s.t, s.Propose(nil, state.TopicDelete(topic), state.DeletedBefore(topic, d.to)))
	return d
}

// restore calls between after each record of units, and returns the number of messages.
func (s *testStore) restore(d deletion, between func()) int64 {
	ranges := state.LogRanges{{To: d.to}}
	later := state.LogRange{From: s.Dispatched(), To: math.MaxInt64}
	check.NoError(s.t, s.Propose(nil, state.TopicDelete(d.topic), state.RestoredPut(d.topic, append(ranges, later))))
	return check.Must(s.Requeue(s.t.Context(), d.topic, ranges, d.queues, func(record []byte, _ int64) error {
		if len(record) == 0 {
			return nil
		}
		defer between()
		return s.ProposeBody(record, nil)
	}))
}

// reuseName gives the name of a deleted topic to another one for a while.
func (n *coldNode) reuseName(topic string) {
	for range 40 {
		n.put(topic, 0, "of another topic", 1000)
	}
	n.deleteTopic(topic)
}

func TestRestoredTopicOutlastsARebuild(t *testing.T) {
	n := newColdNode(t, nil, false)
	n.send("T", 30)
	n.grow(20)
	d := n.deleteTopic("T")
	n.reuseName("T")
	n.restartWithout(layout.QueuesDir, layout.IndexDir)
	check.Equal(t, "restored messages", n.restore(d, func() {}), 30)
	n.send("T", 5)
	n.verify(n.acked)
	n.restartWithout()
	n.verify(n.acked)
	n.restartWithout(layout.QueuesDir, layout.IndexDir)
	n.verify(n.acked)
}

func TestRestoredTopicOutlastsACrash_Slow(t *testing.T) {
	for _, mode := range crashModes {
		for at, done := 0, false; !done; at += 17 {
			n := newColdNode(t, nil, false)
			for i := range 600 {
				key := fmt.Sprint("k", i)
				n.acked = append(n.acked, stored{"T", int32(i % 2), key, *n.put("T", int32(i%2), key, 0)})
			}
			d, records := n.deleteTopic("T"), 0
			n.restore(d, func() {
				if records++; records == 1 {
					noErrors(t, n.Sync())
				}
			})
			check.Equal(t, "the units fill several records", records > 1, true)
			noErrors(t, n.Log.Flush())
			done = n.crash(t, at, mode, n.Sync)
			n.start()
			n.verify(n.acked)
		}
	}
}

func TestRestoredQueueKeepsItsEndWhenMessagesHaveExpired(t *testing.T) {
	n := newColdNode(t, nil, false)
	n.put("T", 1, "the only one", 1000)
	n.send("T", 40)
	d := n.deleteTopic("T")
	check.Must(n.deleteByForce(Retention{Keep: time.Hour, Batch: 1}))
	n.forget(func(m stored) bool { return m.entry.Phy < n.Log.Min() })
	check.Equal(t, "restored messages", n.restore(d, func() {}), int64(len(n.acked)))
	n.restartWithout()
	n.verify(n.acked)
	check.Equal(t, "the next offset of the expired queue", n.put("T", 1, "next", 10).QueueOffset, 1)
	check.Equal(t, "the next offset of the other", n.put("T", 0, "next", 10).QueueOffset, 40)
}

func TestTopicIsRestoredFromColdStorageAndReachesANewReplica(t *testing.T) {
	n := newColdNode(t, objstoretest.NewMem(), false)
	n.send("T", 30)
	d := n.deleteTopic("T")
	n.reuseName("T")
	noErrors(t, n.Sync())
	n.moveToCold()
	check.Equal(t, "restored messages", n.restore(d, func() {}), 30)
	n.expectComplete()

	n.grow(50)
	noErrors(t, n.Sync())
	n.moveToCold()
	replica := newColdNode(t, n.bucket, true)
	replica.copyFrom(n)
	noErrors(t, replica.cold.FollowCatalog(t.Context()))
	replica.expectComplete()
}

func TestRestoredTopicReachesAReplicaThatLacksItsSegments(t *testing.T) {
	g, segment := newExpiringGroup(t)
	g.confirm.at.Store(math.MaxInt64)
	d := g.master.deleteTopic("T")
	for range 200 {
		g.put("T", 0)
	}
	g.master.deleteTopic("T")
	g.master.restore(d, func() {})
	for end := g.master.Log.End() + segment; g.master.Log.End() < end; {
		g.put("U", 0)
	}
	g.logExpiry(0)
	noErrors(t, g.replica.Sync())
	g.loseSegments(len(g.replica.Log.Segments())-1, removeUnitsFile)
	g.connectPeer()
	noErrors(t, g.replica.retention.Fetch(t.Context()))
	g.checkAllUnits()
}

func TestRestoredQueueIsMendedWithItsOwnMessages(t *testing.T) {
	n := newColdNode(t, nil, false)
	n.send("T", 30)
	d := n.deleteTopic("T")
	n.reuseName("T")
	n.restore(d, func() {})
	n.send("T", 10)
	n.restartWithout()
	const file = 7 // It has the offsets 28 to 31, which lie on both sides of the other topic.
	path := n.Dir(layout.QueuesDir, "T", "0", fmt.Sprintf("%020d", file*n.cfg.QueueFile))
	noErrors(t, n.fs.WriteFileAtomic(path, make([]byte, n.cfg.QueueFile)))
	n.verify(n.acked)
}

func TestNewMasterContinuesBehindUnitsThatItHasNotDispatched(t *testing.T) {
	g := newGroupOfTwo(t, 1)
	t.Cleanup(func() { _, _ = g.master.abandon(), g.replica.abandon() })
	g.master.SetGate(func(written, _ int64) int64 { return written })
	for range 3 {
		g.put("T", 0)
	}
	g.master.restore(g.master.deleteTopic("T"), func() {})
	for g.replica.take(g.master, 1<<20) {
	}
	noErrors(t, g.replica.Promote())
	check.Equal(t, "the next offset", g.replica.Queues.GetOrCreate("T", 0).Next, 3)
}
