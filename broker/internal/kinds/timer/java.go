package timer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
)

// Java's timer files. The first two are in the config folder, the others in the store's root.
const (
	javaCheckpointFile = "timercheck"
	javaMetricsFile    = "timermetrics"
	javaWheelFile      = "timerwheel"
	javaLogDir         = "timerlog"

	javaCheckpointSize = 4096
	// javaCheckpointMarginMs covers messages that Java had taken from the wheel but not yet stored.
	javaCheckpointMarginMs = 60_000
	// conversionBatchBytes is the amount that a conversion appends between two checkpoints.
	conversionBatchBytes = 16 << 20
)

// conversion edits the pending set of a store that is not running.
type conversion struct {
	storeAccess
	store *store.Store
	state *State
	draft message.Draft
}

func (c *conversion) appendDraft() error {
	end, err := c.write(&c.draft, c.store.AppendCopies)
	if err != nil || end-c.store.Dispatched() < conversionBatchBytes {
		return err
	}
	return c.sync()
}

func (c *conversion) sync() error {
	if err := c.store.Log.Flush(); err != nil {
		return err
	}
	c.store.Advance()
	return c.store.Sync()
}

// eachPending calls f for the timers that are pending now, and cancels those that have expired.
func (c *conversion) eachPending(f func(index.Entry, *message.View) error) error {
	end := c.store.Dispatched()
	batches := newScheduler(c.state, nil)
	for next := (index.Key{}); next != index.End; {
		var err error
		next, err = batches.collect(next, index.End.DueMs, func(e index.Entry) bool { return e.Phy < end })
		if err != nil {
			return err
		}
		for _, e := range batches.batch {
			v, err := c.read(e.Phy)
			if errors.Is(err, journal.ErrExpired) {
				draftCancellation(&c.draft, e.Key, c.state.topicOf(e), charge{})
				err = c.appendDraft()
			} else if err == nil {
				err = f(e, v)
			}
			if err != nil {
				return fmt.Errorf("process the pending timer message at log offset %d: %w", e.Phy, err)
			}
		}
	}
	return nil
}

// ImportJava implements store.JavaConverter. It cancels the timers that the Java broker settled,
// and copies those that it left pending. Repeating it changes nothing.
func (s *State) ImportJava(st *store.Store) error {
	c := &conversion{storeAccess: storeAccess{log: st.Log, queues: st.Queues}, store: st, state: s}
	scan, err := c.scanJava()
	if err != nil {
		return fmt.Errorf("find the pending timer messages: %w", err)
	}
	if err := c.eachPending(func(e index.Entry, v *message.View) error {
		f := parseFields(v.Properties())
		if scan.wanted(v, &f) {
			return nil
		}
		draftCancellation(&c.draft, e.Key, string(f.topic), chargeOf(v, &f))
		return c.appendDraft()
	}); err != nil {
		return err
	}
	for _, phy := range slices.Sorted(maps.Values(scan.pending)) {
		if err := c.adopt(scan, phy); err != nil {
			return fmt.Errorf("import the timer message at log offset %d: %w", phy, err)
		}
	}
	return nil
}

func (c *conversion) scanJava() (*javaScan, error) {
	scan := &javaScan{read: c.read, pending: map[identity]int64{}, deletions: map[string][]int64{}}
	q := c.store.Queues.Get(rocketmq.TimerTopic, 0)
	if q == nil || q.Min() >= q.Max() {
		return scan, nil
	}
	checkpoint, err := c.store.ReserveFS().ReadFile(c.store.Dir("config", javaCheckpointFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if len(checkpoint) == javaCheckpointSize { // Without it, the log alone decides.
		scan.finishedMs = int64(binary.BigEndian.Uint64(checkpoint)) - javaCheckpointMarginMs
		scan.finishedOffset = int64(binary.BigEndian.Uint64(checkpoint[16:]))
	}
	first, err := q.At(q.Min())
	if err == nil {
		_, err = c.store.Log.Scan(max(first.Phy, c.store.Log.Min()), c.store.Dispatched(), scan.visit)
	}
	return scan, err
}

// adopt copies a timer record of the Java broker, unless it was recalled.
func (c *conversion) adopt(scan *javaScan, phy int64) error {
	v, err := c.read(phy)
	if err != nil {
		return err
	}
	f := parseFields(v.Properties())
	if _, own := originOf(v); own || !scan.wanted(v, &f) {
		return nil
	}
	copyTimer(&c.draft, v, rocketmq.TimerAdoption, rocketmq.NoOrigin)
	c.draft.Properties = appendNumber(c.draft.Properties, rocketmq.PropTimerDueMs, javaDueMs(v.Properties(), f.outMs))
	rocketmq.MakeRoom(&c.draft)
	return c.appendDraft()
}

// ExportJava implements store.JavaConverter. It rolls every pending timer, and leaves a checkpoint
// from which a Java broker builds a new wheel out of just these copies.
func (s *State) ExportJava(st *store.Store, dir string) error {
	c := &conversion{storeAccess: storeAccess{log: st.Log, queues: st.Queues}, store: st, state: s}
	inPlace := samePath(dir, st.Dir("config"))
	if !s.footprint().everUsed {
		if !inPlace || queueEnd(st.Queues) == 0 {
			return nil
		}
		// The first release took over Java stores without their timers.
		if err := errors.Join(s.ImportJava(st), c.sync()); err != nil {
			return err
		}
	}
	timers := s.footprint()
	if timers.count > 0 && !inPlace {
		return fmt.Errorf("%d timer messages are pending (by topic: %v): "+
			"export without -to, or wait until they are delivered", timers.count, s.Pending())
	}
	earliestMs, err := s.earliestDueMs(st.BootTime().UnixMilli())
	if err != nil {
		return err
	}
	checkpoint := make([]byte, javaCheckpointSize)
	// The time of an adopted message lies up to one slot after the start of its slot.
	copy(checkpoint, encodeJavaCheckpoint(earliestMs-maxJavaSlotMs, queueEnd(st.Queues)))
	if err := c.eachPending(func(_ index.Entry, v *message.View) error {
		draftRoll(&c.draft, v)
		return c.appendDraft()
	}); err != nil {
		return err
	}
	if err := c.sync(); err != nil {
		return err
	}
	fsys := st.ReserveFS()
	noCounts := fastjson.Marshal(&body.TimerMetricsSerializeWrapper{})
	return errors.Join(
		fsys.RemoveAll(st.Dir(javaWheelFile)), fsys.RemoveAll(st.Dir(javaLogDir)), fsys.SyncDir(st.Dir()),
		fsys.WriteFileAtomic(filepath.Join(dir, javaMetricsFile), noCounts),
		fsys.WriteFileAtomic(filepath.Join(dir, javaCheckpointFile), checkpoint),
	)
}

func samePath(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return errA == nil && errB == nil && a == b
}
