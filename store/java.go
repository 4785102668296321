package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/takeover"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/state"
)

// JavaConverter translates one service's state from and to the form in which a Java broker keeps
// it. Both methods get a store that is not running, whose queues, metadata and projections reflect
// the whole log. They may append records, which take effect at the next call of Advance.
type JavaConverter interface {
	// ImportJava runs when a Java broker was the last to use the store. An interrupted import is
	// repeated, and then finds a prefix of its own records in the log.
	ImportJava(s *Store) error
	// ExportJava runs before the metadata is written to dir. If some state cannot be handed over,
	// the error must name it. An export may be repeated, and Castor may be started after it.
	ExportJava(s *Store, dir string) error
}

// JavaChecker is implemented by a JavaConverter whose import can fail on damaged files.
type JavaChecker interface {
	// CheckJava finds that damage before the store at root is opened. It only reads. metadata is
	// that of the Java broker, whose log begins at logStart.
	CheckJava(fsys vfs.FS, root string, metadata []state.Change, logStart int64) error
}

// JavaLMQs is what the folders of a Java broker's LMQs have said beyond its log. [takeover.LMQs]
// describes its fields.
type JavaLMQs takeover.LMQs

// ReadJavaLMQs returns what a JavaConverter has to import. It is empty if there were no folders.
func ReadJavaLMQs(s *Store) (JavaLMQs, error) {
	found, err := s.java.ReadLMQs()
	return JavaLMQs(found), err
}

// CheckTakeOver returns an error if Open would take over a store and thereby hide data, unless
// cfg.DespiteLosses is set. It only reads, so a Java broker may be running. A store that Castor was
// the last to use always passes.
func CheckTakeOver(cfg Config, fsys vfs.FS) error {
	if cfg.DespiteLosses {
		return nil
	}
	services := func(metadata []state.Change, start int64) (err error) {
		for _, c := range cfg.Converters {
			if checker, ok := c.(JavaChecker); ok {
				err = errors.Join(err, checker.CheckJava(fsys, cfg.Root, metadata, start))
			}
		}
		return err
	}
	dirs, _ := cfg.LogDirs()
	expiredMs := time.Now().Add(-cfg.Retention.Keep).UnixMilli()
	return takeover.Check(cfg.closedDir(fsys), cfg.stateFile(), dirs, expiredMs, services)
}

// JavaImportDeferred reports whether the last master of this log was a Java broker.
func (s *Store) JavaImportDeferred() (bool, error) { return s.java.Deferred() }

// DeferJavaImport durably notes that CompleteJavaImport must run before this store serves as
// master. The log is then a Java broker's, so the store rises as one that is taken over does.
func (s *Store) DeferJavaImport() error {
	if err := s.java.Defer(); err != nil {
		return err
	}
	return s.rise(true)
}

// CancelJavaImport withdraws that note, because the log brings the metadata.
func (s *Store) CancelJavaImport() error { return s.java.Cancel() }

// CompleteJavaImport writes the metadata to the log and runs the converters, if that was deferred.
// The store must be a running master that serves no requests yet. It may be repeated after an
// error.
func (s *Store) CompleteJavaImport(ctx context.Context) error {
	return s.java.Complete(s.importer(ctx, "take over from the Java master"))
}

// importer returns the function that appends for a take-over. Each converter sees the effect of all
// earlier records. what begins the error of a converter.
func (s *Store) importer(ctx context.Context, what string) takeover.ImportFunc {
	return func(metadata []state.Change) error {
		if err := s.proposeAll(metadata); err != nil {
			return err
		}
		for _, c := range s.cfg.Converters {
			if err := s.AwaitDispatch(ctx); err != nil {
				return err
			}
			if err := c.ImportJava(s); err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
		}
		return s.AwaitDispatch(ctx)
	}
}

// proposeAll appends any number of changes, in records that fit a segment.
func (s *Store) proposeAll(changes []state.Change) error {
	limit := int(min(s.cfg.SegmentSize/4, 1<<20))
	var body []byte
	for i, c := range changes {
		if body = state.Append(body, c); len(body) < limit && i < len(changes)-1 {
			continue
		}
		if err := s.ProposeBody(body, nil); err != nil {
			return fmt.Errorf("import of the Java broker's metadata: %w", err)
		}
		body = body[:0]
	}
	return nil
}

// AwaitDispatch syncs the records appended so far, and waits until they are dispatched.
func (s *Store) AwaitDispatch(ctx context.Context) error {
	for end := s.Log.Appended(); ; {
		if err := s.confirmAppended(); err != nil || s.Dispatched() >= end {
			return err
		}
		if !clock.Sleep(ctx, clock.Real{}, time.Millisecond) {
			return ctx.Err()
		}
	}
}

// confirmAppended syncs and dispatches the log of a store that is not running.
func (s *Store) confirmAppended() error {
	if err := s.Log.Flush(); err != nil {
		return err
	}
	s.Advance()
	return s.tracked.Dead()
}

// ContinueQueue makes an unused queue of a replica continue at an offset, because all of its
// messages precede the log. It does nothing to a queue that is in use.
func (s *Store) ContinueQueue(topic string, id int32, offset int64) error {
	return s.reshape(func() error {
		if q := s.Queues.Get(topic, id); q != nil && q.Max() > 0 || offset == 0 || s.Log.Min() == 0 {
			return nil
		}
		return s.Queues.Preset(topic, id, offset, units.Unknown)
	})
}

// SaveUnlogged makes the state durable, and optionally the queues. Changes that are not in the log
// need it, because the store saves itself only when the log grows.
func (s *Store) SaveUnlogged(queues bool) error {
	if queues {
		return s.Sync()
	}
	return s.derived.CommitState()
}
