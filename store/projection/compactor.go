package projection

import (
	"errors"

	"github.com/castor-mq/castor/message"
)

// ErrAwaitsRepair is wrapped by the error of a checkpoint that needs a damaged record of the log. It
// does not stop the start of a store, because only a running broker repairs or gives up the record.
var ErrAwaitsRepair = errors.New("compacted topics cannot be saved while a damaged CommitLog record " +
	"waits for a repair")

// ErrSurvivorUnreadable is wrapped by the error for a record that has left the log, if the
// Compactor cannot tell whether it has it. That record must not count as expired.
var ErrSurvivorUnreadable = errors.New("the compacted topics cannot be read now")

// CompactorName is the name of the Compactor.
const CompactorName = "compaction"

// Compactor is implemented by the Projection that keeps the last message of each key of compacted
// topics. Those messages are called survivors. The store serves them in place of the log, and calls
// these methods concurrently with all others.
type Compactor interface {
	// SetLog is called before the first Open.
	SetLog(Log)
	// SetDistrust is called before the first Open. The function gets damage that is found after an
	// Open.
	SetDistrust(func(path string, cause error) error)

	// Scrub checks the next survivors, of about limit bytes. After the last one more is false, and
	// the next call begins again. It may block on the disk.
	Scrub(limit int) (read int, more bool)

	// Compacted reports whether a topic is compacted. Readers of the queue get only survivors below
	// horizon. Survivors reflects all of its messages below end. It does not block or allocate.
	Compacted(topic string, queueID int32) (horizon, end int64, ok bool)

	// Survivors calls f for the survivors of a queue from an offset on, until it returns false. The
	// view is borrowed. It fails at a survivor that is changed or lost. It may block on the disk.
	Survivors(topic string, queueID int32, from int64, f func(*message.View) bool) error

	// Survivor appends the survivor that states a log offset to dst. It may block on the disk.
	Survivor(dst []byte, at int64) (record []byte, found bool, err error)

	// EachEnd calls f with the result of Compacted for each queue that has had a message.
	EachEnd(f func(topic string, queueID int32, end int64))
}

// Log lets a projection read, while it writes a checkpoint or a snapshot, the records that it has
// applied since its last checkpoint. Retention does not delete those.
type Log interface {
	// AppendRange appends n bytes of the log to dst.
	AppendRange(dst []byte, at int64, n int) ([]byte, error)
	// Sync makes the log durable up to an offset.
	Sync(to int64) error
}
