package brokerapi

import (
	"strings"
	"time"

	"github.com/castor-mq/castor/remoting/code"
)

// Puller reads messages by queue offset. Every replica serves it.
type Puller interface {
	// Pull reads from a queue. If there is nothing to read and the request allows it, the pull is
	// held and completes later, on any goroutine. The returned Poll is nil unless it was held.
	Pull(Call, *PullRequest, Completion[PullResult]) (Poll, error)
}

// Poll is a request that is held until a message arrives.
type Poll interface {
	// Cancel ends the wait. The request still completes exactly once.
	Cancel()
}

// Offsets stores the progress of consumer groups. Commits and queries belong on the master. Their
// completions may run on any goroutine.
type Offsets interface {
	// CommitOffset completes when the offset is confirmed. With a nil Completion, the offset is
	// written a few milliseconds later, together with others.
	CommitOffset(Call, GroupQueue, int64, Completion[CommitResult]) error
	// QueryOffset yields the offset at which a group continues. It observes all earlier commits.
	// QUERY_NOT_FOUND means that the client chooses where to start.
	QueryOffset(Call, OffsetQuery, Completion[int64]) error

	// Bounds returns the first offset of a queue and the offset after its last message.
	Bounds(topic string, queueID int32) (minOffset, maxOffset int64)
	// SearchOffset returns the first offset stored at or after a time or, with upper, the last one
	// stored at or before it. It may block on the disk.
	SearchOffset(topic string, queueID int32, timestampMs int64, upper bool) (int64, error)
	// EarliestTime returns the store time in ms of a queue's first message, or -1. It may block on
	// the disk.
	EarliestTime(topic string, queueID int32) int64
}

// GroupQueue identifies a queue as consumed by one group.
type GroupQueue struct {
	Group   string
	Topic   string
	QueueID int32
}

// Clone returns a copy that may outlive the request.
func (k GroupQueue) Clone() GroupQueue {
	return GroupQueue{strings.Clone(k.Group), strings.Clone(k.Topic), k.QueueID}
}

// CommitResult is the outcome of a commit.
type CommitResult struct {
	// Ignored means that the queue has an offset reset that the group has not followed yet.
	Ignored bool
}

// OffsetQuery asks for a group's offset in a queue.
type OffsetQuery struct {
	GroupQueue
	// CommittedOnly disables the rule that a new group starts at 0 on an empty or recent queue.
	CommittedOnly bool
	// OrStart answers a group that reads the topic, and has no offset in the queue, with the start of what it is owed.
	OrStart bool
	// AllowStale returns the last confirmed offset if a pending commit fails. Another master may
	// already have a later one.
	AllowStale bool
}

// PullRequest asks for the messages of a queue, starting at Offset.
type PullRequest struct {
	GroupQueue
	Offset      int64
	MaxMessages int32
	// Lite marks a pull by a lite pull consumer.
	Lite bool

	// Commit also commits CommitOffset, without waiting for its confirmation. The commit precedes
	// the read, so clear it to repeat a pull after ErrColdRead.
	Commit       bool
	CommitOffset int64

	// Hold lets the pull wait up to HoldTimeout for a message.
	Hold        bool
	HoldTimeout time.Duration

	// HasExpression selects Expression instead of the subscription from the group's heartbeats.
	HasExpression  bool
	Expression     string
	ExpressionType string
	SubVersion     int64

	// ProxyBroadcast marks a pull that a proxy makes for the broadcasting consumer ProxyClientID.
	ProxyBroadcast bool
	ProxyClientID  string

	// Yield makes a pull outside the hot range fail with ErrColdRead, so that it is repeated where it can pause.
	Yield bool
}

// PullResult is the outcome of a pull.
type PullResult struct {
	// Woken means that the flush of delivery.Pulls follows, so the reply need not be written at once.
	Woken bool
	// Code is SUCCESS, PULL_NOT_FOUND, PULL_RETRY_IMMEDIATELY or PULL_OFFSET_MOVED.
	Code   code.Response
	Remark string
	// Records is nil unless Code is SUCCESS.
	Records Records
	Count   int  // The number of messages in Records.
	Old     bool // They lie outside the hot range of the log.

	NextOffset, MinOffset, MaxOffset int64
	TopicSysFlag, GroupSysFlag       int32

	// SuggestedBroker is the id of the broker for the next pull, 0 for the master.
	SuggestedBroker int64

	// Held means that the pull waited for a message. Otherwise Done runs before Pull returns.
	Held bool
}

// Records is a sequence of messages in CommitLog format.
type Records interface {
	// Len returns the size in bytes.
	Len() int
	// AppendTo appends exactly Len bytes to dst. It does not block.
	AppendTo(dst []byte) []byte
}

// ForbiddenType says which setting forbids a read. The values are those of Java's ForbiddenType.
type ForbiddenType int32

// The settings that can forbid a read.
const (
	BrokerForbidden ForbiddenType = iota + 1
	GroupForbidden
	TopicForbidden
	BroadcastForbidden
	SubscriptionForbidden
)

// ForbiddenError is a NO_PERMISSION error with its reason.
type ForbiddenError struct {
	Type   ForbiddenType
	Remark string
}

// Error returns the remark.
func (e *ForbiddenError) Error() string { return e.Remark }

// Unwrap returns the equivalent *code.Error.
func (e *ForbiddenError) Unwrap() error { return code.New(code.NoPermission, "%s", e.Remark) }
