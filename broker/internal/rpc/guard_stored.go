package rpc

import (
	"errors"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// checkMessage checks the stored message that a request names by its log offset. It fails if there is
// none, because one could be confirmed before the handler runs.
func (g *Guard) checkMessage(r *remoting.Request, caller *auth.Caller, needs *auth.MessageNeeds) error {
	offset := needs.Offset(&r.Command)
	if needs.Transaction { // A transaction can outlive its first record.
		if topic, ok := g.TransactionTopic(offset); ok {
			return g.Access.Authorize(caller, auth.Topic(topic), needs.Actions)
		}
	}
	if moved, isOpen := g.NewestCopy(offset); isOpen {
		offset = moved
	}
	var v message.View
	switch found, err := g.Journal.ReadNamed(g.ownerOf(r), offset, r.OnLane(), &v); {
	case errors.Is(err, brokerapi.ErrColdRead):
		return g.Lanes.Query.Redo()
	case err != nil:
		return err
	case !found:
		return code.New(code.SystemError, "can not find message by the offset, %d", offset)
	}
	if err := g.Access.AuthorizeMessage(caller, needs, &r.Command, &v); err != nil {
		return err
	}
	return g.checkRetryOwners(caller, needs.Resource(&r.Command, &v), needs.Actions)
}

// allows reports whether a caller has a right, as checkRetryOwners extends it. It writes no audit record.
func (g *Guard) allows(caller *auth.Caller, res auth.Resource, actions auth.Action) bool {
	isForbidden := func(group string) bool { return !g.Access.Allows(caller, auth.Group(group), actions) }
	if res.IsGroup() && slices.ContainsFunc(g.Meta.RetryOwners(res.Name), isForbidden) {
		return false
	}
	return g.Access.Allows(caller, res, actions)
}
