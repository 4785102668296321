package broker

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

const (
	smallSegment = 512 << 10
	// bulkBytes makes sixteen messages fill a small segment.
	bulkBytes = smallSegment/16 - 400
)

var bulk = strings.Repeat("x", bulkBytes)

// smallBroker is a broker on a disk of its own.
type smallBroker struct {
	*testBroker
	mem      *vfs.Mem
	segments int64        // the size of the disk
	peak     atomic.Int64 // the highest use, in bytes
}

func startSmallBroker(t *testing.T, clk clock.Clock, segments int64, more map[string]string) *smallBroker {
	t.Helper()
	keys := map[string]string{
		"mappedFileSizeCommitLog": strconv.Itoa(smallSegment), "maxMessageSize": "65536", "messageIndexEnable": "false",
	}
	maps.Copy(keys, more)
	b := &smallBroker{testBroker: newTestBroker(t, clk, keys), mem: vfs.NewMem(clock.Real{}), segments: segments}
	b.disk = b.mem
	b.mem.SetFree(segments * smallSegment)
	b.mem.Inject(func(op vfs.Op, _ string, _, _ int64) error {
		if op == vfs.OpSyncData {
			b.peak.Store(max(b.peak.Load(), b.usedBytes()))
		}
		return nil
	})
	b.start()
	return b
}

func (b *smallBroker) usedBytes() int64 {
	total, free, _ := b.mem.Usage("/")
	return total - free
}

// excess returns the segments by which a use lies above diskSpaceCleanForciblyRatio.
func (b *smallBroker) excess(usedBytes int64) float64 {
	return float64(usedBytes)/smallSegment - 0.85*float64(b.segments)
}

// sendSegments sends ordinary messages, at a pace that retention can follow on a busy machine.
func (b *smallBroker) sendSegments(n int, replicas ...*smallBroker) {
	b.t.Helper()
	for range n {
		for range 16 {
			b.client.send("bulk", 0, bulk)
		}
		for _, r := range append(replicas, b) {
			r.until("retention has made room", func() bool {
				return r.excess(r.usedBytes()-r.store.Log.Unfreed()) <= 1 && r.gauges.Status()["retentionHeld"] == ""
			})
		}
	}
}

// checkPeak allows a segment for the sends that arrive during a pass of retention, and the two that the copies of
// one segment can reach into. It counts whole segments, because the store's other files take a tenth of one.
func (b *smallBroker) checkPeak() {
	b.t.Helper()
	excess := int(b.excess(b.peak.Load()))
	if b.t.Logf("the disk's use rose to %d segments above the ratio; the floor is 3", excess); excess > 3 {
		b.t.Fail()
	}
}

func (b *smallBroker) pendingTimers() int64 { return b.derived.timers.Pending()["T"] }

func TestTimersWithinTheirLimitLeaveRoomForSends(t *testing.T) {
	t.Parallel()
	clk := &offsetClock{}
	b := startSmallBroker(t, clk, 100, nil)
	const timers = 28 * 16
	for i := range timers {
		b.client.send("T", 0, bulk, "TIMER_DELIVER_MS", b.msFromNow(int64(48-i%4*12)*time.Hour.Milliseconds()))
	}
	b.sendSegments(130)
	b.want("pending timers", b.pendingTimers(), int64(timers))
	b.checkPeak()

	clk.offsetMs.Store(49 * time.Hour.Milliseconds()) // All fall due at once.
	b.until("the timers are delivered", func() bool { return b.pendingTimers() == 0 })
	b.want("delivered timers", len(b.all("T", 0)), timers)
	b.want("times that sends were refused", b.logs.FilterMessageSnippet("sends are refused").Len(), 0)
}

func TestTransactionsWithinTheirLimitLeaveRoomForSends(t *testing.T) {
	t.Parallel()
	b := startSmallBroker(t, clock.Real{}, 60, nil)
	var commits []*header.EndTransactionRequest
	for i := range 8*16 + 12 {
		commits = append(commits, b.client.begin(strconv.Itoa(i), "padding", bulk[:30000]))
	}
	half := sendToQueueZero("T")
	half.Properties = propText("TRAN_MSG", "true", "PGROUP", "P")
	b.until("the share is used up", func() bool { return b.client.call(code.SendMessage, half, bulk).Err() != nil })
	b.restart()
	b.sendSegments(70)
	b.client.refused(code.SendMessage, half, bulk, code.ServiceNotAvailable, "a sixth of the disk")
	b.checkPeak()
	for _, commit := range commits[:16] {
		b.client.ok(code.EndTransaction, commit, nil)
	}
	b.want("committed messages", len(b.all("T", 1)), 16)
}

func TestDeletingATopicReleasesItsTimersAndTransactions(t *testing.T) {
	t.Parallel()
	b := startSmallBroker(t, clock.Real{}, 20, map[string]string{"transactionMaxOpen": "1"})
	commit, timed := b.client.begin("old"), timedSend("TIMER_DELAY_SEC", "86400")
	timed.DefaultTopicQueueNums = 4
	for n := 0; b.client.call(code.SendMessageV2, timed, bulk).Err() == nil; n++ {
		if n > 6*16 {
			t.Fatal("timers take more than a third of the disk")
		}
	}
	b.client.refused(code.SendMessageV2, timed, bulk, code.ServiceNotAvailable, "a third of the disk")
	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.send("T", 0, "the name is used again")
	b.client.call(code.EndTransaction, commit, nil)
	b.restart()
	b.until("the timers are gone", func() bool { return b.pendingTimers() == 0 })
	b.awaitTransactions(0, 0)
	b.client.ok(code.SendMessageV2, timed, bulk)
	b.client.ok(code.EndTransaction, b.client.begin("new"), nil)
	b.wantCommitted("new")
}

// startSmallGroup starts a master on the first disk, and followers on the others.
func startSmallGroup(t *testing.T, segments ...int64) (group []*smallBroker) {
	keys := map[string]string{"enableControllerMode": "true", "controllerAddr": startController(t), "haListenPort": "0"}
	for i, size := range segments {
		group = append(group, startSmallBroker(t, clock.Real{}, size, keys))
		group[0].awaitInSync(i + 1)
	}
	return group
}

// leads reports whether the broker takes sends as the master of n replicas in sync.
func (b *smallBroker) leads(n int) bool {
	return b.journal.Accepting() != nil && len(b.ha.Status().Role.SyncStateSet) == n && b.ha.CheckSend() == nil
}

func (b *smallBroker) awaitInSync(n int) {
	b.t.Helper()
	check.Eventually(b.t, fmt.Sprintf("it is the master of %d replicas in sync", n), func() bool { return b.leads(n) })
}

func TestFollowerWithASmallerDiskGetsItsPinsLifted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startSmallGroup(t, 200, 200, 60)
		master, small := g[0], g[2]
		master.client.send("T", 0, "timer", "TIMER_DELAY_SEC", "86400")
		commit := master.client.begin("open")
		setEpoch := master.ha.Status().Role.SetEpoch
		master.sendSegments(60, small)
		master.want("the epoch of the SyncStateSet", master.ha.Status().Role.SetEpoch, setEpoch)
		small.want("times that the follower's disk was full", small.logs.FilterMessageSnippet("no room").Len(), 0)

		// The copies that it needs next lie further ahead than its disk reaches.
		small.stop()
		master.awaitInSync(2)
		master.sendSegments(65)
		small.start()
		master.awaitInSync(3)

		master.client.ok(code.EndTransaction, commit, nil)
		small.until("the commit arrives", func() bool { return len(small.all("T", 1)) == 1 })
		small.want("pending timers", small.pendingTimers(), int64(1))
		if pinned := small.derived.timers.Pinned(); pinned < small.store.Log.Min() || master.store.Log.Min() != 0 {
			t.Errorf("the timer is at %d, and the logs start at %d and %d",
				pinned, small.store.Log.Min(), master.store.Log.Min())
		}
	})
}

func TestANeededFollowerLimitsTimers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startSmallGroup(t, 200, 20, 20)
		g[0].until("the follower has reported", func() bool { return !g[0].store.Pins.Fits(20 * smallSegment) })
		timed := timedSend("TIMER_DELAY_SEC", "86400")
		timed.DefaultTopicQueueNums = 4
		for range 6 * 16 {
			g[0].client.call(code.SendMessageV2, timed, bulk)
		}
		g[0].client.refused(code.SendMessageV2, timed, bulk, code.ServiceNotAvailable, "a third of the disk")
	})
}

// It has real timeouts, so it does not run beside the tests that take all processors.
func TestSendsDoNotFillTheFollowersThatMustConfirmTheCopies(t *testing.T) {
	g := startSmallGroup(t, 400, 60, 60)
	master := g[0]
	for range 9 * 16 {
		master.client.send("T", 0, bulk, "TIMER_DELAY_SEC", "86400")
	}
	master.client.send("bulk", 0, "first")
	clients := make(chan struct{}, 16)
	for range cap(clients) {
		p := master.connect()
		go func() {
			defer func() { clients <- struct{}{} }()
			for end := time.Now().Add(2 * time.Minute); master.store.Log.End() < 130*smallSegment &&
				time.Now().Before(end); {
				if r, err := p.Call(t.Context(), master.Addr(), code.SendMessage, sendToQueueZero("bulk"), []byte(bulk)); err != nil || r.Err() != nil {
					time.Sleep(time.Millisecond)
				}
			}
		}()
	}
	for range cap(clients) {
		<-clients
	}
	// A master whose followers stall is replaced, and then forwards the sends.
	master.until("a master has all replicas in sync", func() bool {
		return slices.ContainsFunc(g, func(b *smallBroker) bool { return b.leads(3) })
	})
	if end := master.store.Log.End(); end < 130*smallSegment || master.pendingTimers() != 9*16 {
		t.Errorf("the log ends after %d segments, with %d timers", end/smallSegment, master.pendingTimers())
	}
}

// isUnavailable matches the refusal of a broker that lacks room until retention has made some.
func isUnavailable(err error) bool {
	refusal, ok := errors.AsType[*code.Error](err)
	return ok && refusal.Code == code.ServiceNotAvailable
}

// trySegment sends a segment of messages, and repeats those that are refused for lack of room.
func (b *smallBroker) trySegment() {
	b.t.Helper()
	for range 16 {
		check.Succeeds(b.t, func() error {
			if err := b.client.call(code.SendMessage, sendToQueueZero("bulk"), bulk).Err(); err != nil {
				return fmt.Errorf("%w; the log ends at %d, with %+v", err, b.store.Log.End(), b.store.Pins.Local())
			}
			return nil
		}, isUnavailable)
	}
}

func TestDiskOfFewSegmentsKeepsRoomForCopies(t *testing.T) {
	for _, segments := range []int64{8, 10, 12} {
		t.Run(fmt.Sprint(segments), func(t *testing.T) {
			t.Parallel()
			b := startSmallBroker(t, clock.Real{}, segments, nil)
			for range 20 {
				b.client.send("T", 0, bulk, "TIMER_DELAY_SEC", "86400")
			}
			for range 25 {
				b.trySegment()
			}
			b.want("pending timers", b.pendingTimers(), int64(20))
		})
	}
}

func TestSendsThatOutrunRetentionLeaveRoomForCopies(t *testing.T) {
	t.Parallel()
	b := startSmallBroker(t, clock.Real{}, 8, nil)
	resume := make(chan struct{})
	b.mem.Inject(func(op vfs.Op, _ string, _, _ int64) error {
		if op == vfs.OpUsage && bytes.Contains(debug.Stack(), []byte("retention.(*Cleaner).Run")) {
			<-resume
		}
		return nil
	})
	for range 20 {
		b.client.send("T", 0, bulk, "TIMER_DELAY_SEC", "86400")
	}
	for b.client.call(code.SendMessage, sendToQueueZero("bulk"), bulk).Err() == nil {
	}
	b.want("start of the log while retention is held", b.store.Log.Min(), int64(0))
	close(resume)
	for range 10 {
		b.trySegment()
	}
	b.want("pending timers", b.pendingTimers(), int64(20))
}

func TestDueTimersLeaveRoomForCopiesWithoutForcedDeletion(t *testing.T) {
	t.Parallel()
	clk := &offsetClock{}
	b := startSmallBroker(t, clk, 60, map[string]string{
		"cleanFileForciblyEnable": "false", "fileReservedTime": "24", "cleanResourceInterval": "100",
	})
	for i := range 16 * 16 {
		b.client.send("T", 0, bulk, "TIMER_DELIVER_MS", b.msFromNow([]int64{70, 12, 12, 12}[i%4]*time.Hour.Milliseconds()))
	}
	for b.usedBytes() < 50*smallSegment {
		b.client.send("bulk", 0, bulk)
	}
	clk.offsetMs.Store(13 * time.Hour.Milliseconds())
	b.until("deliveries wait", func() bool { return b.store.Writeable() != nil && !b.journal.MayDeliver() })
	clk.offsetMs.Store(50 * time.Hour.Milliseconds())
	b.until("the due timers are delivered", func() bool { return b.pendingTimers() == 4*16 })
	b.trySegment()
}

func TestConsumersLeaveRoomForCopies(t *testing.T) {
	t.Parallel()
	clk := &offsetClock{}
	b := startSmallBroker(t, clk, 40, map[string]string{
		"cleanFileForciblyEnable": "false", "fileReservedTime": "24", "cleanResourceInterval": "100",
	})
	for range 2 * 16 {
		b.client.send("T", 0, bulk, "TIMER_DELAY_SEC", "259000")
	}
	for b.client.call(code.SendMessage, sendToQueueZero("bulk"), bulk).Err() == nil {
	}
	progress := slices.Repeat([]state.Change{{Kind: state.KindOffsetPut, Group: "G", Topic: "bulk"}}, 200)
	accepted := 0
	for ; b.journal.Accepting().Commit(progress...) == nil; accepted++ {
	}
	if accepted < 10 {
		t.Errorf("consumers could store %d records after sends were refused", accepted)
	}
	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "bulk"}, nil)
	clk.offsetMs.Store(50 * time.Hour.Milliseconds())
	b.trySegment()
	b.want("pending timers", b.pendingTimers(), int64(2*16))
}

func TestSmallFollowerJoinsAMasterThatCannotCopyWithoutIt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startSmallGroup(t, 100, 100, 30)
		master, other, small := g[0], g[1], g[2]
		master.client.send("T", 0, "timer", "TIMER_DELAY_SEC", "86400")
		small.stop()
		master.awaitInSync(2)
		master.sendSegments(40)
		other.stop()
		small.start()
		small.until("it deletes the timer", func() bool { return small.store.Log.Min() > 0 })
		master.awaitInSync(2)
		master.trySegment()
		small.until("it has a copy of the timer", func() bool {
			return small.store.Ill() == nil && small.derived.timers.Pinned() >= small.store.Log.Min()
		})
	})
}

// flip changes one bit of the log, where a text first occurs.
func (b *smallBroker) flip(text string) {
	b.t.Helper()
	path := b.store.Log.Segments()[0].Path
	data, readErr := b.mem.ReadFile(path)
	at := bytes.Index(data, []byte(text))
	f, err := b.mem.Open(path)
	if err == nil {
		_, err = f.WriteAt([]byte{data[at] ^ 1}, int64(at))
		err = errors.Join(err, f.Close())
	}
	if err := errors.Join(readErr, err); err != nil {
		b.t.Fatal(err)
	}
}

func TestDamagedRecordsStopNeitherRetentionNorTheirService(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 60, map[string]string{"messageDelayLevel": "2s"})
		b.client.send("T", 0, "bad timer", "TIMER_DELAY_SEC", "86400")
		b.client.send("T", 0, "good timer", "TIMER_DELAY_SEC", "86401")
		bad, altered := b.client.begin("bad half"), b.client.begin("a", "KEYS", "order 17")
		good := b.client.begin("good half")
		b.client.send("D", 0, "bad delay", "DELAY", "1")
		b.client.send("D", 0, "good delay", "DELAY", "1")
		for _, text := range []string{"bad delay", "bad timer", "bad half", "order 17"} {
			b.flip(text)
		}
		b.client.refused(code.EndTransaction, bad, nil, code.SystemError, "damaged")
		b.client.refused(code.EndTransaction, altered, nil, code.SystemError, "damaged")
		b.until("the delay level goes on", func() bool { return len(b.all("D", 0)) > 0 })
		b.want("delayed messages", fmt.Sprint(bodies(b.all("D", 0))), "[good delay]")
		b.sendSegments(60)
		b.client.ok(code.EndTransaction, good, nil)
		b.wantCommitted("good half")
		b.awaitTransactions(0, 0)
		b.want("pending timers", b.pendingTimers(), int64(1))
		b.want("errors", b.logs.FilterMessageSnippet("a message is given up").Len(), 4)
	})
}

func TestMasterThatCannotHandOverRepairsFromAFollower(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startSmallGroup(t, 100)
		g = append(g, startSmallBroker(t, clock.Real{}, 100, map[string]string{
			"enableControllerMode": "true", "controllerAddr": g[0].keys["controllerAddr"], "haListenPort": "0",
			"asyncLearner": "true",
		}))
		g[0].client.send("T", 0, "the timer", "TIMER_DELAY_SEC", "3")
		g[1].until("the learner has the timer", func() bool { return g[1].pendingTimers() == 1 })
		g[0].flip("the timer")
		g[1].until("the timer is delivered", func() bool {
			return slices.Equal(bodies(g[1].all("T", 0)), []string{"the timer"})
		})
		g[0].until("the repair is counted", func() bool { return g[0].store.Repairs() == 1 })
		g[0].want("the first broker is master", g[0].journal.Accepting() != nil, true)
	})
}

func TestLogOfPinnedRecordsIsLeftAloneAndReported(t *testing.T) {
	t.Parallel()
	b := startSmallBroker(t, clock.Real{}, 100, map[string]string{
		"cleanResourceInterval": "100", "metricsExporterType": "PROM", "metricsPromExporterPort": "0",
		"metricsPromExporterHost": "127.0.0.1",
	})
	for range 8 * 16 {
		b.client.send("T", 0, bulk, "TIMER_DELAY_SEC", "86400")
	}
	end := b.store.Log.End()
	b.mem.SetFree(smallSegment) // Other files take the rest of the disk.
	b.until("the pin is named", func() bool {
		return strings.HasSuffix(b.gauges.Status()["retentionHeld"], "1s for timers at offset 0")
	})
	b.expectSeries("rocketmq_go_log_pinned_offset", `service="timers"`, "0")
	b.want("the end of the log", b.store.Log.End(), end)
}

func (b *testBroker) want(what string, got, want any) {
	b.t.Helper()
	if got != want {
		b.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// An elastic file system reports a size just below 2^63 bytes.
func TestDiskOfEightExbibytesTakesSends(t *testing.T) {
	t.Parallel()
	b := startSmallBroker(t, clock.Real{}, math.MaxInt64/smallSegment-1, nil)
	for range 8 * 16 {
		b.client.send("bulk", 0, bulk)
		check.NoError(t, b.store.Clean(false))
	}
}
