package rpc

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// TransactionHandlers serves the requests that decide transactions.
type TransactionHandlers struct {
	*Adapter
	Transactor brokerapi.Transactor
}

// End serves END_TRANSACTION. Unlike Java's broker it answers an unknown outcome too: the Go client
// does not mark the request as one-way, so a forwarding replica waits for the answer.
func (x *TransactionHandlers) End(r *remoting.Request, h *header.EndTransactionRequest) error {
	commit := h.CommitOrRollback == message.FlagCommit
	req := &brokerapi.EndTransactionRequest{
		ProducerGroup: h.ProducerGroup, Offset: h.CommitLogOffset, QueueOffset: h.TranStateTableOffset,
		Topic: h.Topic, UniqueKey: h.TransactionID, FromCheck: h.FromTransactionCheck,
		Commit: commit, Unknown: !commit && h.CommitOrRollback != message.FlagRollback,
	}
	ticket := r.Park()
	done := brokerapi.CompletionFunc[struct{}](func(_ *struct{}, err error) {
		rc, remark := responseCode(err)
		ticket.Put(rc, remark, nil, nil)
		x.Replies.Add(ticket.Conn)
	})
	return x.Finish(r, x.Transactor.EndTransaction(x.Call(r), req, done), x.Lanes.Query)
}

// Resume serves RESUME_CHECK_HALF_MESSAGE.
func (x *TransactionHandlers) Resume(r *remoting.Request, h *header.ResumeCheckHalfMessageRequest) error {
	_, offset, err := message.ParseID(h.MsgID)
	if err != nil {
		return code.New(code.SystemError, "msgId %s: %v", meta.Clip(h.MsgID), err)
	}
	return replyEmpty(r, x.Transactor.ResumeCheck(offset))
}
