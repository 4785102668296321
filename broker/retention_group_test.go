package broker

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// deleteBySpace makes the disk count as too full, and waits until the log begins at start.
func (b *smallBroker) deleteBySpace(start int64) {
	b.t.Helper()
	b.store.Pins.HasUnread.Store(nil) // The setting stands for a disk that fills, which has no grace.
	b.client.ok(code.UpdateBrokerConfig, nil, "diskSpaceCleanForciblyRatio=10")
	b.awaitStart(start)
}

func (b *smallBroker) awaitStart(start int64) {
	b.t.Helper()
	b.until("the log has the expected start", func() bool {
		b.store.Pins.Retention.Send()
		return b.store.Log.Min() == start
	})
}

func (b *smallBroker) lastSegment() int64 { return b.store.Log.End() / smallSegment * smallSegment }

// startFilledGroup starts three replicas with a few segments, on disks that also hold other files.
func startFilledGroup(t *testing.T) []*smallBroker {
	g := startSmallGroup(t, 60, 60, 60)
	for _, b := range g {
		check.NoError(t, check.Must(b.mem.Create("/other")).Allocate(0, 20*smallSegment))
	}
	g[0].sendSegments(5)
	time.Sleep(time.Second)
	return g
}

func TestFollowerGetsItsOldestSegmentsBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startFilledGroup(t)
		master, short := g[0], g[2]
		short.deleteBySpace(master.lastSegment())
		time.Sleep(time.Second)
		short.want("lacking", short.store.Pins.Lacking.Load(), master.lastSegment())
		short.want("a warning", short.logs.FilterMessageSnippet("for lack of space").Len() > 0, true)
		master.want("the start of the master's log", master.store.Log.Min(), int64(0))
		short.client.ok(code.UpdateBrokerConfig, nil, "diskSpaceCleanForciblyRatio=85")
		short.awaitStart(0)
		short.want("messages", len(short.all("bulk", 0)), 5*16)

		first := short.store.Log.Segments()[0].Path
		short.stop()
		check.NoError(t, short.mem.Remove(first))
		short.start()
		short.until("nothing is lacking", func() bool { return short.store.Pins.Lacking.Load() == 0 })
		short.want("messages after a removal by hand", len(short.all("bulk", 0)), 5*16)
	})
}

func TestOnlyTheMasterLetsSegmentsExpire(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startFilledGroup(t)
		g[1].setKeys("fileReservedTime=0")
		for i, want := range []int64{0, g[0].lastSegment()} {
			g[1-i].client.ok(code.DeleteExpiredCommitLog, nil, nil)
			time.Sleep(2 * time.Second)
			for _, b := range g {
				b.want("the start of the log", b.store.Log.Min(), want)
			}
		}
	})
}

func TestSegmentsThatNoReplicaHasExpire(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startFilledGroup(t)
		start := g[0].lastSegment()
		g[2].stop()
		g[1].deleteBySpace(start)
		g[0].deleteBySpace(start)
		time.Sleep(15 * time.Second)
		g[0].want("deleted while a replica is away", g[0].store.Deleted(0), false)
		g[2].start()
		g[2].deleteBySpace(start)
		for _, b := range g {
			b.until("the segments have expired", func() bool {
				return b.store.Deleted(start-1) && b.store.Pins.Lacking.Load() == 0
			})
		}
	})
}

// A master that lacks a segment passes a client's log offset on to its peers.
func TestBodyThatResemblesABadRecordIsNoDamage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startSmallGroup(t, 60, 60, 60)
		master := g[0]
		check.NoError(t, check.Must(master.mem.Create("/other")).Allocate(0, 20*smallSegment))
		master.client.send("T", 0, "first")
		const bodyAt = 88
		at, d := master.store.Log.End()+bodyAt, journal.OwnDraft("T", 1, []byte("x"))
		check.NoError(t, d.Prepare())
		record := d.Encode(nil, 0, at, 1)
		record[bodyAt] ^= 1
		master.client.send("T", 0, string(record))
		sent := master.last("T", 0)
		master.want("the offset of the body", sent.PhyOffset()+bodyAt, at)
		master.sendSegments(2)
		time.Sleep(time.Second)
		master.deleteBySpace(master.lastSegment())

		master.client.ok(code.ViewMessageByID, &header.ViewMessageRequest{Offset: sent.PhyOffset()}, nil)
		reply := master.client.call(code.ViewMessageByID, &header.ViewMessageRequest{Offset: at}, nil)
		master.want("the body is refused", reply.Err() != nil, true)
		for _, b := range g {
			b.want("reports of damage", b.logs.FilterMessageSnippet("commit log is damaged").Len(), 0)
		}
	})
}
