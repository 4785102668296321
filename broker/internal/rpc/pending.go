package rpc

import (
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

// PendingHandlers lists the messages that consumers cannot see yet.
type PendingHandlers struct {
	Timers       *timer.Service
	Transactions *txn.Service
	Progress     kind.ProgressFunc
}

// ListTimers serves LIST_PENDING_TIMERS.
func (x *PendingHandlers) ListTimers(r *remoting.Request) error {
	list, err := x.Timers.List(string(r.Body))
	if err != nil {
		return err
	}
	return replyJSON(r, list)
}

// ListTransactions serves LIST_OPEN_TRANSACTIONS.
func (x *PendingHandlers) ListTransactions(r *remoting.Request) error {
	return replyJSON(r, x.Transactions.List(string(r.Body)))
}

// CountPops serves COUNT_UNACKED_POPS. Its response has only a total.
func (x *PendingHandlers) CountPops(r *remoting.Request, h *header.GetConsumeStatsRequest) error {
	return replyJSON(r, &adminext.PendingList{Total: x.Progress.Unacked(h.ConsumerGroup, h.Topic)})
}
