package commitlog

import (
	"fmt"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
)

// RecordError says that recovery needs a record that is not valid.
type RecordError struct {
	Offset int64
	Err    error
}

func (e *RecordError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *RecordError) Unwrap() error { return e.Err }

// Poison makes the log refuse appends until it is opened again, as after a failed sync.
func (l *Log) Poison(cause error) { _ = l.fail(cause) }

// Overwrite durably replaces bytes of the log by an intact copy of the same records, in the form
// that AppendRecords returns. It verifies them first. An interruption leaves every byte either as
// it was or repaired. It must not run together with Truncate or Reset.
func (l *Log) Overwrite(offset int64, b []byte) error {
	s, err := l.locate(offset, len(b))
	if err != nil {
		return err
	}
	verify := func(at int64, v *message.View) error { return v.Verify(at) }
	end, err := scanBytes(b, offset, s.end, new(message.View), verify)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRaw, err)
	}
	if end != offset+int64(len(b)) {
		return fmt.Errorf("%w: the record at %d is incomplete", ErrRaw, end)
	}
	if _, err := s.file.WriteAt(b, offset-s.base); err != nil {
		return err
	}
	// The kernel reports a writeback error once, so this sync must not hide one from Flush.
	l.flushing.Lock()
	defer l.flushing.Unlock()
	if err := s.file.SyncData(); err != nil && offset >= l.Min() {
		// The cached copy would hide the damage from the next start. Only whole units can be evicted.
		before := (offset - s.base) % vfs.EvictionUnit
		s.file.DontNeed(offset-s.base-before, before+int64(len(b))+vfs.EvictionUnit)
		return l.fail(fmt.Errorf("sync %s: %w", s.path, err))
	}
	return nil
}
