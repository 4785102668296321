package workload

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/remoting/code"
)

// timestampSlack allows for the broker's timestamps, which are whole milliseconds.
const timestampSlack = 5 * time.Millisecond

// refusals are the answers after which a message is not stored.
var refusals = []code.Response{code.SystemBusy, code.MessageIllegal, code.NoPermission, code.TopicNotExist}

type checker struct {
	Report
	excuse Excuse
	// account is a copy of History.Account, whose counts fall as they explain messages.
	account []Miss
}

// Check judges the history. Messages that were sent and due before the cutoff must have arrived, and
// the others may still be on their way. excuse may be nil.
func (h *History) Check(cutoff time.Time, excuse Excuse) *Report {
	c := &checker{Report{Held: map[Promise]int{}, Excused: map[Exemption]int{}}, excuse, slices.Clone(h.Account)}
	for _, l := range h.FlowLogs {
		c.checkFlowLog(l, h.Created, h.cutoffOf(l, cutoff))
		for _, m := range l.Messages {
			c.checkAccount(m, h.Account)
		}
	}
	for slot, accesses := range h.Accesses {
		c.checkSlot(slot, accesses)
	}
	losses := c.Excused[Reported] + c.Excused[Missed]
	if h.AllWell && c.broken(StatusIsTrue, len(c.Breaches)+losses > 0) {
		c.add(Breach{Promise: StatusIsTrue}, "there are %d breaches and %d reported losses", len(c.Breaches), losses)
	}
	return &c.Report
}

// Unserved names the flows and settings that were tried several times and have never succeeded. Check
// finds no breach in those, because nothing was promised.
func (h *History) Unserved() (err error) {
	const several = 3
	for _, l := range h.FlowLogs {
		firstWasRepeated := len(l.Messages) > 0 && len(l.Messages[0].Sends) >= several
		tried := len(l.Messages) >= several || firstWasRepeated
		if tried && l.Totals.Acknowledged == 0 && l.Kind != Invalid {
			err = errors.Join(err, fmt.Errorf("no send of the workload %s has succeeded: %v", l.Name, l.Messages[0]))
		}
	}
	writes := map[string][]Access{}
	for slot, accesses := range h.Accesses {
		for _, a := range accesses {
			if a.Write {
				writes[slot.Setting] = append(writes[slot.Setting], a)
			}
		}
	}
	for name, list := range writes {
		if len(list) >= 2*several && !slices.ContainsFunc(list, Access.Succeeded) {
			err = errors.Join(err, fmt.Errorf("no write of the setting %s has succeeded: %v", name, list[0].Request))
		}
	}
	return err
}

// broken returns its condition, and counts the cases in which the promise has held.
func (c *checker) broken(p Promise, condition bool) bool {
	if !condition {
		c.Held[p]++
	}
	return condition
}

func (c *checker) add(b Breach, format string, args ...any) {
	if c.excuse != nil {
		exemption := c.excuse(b)
		if applies := exemption != Expired || b.mayExpire(); applies && exemption != "" {
			c.Excused[exemption]++
			return
		}
	}
	if b.Message != nil { // The clients go on changing the original.
		m := *b.Message
		m.Deliveries = slices.Clone(m.Deliveries)
		b.Message = &m
	}
	b.Detail = fmt.Sprintf(format, args...)
	c.Breaches = append(c.Breaches, b)
}

// shownBy returns a breach that a delivery shows, and that rests on all that happened to its message.
func shownBy(p Promise, m *Message, d *Delivery, grants ...Request) Breach {
	return Breach{
		Promise: p, Span: Span{m.Created, d.End}, Message: m, Consumer: d.Consumer, Grants: grants, Witness: d.Request,
	}
}

func (c *checker) checkFlowLog(l *FlowLog, created Span, cutoff time.Time) {
	for _, d := range l.strays {
		c.add(Breach{Promise: Intact, Consumer: d.Consumer, Witness: d.Request},
			"%s got a record that does not belong at %v, from position %d, %v",
			d.Consumer, d.Place, d.Position, d.Request)
	}
	consumers := slices.Concat(l.Consumers, l.auditors)
	for _, m := range l.Messages {
		c.checkSends(m, created)
		c.checkDeliveries(m)
		if m.settledBefore(cutoff) {
			c.checkArrival(l, m, consumers)
		}
	}
	c.checkPlaces(l)
	for _, consumer := range consumers {
		if consumer.pops() && !consumer.Broadcasts() { // A new master repeats messages to members.
			c.checkLeases(l, consumer)
		}
		keepsOrder := consumer.popsInOrder() || !consumer.pops()
		if consumer.ordersByKey() {
			c.checkKeys(l, consumer)
		} else if keepsOrder && !l.Kind.Held() {
			c.checkOrder(l, consumer)
		}
	}
}

// checkSends judges the answers to the producer.
func (c *checker) checkSends(m *Message, created Span) {
	refused := !m.sending && len(m.Sends) > 0
	for _, s := range m.Sends {
		refused = refused && slices.Contains(refusals, s.Code)
		switch {
		case m.Flow.Kind == Invalid && s.Succeeded():
			c.add(Breach{Promise: Withheld, Message: m}, "an invalid message is acknowledged")
		case m.Flow.Kind != Invalid && s.Code == code.TopicNotExist && len(m.Flow.Consumers) > 0:
			c.add(Breach{Promise: SettingHolds, Span: created, Message: m}, "the topic is gone")
		}
	}
	mustNotArrive := refused || m.fate == withdrawn
	if mustNotArrive && c.broken(Withheld, len(m.Deliveries) > 0) {
		c.add(Breach{Promise: Withheld, Span: m.recall.Span, Message: m}, "the message was delivered")
	}
}

// checkDeliveries judges the content, the time and the number of the copies that have arrived.
func (c *checker) checkDeliveries(m *Message) {
	offsets := map[string]int64{} // It holds the message's offset in each topic.
	for i := range m.Deliveries {
		d := &m.Deliveries[i]
		if c.broken(Intact, d.Altered) {
			c.add(Breach{Promise: Intact, Message: m, Consumer: d.Consumer, Witness: d.Request},
				"the message is altered")
		}
		if i == 0 && m.Delay > 0 && c.broken(NotEarly, d.End.Before(m.Due().Add(-timestampSlack))) {
			c.add(shownBy(NotEarly, m, d), "the message is %v early", m.Due().Sub(d.End))
		}
		if d.Retry || !m.storedOnce() {
			continue
		}
		if offset, ok := offsets[d.Topic]; ok && c.broken(Once, offset != d.Offset) {
			c.add(shownBy(Once, m, d), "the message has the offsets %d and %d", offset, d.Offset)
		}
		offsets[d.Topic] = d.Offset
	}
}

// checkArrival requires each consumer to be done with a message that was acknowledged. A message that
// one consumer has seen is owed to the others too, whatever its producer was told.
func (c *checker) checkArrival(l *FlowLog, m *Message, consumers []Consumer) {
	var promised Span
	if len(m.Deliveries) > 0 {
		promised = Span{m.Created, m.Deliveries[0].End}
	}
	for _, s := range m.Sends { // The last acknowledgement holds even if earlier attempts were lost.
		if s.Succeeded() && m.fate == stands {
			promised = s.Span
		}
	}
	if promised.End.IsZero() || m.fate == withdrawn {
		return
	}
	for _, consumer := range consumers {
		done := slices.ContainsFunc(m.deliveriesTo(consumer), func(d *Delivery) bool { return d.Consumed })
		if !l.owes(consumer, m) || !c.broken(Delivered, !done) {
			continue
		}
		b := Breach{Promise: Delivered, Span: promised, Message: m, Consumer: consumer}
		b.Witness = l.skipOver(m, consumer)
		// A message that has never reached its queue must not use up the count of another.
		unplaced := len(m.places(l)) == 0 && c.excuse != nil && c.excuse(b) != ""
		if !unplaced && b.mayExpire() && c.reported(l, m, consumer) {
			c.Excused[Missed]++
		} else {
			c.add(b, "%s lacks the message, and has passed its offset %v", consumer, b.Witness)
		}
	}
}

// checkPlaces requires all answers to agree on the message at each offset.
func (c *checker) checkPlaces(l *FlowLog) {
	type claim struct {
		message *Message
		at      time.Time
	}
	claims := map[Place]claim{}
	add := func(p Place, later claim) {
		earlier, ok := claims[p]
		if !ok {
			claims[p] = later
			return
		}
		if later.at.Before(earlier.at) {
			earlier, later = later, earlier
		}
		claims[p] = earlier
		if m := earlier.message; c.broken(KeepsOffset, m != later.message) {
			c.add(Breach{Promise: KeepsOffset, Span: Span{m.Created, earlier.at}, Message: m},
				"%v holds %s in place of", p, later.message.Name())
		}
	}
	for _, m := range l.Messages {
		for _, s := range m.Sends {
			if s.Succeeded() && !l.Kind.Held() && l.Kind != Lite {
				add(Place{l.Topic, m.Queue(), s.Offset}, claim{m, s.End})
			}
		}
		for _, d := range m.Deliveries {
			if !d.Retry {
				add(d.Place, claim{m, d.End})
			}
		}
	}
}

// checkOrder compares each message with the one before it in its queue, if the producer had its answer
// by then. The first copy of an acknowledged message must come first. So must every other copy, unless
// an attempt got no answer: such an attempt can reach the broker at any later time.
func (c *checker) checkOrder(l *FlowLog, consumer Consumer) {
	type arrival struct {
		message     *Message
		first, last *Delivery
	}
	acknowledged := map[int32]arrival{}
	answered := map[int32]arrival{}
	for _, m := range l.Messages {
		a := arrival{message: m}
		for _, d := range m.deliveriesTo(consumer) {
			if d.Retry {
				continue
			}
			if a.first == nil || d.rank < a.first.rank {
				a.first = d
			}
			if a.last == nil || d.Offset > a.last.Offset {
				a.last = d
			}
		}
		if a.first == nil || m.sending {
			continue
		}
		if before, ok := acknowledged[m.Queue()]; ok {
			ack, _ := before.message.Acknowledgement()
			follows := !ack.End.After(m.Created)
			if !follows && l.Kind == Batch { // Two messages of one batch are ordered too.
				follows = ack.Begin.Equal(m.Sends[0].Begin)
			}
			if follows && c.broken(InOrder, before.first.rank > a.first.rank) {
				c.add(Breach{
					Promise: InOrder, Span: Span{before.message.Created, ack.End}, Message: before.message,
					Consumer: consumer,
				}, "for %s, %s overtakes", consumer, m.Name())
			}
		}
		_, ok := m.Acknowledgement()
		if ok {
			acknowledged[m.Queue()] = a
		}
		if before := answered[m.Queue()]; ok && before.message != nil {
			c.checkNotLate(before.message, before.last, m, a.first)
		}
		if !slices.ContainsFunc(m.Sends, Send.unanswered) {
			answered[m.Queue()] = a
		}
	}
}

func (c *checker) checkNotLate(m *Message, last *Delivery, next *Message, first *Delivery) {
	end := m.Sends[len(m.Sends)-1].End
	if end.After(next.Created) || !c.broken(NotLate, last.Offset > first.Offset) {
		return
	}
	b := Breach{Promise: NotLate, Span: Span{m.Created, end}, Message: m, Consumer: last.Consumer}
	for _, s := range m.Sends {
		b.Grants = append(b.Grants, s.Request)
	}
	c.add(b, "%s is followed by a copy of", next.Name())
}

// checkLeases judges the repeated deliveries to a consumer that pops. It passes over messages that
// may have several copies, because a retry does not say which copy it repeats.
func (c *checker) checkLeases(l *FlowLog, consumer Consumer) {
	retaken := retakenReplies{}
	for n, m := range l.Messages {
		if !m.storedOnce() {
			continue
		}
		deliveries := m.deliveriesTo(consumer)
		for i, d := range deliveries {
			if consumer.popsInOrder() && !consumer.ordersByKey() {
				c.checkBlocked(l.Messages[max(0, n-maxPop*int(l.Queues)):n], d, i == 0)
			}
			c.checkReturn(m, d, deliveries[i+1:], retaken)
		}
	}
}

// retakenReplies holds the replies, by the starts of their pops, whose late acks had no effect.
type retakenReplies map[time.Time]bool

// explain reports whether a pop without an answer can have taken the batch of d before its ack, and
// notes that. The consumer works on one reply at a time, so each such pop explains only one.
func (r retakenReplies) explain(d *Delivery) bool {
	left := d.rivals
	for begin := range r {
		if begin.Before(d.Begin) {
			left--
		}
	}
	if left > 0 {
		r[d.Begin] = true
	}
	return left > 0
}

// checkReturn judges the deliveries that have arrived after d. The pop of another member can
// overlap d or its ack, and the broker may have served that pop first.
func (c *checker) checkReturn(m *Message, d *Delivery, later []*Delivery, retaken retakenReplies) {
	if d.Ack.Succeeded() {
		i := slices.IndexFunc(later, func(e *Delivery) bool { return !e.Begin.Before(d.Ack.End) })
		if c.broken(AckHolds, i >= 0 && !retaken.explain(d)) {
			c.add(shownBy(AckHolds, m, later[i], d.Request, d.Ack), "the message was delivered again")
			return
		}
	}
	if len(later) == 0 {
		return
	}
	next := later[0]
	hiddenUntil := d.hiddenUntil
	if next.Begin.Before(d.End) && next.hiddenUntil.Before(hiddenUntil) {
		hiddenUntil = next.hiddenUntil
	}
	if c.broken(Hidden, next.End.Before(hiddenUntil.Add(-timestampSlack))) {
		c.add(shownBy(Hidden, m, next, d.Request, d.Extension), "the message was delivered again")
	}
}

// checkBlocked judges one delivery of an ordered pop. While the consumer is not done with an earlier
// message of the queue, a reply must repeat that message, and must have no new one.
func (c *checker) checkBlocked(earlier []*Message, d *Delivery, first bool) {
	for _, m := range earlier {
		var open *Delivery
		var done, repeated bool
		for _, e := range m.deliveriesTo(d.Consumer) {
			switch {
			case e.Queue != d.Queue || e.Offset >= d.Offset:
			case e.Begin.Equal(d.Begin):
				repeated = true
			case e.Begin.Before(d.Begin):
				open = e
				done = done || e.Consumed
			}
		}
		isNew := first && !d.maybeKnown
		overtakes := !repeated || isNew
		if open != nil && c.broken(Blocks, !done && overtakes) {
			c.add(shownBy(Blocks, m, d, open.Request), "offset %d is delivered %v, in spite of", d.Offset, d.Request)
		}
	}
}

// checkSlot requires each read to return the last version that was answered, or a later one.
func (c *checker) checkSlot(slot Slot, accesses []Access) {
	var writes []Access
	for _, a := range accesses {
		if a.Write {
			writes = append(writes, a)
			continue
		}
		b := Breach{Promise: SettingHolds, Setting: slot.Setting, Witness: a.Request}
		i, written := slices.BinarySearchFunc(writes, a.Version, func(w Access, v int) int { return w.Version - v })
		switch {
		case i == len(writes) && a.Version > 0:
			c.add(b, "%v reads as version %d, which was never written, %v", slot, a.Version, a.Request)
		case written && writes[i].unanswered(): // It can reach the broker at any later time.
			continue
		case written && !writes[i].Succeeded():
			b.Promise = NotLate
			b.Grants = []Request{writes[i].Request}
		}
		// Each lost write is a breach of its own, because an exemption may cover only the later ones.
		for _, w := range writes[i:] {
			if w.Succeeded() && c.broken(b.Promise, w.Version > a.Version) {
				lost := b
				lost.Span = w.Span
				lost.Grants = append(slices.Clone(b.Grants), w.Request)
				c.add(lost, "%v was set to version %d %v, and reads as %d %v",
					slot, w.Version, w.Request, a.Version, a.Request)
			}
		}
	}
}
