package timer

import (
	"errors"
	"fmt"
	"math"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/commitlog"
)

const (
	// maxBatch and maxScan bound the timers that one step settles and examines.
	maxBatch = 256
	maxScan  = 8192
	// maxClaims and maxUnconfirmedBytes bound the appends that wait for confirmation.
	maxClaims           = 8192
	maxUnconfirmedBytes = 4 << 20
	// backlogWaitMs is the pause at those bounds, and retryMs the pause after a failure.
	backlogWaitMs = 2
	retryMs       = 500
)

var (
	errNoTopic      = errors.New("the timer message's target topic does not exist")
	errTopicDeleted = errors.New("the timer message's target topic was deleted")
	errTopicClosed  = errors.New("the timer message's target topic is being deleted")
)

// environment is the scheduler's view of the broker during one term.
type environment interface {
	// original returns a timer's record, which is valid until the next call, or an error of
	// journal.ReadOriginal.
	original(e index.Entry) (*message.View, fields, error)
	// append prepares and appends a record, and returns the log offset after it. The record is
	// eventually applied unless the term ends.
	append(d *message.Draft) (end int64, err error)
	// applied returns the log offset up to which State is current.
	applied() int64
	// mayDeliver reports whether the disks have room for a further record that frees none.
	mayDeliver() bool
	// topic returns a topic's configuration, or nil.
	topic(name []byte) *body.TopicConfig
	// dropped reports a timer that was cancelled because it can never be delivered.
	dropped(topic string, phy int64, reason error)
}

// scheduler decides which record settles each timer. It lives for one term.
type scheduler struct {
	state *State
	env   environment
	// noteOrphan appends the note about a timer whose topic is gone.
	noteOrphan func(orphan.Reference) error

	// A timer is claimed from the append that settles it until State has applied that record.
	// Invariant: no timer is in claims twice, and len(claimed) <= len(claims).
	claimed map[int64]bool // by log offset
	claims  []claim        // in log order

	cursors   []index.Key // by era: its earlier timers are settled, claimed or awaiting a retry
	cursorEra uint16      // the current era when the cursors were created
	retryFrom index.Key   // the least timer whose delivery failed, or index.End
	retryAtMs int64       // monotonic
	sweep     sweep
	offered   index.Key // The timers before it have been offered in the current pass of handOver.

	// Invariant: in deliver, e.DueMs <= the time on the clock of e.Era for each e in batch.
	batch []index.Entry
	draft message.Draft
}

type claim struct {
	index.Entry
	end int64 // of the record that settles the timer
}

func newScheduler(state *State, env environment) *scheduler {
	return &scheduler{
		state: state, env: env, claimed: map[int64]bool{}, retryFrom: index.End,
		noteOrphan: func(orphan.Reference) error { return nil },
	}
}

// pause says when deliver must be called again.
type pause struct {
	ms           int64 // after this time,
	wakeBeforeMs int64 // or when a timer is added that is due before this one
}

// deliver appends a batch of due messages. Failed ones are retried and do not hold up the others.
func (s *scheduler) deliver(now instant) (p pause, err error) {
	s.releaseClaims()
	if s.backlogged() {
		return pause{ms: backlogWaitMs}, nil
	}
	s.rewind(now)
	p.ms = math.MaxInt64
	for i := range s.cursors {
		nowMs := now.msIn(i)
		next, scanErr := s.collect(s.cursors[i], nowMs, func(e index.Entry) bool { return now.position(e.Era) == i })
		if scanErr != nil {
			return pause{ms: retryMs}, scanErr
		}
		for _, e := range s.batch {
			if s.backlogged() {
				next = e.Key
				break
			}
			if !s.env.mayDeliver() {
				s.cursors[i] = e.Key
				return pause{ms: journal.RoomPollInterval.Milliseconds()}, err
			}
			if invariant.Enabled {
				checkDue(e, now)
			}
			if failure := s.deliverOne(e, now.wallMs); errors.Is(failure, errTopicClosed) {
				s.retryLater(e.Key, now)
			} else if failure != nil {
				err = fmt.Errorf("deliver the timer message at log offset %d: %w", e.Phy, failure)
				s.retryLater(e.Key, now)
			}
		}
		s.cursors[i] = next
		p = pause{min(p.ms, max(next.DueMs-nowMs, 0)), max(p.wakeBeforeMs, next.DueMs)}
	}
	if s.retryFrom != index.End {
		p.ms = min(p.ms, s.retryAtMs-now.monotonicMs)
	}
	return p, err
}

// rewind moves the cursors back to cover new timers, retries and a new era.
func (s *scheduler) rewind(now instant) {
	if id := now.current().id; id != s.cursorEra {
		s.cursors = make([]index.Key, len(now.eras))
		s.cursorEra = id
	}
	least := s.state.takeLeastAdded()
	if now.monotonicMs >= s.retryAtMs {
		least = least.Min(s.retryFrom)
		s.retryFrom = index.End
	}
	for i := range s.cursors {
		s.cursors[i] = s.cursors[i].Min(least)
	}
}

func (s *scheduler) retryLater(k index.Key, now instant) {
	if s.retryFrom == index.End {
		s.retryAtMs = now.monotonicMs + retryMs
	}
	s.retryFrom = s.retryFrom.Min(k)
}

// collect fills the batch with wanted, unclaimed timers that are due by a time. It returns the key
// at which to continue, or index.End.
func (s *scheduler) collect(from index.Key, untilMs int64, want func(index.Entry) bool) (index.Key, error) {
	s.batch = s.batch[:0]
	if from.DueMs > untilMs {
		return from, nil
	}
	next := index.End
	scanned := 0
	err := s.state.index.Scan(from, func(e index.Entry) bool {
		scanned++
		if e.DueMs > untilMs || scanned > maxScan || len(s.batch) == maxBatch {
			next = e.Key
			return false
		}
		if want(e) && !s.claimed[e.Phy] {
			s.batch = append(s.batch, e)
		}
		return true
	})
	return next, err
}

func (s *scheduler) deliverOne(e index.Entry, nowMs int64) error {
	v, f, err := s.load(e)
	if v == nil {
		return err
	}
	topic := s.env.topic(f.topic)
	if topic == nil {
		return s.dropOrphan(e, v, &f, errNoTopic)
	}
	queueID := f.queueID % max(topic.ReadQueueNums, topic.WriteQueueNums, 1) // The topic may have shrunk.
	draftDelivery(&s.draft, v, topic.TopicName, queueID, nowMs)
	if err = s.settle(e); unstorable(err) {
		return s.drop(e, topic.TopicName, chargeOf(v, &f), err)
	}
	return err
}

func unstorable(err error) bool {
	return errors.Is(err, commitlog.ErrTooLarge) || errors.Is(err, message.ErrProperties)
}

// load returns the record of a timer. It drops a timer that is lost or orphaned, and returns nil.
func (s *scheduler) load(e index.Entry) (*message.View, fields, error) {
	v, f, err := s.env.original(e)
	switch {
	case errors.Is(err, journal.ErrLost):
		return nil, f, s.drop(e, s.state.topicOf(e), charge{}, err)
	case err == nil && s.state.orphaned(f.topic, e.Phy):
		return nil, f, s.dropOrphan(e, v, &f, errTopicDeleted)
	}
	return v, f, err
}

// visit loads a batch of the wanted timers, and rolls those below a log offset. It returns the key
// at which to continue, or index.End. A timer that fails is passed over, and err reports the first.
func (s *scheduler) visit(from index.Key, want func(index.Entry) bool, rollBelow int64) (next index.Key, err error) {
	s.releaseClaims()
	if next, err = s.collect(from, math.MaxInt64, want); err != nil {
		return index.End, err
	}
	for _, e := range s.batch {
		if s.backlogged() {
			return e.Key, err
		}
		v, f, failure := s.load(e)
		if v != nil && e.Phy < rollBelow {
			draftRoll(&s.draft, v)
			if failure = s.settle(e); unstorable(failure) {
				failure = s.drop(e, string(f.topic), chargeOf(v, &f), failure)
			}
		}
		if failure != nil && err == nil {
			err = fmt.Errorf("process the timer message at log offset %d: %w", e.Phy, failure)
		}
	}
	return next, err
}

// roll copies a batch of the timers below a log offset to the end of the log, as visit does.
func (s *scheduler) roll(from index.Key, below int64) (index.Key, error) {
	return s.visit(from, func(e index.Entry) bool { return e.Phy < below }, below)
}

// sweep is a scan of the index that cancels the timers of deleted topics.
type sweep struct {
	cursor   index.Key // It is index.End between scans.
	version  uint64    // of State.orphans when the scan began
	repeatMs int64     // The monotonic time at which a scan that has failed is repeated, or 0.
}

// cancelOrphans cancels a batch of the timers of deleted topics, and reports whether more may follow.
func (s *scheduler) cancelOrphans(now instant) (more bool, err error) {
	want, version := s.state.orphans()
	retryDue := 0 < s.sweep.repeatMs && s.sweep.repeatMs <= now.monotonicMs
	scanDue := s.sweep.version != version || retryDue
	if s.sweep.cursor == index.End && scanDue {
		s.sweep = sweep{version: version}
	}
	if want == nil || s.sweep.cursor == index.End {
		return false, nil
	}
	if !s.env.mayDeliver() {
		return false, nil
	}
	s.sweep.cursor, err = s.visit(s.sweep.cursor, want, 0)
	if err != nil {
		s.sweep.repeatMs = now.monotonicMs + retryMs
	}
	return true, err
}

func (s *scheduler) drop(e index.Entry, topic string, c charge, reason error) error {
	err := s.cancel(e, topic, c)
	if err == nil {
		s.env.dropped(topic, e.Phy, reason)
	}
	return err
}

// cancel appends the record that ends a timer without a delivery.
func (s *scheduler) cancel(e index.Entry, topic string, c charge) error {
	draftCancellation(&s.draft, e.Key, topic, c)
	return s.settle(e)
}

// settle appends the draft and claims the timer.
func (s *scheduler) settle(e index.Entry) error {
	if invariant.Enabled {
		s.checkUnclaimed(e)
	}
	end, err := s.env.append(&s.draft)
	if err == nil {
		s.claimed[e.Phy] = true
		s.claims = append(s.claims, claim{e, end})
	}
	return err
}

// releaseClaims must precede a scan, so that the scan sees the removal of the released timers.
func (s *scheduler) releaseClaims() {
	applied := s.env.applied()
	n := 0
	for ; n < len(s.claims) && s.claims[n].end <= applied; n++ {
		delete(s.claimed, s.claims[n].Phy)
	}
	s.claims = s.claims[:copy(s.claims, s.claims[n:])]
}

func (s *scheduler) backlogged() bool {
	n := len(s.claims)
	if n == 0 {
		return false
	}
	return n >= maxClaims || s.claims[n-1].end-s.claims[0].end >= maxUnconfirmedBytes
}

// target selects the timers to recall. A retried send can leave more than one.
type target struct {
	topic, uniqueKey string
	fromMs, toMs     int64 // the range of due times, inclusive
	// isForeign reports whether the caller may not recall a timer of an owner. It may be nil.
	isForeign func(owner string) bool
}

// verdict is the outcome of one attempt to recall.
type verdict int

const (
	recalled  verdict = iota // The message is never delivered, once the log so far is confirmed.
	absent                   // No such message is pending or was delivered, as far as the log is applied.
	undecided                // The attempt must be repeated once the log so far is confirmed.
	tooLate                  // The message may have been delivered.
)

// recall cancels the pending timers that match t.
func (s *scheduler) recall(t target) (verdict, error) {
	s.releaseClaims()
	matches, err := s.find(t)
	if err != nil {
		return undecided, err
	}
	deliveredMs := s.state.latestDeliveredMs()
	for _, e := range matches {
		if s.claimed[e.Phy] {
			return undecided, nil
		}
		if e.DueMs == deliveredMs { // A duplicate may just have been delivered.
			return tooLate, nil
		}
	}
	if len(matches) == 0 {
		if t.fromMs <= deliveredMs {
			return tooLate, nil
		}
		return absent, nil
	}
	for _, e := range matches {
		if err := s.cancel(e.Entry, t.topic, e.charge); err != nil {
			return undecided, err
		}
	}
	return recalled, nil
}

// match is a timer that a recall has found.
type match struct {
	index.Entry
	charge charge
}

// find returns the pending timers that match t. If a claim may match, it returns only such
// claims, as a scan can miss both a timer and its rolled copy if the roll is applied meanwhile.
func (s *scheduler) find(t target) (matches []match, err error) {
	hash := hashOf([]byte(t.topic), []byte(t.uniqueKey))
	var candidates []match
	consider := func(e index.Entry) bool {
		if e.Hash == hash && t.fromMs <= e.DueMs && e.DueMs <= t.toMs {
			candidates = append(candidates, match{Entry: e})
		}
		return e.DueMs <= t.toMs
	}
	for _, c := range s.claims {
		consider(c.Entry)
	}
	if len(candidates) > 0 {
		return candidates, nil
	}
	if err := s.state.index.Scan(index.Key{DueMs: t.fromMs}, consider); err != nil {
		return nil, err
	}
	hasForeign := false
	for _, e := range candidates {
		switch v, f, err := s.env.original(e.Entry); {
		case errors.Is(err, journal.ErrLost): // It is never delivered, whichever message it was.
			matches = append(matches, e)
		case err != nil:
			return nil, err
		case string(f.topic) != t.topic || string(f.uniqueKey) != t.uniqueKey:
		case t.isForeign != nil && t.isForeign(string(f.owner)):
			hasForeign = true
		default:
			matches = append(matches, match{e.Entry, chargeOf(v, &f)})
		}
	}
	if hasForeign && len(matches) == 0 {
		return nil, errForeign
	}
	return matches, nil
}
