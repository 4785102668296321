package ha

import (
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

// raiseNewStore starts a master without a log at the current level.
func (s *Standalone) raiseNewStore() error {
	if s.cfg.Store.Log.Appended() > 0 {
		return nil
	}
	return s.cfg.Store.RaiseLevel(format.Current)
}
