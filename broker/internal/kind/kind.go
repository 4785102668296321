// Package kind lists the questions that the rest of a broker asks each kind of message.
//
// A kind is a way in which messages wait, are found or are consumed: timers, transactions, lite topics
// and so on. Retention, a retirement, the lag of a consumer group and the deletion of a topic concern
// all of them. If each of those had its own list of kinds, a kind that one list omits would lose its
// messages without an error. So there is one list, in broker/kinds.go, whose rows each return a Service.
// The code that asks goes through all rows and names none.
//
// Invariant: until its consumers have it, an acknowledged message shows in a Position or in the Owes
// of its kind. A retiring broker group leaves only when both are empty.
package kind

import (
	"bytes"
	"context"
	"sync"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/projection"
)

// Table holds the services of all kinds. It is complete before the broker serves, and never changes.
type Table []Service

// Waiting returns the Waiting of all kinds.
func (t Table) Waiting() (list []waiting.Queue) {
	for _, k := range t {
		if k.Waiting != nil {
			list = append(list, k.Waiting()...)
		}
	}
	return list
}

// Movers returns the Mover of each kind that has one.
func (t Table) Movers() (list []Mover) {
	for _, k := range t {
		if k.Mover != nil {
			list = append(list, k.Mover)
		}
	}
	return list
}

// AwaitDeliveries returns once each delivery that has looked at its topic is appended.
func (t Table) AwaitDeliveries() {
	for _, k := range t {
		if k.Delivering != nil {
			k.Delivering.Lock()
			k.Delivering.Unlock() //nolint:staticcheck // Taking the lock is the wait.
		}
	}
}

// Service holds the answers of one kind. A field is nil if its question does not concern the kind.
// All functions can be called concurrently.
type Service struct {
	// Master runs while the broker is master, and Run on every replica until ctx ends.
	Master journal.MasterService
	Run    func(ctx context.Context) error

	// Admit sees every message that a client sends. An error refuses the whole send. For a message
	// of another kind it must neither block nor allocate.
	Admit func(*Send) error

	// Mover is required if the kind's projection pins the log.
	Mover Mover
	// Waiting lists, by the applied state, the messages that the kind knows by their offsets in
	// consume queues and has yet to deliver. They pin the log, and the kind must read them through
	// package waiting. Every replica is asked.
	Waiting func() []waiting.Queue

	// Progress corrects or replaces the positions of a consumer group in a topic. rows has one for
	// each queue, from the committed offsets.
	Progress func(group, topic string, rows []Position) []Position

	// Owes counts, by the applied state, the messages that are in no queue of their topic yet. Every
	// replica is asked.
	Owes func(Census) error
	// Count counts those of one topic for an operator. It may block on the disk.
	Count func(topic string) usage.Waiting
	// HandOver offers a batch of those messages to another broker group, and reports whether others
	// may wait for an offer. Without it, a retirement waits until the kind has delivered them.
	HandOver func(t *journal.Term, divert journal.Divert) (more bool, err error)
	// Leaves describes to an operator what a retirement neither waits for nor hands over, and what
	// therefore leaves the cluster with the group.
	Leaves func() []string
	// AdmitRetirement refuses a retirement that would lose what can be neither awaited nor handed over.
	// A dry run asks it too, so it must change nothing.
	AdmitRetirement func(*adminext.Retirement) error

	// Delivering is held from the look at a message's topic until the message is appended to it, or is
	// noted as an orphan.
	Delivering sync.Locker
	// Deleted tells the master's memory of a deleted topic or consumer group. A projection learns
	// of that from the log, with journal.EachDeletedTopic, and must then drop its messages and pins.
	Deleted meta.Listener
}

// Send is one message of a client. It is borrowed.
type Send struct {
	Topic *body.TopicConfig
	// QueueID is the queue that the client has chosen, or that was chosen for it.
	QueueID int32
	Body    []byte
	// User has sent it, and is empty without access control.
	User string
	// Owner is to whom the send is accounted.
	Owner limits.Owner
	// Props may be replaced, but not changed in place.
	Props message.Props
	// MayBlock is false on a connection's reader. Admit returns brokerapi.ErrWouldBlock to be called
	// again where it may wait.
	MayBlock bool
	// DivertTo, if Admit sets it, is the topic in whose queue 0 the message is stored instead. Its name
	// begins with rocketmq.InternalPrefix. The record gets the properties of rocketmq.AppendDestination.
	// A consumer's retry is never held, and a batch or a message that is held twice is refused.
	DivertTo string
}

// AddedBytes exceeds the properties that the broker adds to a message that it holds back.
const AddedBytes = 1 << 10

// Lookup returns the value of a property, or nil. It is quick if the message lacks the property.
func (m *Send) Lookup(name string) []byte {
	if !bytes.Contains(m.Props, []byte(name)) {
		return nil
	}
	return m.Props.Lookup(name)
}

// Mover copies the records that pin the log to its end, so that retention can go on.
type Mover interface {
	projection.Pinner
	// PinnedBytes estimates the space that the pinned records would take if they were copied.
	PinnedBytes() int64
	// Vacate copies or gives up each record that is pinned below an offset. A record that fails does
	// not hold up the others. The appended records may still be unconfirmed when it returns.
	Vacate(ctx context.Context, t *journal.Term, below int64) error
}

// Census adds up the messages that a retirement waits for.
type Census struct {
	// Counts has only positive values, and its keys have a Count of 0.
	Counts map[adminext.Debt]int64
	// Consumers holds the consumer groups of each topic of an application.
	Consumers map[string][]string
}

// Add counts n messages, if n is positive.
func (c Census) Add(d adminext.Debt, n int64) {
	if n > 0 {
		c.Counts[d] += n
	}
}
