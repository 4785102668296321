package position

import (
	"math"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	// None stands for an offset that does not exist.
	None = -1
	// Never is the offset from which a group is owed a queue that it does not read.
	Never = math.MaxInt64
)

// Machine is the position of a consumer group in a queue. Its inputs change only Reading and Memory. Stored changes
// when the log has confirmed their effects.
type Machine struct {
	Stored
	Queue   Queue
	Reading Reading
	Memory  Memory
}

// Stored is what the replicated state holds of a position.
type Stored struct {
	// Offset is the committed offset, or None.
	Offset int64
	// Owed is the offset from which the group is owed the queue, or Never. It equals Offset unless that is None.
	Owed int64
	// Target is the offset of a reset that no consumer has followed yet, or None.
	Target int64
	// Doubt holds the offsets that may stem from a deleted topic or from a lost log.
	Doubt Doubt
	// SentBack outlasts the doubt, and is zero if no consumer was sent back.
	SentBack SentBack
}

// Queue holds the bounds of a queue.
type Queue struct {
	// Min is the first offset, and End the one after the last.
	Min, End int64
	// MinMayFall is set while older messages may still turn up in cold storage.
	MinMayFall bool
}

// Memory is what only the present master knows of a position. A new master begins with the zero value.
type Memory struct {
	following following
	// ignoredAt is when a consumer has last ended a reset by going on elsewhere.
	ignoredAt time.Time
	// isInPresentQueue is set once the group is known to read the present messages. It stands in for the end of
	// Stored.Doubt until the log has confirmed that.
	isInPresentQueue bool
	// sentBack is the connection that was sent back from the outdated offset sentFrom. Its consumer may go on
	// committing offsets up to that one, so both are kept until the group has passed it. They stand in for
	// Stored.SentBack until the log has that.
	sentBack any
	sentFrom int64
	// deferred is the lowest commit that was ignored because it was ahead of the pulls. The pulls from a follower are
	// reported with a delay, so each commit of a busy consumer can be ahead of them.
	deferred Optional
}

// HasSentBack reports whether a consumer may still commit an outdated offset, although Stored.Doubt has ended.
func (m *Memory) HasSentBack() bool { return m.sentBack != nil }

// IsZero reports whether there is nothing to remember.
func (m *Memory) IsZero() bool { return *m == Memory{} }

// Effects is what the caller must do after an input. The zero value means that the request takes its ordinary course.
type Effects struct {
	// Redirect answers a pull with the offset at which its consumer must go on.
	Redirect Optional
	// Ignore leaves a commit or a follower's report without effect.
	Ignore bool
	// Remind sends the pending reset to the consumer that has committed.
	Remind bool

	// The account of skipped messages takes these three in this order. It must precede the rows below in the log,
	// so that a master which has an offset has the report too.

	// Rewind forgets the skips from an offset on, because the group will read those messages.
	Rewind Optional
	// Restore brings back the skips from an offset on, as they were before the last reset.
	Restore Optional
	Skips   []Skip

	// Offset replaces Stored.Offset.
	Offset Optional
	// Target begins a pending reset, and EndReset ends one.
	Target   Optional
	EndReset bool
	// Doubt replaces Stored.Doubt unless it is zero, and EndDoubt removes it.
	Doubt    Doubt
	EndDoubt bool
	// SentBack replaces Stored.SentBack unless it is zero, and EndSentBack removes it.
	SentBack    SentBack
	EndSentBack bool
}

// Optional is an offset that may be absent.
type Optional struct {
	Offset int64
	IsSet  bool
}

func some(offset int64) Optional { return Optional{Offset: offset, IsSet: true} }

// Skip says that the group passes the messages from Begin to before End, although no consumer has received them.
type Skip struct {
	Begin, End int64
	Reason     adminext.Reason
}

// skip adds a Skip, unless its range is empty.
func (e *Effects) skip(begin, end int64, reason adminext.Reason) {
	if begin < end {
		e.Skips = append(e.Skips, Skip{Begin: begin, End: end, Reason: reason})
	}
}

// Expired returns the range of messages below an offset that the group is owed, and that have left the queue before
// a consumer has received them. A message that was pulled counts as received only if pullsCount is set.
func (m *Machine) Expired(below int64, pullsCount bool) (begin, end int64) {
	if m.Queue.Min == 0 || m.Queue.MinMayFall {
		return 0, 0
	}
	begin = m.Owed
	if pullsCount && m.Reading.First <= begin {
		begin = max(begin, m.Reading.End)
	}
	return begin, min(m.Queue.Min, below)
}
