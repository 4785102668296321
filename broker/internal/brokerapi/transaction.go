package brokerapi

import (
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Transactor ends transactions. A transaction begins with a Producer.Send whose properties include
// TRAN_MSG=true and PGROUP. The SendResult locates its half message.
type Transactor interface {
	// EndTransaction commits or rolls back a transaction, and completes when that is confirmed. If
	// the transaction has already ended, it succeeds and changes nothing. Done runs as for
	// Producer.Send, and the transport must call Producer.Flush in the same way.
	EndTransaction(Call, *EndTransactionRequest, Completion[struct{}]) error
	// ResumeCheck restarts the checks of a transaction. offset is the CommitLog position of its
	// half message or of its copy in the discard topic. It blocks until the change is confirmed.
	ResumeCheck(offset int64) error
}

// EndTransactionRequest is a producer's decision about a half message.
type EndTransactionRequest struct {
	ProducerGroup string
	// Topic is the topic that the caller states. It may be empty or lack its namespace.
	Topic string
	// Offset and QueueOffset locate the half message in the CommitLog and in the half queue.
	Offset      int64
	QueueOffset int64
	// UniqueKey, unless empty, must be the UNIQ_KEY of the half message. A half message that was
	// never confirmed can lose its offsets to another one in a failover.
	UniqueKey string
	// Commit is false for a rollback.
	Commit bool
	// Unknown means that the producer has not decided yet. It overrides Commit.
	Unknown bool
	// FromCheck marks the answer to a TransactionCheck.
	FromCheck bool
}

// TransactionCheck returns the event that asks a producer for the outcome of a transaction. It is
// sent with Session.Notify to one member of the producer group, which answers with EndTransaction.
// record is the encoded half message with its real topic and queue.
func TransactionCheck(h *header.CheckTransactionStateRequest, record []byte) Event {
	return Event{Code: code.CheckTransactionState, Header: h, Body: record}
}
