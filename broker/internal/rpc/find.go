package rpc

import (
	"encoding/json"

	"github.com/castor-mq/castor/broker/internal/consume/deadletter"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/observe/locate"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// FindHandlers tells what has become of messages. Its responses omit what the caller may not see.
type FindHandlers struct {
	Locator     *locate.Service
	DeadLetters *deadletter.Service
	Rights      func(*remoting.Request) locate.Rights
}

// Find serves FIND_MESSAGES.
func (x *FindHandlers) Find(r *remoting.Request, q *adminext.FindRequest) error {
	result, err := x.Locator.Find(q, x.Rights(r), r.Conn.Alive)
	if err != nil {
		return err
	}
	data, err := json.Marshal(result)
	if err != nil {
		return err
	}
	return r.OK(nil, data)
}

// CountDeadLetters serves GET_DEAD_LETTERS.
func (x *FindHandlers) CountDeadLetters(r *remoting.Request) error {
	rights := x.Rights(r)
	group := string(r.Body)
	visible := func(group string) bool { return rights.Group(group) || rights.Topic(message.DLQPrefix+group, false) }
	switch {
	case group == "":
		return replyJSON(r, x.DeadLetters.Counts(visible))
	case !visible(group):
		return code.New(code.NoPermission, "no permission to see the group %s", meta.Clip(group))
	}
	return replyJSON(r, map[string]adminext.DeadLetterCount{group: x.DeadLetters.Count(group)})
}

// MarkDeadLetters serves MARK_DEAD_LETTERS.
func (x *FindHandlers) MarkDeadLetters(r *remoting.Request, marks *adminext.DeadLetterMarks) error {
	return replyEmpty(r, x.DeadLetters.Mark(marks))
}

// Rights returns what the sender of an admitted request may see of messages and groups.
func (g *Guard) Rights(r *remoting.Request) locate.Rights {
	caller, err := g.Authenticate(r)
	maySeeTopic := func(name string, uncommitted bool) bool {
		actions := auth.Sub | auth.Get
		if uncommitted { // The right to consume covers only committed messages.
			actions = auth.Get
		}
		return err == nil && g.allows(&caller, auth.Topic(name), actions)
	}
	return locate.Rights{Group: g.VisibleGroups(r), Topic: maySeeTopic, Owner: g.ownerOf(r)}
}
