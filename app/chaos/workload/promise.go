package workload

import (
	"errors"
	"fmt"
)

// Promise is something on which an application relies.
type Promise string

// The promises that History.Check judges.
const (
	Delivered    Promise = "each consumer group receives each acknowledged message"
	Intact       Promise = "a message arrives as it was sent"
	KeepsOffset  Promise = "an offset of a queue always holds the same message"
	InOrder      Promise = "a queue keeps the order of its sends"
	Once         Promise = "a message is stored once"
	NotEarly     Promise = "a message is not delivered before it is due"
	Withheld     Promise = "a refused, recalled or rolled back message is not delivered"
	NotLate      Promise = "a refused request does not take effect after a later one"
	Hidden       Promise = "a popped message stays hidden for its invisible time"
	AckHolds     Promise = "an acknowledged pop does not come back"
	Blocks       Promise = "an ordered pop waits for the messages before it"
	KeyWaits     Promise = "a message waits for the acknowledgement of the one before it with its key"
	SettingHolds Promise = "a setting that was answered stays in force"
	StatusIsTrue Promise = "status says that all is well only if it is"
	// AccountIsTrue is the converse of the exemption Missed.
	AccountIsTrue Promise = "a message that was consumed does not count as missed"
)

// Promises lists all of them.
var Promises = []Promise{
	Delivered, Intact, KeepsOffset, InOrder, Once, NotEarly, Withheld, NotLate, Hidden, AckHolds, Blocks,
	KeyWaits, SettingHolds, StatusIsTrue, AccountIsTrue,
}

// Exemption is a reason for which a promise need not hold. Its value is the sentence of
// docs/develop/guarantees.md or docs/operate/upgrading.md that tells users so.
type Exemption string

// The exemptions. A test requires each constant of this file that has this type to be in the manual.
const (
	CopiesLost Exemption = "An acknowledged message or change is lost if every copy of it is lost."
	Reported   Exemption = "A message whose last copy is damaged or missing is given up, and the broker reports it."
	Missed     Exemption = "A message that a consumer group misses is reported until an operator dismisses it."
	Expired    Exemption = "Retention deletes messages whether or not they were consumed."
	KeptAside  Exemption = "Offsets, invisible times and acknowledgements of pops are not replicated " +
		"while a broker serves consumers without enough replicas or without its master."
	StaleRead Exemption = "A replica other than the current master can answer a query with an older value."
	Forwarded Exemption = "Until the upgrade is finished, a send that Castor repeats can still be stored twice."
	ClockStep Exemption = "With fewer, or if most clocks jump, a wrong clock can shorten a delay, an invisible time " +
		"or the retention."
)

// Excuse returns the exemption that covers a breach, or "". It runs while the history is locked.
type Excuse func(Breach) Exemption

// Breach is a case in which a promise has not held.
type Breach struct {
	Promise Promise
	// Span covers the answers on which the promise rests. If the cluster was allowed to forget any of
	// what it did in that time, the promise is void.
	Span Span
	// Message is nil, and Setting is set, if the breach concerns a setting.
	Message  *Message
	Setting  string
	Consumer Consumer
	// Grants holds the requests in which a broker has made the promise, other than sends. Witness is the
	// request that shows the breach, if there is one.
	Grants  []Request
	Witness Request
	Detail  string
}

// RepeatedSend returns the send whose repetition would explain the breach, if there is one. Earlier releases
// store a send again when a replica repeats it. Deduplicated messages and transactions must be stored once even so.
func (b Breach) RepeatedSend() (_ Send, ok bool) {
	m := b.Message
	if m == nil || m.Flow.Kind == Deduplicated || m.Flow.Kind == Transaction {
		return Send{}, false
	}
	switch b.Promise {
	case Once, Hidden, AckHolds, Blocks:
		return m.Acknowledgement()
	case Withheld:
		if m.Flow.Kind == Recall {
			return m.Acknowledgement()
		}
	}
	return Send{}, false
}

func (b Breach) Error() string {
	text := b.Detail
	if b.Message != nil {
		text += ": " + b.Message.String()
	}
	return text
}

// Report is the verdict on a history.
type Report struct {
	Breaches []Breach          // No exemption covers these.
	Held     map[Promise]int   // It counts the cases in which each promise has held.
	Excused  map[Exemption]int // It counts the breaches that each exemption covers.
}

// Count returns the number of breaches of a promise.
func (r *Report) Count(p Promise) (n int) {
	for _, b := range r.Breaches {
		if b.Promise == p {
			n++
		}
	}
	return n
}

// Err describes the first breach of each promise, or is nil if there is none.
func (r *Report) Err() (err error) {
	seen := map[Promise]bool{}
	for _, b := range r.Breaches {
		if !seen[b.Promise] {
			seen[b.Promise] = true
			err = errors.Join(err, fmt.Errorf("a guarantee was broken %d times: %s: %w",
				r.Count(b.Promise), b.Promise, b))
		}
	}
	return err
}
