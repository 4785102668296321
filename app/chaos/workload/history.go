package workload

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/remoting/code"
)

// TimeFormat is the form of the times in a history. It is in UTC.
const TimeFormat = "15:04:05.000"

// Span is a period of time, with both of its ends.
type Span struct{ Begin, End time.Time }

// Overlaps reports whether the spans have an instant in common.
func (p Span) Overlaps(q Span) bool { return !p.End.Before(q.Begin) && !q.End.Before(p.Begin) }

// String returns both ends in TimeFormat.
func (p Span) String() string {
	return p.Begin.UTC().Format(TimeFormat) + "-" + p.End.UTC().Format(TimeFormat)
}

// Request is one exchange with a replica. The zero value stands for a request that was not made.
type Request struct {
	Span
	Addr string
	// Err is nil after a success. Code is the broker's refusal, or 0 if it has not refused.
	Err  error
	Code code.Response
}

// Succeeded reports whether the request was made and has succeeded.
func (r Request) Succeeded() bool { return !r.End.IsZero() && r.Err == nil }

// unanswered reports whether the request may still be on its way to the broker.
func (r Request) unanswered() bool { return r.Err != nil && r.Code == 0 }

// String says when and where the request was made, and why it has failed.
func (r Request) String() string {
	if r.End.IsZero() {
		return "never"
	}
	if r.Err != nil {
		return fmt.Sprintf("%v at %s (%v)", r.Span, r.Addr, r.Err)
	}
	return fmt.Sprintf("%v at %s", r.Span, r.Addr)
}

// Send is one attempt to send a message. The fields after Request are set if it has succeeded.
type Send struct {
	Request
	StoreHost    string
	Position     int64 // It is the offset in the CommitLog.
	Offset       int64 // It is the offset in the queue, unless the kind is held or Lite.
	recallHandle string
}

// Place is an offset of a queue.
type Place struct {
	Topic  string
	Queue  int32
	Offset int64
}

// Delivery is one arrival of a message at a consumer.
type Delivery struct {
	Request
	Place
	Consumer Consumer
	Position int64
	Retry    bool // It comes from a retry topic.
	Altered  bool // Its body, key, tag or queue is not the one that was sent.
	// Consumed says that the application is done with the message, and expects no other delivery.
	Consumed bool
	// rank orders the deliveries of one queue to one consumer.
	rank int64

	// The following fields are set for a pop.
	Extension   Request // It has succeeded within the invisible time, or is zero.
	Ack         Request // It is zero unless the broker has promised that the message does not return.
	hiddenUntil time.Time
	consumedAt  time.Time // It is the start of the ack, whatever has become of that.
	maybeKnown  bool      // The message may have been in a reply that was lost.
	rivals      int       // The ack of an ordered batch was late, and followed this many pops without an answer.
}

// fate is the decision about a message that can be withdrawn.
type fate int

const (
	stands    fate = iota
	undecided      // The transaction is open, or the outcome of the recall is unknown.
	withdrawn      // The transaction rolls back, or the recall has succeeded.
)

// Message is all that the clients know of one message.
type Message struct {
	// These fields never change.
	Flow    *Flow
	Number  int
	Size    int
	Delay   time.Duration
	Created time.Time

	Sends      []Send // It holds the attempts that have ended.
	Deliveries []Delivery
	sending    bool // An attempt is under way, which Sends lacks.
	fate       fate
	recall     Request
}

// Name returns the unique key of the message, with which its body begins.
func (m *Message) Name() string { return m.Flow.Name + "-" + strconv.Itoa(m.Number) }

// NameOf returns the name with which a body begins.
func NameOf(body []byte) string {
	name, _, _ := bytes.Cut(body, []byte{' '})
	return string(name)
}

// Body returns the name, a space, and Size bytes that depend on the number.
func (m *Message) Body() []byte {
	word := fmt.Appendf(nil, "%x.", m.Number)
	return append([]byte(m.Name()+" "), bytes.Repeat(word, m.Size/len(word)+1)[:m.Size]...)
}

// Queue returns the number of the message's queue or lite topic.
func (m *Message) Queue() int32 {
	if m.Flow.Kind == Batch {
		return int32(m.Number/batchSize) % m.Flow.Queues
	}
	return int32(m.Number) % m.Flow.Queues
}

// Due returns the time before which the message must not be delivered.
func (m *Message) Due() time.Time { return m.Created.Add(m.Delay) }

// Acknowledgement returns the first attempt that has succeeded.
func (m *Message) Acknowledgement() (_ Send, ok bool) {
	if i := slices.IndexFunc(m.Sends, Send.Succeeded); i >= 0 {
		return m.Sends[i], true
	}
	return Send{}, false
}

// storedOnce reports whether the message can have only one copy. A producer that repeats a send makes
// another, unless the broker recognizes the repetition.
func (m *Message) storedOnce() bool {
	if m.Flow.Kind == Deduplicated || m.Flow.Kind == Transaction {
		return true
	}
	return !m.sending && len(m.Sends) == 1 && m.Sends[0].Succeeded()
}

func (m *Message) deliveriesTo(c Consumer) (list []*Delivery) {
	for i := range m.Deliveries {
		if m.Deliveries[i].Consumer == c {
			list = append(list, &m.Deliveries[i])
		}
	}
	return list
}

// settledBefore reports whether the message was sent and due before t.
func (m *Message) settledBefore(t time.Time) bool {
	return !m.sending && len(m.Sends) > 0 && m.Sends[len(m.Sends)-1].End.Before(t) && m.Due().Before(t)
}

// String returns the whole history of the message.
func (m *Message) String() string {
	var b strings.Builder
	b.WriteString(m.Name())
	for _, s := range m.Sends {
		fmt.Fprintf(&b, "\n\tsent %v", s.Request)
		if s.Succeeded() {
			fmt.Fprintf(&b, ": stored by %s at %d, queue offset %d", s.StoreHost, s.Position, s.Offset)
		}
	}
	if m.fate == withdrawn {
		b.WriteString("\n\twithdrawn")
	}
	for _, d := range m.Deliveries {
		fmt.Fprintf(&b, "\n\tto %s %v: %v at %d, consumed: %t", d.Consumer, d.Request, d.Place, d.Position, d.Consumed)
		if d.Ack.Succeeded() {
			fmt.Fprintf(&b, ", acknowledged %v", d.Ack)
		}
	}
	return b.String()
}

// FlowLog is the history of one flow.
type FlowLog struct {
	Flow
	// Invariant: Messages[i].Number == forgotten+i.
	Messages  []*Message
	forgotten int
	// auditors holds the consumers that each read one replica at the end of a run.
	auditors []Consumer
	// strays holds the deliveries that belong to none of Messages, or are out of their place.
	strays []Delivery
	skips  []skip
	Totals Totals
	// lateJoined is when a broker has first answered LateMember.
	lateJoined time.Time
}

// skip is a reply that has moved a consumer over offsets whose messages it has not received.
type skip struct {
	Request
	consumer Consumer
	first    Place
	end      int64
}

// skipOver returns the request in which a consumer has first passed over a message, or the zero value.
func (l *FlowLog) skipOver(m *Message, c Consumer) Request {
	for _, s := range l.skips {
		if s.consumer != c {
			continue
		}
		covers := func(p Place) bool {
			return p.Topic == s.first.Topic && p.Queue == s.first.Queue &&
				s.first.Offset <= p.Offset && p.Offset < s.end
		}
		ack, ok := m.Acknowledgement()
		coversSend := ok && !l.Kind.Held() && covers(Place{l.Topic, m.Queue(), ack.Offset})
		if coversSend || slices.ContainsFunc(m.Deliveries, func(d Delivery) bool { return covers(d.Place) }) {
			return s.Request
		}
	}
	return Request{}
}

// Totals counts the messages of a flow, the forgotten ones included.
type Totals struct {
	Sent, Acknowledged, Withdrawn int
	// Received counts the messages that have reached the flow's first consumer group, and Repeated
	// their further deliveries to it.
	Received, Repeated int
}

// find returns the message with a name, or nil.
func (l *FlowLog) find(name string) *Message {
	digits, ok := strings.CutPrefix(name, l.Name+"-")
	n, err := strconv.Atoi(digits)
	if !ok || err != nil || n < l.forgotten || n >= l.forgotten+len(l.Messages) {
		return nil
	}
	return l.Messages[n-l.forgotten]
}

// Access is a write or a read of one slot of a setting.
type Access struct {
	Request
	Write   bool
	Version int
}

// Slot names one value of a setting.
type Slot struct {
	Setting string
	Index   int
}

// History is what the clients have asked and been told.
type History struct {
	FlowLogs []*FlowLog
	// Accesses holds the writes and the successful reads of each slot.
	// Invariant: those of a slot do not overlap, and its writes have increasing versions.
	Accesses map[Slot][]Access
	// Created is when the topics and consumer groups were first created.
	Created Span
	// AllWell is set if status said "all is well" at the end.
	AllWell bool
	// Account holds the messages that the broker has last reported as missed.
	Account []Miss
	// stopped is set once the consumers no longer stay behind.
	stopped bool
}

// cutoffOf moves a cutoff back by the time for which a consumer of a flow stays behind on purpose.
func (h *History) cutoffOf(l *FlowLog, cutoff time.Time) time.Time {
	if h.stopped {
		return cutoff
	}
	return cutoff.Add(-l.Lag)
}

// FlowLog returns the history of the flow with a name, or nil.
func (h *History) FlowLog(flow string) *FlowLog {
	for _, l := range h.FlowLogs {
		if l.Name == flow {
			return l
		}
	}
	return nil
}

// forget drops the messages that were settled before t, and the accesses that a successful write
// before t has superseded. The size of a history then follows the rate of a run and not its length.
func (h *History) forget(t time.Time) {
	for _, l := range h.FlowLogs {
		for len(l.Messages) > 0 && l.Messages[0].settledBefore(h.cutoffOf(l, t)) {
			l.Messages = l.Messages[1:]
			l.forgotten++
		}
	}
	for slot, accesses := range h.Accesses {
		for i, a := range accesses {
			if a.Write && a.Succeeded() && a.End.Before(t) {
				h.Accesses[slot] = accesses[i:]
			}
		}
	}
}

// Print writes the whole history as text.
func (h *History) Print(w io.Writer) {
	for _, l := range h.FlowLogs {
		for _, m := range l.Messages {
			_, _ = fmt.Fprintln(w, m)
		}
	}
	byName := func(a, b Slot) int { return cmp.Or(cmp.Compare(a.Setting, b.Setting), cmp.Compare(a.Index, b.Index)) }
	for _, slot := range slices.SortedFunc(maps.Keys(h.Accesses), byName) {
		for _, a := range h.Accesses[slot] {
			_, _ = fmt.Fprintf(w, "%v: version %d, written: %t, %v\n", slot, a.Version, a.Write, a.Request)
		}
	}
}
