package rpc

import (
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
)

// Last serves GET_LAST_RESET.
func (x *ResetHandlers) Last(r *remoting.Request, u *adminext.Undo) error {
	last, err := x.Offsets.LastReset(u.Group, u.Topic)
	last.TakesTargets = x.takesTargets(u.Topic)
	return replyJSONUnless(r, &last, err)
}

// Undo serves UNDO_RESET.
func (x *ResetHandlers) Undo(r *remoting.Request, u *adminext.Undo) error {
	last, err := x.Offsets.UndoReset(*u)
	if err == nil {
		x.Static.Rewound(u.Group, u.Topic)
	}
	return replyJSONUnless(r, &last, err)
}
