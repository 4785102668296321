package lease

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// The simulation has one topic with an unordered and an ordered group. Reading, appending and
// confirming are separate steps, between which anything can happen.
var (
	plainKey   = Key{Group: "plain", Topic: "T"}
	retryKey   = Key{Group: "plain", Topic: "%RETRY%plain_T"}
	orderedKey = Key{Group: "ordered", Topic: "T"}
	simKeys    = []Key{plainKey, retryKey, orderedKey}
)

// simMessage is what the checkers know about one message and one group.
type simMessage struct {
	ackSent, ackAnswered bool
	hiddenUntil          int64 // as promised to the consumer
	attempt              string
	delivered            bool
	// ackedAt is the wall time of the last ack, or 0 if it or an earlier message was popped since.
	ackedAt int64
}

type simDelivery struct {
	Lease
	message *simMessage
}

// simRecord is a record of the log.
type simRecord struct {
	apply  func(t *Table, at int64) bool
	index  func() // updates the queues, before apply
	answer func(granted bool)
}

type simulation struct {
	rng             *rand.Rand
	now, wall       int64
	master, replica *Table
	planner         *Planner
	applied         int64
	unconfirmed     []simRecord
	unappended      []func() // decisions that the master has made from an earlier state
	queues          map[Key][]*simMessage
	deliveries      []simDelivery
	faultless       bool
	violation       error
}

func simulate(seed uint64) *simulation {
	s := &simulation{
		rng: rand.New(rand.NewPCG(seed, 0)), now: 1, applied: 1, master: NewTable(), replica: NewTable(),
		queues: map[Key][]*simMessage{},
	}
	s.master.copyLimit = 2 + s.rng.IntN(12)
	s.replica.copyLimit, s.planner = s.master.copyLimit, NewPlanner(s.master)
	var steps []func()
	for _, c := range []struct {
		weight int
		step   func()
	}{
		{20, s.send}, {40, s.popAny}, {25, s.ack}, {15, s.extend}, {5, s.forge}, {15, s.revive}, {60, s.appendOne},
		{100, s.confirmOne}, {20, s.tick}, {2, s.failOver}, {3, s.installSnapshot}, {1, s.deleteTopic},
	} {
		steps = append(steps, slices.Repeat([]func(){c.step}, c.weight)...)
	}
	for range 800 {
		steps[s.rng.IntN(len(steps))]()
	}
	s.drain()
	return s
}

func (s *simulation) check(ok bool, violation string) {
	if !ok && s.violation == nil {
		s.violation = errors.New(violation)
	}
}

func (s *simulation) tick() { s.now += s.rng.Int64N(5) }

func (s *simulation) send() {
	for _, k := range []Key{plainKey, orderedKey} {
		s.queues[k] = append(s.queues[k], new(simMessage))
	}
}

// propose appends an operation in its encoded form. The append sometimes fails.
func (s *simulation) propose(op Op, answer func(granted bool)) {
	if !s.faultless && s.rng.IntN(20) == 0 {
		s.unappended = append(s.unappended, func() { s.planner.Resolve(op.ID, false) })
		return
	}
	s.append(op, answer)
}

func (s *simulation) append(op Op, answer func(granted bool)) {
	data := op.Append(nil)
	s.unconfirmed = append(s.unconfirmed, simRecord{answer: answer, apply: func(t *Table, _ int64) bool {
		var decoded Op
		s.check(decoded.Decode(op.Key, data) == nil, "an operation does not decode")
		return t.Apply(&decoded)
	}})
}

func (s *simulation) popAny() { s.pop(simKeys[s.rng.IntN(len(simKeys))], fmt.Sprint(s.rng.IntN(8))) }

func (s *simulation) pop(k Key, attempt string) {
	ordered, limit, read := k == orderedKey, 1+s.rng.Int64N(3), s.queues[k]
	pos := s.planner.Position(k, ordered, attempt)
	if pos.BlockedUntil > s.now {
		return
	}
	op := Op{Kind: Take, Key: k, From: max(pos.Next, 0), Basis: s.applied}
	if ordered {
		op.Kind, op.Attempt = TakeOrdered, attempt
		for _, l := range s.planner.Redeliveries(k) {
			if op.Offsets.Len() < limit && l.Offset < int64(len(read)) {
				op.Offsets = op.Offsets.With(l.Offset)
			}
		}
	}
	for op.To = op.From; !pos.Repeated && !pos.Open && op.Offsets.Len() < limit && op.To < int64(len(read)); op.To++ {
		op.Offsets = op.Offsets.With(op.To)
	}
	s.unappended = append(s.unappended, func() {
		if now := s.planner.Position(k, ordered, attempt); now.Next != pos.Next || now.BlockedUntil > s.now {
			return
		}
		s.wall++
		op.Now, op.PopTime, op.Deadline = s.now, s.wall, s.now+1+s.rng.Int64N(10)
		before := s.planner.Remember(k)
		if ordered && !pos.Repeated {
			before = append(before, s.planner.Spare(k, s.now)...)
		}
		for _, reopen := range append(before, s.planner.Reopen(k)...) {
			s.append(reopen, nil) // If this fails, so does the take, which is in the same batch.
		}
		claim := s.planner.Claim(&op)
		s.propose(op, func(granted bool) {
			if s.planner.Resolve(op.ID, granted); claim.Granted {
				s.deliver(op, read)
			}
		})
	})
}

// deliver checks the safety promises.
func (s *simulation) deliver(op Op, read []*simMessage) {
	batch, repeating := map[*simMessage]bool{}, false
	for offset := range op.Offsets.All() {
		l, ok := s.master.Find(op.Key, offset, op.PopTime)
		if !ok {
			continue
		}
		m := read[offset]
		s.check(!m.ackAnswered || l.Ordered, "an acknowledged message came back")
		s.check(!l.Ordered || m.delivered || !repeating, "a redelivery has a new message")
		s.check(!l.Ordered || len(batch) == 0 || batch[read[offset-1]], "an ordered delivery has a gap")
		repeating, m.delivered = repeating || m.delivered, true
		s.check(m.hiddenUntil <= s.now || l.Ordered && m.attempt == op.Attempt, "an invisible message was delivered")
		for _, earlier := range read[:offset] {
			s.check(!l.Ordered || earlier.ackedAt > 0 || batch[earlier], "a message overtook an open one")
		}
		for _, later := range read[offset:] {
			if later.ackedAt < op.PopTime {
				later.ackedAt = 0
			}
		}
		batch[m], m.hiddenUntil, m.attempt = true, op.Deadline, op.Attempt
		s.deliveries = append(s.deliveries, simDelivery{l, m})
	}
}

// anyDelivery prefers recent deliveries.
func (s *simulation) anyDelivery() simDelivery {
	if len(s.deliveries) == 0 {
		return simDelivery{Lease{Key: plainKey}, new(simMessage)}
	}
	return s.deliveries[max(0, len(s.deliveries)-1-int(6*s.rng.ExpFloat64()))]
}

func (s *simulation) ack() { s.ackDelivery(s.anyDelivery()) }

func (s *simulation) ackDelivery(d simDelivery) {
	d.message.ackSent, d.message.ackedAt = true, s.wall
	op, ok := s.planner.Acknowledge(d.Lease)
	if !ok {
		return
	}
	if op.Kind == Remember {
		s.propose(op, nil)
		return
	}
	s.propose(op, func(bool) {
		if l, ok := s.master.Find(d.Key, d.Offset, d.PopTime); ok && l.Deadline == AckedEarly {
			d.message.hiddenUntil = 0
		}
		if s.master.Status(d.Key, d.Offset, d.PopTime) != Forgotten {
			d.message.ackAnswered = true
		}
	})
}

func (s *simulation) forge() {
	d := s.anyDelivery()
	d.PopTime = -d.PopTime
	s.propose(d.OpFor(Ack, 0), nil)
}

func (s *simulation) extend() {
	d, deadline := s.anyDelivery(), s.now+s.rng.Int64N(20)
	if d.Ordered && !s.planner.Extendable(d.Lease) {
		return
	}
	op := d.OpFor(Extend, deadline)
	if d.Ordered {
		op = s.planner.Extend(d.Lease, Extend, deadline)
	}
	s.propose(op, func(bool) {
		if _, ok := s.master.Find(d.Key, d.Offset, d.PopTime); ok {
			d.message.hiddenUntil = deadline
		}
	})
}

func (s *simulation) revive() {
	expired := s.master.Expired(s.now, 1000)
	slices.SortFunc(expired, func(a, b Lease) int { return cmp.Or(a.Compare(b.Key), cmp.Compare(a.Offset, b.Offset)) })
	for _, l := range expired[:min(3, len(expired))] {
		if l.Offset >= int64(len(s.queues[l.Key])) {
			s.check(false, "a lease has no message")
			return
		}
		m := s.queues[l.Key][l.Offset]
		s.unappended = append(s.unappended, func() {
			s.unconfirmed = append(s.unconfirmed, simRecord{
				index: func() { s.queues[retryKey] = append(s.queues[retryKey], m) },
				apply: func(t *Table, _ int64) bool { return t.Copy(l, retryKey, int64(len(s.queues[retryKey])-1)) },
			})
		})
	}
}

func (s *simulation) deleteTopic() {
	s.unconfirmed = append(s.unconfirmed, simRecord{
		index: func() { clear(s.queues) },
		apply: func(t *Table, at int64) bool {
			t.DeleteTopic(at, plainKey.Topic)
			t.DeleteTopic(at, retryKey.Topic)
			return true
		},
	})
}

func (s *simulation) appendOne() {
	if len(s.unappended) > 0 {
		i := s.rng.IntN(len(s.unappended))
		f := s.unappended[i]
		s.unappended = slices.Delete(s.unappended, i, i+1)
		f()
	}
}

func (s *simulation) confirmOne() {
	if len(s.unconfirmed) == 0 {
		return
	}
	r := s.unconfirmed[0]
	if s.unconfirmed = s.unconfirmed[1:]; r.index != nil {
		r.index()
	}
	granted := r.apply(s.master, s.applied)
	s.check(r.apply(s.replica, s.applied) == granted, "the replicas disagree on a record")
	if s.applied++; r.answer != nil {
		r.answer(granted)
	}
}

// failOver promotes the replica, which has a prefix of the unconfirmed records. The answers to the
// pops among them are lost.
func (s *simulation) failOver() {
	delivered := len(s.deliveries)
	for range s.rng.IntN(len(s.unconfirmed) + 1) {
		s.confirmOne()
	}
	s.deliveries, s.unconfirmed, s.unappended = s.deliveries[:delivered], nil, nil
	s.master, s.replica = s.replica, s.master
	s.planner = NewPlanner(s.master)
}

func (s *simulation) installSnapshot() {
	snapshot := s.master.Encode(nil)
	s.check(bytes.Equal(snapshot, s.replica.Encode(nil)), "the replicas have different states")
	s.check(s.replica.Decode(snapshot) == nil && s.replica.Len() == s.master.Len(), "a snapshot does not decode")
}

// drain consumes everything without faults, and checks that no message is left out.
func (s *simulation) drain() {
	s.faultless, s.deliveries = true, nil
	for round := range 1000 {
		for len(s.unappended)+len(s.unconfirmed) > 0 {
			s.appendOne()
			s.confirmOne()
		}
		unread := func(k Key) bool { return s.master.Progress(k).Cursor < int64(len(s.queues[k])) }
		if s.master.Len() == 0 && !slices.ContainsFunc(simKeys, unread) {
			break
		}
		for _, d := range s.deliveries {
			s.ackDelivery(d)
			s.confirmOne()
		}
		s.now, s.deliveries = s.now+100, nil
		s.revive()
		for _, k := range simKeys {
			s.pop(k, fmt.Sprint("drain", round))
		}
	}
	for _, m := range slices.Concat(s.queues[plainKey], s.queues[orderedKey]) {
		s.check(m.ackSent, "an unacknowledged message never came back")
	}
	s.check(s.master.Len() == 0 && s.master.expiry.Len() == 0 && s.planner.Pending() == 0, "state is left over")
	s.check(len(s.master.linked) == 0, "links are left over")
	s.installSnapshot()
}

func TestSimulation(t *testing.T) {
	seeds := uint64(3000)
	if testing.Short() {
		seeds = 500
	}
	for seed := range seeds {
		if err := simulate(seed).violation; err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}
