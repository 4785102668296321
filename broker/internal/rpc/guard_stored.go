package rpc

import (
	"errors"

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
	var v message.View
	if found, err := g.Journal.ReadMessage(offset, r.OnLane(), &v); errors.Is(err, brokerapi.ErrColdRead) {
		return g.Lanes.Query.Redo()
	} else if err != nil {
		return err
	} else if !found {
		return code.New(code.SystemError, "can not find message by the offset, %d", offset)
	}
	return g.Access.AuthorizeMessage(caller, needs, &r.Command, &v)
}
