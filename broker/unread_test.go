package broker

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/retention/unread"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

func keptTopic(topic string, more ...string) *header.CreateTopicRequest {
	h := newTopic(topic, 1)
	h.Attributes = strings.Join(append(more, "+keep.unread=true"), ",")
	return h
}

// startKeeping returns a broker whose topic T has keep.unread.
func startKeeping(t *testing.T) (*smallBroker, popBroker) {
	b := startSmallBroker(t, clock.Real{}, 30, map[string]string{
		"messageIndexEnable": "true", "maxHashSlotNum": "100", "maxIndexNum": "1000", "messageDelayLevel": "1s 1s 1s",
		"cleanFileForciblyEnable": "true", // Only the attribute keeps a message then.
	})
	b.client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
	return b, popBroker{testBroker: b.testBroker}
}

func (b *testBroker) setOffset(group, topic string, offset int64) {
	b.t.Helper()
	check.NoError(b.t, b.commit(state.GroupPut(new(meta.DefaultGroup(group))),
		state.OffsetPut(group, topic, 0, offset)))
}

// readable returns what consumers can get from queue 0 of a topic, without being one.
func (b *testBroker) readable(topic string) (all []message.View) {
	b.t.Helper()
	q := b.store.Queues.Get(topic, 0)
	var p store.Plan
	for p.Next = check.Must(b.store.MinOffset(q)); q != nil && p.Next < q.Max(); {
		limits := store.Limits{Count: 7, Bytes: 1 << 20, ScanUnits: 100}
		check.NoError(b.t, b.store.Read(&p, q, p.Next, limits, store.Filter{}, false))
		all = append(all, b.client.records(p.AppendTo(nil))...)
	}
	return all
}

func (b *testBroker) wantReadable(topic, want string) {
	b.t.Helper()
	b.want("readable messages of "+topic, strings.Join(bodies(b.readable(topic)), " "), want)
}

func TestUnreadMessagesOutliveAFullDisk(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b, p := startKeeping(t)
		b.client.send("Plain", 0, "lost")
		p.fill(0, "a b", message.PropKeys, "k")
		first := b.all("T", 0)[1]
		b.outliveLog()
		time.Sleep(time.Minute)
		p.fill(0, "c")
		b.outliveLog()
		p.fill(0, "d")
		b.restart()
		b.wantReadable("Plain", "")
		b.wantReadable("T", "a b c d")

		byID := b.client.ok(code.ViewMessageByID, &header.ViewMessageRequest{Offset: first.PhyOffset()}, nil)
		b.want("the record by its id", string(byID.Body), string(first.Bytes()))
		query := queryForKeyK
		query.EndTimestamp = first.StoreTimestamp()
		b.want("by key",
			fmt.Sprint(bodies(b.client.records(b.client.ok(code.QueryMessage, &query, nil).Body))), "[a b]")
		b.want("found", len(b.client.search(adminext.FindRequest{Topic: "T", Key: "k"}).Matches), 2)
		resumed := adminext.FindRequest{Key: "k", Resume: -1} // It has passed the log, and no copy yet.
		b.want("found among the copies", len(b.client.search(resumed).Matches), 2)
		q := b.store.Queues.Get("T", 0)
		b.want("by time", check.Must(b.store.OffsetByTime(q, first.StoreTimestamp()+1, store.Lower)), int64(2))
		b.want("the oldest time", b.store.TimeAt(q, 1), first.StoreTimestamp())
		export := unread.JavaConverter{Table: &b.derived.waiting, OldestLease: b.derived.pop.OldestLease}
		b.want("the export is refused", strings.Contains(fmt.Sprint(export.ExportJava(b.store, "")), "of T;"), true)
		b.awaitPulled("a b c d")

		b.setOffset("Pullers", "T", 4)
		b.setOffset("G", "T", 2)
		b.outliveLog()
		b.wantReadable("T", "c d")
		b.setOffset("G", "T", 4)
		check.NoError(t, export.ExportJava(b.store, ""))
		b.want("the pin", b.waiting.Pinned(), int64(math.MaxInt64))
		b.outliveLog()
		b.wantReadable("T", "")
		b.want("missed messages", b.client.missed(), "")
	})
}

func TestTheFirstPopGetsKeptMessagesAndTheirRetries(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b, p := startKeeping(t)
		p.fill(0, "a b c")
		b.outliveLog()
		popped := p.pop("a b c", func(h *header.PopMessageRequest) { h.InitMode, h.InvisibleTime = 1, 60_000 })
		p.ack(popped[0], popped[2])
		b.outliveLog()
		time.Sleep(2 * time.Minute)
		b.outliveLog()
		b.wantReadable("T", "")
		p.pop("b")
	})
}

func TestRetriesAndDeadLettersOfAKeptTopicAreKept(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b, p := startKeeping(t)
		p.fill(0, "retried dismissed dead")
		b.outliveLog()
		for i, v := range b.readable("T") {
			b.client.ok(code.ConsumerSendMsgBack, back("G", v.PhyOffset(), int32(-i)), nil)
		}
		b.setOffset("G", "T", 3)
		time.Sleep(5 * time.Second)
		b.client.markLetters("G", 0, 1, adminext.Dismissed)
		b.outliveLog()
		b.wantReadable("%RETRY%G", "retried")
		b.wantReadable("%DLQ%G", "dead")
	})
}

func TestOnlyTheLargestKeptTopicIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b, _ := startKeeping(t)
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("Small"), nil)
		b.setOffset("G", "T", 0)
		sent := 0
		for ; sent < 100 && b.client.call(code.SendMessage, sendToQueueZero("T"), bulk).Err() == nil; sent++ {
			time.Sleep(time.Second) // A send counts twice if it meets a measurement.
		}
		b.want("sends take about a sixth of 27 segments", sent >= 66 && sent <= 72, true)
		b.restart()
		b.outliveLog()
		time.Sleep(2 * time.Second)
		b.client.refused(code.SendMessage, sendToQueueZero("T"), bulk+bulk, code.ServiceNotAvailable,
			"G is behind in T")
		b.client.send("Small", 0, bulk)
		b.client.ok(code.SendMessage, delayedSend("Plain"), bulk)

		// Another program takes most of the disk.
		other := check.Must(b.mem.Create("/other"))
		for i := range int64(24) {
			_ = other.Allocate(i*smallSegment, smallSegment) // It may find the disk full.
			time.Sleep(11 * time.Second)
		}
		b.want("kept messages", len(b.readable("T")), sent)
		check.NoError(t, other.Truncate(0))
		time.Sleep(11 * time.Second)
		b.setOffset("G", "T", 10)
		time.Sleep(2 * time.Second)
		b.client.send("T", 0, bulk)
	})
}

func TestABacklogBeyondTheShareKeepsItsNewestPart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 30, nil)
		for range 100 {
			b.client.send("T", 0, bulk)
		}
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
		kept := b.inspector.Usage([]string{"T"})["T"].Kept
		b.want("three quarters of the share", kept.Messages >= 49 && kept.Messages <= 54, true)
		b.want("unprotected messages", kept.Unprotected, 100-kept.Messages)
		b.client.send("T", 0, bulk)
		b.restart()
		b.outliveLog()
		b.want("kept messages", int64(len(b.readable("T"))), kept.Messages+1)
	})
}

func TestKeptMessagesFollowTheDeletionOfTheirTopic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b, p := startKeeping(t)
		p.fill(0, "a b")
		b.outliveLog()
		b.client.dropTopic("T")
		time.Sleep(11 * time.Minute)
		b.want("the pin", b.waiting.Pinned(), int64(math.MaxInt64))
		b.client.restore("Topic:T", 0)
		b.wantReadable("T", "a b")
		b.client.dropTopic("T")
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
		p.fill(0, "new")
		b.outliveLog()
		b.wantReadable("T", "new")
	})
}

func TestKeptMessagesOutliveTheirRetentionColdStorageAndABackup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startColdStoreBroker(t, "coldStorePath", t.TempDir(), "coldStoreReservedTime", "1")
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("T", "+reserve.time=1"), nil)
		b.setOffset("G", "T", 1)
		b.fill(0, "read a b")
		end := b.sealSegment()
		b.awaitColdOnly(end)
		for i := 0; i < 10 && b.store.MinPhyOffset() < end; i++ {
			b.skip(2 * time.Hour)
			b.sealSegment()
			time.Sleep(10 * time.Second)
		}
		b.want("the object has expired", b.store.MinPhyOffset() >= end, true)
		b.wantReadable("T", "a b")
		root := restoredStore(t, b.testBroker, func() {})
		keys := map[string]string{"storePathRootDir": root, "mappedFileSizeCommitLog": "65536"}
		_, got := startBroker(t, keys).client.pull("G", "T", 0, 1)
		b.want("restored messages", fmt.Sprint(bodies(got)), "[a b]")
	})
}

func TestSomeKindsOfTopicCannotKeepUnreadMessages(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	for reason, h := range map[string]*header.CreateTopicRequest{
		"it is compacted": keptTopic("C", "+cleanup.policy=COMPACTION"),
		"BatchCQ":         keptTopic("B", "+queue.type=BatchCQ"),
		"lite topics":     keptTopic("L", "+message.type=LITE"),
		"remove one":      topicOf("O", 1, "+keep.for=G,+keep.unread=false"),
		"are kept with":   keptTopic("%DLQ%G"),
	} {
		b.client.refused(code.UpdateAndCreateTopic, h, nil, code.SystemError, reason)
	}
}

// Three replicas take random sends, commits, resets, switches and wiped disks, while another topic turns
// their disks over. Each master must have every message from the group's offset on.
func TestKeptMessagesAgreeWithAModel(t *testing.T) {
	for seed := range uint64(keptSeeds) {
		if seed > 0 && testing.Short() {
			break
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { simulateKeeping(t, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

const keptSeeds = 24

func simulateKeeping(t *testing.T, random *rand.Rand) {
	g := startSmallGroup(t, 30, 34, 30)
	g[0].client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
	var ids []string
	var offset int64
	for step := range 30 {
		m := g[0]
		for n := random.IntN(8) + 1; n > 0 && int64(len(ids))-offset < 60; n-- {
			ids = append(ids, m.client.send("T", 0, bulk[:random.IntN(len(bulk))]+"x").MsgID)
		}
		for range random.IntN(7) {
			m.sendSegments(1, g[1], g[2])
			time.Sleep(100 * time.Millisecond) // Sends take no time here, but the reports of followers do.
		}
		if random.IntN(4) == 0 {
			low, _ := m.store.MinOffset(m.store.Queues.Get("T", 0)) // A wiped replica may lack older ones.
			if next := min(offset+random.Int64N(20)-3, int64(len(ids))); next >= low {
				offset = next
				m.setOffset("G", "T", offset)
				offset += m.unread.FreshReports()["T"].Unprotected
			}
		}
		if step%6 == 5 {
			m.stop()
			g[1].until("another master", func() bool { return g[1].leads(2) || g[2].leads(2) })
			if g[2].leads(2) {
				g[1], g[2] = g[2], g[1]
			}
			if random.IntN(2) == 0 {
				check.NoError(t, m.mem.RemoveAll(m.store.Dir()))
			}
			m.start()
			g[0], g[1] = g[1], m
			g[0].awaitInSync(3)
			time.Sleep(time.Second)
		}
		for next := offset; next < int64(len(ids)); {
			rc, got := g[0].client.pull("G", "T", 0, next)
			g[0].want(fmt.Sprintf("step %d, the pull at %d", step, next), rc, code.Success)
			if t.Failed() {
				return
			}
			for _, v := range got {
				g[0].want("the message", strings.HasSuffix(ids[next], fmt.Sprintf("%016X", v.PhyOffset())), true)
				next++
			}
		}
	}
	g[0].want("copies were made", g[0].store.Queues.Get("rmq_sys_castor_waiting", 0).Max() > 0, true)
}
