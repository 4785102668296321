package brokerapi

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting/code"
)

// Popper leases messages to consumers. A popped message is invisible to the rest of its group until
// it is acknowledged or its invisible time ends. Only the master serves these operations.
//
// Completions may run on any goroutine. They receive ErrNotMaster if mastership ends first; the
// request can then be repeated on the next master. A transport must call Flush after each request
// or burst of requests.
type Popper interface {
	// Pop completes when the leases are confirmed, or without messages after PollTime. Cancelling
	// the Poll releases messages that were taken but not passed to Done yet.
	Pop(Call, *PopRequest, Completion[PopResult]) (Poll, error)
	// Ack ends leases for good, and completes when that is confirmed. If a lease has expired, it
	// cancels the retry.
	Ack(Call, []Ack, Completion[AckResult]) error
	// ChangeInvisible moves the end of a lease. Earlier handles of the delivery stay valid.
	ChangeInvisible(Call, *ChangeInvisibleRequest, Completion[ChangeInvisibleResult]) error
	// Keep renews the ordered leases of a live client. In a broadcasting group it makes the client a
	// member instead, and completes with the time of its join in place of 0.
	Keep(Call, *KeepRequest, Completion[int64]) error
	// Notify waits like Pop, but takes nothing. SUCCESS means that there is something to pop.
	Notify(Call, *PopRequest, Completion[PopResult]) (Poll, error)
	// Peek returns the messages that are next to be popped, without leasing them or waiting.
	Peek(Call, *PopRequest, Completion[PopResult]) error
	// PollingCount returns the number of pops that wait with exactly this queue id.
	PollingCount(Call, GroupQueue) (int, error)
	// Flush appends, writes and replicates the changes of the preceding requests.
	Flush()
}

// PopRequest asks for messages of a topic and of the group's retry topics for it. A negative
// QueueID selects all queues.
type PopRequest struct {
	GroupQueue
	MaxMessages int32
	InvisibleMs int64
	// PollTime is how long the request may wait for a message.
	PollTime time.Duration
	// Waited is how long the request has waited already, here and at servers that repeat it.
	Waited time.Duration
	// Unnamed marks a slice of a follower's poll whose consumer is not a known member.
	Unnamed bool
	// FromFirst starts a new group at the first message of a queue instead of near its end.
	FromFirst bool

	Expression     string
	ExpressionType string

	// Ordered blocks a queue while it has invisible messages. A request that repeats the AttemptID
	// of the blocking pop receives the same messages again.
	Ordered   bool
	AttemptID string

	// Member is the client id if the pop is for one member of a broadcasting group. That member is
	// owed the messages of all queues that were stored from JoinedMs on.
	Member   string
	JoinedMs int64
}

// KeepRequest says that a client is alive, and has subscribed to a topic since JoinedMs.
type KeepRequest struct {
	Group, Topic, Client string
	JoinedMs             int64
	// Deliveries that are at most KeepForMs old stay invisible for InvisibleMs from now.
	InvisibleMs, KeepForMs int64
}

// PopResult is the outcome of a pop.
type PopResult struct {
	// Code is SUCCESS, POLLING_TIMEOUT or POLLING_FULL.
	Code        code.Response
	PopTimeMs   int64
	InvisibleMs int64
	// Backlog is the number of messages that remain in the queues of the request.
	Backlog int64
	// Messages are grouped by queue, in ascending order of offsets.
	Messages []PoppedMessage
	// Held means that the request waited for a message.
	Held bool
	// JoinedMs is the earliest time that a Member has stated, or 0.
	JoinedMs int64
}

// PoppedMessage is one delivery of a message.
type PoppedMessage struct {
	// Record is the message as it is stored in the CommitLog. A retry has its retry topic's name.
	Record []byte
	Handle receipt.Handle
	// Redeliveries counts the earlier ordered deliveries. Other retries are counted in Record.
	Redeliveries int32
}

// Ack identifies one delivery. Topic is the one that holds the message: see receipt.Source.Topic.
type Ack struct {
	GroupQueue
	Offset    int64
	PopTimeMs int64
	// HandleMs is the invisible time that the handle states. A renewal can have extended the lease.
	HandleMs int64
	// Member is as in the PopRequest.
	Member string
}

// AckResult has one outcome for each Ack.
type AckResult struct {
	Outcomes []AckOutcome
}

// AckOutcome is the outcome of one Ack.
type AckOutcome struct {
	// Err is set if the ack was refused.
	Err error
	// Stale means that the handle matched no lease, so nothing changed: the message was already
	// acknowledged, or there never was such a delivery.
	Stale bool
}

// ChangeInvisibleRequest makes a popped message visible InvisibleMs from now.
type ChangeInvisibleRequest struct {
	Ack
	InvisibleMs int64
	// Suspend keeps the next delivery from counting as a retry.
	Suspend bool
	// Renewal means that a proxy extends the time by itself.
	Renewal bool
}

// Marks reports whether a proxy states that the message has reached its push consumer. A KeepRequest renews
// only such messages.
func (r *ChangeInvisibleRequest) Marks() bool { return r.Renewal && r.Suspend }

// ChangeInvisibleResult holds the times of the new handle. Their sum is the end of the lease.
type ChangeInvisibleResult struct {
	PopTimeMs   int64
	InvisibleMs int64
	// Stale means that the lease had already ended, so nothing changed.
	Stale bool
}
