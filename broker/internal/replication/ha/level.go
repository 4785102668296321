package ha

import (
	"fmt"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/code"
)

var errKeepsNoLevel = code.New(code.SystemError, "this broker takes its format level from controllers or a master")

// FinishUpgrade raises a broker group without controllers to a level, on the operator's request.
// With checkOnly it only reports whether this broker is the one that keeps the group's level.
func FinishUpgrade(mode Mode, level format.Level, checkOnly bool) error {
	var raise func(format.Level) error
	switch m := mode.(type) {
	case *Standalone:
		raise = m.cfg.Store.RaiseLevel
	case *Master:
		raise = m.node.RaiseLevel
	default:
		return errKeepsNoLevel
	}
	if checkOnly {
		return nil
	}
	return raise(level)
}

// RequireLevel raises the level of the store, which no other process reads. The first call for a
// level syncs a file.
func (s *Standalone) RequireLevel(level format.Level) error {
	if err := s.checkFinished(level); err != nil {
		return err
	}
	return s.cfg.Store.RaiseLevel(level)
}

// RequireLevel implements Mode.
func (m *Master) RequireLevel(level format.Level) error {
	if err := m.checkFinished(level); err != nil {
		return err
	}
	return m.node.RaiseLevel(level)
}

// checkFinished refuses a level that only the operator may raise the store to.
func (s *Standalone) checkFinished(level format.Level) error {
	if level > max(s.cfg.Store.Level(), format.Automatic) {
		return fmt.Errorf("%w: level %d is needed: %w", format.ErrTooLow, level, format.ErrUnfinished)
	}
	return nil
}

// raiseNewStore starts a store that has neither a log nor a level at the current level. A master
// that admits Java's slaves is left alone, because they support no level.
func (s *Standalone) raiseNewStore() error {
	st := s.cfg.Store
	if st.Log.Appended() > 0 || st.Level() > format.Level1 || s.cfg.Conf().EnableJavaReplication {
		return nil
	}
	return st.RaiseLevel(format.Current)
}
