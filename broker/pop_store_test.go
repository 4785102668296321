package broker

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

// export stops the broker and runs castor store export. An empty dir stands for the store's own.
func (b popBroker) export(dir string) error {
	b.stop()
	cfg, err := StoreConfig(b.conf.Load())
	if err != nil {
		return err
	}
	if dir == "" {
		dir = b.store.Dir("config")
	}
	return store.Export(cfg, vfs.Unsynced{}, zap.NewNop(), dir)
}

// touch creates a file in the store. abort.bak is the trace that a Java broker leaves.
func (b popBroker) touch(name string) {
	check.NoError(b.t, os.WriteFile(filepath.Join(b.keys["storePathRootDir"], name), nil, 0o600))
}

func (b popBroker) expectError(err error, want string) {
	b.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		b.t.Fatalf("error %v, want %q", err, want)
	}
}

func TestPopSurvivesExportAndTakeOver(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b c d")
	got := b.pop("a b c", popAtMost(3))
	early := ackHeader(b.pop("a b", popAs("fifo"), popOrdered("1"), popAtMost(2))[1].handle)
	early.ConsumerGroup = "fifo"
	b.client.ok(code.AckMessage, early, nil)
	b.expectError(b.export(t.TempDir()), "group G has 3 unacknowledged messages in queue 0 of T")
	b.equal("first export", b.export(""), nil)
	b.start()
	b.ack(got[0]) // The checkpoint of the first export is now out of date.
	b.equal("second export", b.export(""), nil)
	orders, err := os.ReadFile(b.store.Dir("config", "consumerOrderInfo.json"))
	b.equal("Java knows the ack out of sequence", []any{bytes.Contains(orders, []byte(`"cm":2`)), err}, "[true <nil>]")
	for range 2 {
		b.touch("abort.bak")
		b.restart()
		b.equal("in flight", b.popper.Gauges().InFlight, 4)
	}
	b.pop("", popAs("fifo"), popOrdered("2"))
	b.pop("a b", popAs("fifo"), popOrdered("1"))
	b.ack(got[1], b.pop("d")[0])
	b.skip(2 * popInvisible)
	again := b.pop("c")

	b.skip(popInvisible)
	b.ack(again...)
	b.expectError(b.export(""), "%RETRY%G_T holds 1 retries that were cancelled")
	b.touch("abort.bak")
	kvStore := filepath.Join(b.conf.Load().StorePathRootDir, "kvStore")
	check.NoError(t, os.Mkdir(kvStore, 0o700))
	check.NoError(t, os.WriteFile(filepath.Join(kvStore, "000004.log"), []byte("a lease"), 0o600))
	_, err = New(b.conf.Load(), Options{})
	b.expectError(err, "mqadmin exportPopRecord")
}

// 6652: state depended on records that retention had deleted.
func TestPopStateReachesANewReplicaWithoutItsRecords(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		keys := map[string]string{"fileReservedTime": "0", "mappedFileSizeCommitLog": "2097152"}
		g := startGroup(t, keys)
		master := popBroker{g.master, new(skippingClock)}
		master.fill(0, "a b c")
		master.until("the group allows POP", func() bool {
			return master.client.call(code.PopMessage, popHeader(popAtMost(1)), nil).Err() == nil
		})
		master.ack(master.pop("b c")[0])
		for range 8 {
			master.client.send("filler", 0, strings.Repeat("x", 600<<10))
		}
		master.until("the first segment is deleted", func() bool {
			master.equal("sync", master.store.Sync(), nil)
			master.client.ok(code.DeleteExpiredCommitLog, nil, nil)
			return master.store.Log.Min() > 0
		})
		for _, name := range []string{"enableControllerMode", "controllerAddr", "haListenPort"} {
			keys[name] = master.keys[name]
		}
		joined := startBroker(t, keys)
		joined.until("the new replica has the leases", func() bool { return joined.popper.Gauges().InFlight == 2 })
	})
}

// 10985, 10667: a failure to copy a message lost it.
func TestPopKeepsTheLeaseIfTheCopyFails(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b")
	b.pop("a b")
	q := b.store.Queues.Get("T", 0)
	unit, err := q.At(1)
	b.equal("reading the unit", err, nil)
	shiftUnit := func(by int64) {
		unit.Phy += by
		q.Cut(1)
		b.equal("replacing the unit", q.Put(1, unit), nil)
	}
	shiftUnit(1)
	b.skip(popInvisible)
	b.ack(b.pop("a")...)
	b.equal("the log is damaged", b.store.Damaged(), false)
	shiftUnit(-1)
	b.skip(popInvisible)
	b.pop("b")
}

func TestPopPassesOverAnOrderedQueueThatCannotBeRead(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2)
	b.fill(0, "a")
	b.pop("a", popOrdered("1"))
	q := b.store.Queues.Get("T", 0)
	unit, err := q.At(0)
	unit.Phy++
	q.Cut(0)
	b.equal("replacing the unit", errors.Join(err, q.Put(0, unit)), nil)
	b.skip(popInvisible)
	for range 16 { // The first queue of a pop is random.
		b.fill(1, "x")
		b.ack(b.pop("x", popOrdered(""))...)
	}
	b.client.refused(code.PopMessage, popHeader(popOrdered("")), nil, code.SystemError, "no valid unit")
}

// damageBody flips a bit in the body of a stored message.
func (b *testBroker) damageBody(v *message.View) {
	b.t.Helper()
	path := filepath.Join(b.store.Dir("commitlog"), fmt.Sprintf("%020d", 0))
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt([]byte{v.Body()[0] ^ 1}, v.PhyOffset()+int64(bytes.Index(v.Bytes(), v.Body())))
		err = errors.Join(err, f.Close())
	}
	check.NoError(b.t, err)
}

func TestPopGivesUpADamagedMessage(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "damaged intact")
	got := b.pop("damaged intact")
	b.pop("damaged intact", popAs("fifo"), popOrdered("1"))
	b.damageBody(&got[0].View)
	b.skip(popInvisible)
	b.equal("retries", bodies(b.all("%RETRY%G_T", 0)), "[intact]")
	b.pop("intact", popAs("fifo"), popOrdered("2"))
	for _, c := range b.popper.Counts() {
		b.equal("messages that "+c.Group+" lost", c.Dropped, 1)
	}

	b.damageBody(&b.all("%RETRY%G_T", 0)[0])
	b.pop("")
	b.equal("reported losses", b.journal.LostRecords(), 2)
}

func TestSendBackGivesUpADamagedMessage(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "damaged")
	v := &b.all("T", 0)[0]
	b.client.refused(code.ConsumerSendMsgBack, back("G", v.PhyOffset()+1, -1), nil,
		code.SystemError, "by offset failed")
	b.equal("damaged after a wrong offset", b.store.Damaged(), false)
	b.damageBody(v)
	for _, level := range []int32{0, -1} {
		b.client.ok(code.ConsumerSendMsgBack, back("G", v.PhyOffset(), level), nil)
	}
	b.equal("it was copied", b.store.Queues.Topic(store.ScheduleTopic) != nil || b.meta.Topic("%DLQ%G") != nil, false)
	b.equal("damaged", b.store.Damaged(), true)
}

func TestPopLogsTheClockOnlyWhileALeaseRuns(t *testing.T) {
	t.Parallel()
	clk := clock.NewManual(time.Now())
	b := popBroker{testBroker: startBrokerAt(t, clk, nil)}
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
	b.fill(0, "a")
	got := b.pop("a", popOrdered("1"))
	// appends passes a second, and reports whether the log grows before a long poll times out.
	appends := func() bool {
		end := b.store.Log.End()
		answer := b.hold(b.client, code.Notification, &header.NotificationRequest{
			ConsumerGroup: "G", Topic: "Empty", QueueID: -1, PollTime: 1500,
		})
		b.until("the poll ends", func() bool {
			clk.Advance(100 * time.Millisecond)
			return b.popper.Gauges().Waiting == 0
		})
		answer()
		return b.store.Log.End() > end
	}
	b.client.ok(code.UpdateAndCreateTopic, newTopic("Empty", 1), nil)
	for range 2 {
		b.until("the clock is logged", appends)
		b.change(got[0], time.Second)
		b.until("the log stands still", func() bool {
			for range 3 {
				if appends() {
					return false
				}
			}
			return true
		})
		b.change(got[0], popInvisible)
	}
}

func TestPopForgetsWhatRetentionHasDeleted(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "fileReservedTime", "0", "mappedFileSizeCommitLog", "2097152")
	b.fill(0, "a b")
	got := b.pop("a b")
	b.pop("a b", popAs("fifo"), popOrdered("1"))
	b.skip(popInvisible)
	b.ack(got[0])
	b.expectError(b.export(""), "1 retries that were cancelled")
	b.start()
	for range 8 {
		b.client.send("filler", 0, strings.Repeat("x", 600<<10))
	}
	b.until("the first segment is deleted", func() bool {
		b.equal("sync", b.store.Sync(), nil)
		b.client.ok(code.DeleteExpiredCommitLog, nil, nil)
		return b.store.Queues.Get("%RETRY%G_T", 0).Min() == 2
	})
	b.restart()
	b.awaitOffset("%RETRY%G_T", 2)
	b.until("the ordered leases end", func() bool { return b.popper.Gauges().InFlight == 0 })
	b.equal("export", b.export(""), nil)
}

// The store has checkpoints that are revived, acknowledged singly or in a batch, and replaced.
func TestPopTakesOverAJavaStore(t *testing.T) {
	t.Parallel()
	const changedAt = 1795967196859 // Offset 2 was then made invisible for 90 s.
	b := popBroker{time: new(skippingClock)}
	b.time.skipped.Store(int64(time.Until(time.UnixMilli(changedAt))))
	root := javaStoreWithTransactions(t)
	path := filepath.Join(root, "config", "consumerOffset.json")
	offsets, err := os.ReadFile(path)
	if err == nil { // Go back to before Java revived that last checkpoint.
		offsets = regexp.MustCompile(`(REVIVE_GROUP":\{\s*0:)8`).ReplaceAll(offsets, []byte("${1}7"))
		err = os.WriteFile(path, offsets, 0o600)
	}
	check.NoError(t, err)
	b.testBroker = startBrokerAt(t, b.time, map[string]string{
		"storePathRootDir": root, "takeOverDespiteLosses": "true",
	})
	b.equal("in flight", b.popper.Gauges().InFlight, 3)
	b.client.ok(code.AckMessage, &header.AckMessageRequest{
		ConsumerGroup: "CG-pop", Topic: "TopicPop", Offset: 2,
		ExtraInfo: fmt.Sprintf("2 %d 90000 0 0 broker-a 0 2", changedAt),
	}, nil)
	b.equal("in flight after an ack with Java's handle", b.popper.Gauges().InFlight, 2)
	fifo := func(h *header.PopMessageRequest) { h.ConsumerGroup, h.Topic, h.QueueID = "CG-fifo", "TopicFifo", 0 }
	b.pop("", fifo, popOrdered("another"))
	repeated := b.deliveries(b.client.ok(code.PopMessage, popHeader(fifo, popOrdered("attempt-1")), nil))
	b.equal("the ordered batch", repeated[0].header.MsgOffsetInfo, "0 0 1,2")
}
