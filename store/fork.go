package store

import (
	"errors"
	"fmt"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/tracked"
	"github.com/castor-mq/castor/store/state"
)

// BeginFork saves a replica, and from then on passes each appended record to divert instead of the
// log. The record counts as confirmed when divert returns nil. Calls of divert do not overlap. The
// replica must receive nothing from a master until EndFork.
func (s *Store) BeginFork(divert func(*message.View) error) error {
	if err := s.confirmAppended(); err != nil {
		return err
	}
	s.derived.Saving.Lock()
	defer s.derived.Saving.Unlock()
	if s.Joining() { // A distrusted store must not save its files, or the next start would trust them.
		return ErrJoining
	}
	if err := errors.Join(s.derived.SaveProjections(), s.derived.DB.Commit()); err != nil {
		return err
	}
	if s.Dispatched() < s.Log.End() {
		return ErrJoining
	}
	s.tracked.Fork.Store(&tracked.Fork{Divert: divert})
	return nil
}

// BeginMasterFork is BeginFork for a master that cannot confirm its log. The fork starts at the
// confirm offset, which stays where it is until EndFork. No term may be appending.
func (s *Store) BeginMasterFork(divert func(*message.View) error) error {
	s.derived.Saving.Lock()
	defer s.derived.Saving.Unlock()
	s.exclusive(func() {
		s.tracked.Fork.Store(&tracked.Fork{Divert: divert})
		s.waiters.dismiss(ErrGivenUp)
	})
	err := s.tracked.Sync(s.Dispatched())
	if err == nil {
		s.State.Advance(s.Dispatched())
		err = errors.Join(s.derived.SaveProjections(), s.derived.DB.Commit())
	}
	if err != nil {
		s.tracked.Fork.Store(nil)
		s.Advance()
	}
	return err
}

// SetForkPause names a function that ends a fork, and prevents another until its result is called.
// WriteSnapshot calls it, because it needs the state of the log. Call SetForkPause before Run.
func (s *Store) SetForkPause(f func() (resume func())) { s.pauseForks = f }

// ApplyToFork applies a record to the state and the projections, but not to queues or the index.
// Call it from divert, or before the first append.
func (s *Store) ApplyToFork(v *message.View) error {
	if string(v.Topic()) == state.Topic {
		if err := state.Each(v.Body(), func(c state.Change) error {
			s.State.ApplyUnlogged(v.StoreTimestamp(), c)
			return nil
		}); err != nil {
			return err
		}
	}
	for i := range s.projections.All {
		p := s.projections.All[i].Projection
		if err := p.Apply(s.Dispatched()-1, v); err != nil {
			return fmt.Errorf("update the %s state: %w", p.Name(), err)
		}
	}
	return nil
}

// EndFork returns to the state that BeginFork saved. After an error the store must be reopened.
func (s *Store) EndFork() error {
	f := s.tracked.Fork.Load()
	f.Lock()
	f.Divert = nil
	f.Unlock()
	s.derived.Saving.Lock()
	defer s.derived.Saving.Unlock()
	err := errors.Join(s.derived.DB.Reload(), s.projections.Reload())
	if err != nil {
		s.tracked.Fail(err)
		return err
	}
	s.tracked.Fork.Store(nil)
	return nil
}

// appendToLog appends to the log or, during a fork, diverts the records. Each of those appears to
// end where the log does, so that it counts as dispatched.
func (s *Store) appendToLog(entries []commitlog.Entry) (end int64, _ error) {
	f := s.tracked.Fork.Load()
	if f == nil {
		return s.Log.Append(entries)
	}
	f.Lock()
	defer f.Unlock()
	if f.Divert == nil || len(entries) == 0 || !s.Log.Valid(entries[0].Fence) {
		return 0, commitlog.ErrFenced
	}
	end = s.Dispatched()
	for i := range entries {
		e := &entries[i]
		e.Phy = end - int64(e.Draft.Size())
		e.StoreTimestamp = s.clk.NowMs()
		f.Buf = e.Draft.Encode(f.Buf[:0], 0, 0, e.StoreTimestamp)
		var v message.View
		if err := v.Parse(f.Buf); err != nil {
			return 0, err
		}
		if err := f.Divert(&v); err != nil {
			return 0, err
		}
	}
	return end, nil
}

// Forked reports whether the store is between BeginFork and EndFork.
func (s *Store) Forked() bool { return s.tracked.Forked() }
