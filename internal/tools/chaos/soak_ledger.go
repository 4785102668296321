package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// patience is how long a message may be overdue before it counts as lost. It is longer than any
// fault, so that a busy machine causes no failure.
const patience = 2 * time.Minute

// fate is what a producer knows about a message.
type fate int

const (
	sending   fate = iota
	required       // It was acknowledged, or its transaction commits.
	optional       // The outcome of its recall is unknown.
	forbidden      // It was recalled, or its transaction rolls back.
)

// offence names a broken promise.
type offence string

const (
	lostMessage  offence = "was lost"
	earlyMessage offence = "was delivered early"
	doubled      offence = "was delivered twice"
	reordered    offence = "was delivered after a later message of its key"
	withdrawn    offence = "was delivered in spite of its recall or rollback"
	unexpected   offence = "was delivered, but was never sent or was settled long ago"
	notHidden    offence = "came back within its invisible time"
	backAfterAck offence = "came back after its acknowledgement"
)

type breach struct {
	number  int
	offence offence
	waiting period // From the first attempt to send until the offence.
}

func (b breach) Error() string {
	return fmt.Sprintf("message %d %s (sent at %s, noticed at %s)", b.number, b.offence,
		b.waiting.from.Format(time.StampMilli), b.waiting.to.Format(time.StampMilli))
}

type entry struct {
	sentAt, due time.Time
	active      time.Time // The entry is closed once this is longer ago than patience.
	hiddenUntil time.Time
	fate        fate
	mayRepeat   bool // It may have been stored more than once.
	delivered   bool
	consumed    bool // It was pulled, or its acknowledgement was attempted.
	acked       bool
	// A delivery can overtake the reply to its send, so it is judged when the fate is known.
	suspicion breach
}

// rollingLedger checks one kind of message while the load runs. Unlike ledger it forgets old
// messages, so its size follows the rate of the load and not its duration. It reads no clock.
type rollingLedger struct {
	keys int // Message n has the ordering key n%keys. Zero means no order.
	// excused reports whether a step of the clocks may have shortened a wait. It may be nil.
	excused func(waiting period) bool

	mu       sync.Mutex
	open     map[int]*entry
	newest   map[int]int // By key, the highest number that was delivered.
	breaches []breach
	counts   ledgerCounts
}

type ledgerCounts struct{ sent, consumed, withdrawn, repeated, excused int }

func newRollingLedger(keys int, excused func(period) bool) *rollingLedger {
	return &rollingLedger{keys: keys, excused: excused, open: map[int]*entry{}, newest: map[int]int{}}
}

// add returns the number of a new message, which must not be delivered before its delay has passed.
func (l *rollingLedger) add(now time.Time, delay time.Duration) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[l.counts.sent] = &entry{sentAt: now, due: now.Add(delay), active: now.Add(delay)}
	l.counts.sent++
	return l.counts.sent - 1
}

// update changes an entry, and reports whether it is still open.
func (l *rollingLedger) update(number int, change func(*entry)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.open[number]
	if e != nil {
		change(e)
	}
	return e != nil
}

func (e *entry) touch(at time.Time) {
	if at.After(e.active) {
		e.active = at
	}
}

func (l *rollingLedger) allowRepeat(number int) {
	l.update(number, func(e *entry) { e.mayRepeat = true })
}

func (l *rollingLedger) settle(number int, f fate, now time.Time) {
	l.update(number, func(e *entry) {
		if e.fate = f; f == forbidden {
			l.counts.withdrawn++
		}
		e.touch(now)
	})
}

// decision returns the fate of a transaction, which is sending until the transaction is due.
func (l *rollingLedger) decision(number int, now time.Time) (f fate) {
	l.update(number, func(e *entry) {
		if !now.Before(e.due) {
			f = e.fate
		}
	})
	return f
}

// pulled records that a message was found at a new offset of its queue.
func (l *rollingLedger) pulled(number int, now time.Time) {
	l.deliver(number, now, func(e *entry) offence {
		l.consumeLocked(e)
		if e.delivered {
			return doubled
		}
		return ""
	})
}

// popped records a delivery that hides the message, and reports whether it is the first.
func (l *rollingLedger) popped(number int, now, hiddenUntil time.Time) (first bool) {
	l.deliver(number, now, func(e *entry) (o offence) {
		switch {
		case e.acked:
			o = backAfterAck
		case now.Before(e.hiddenUntil.Add(-timestampSlack)):
			o = notHidden
		}
		first, e.hiddenUntil = !e.delivered, hiddenUntil
		e.touch(hiddenUntil)
		return o
	})
	return first
}

// extended records a longer invisible time. It counts only if it was granted within the old one.
func (l *rollingLedger) extended(number int, now, hiddenUntil time.Time) {
	l.update(number, func(e *entry) {
		if now.Before(e.hiddenUntil) {
			e.hiddenUntil = hiddenUntil
		}
	})
}

// acknowledged records an attempt to acknowledge. After a failed one the message may come back.
func (l *rollingLedger) acknowledged(number int, succeeded bool) {
	l.update(number, func(e *entry) {
		l.consumeLocked(e)
		e.acked = e.acked || succeeded
	})
}

func (l *rollingLedger) consumeLocked(e *entry) {
	if !e.consumed {
		e.consumed = true
		l.counts.consumed++
	}
}

// deliver records a delivery. The function judgeRepeat applies the consumer's rule for repetitions.
func (l *rollingLedger) deliver(number int, now time.Time, judgeRepeat func(*entry) offence) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.open[number]
	if e == nil {
		l.breaches = append(l.breaches, breach{number, unexpected, period{now, now}})
		return
	}
	o := judgeRepeat(e)
	if e.delivered {
		l.counts.repeated++
	} else {
		o = l.judgeFirstLocked(number, e, now)
	}
	if e.delivered = true; o != "" && e.suspicion.offence == "" {
		e.suspicion = breach{number, o, period{e.sentAt, now}}
	}
}

func (l *rollingLedger) judgeFirstLocked(number int, e *entry, now time.Time) offence {
	if l.keys > 0 {
		if l.newest[number%l.keys] > number {
			return reordered
		}
		l.newest[number%l.keys] = number
	}
	if now.Before(e.due.Add(-timestampSlack)) {
		return earlyMessage
	}
	return ""
}

// sweep judges what happened before now and forgets old entries. It returns the new breaches and
// the number of messages that must still arrive.
func (l *rollingLedger) sweep(now time.Time) (breaches []breach, awaited int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	breaches, l.breaches = l.breaches, nil
	for number, e := range l.open {
		if e.fate != sending && e.suspicion.offence != "" && !e.suspicion.waiting.to.After(now) {
			if !l.allowsLocked(e) {
				breaches = append(breaches, e.suspicion)
			}
			e.suspicion = breach{}
		}
		owed, old := e.fate == required && !e.consumed, e.fate != sending && now.Sub(e.active) > patience
		switch {
		case e.fate == forbidden && e.delivered:
			breaches, old = append(breaches, breach{number, withdrawn, period{e.sentAt, now}}), true
		case owed && old:
			breaches = append(breaches, breach{number, lostMessage, period{e.sentAt, now}})
		case owed, e.fate != sending && e.suspicion.offence != "", e.fate == forbidden && now.Before(e.due):
			awaited++
		}
		if old {
			delete(l.open, number)
		}
	}
	slices.SortFunc(breaches, func(a, b breach) int { return cmp.Compare(a.number, b.number) })
	return breaches, awaited
}

func (l *rollingLedger) allowsLocked(e *entry) bool {
	switch e.suspicion.offence {
	case doubled, notHidden, backAfterAck:
		return e.mayRepeat
	case earlyMessage:
		if l.excused != nil && l.excused(e.suspicion.waiting) {
			l.counts.excused++
			return true
		}
	}
	return false
}

func (l *rollingLedger) totals() ledgerCounts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// orderedQueue checks the ordered pops of one queue by a single consumer.
type orderedQueue struct {
	floor        int64          // All lower offsets were acknowledged with success.
	attempted    map[int64]bool // The offsets from floor on whose acknowledgement was attempted.
	end          int64          // No offset from here on was received.
	blockedUntil time.Time      // The end of the last batch's invisible time.
	unseenEnd    int64          // The same as end, but with the replies that may have been lost.
}

// failing returns the first offset that is certainly not acknowledged.
func (q *orderedQueue) failing() int64 {
	offset := q.floor
	for q.attempted[offset] {
		offset++
	}
	return offset
}

// popped checks a reply that holds at least one message.
func (q *orderedQueue) popped(offsets []int64, now, hiddenUntil time.Time) error {
	from, to, failing := offsets[0], offsets[len(offsets)-1]+1, q.failing()
	switch blocked := failing < q.end; {
	case to-from != int64(len(offsets)) || !slices.IsSorted(offsets):
		return errors.New("they are not consecutive")
	case from < q.floor:
		return fmt.Errorf("offset %d came back after everything below %d was acknowledged", from, q.floor)
	case from > failing:
		return fmt.Errorf("offset %d was delivered without %d, which is not acknowledged", from, failing)
	case blocked && now.Before(q.blockedUntil.Add(-timestampSlack)):
		return fmt.Errorf("offset %d was delivered while %d blocked the queue", from, failing)
	case blocked && to > max(q.end, q.unseenEnd):
		return fmt.Errorf("the new offset %d was delivered while %d is not acknowledged", to-1, failing)
	}
	q.advance(from)
	q.end, q.blockedUntil = max(q.end, to), hiddenUntil
	return nil
}

// replyLost records a pop of up to limit messages whose outcome is unknown.
func (q *orderedQueue) replyLost(limit int64) { q.unseenEnd = max(q.unseenEnd, q.end+limit) }

func (q *orderedQueue) acknowledged(offset int64, succeeded bool) {
	if q.attempted == nil {
		q.attempted = map[int64]bool{}
	}
	if q.attempted[offset] = true; succeeded && offset == q.floor {
		q.advance(offset + 1)
	}
}

func (q *orderedQueue) advance(floor int64) {
	for ; q.floor < floor; q.floor++ {
		delete(q.attempted, q.floor)
	}
}
