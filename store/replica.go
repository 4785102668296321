package store

import (
	"errors"
	"fmt"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/state"
)

// SetGate says what is confirmed of a log that is written and flushed up to these offsets. f runs on whoever advances, often, and must
// not block or call the store; what it returns above written counts as written, and it may return less than before, which counts as no
// move. It must be a record boundary, as the end of any replica's log is. When it would return more, call Advance. Call SetGate before
// Run. Without one a store confirms what it has itself, and a replicated store nothing.
func (s *Store) SetGate(f func(written, flushed int64) int64) { s.gate = f }

// SetAdvanced sets a function that runs whenever the end of the log or the confirm offset may have
// moved. It delays no other caller of Advance, and can therefore run on several
// goroutines at once. It must not block or call Advance. Call SetAdvanced before Run.
func (s *Store) SetAdvanced(f func()) { s.onAdvanced = f }

// Promote makes a replica the master: queue offsets go on where the log ends, however far it is dispatched, and from then on the store
// takes records of its own and no others. It reads the log from Dispatched on. After an error, of the disk, the store is a replica as
// before. For a master it does nothing.
func (s *Store) Promote() error {
	s.tracked.Role.Lock()
	defer s.tracked.Role.Unlock()
	if s.tracked.Master {
		return nil
	}
	s.Log.SetMode(commitlog.TakesNothing, ErrNotMaster)
	err := s.Log.Write()
	if err == nil {
		err = s.tracked.Dead()
	}
	if err == nil && s.Joining() {
		err = fmt.Errorf("%w: the log ends at %d, and the metadata is as of %d", ErrJoining, s.Log.End(), s.JoinsAt())
	}
	if err == nil {
		s.exclusive(func() { err = s.recount() })
	}
	if err != nil {
		s.Log.SetMode(commitlog.TakesRaw, ErrNotMaster)
		return fmt.Errorf("promote this replica to master: %w", err)
	}
	s.tracked.Master = true
	s.Log.SetMode(commitlog.TakesOwn, nil)
	return nil
}

// AppendEpochRecord appends and flushes a state record without changes, with which a master begins
// its epoch. It may use up a full log, because nothing is confirmed without it.
func (s *Store) AppendEpochRecord() error {
	d := message.Draft{
		Topic: state.Topic, BornTimestamp: s.clk.NowMs(), BornHost: noHost, StoreHost: noHost, Body: state.Append(nil),
	}
	err := d.Prepare()
	if err == nil {
		_, err = s.Log.Append([]commitlog.Entry{{Draft: &d, FreesSpace: true}})
	}
	s.Advance()
	return err
}

// recount sets Next of every queue to what it was on the master whose log this is. Nothing is appended meanwhile.
func (s *Store) recount() error {
	s.Queues.Recount()
	end := s.Log.End()
	at, err := s.Log.Scan(s.Dispatched(), end, s.count)
	if err == nil && at != end {
		err = fmt.Errorf("the record at %d is incomplete in the commit log", at)
	}
	return err
}

// count does to Next what the append of a record and its dispatch do.
func (s *Store) count(at int64, v *message.View) error {
	if string(v.Topic()) == state.Topic {
		restart, err := s.restarts(v.Body())
		for _, next := range restart {
			*next = 0
		}
		return errors.Join(err, s.countUnits(v.Body()))
	}
	if t := s.queued(v); t != nil && at >= t.deleted && !t.light {
		if q := s.Queues.GetOrCreate(t.name, v.QueueID()); q != nil {
			props := units.PropsOf(v.Properties())
			q.Next = v.QueueOffset() + units.Count(v, &props)
		}
	}
	return nil
}

// Demote makes a master a replica: when it returns no record of its own is taken any more, and those who waited for one that is not
// confirmed have been told err, each once, as those will be whose appends are just returning; err must not be nil. From then on the
// store takes a master's bytes. What was appended stays, also what was not confirmed; Log.Appended is its end. Do not call it from a
// Waiter.
func (s *Store) Demote(err error) {
	s.tracked.Role.Lock()
	defer s.tracked.Role.Unlock()
	s.tracked.Master = false
	s.Log.SetMode(commitlog.TakesNothing, err)
	_ = s.Log.Write()
	s.exclusive(func() {
		s.waiters.release(s.Dispatched())
		s.waiters.dismiss(err)
	})
	s.Log.SetMode(commitlog.TakesRaw, err)
}

// Truncate cuts the log of a replica off at to, a record boundary, durably; what was gathered behind it is dropped, too. Below the
// confirm offset that is ErrConfirmed. The log goes on at to.
func (s *Store) Truncate(to int64) error {
	return s.reshape(func() error {
		if confirmed := s.Confirmed(); to < confirmed {
			return fmt.Errorf("%w: cut at %d, confirmed up to %d", ErrConfirmed, to, confirmed)
		}
		return s.recovery.Truncate(to)
	})
}

// reshape runs f while nothing is dispatched or saved, unless this is the master.
func (s *Store) reshape(f func() error) (err error) {
	s.tracked.Role.Lock()
	defer s.tracked.Role.Unlock()
	if s.tracked.Master {
		return errors.New("store: a master's commit log cannot be truncated or replaced")
	}
	s.derived.Saving.Lock()
	defer s.derived.Saving.Unlock()
	s.exclusive(func() { err = f() })
	return err
}

// Reset drops everything that a replica holds, confirmed or not: log, queues, index and state. The log goes on at base, a multiple of
// the segment size, and so does the confirm offset. If it is interrupted or fails the store takes nothing any more, and the next Open
// finishes it with an empty log at 0. A log that begins above 0 lacks the state and the ends of queues that lie below: such a replica
// must not be promoted.
func (s *Store) Reset(base int64) error {
	return s.reshape(func() error {
		if base < 0 || base%s.cfg.SegmentSize != 0 {
			return fmt.Errorf("store: cannot reset the commit log: no segment begins at %d", base)
		}
		s.dispatcher.reset()
		return s.recovery.StartOver(base, func() (int64, error) { return base, s.derived.DB.Clear(base) })
	})
}
