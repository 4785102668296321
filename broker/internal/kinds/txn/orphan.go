package txn

import (
	"sync"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

var errTopicClosed = code.New(code.TopicNotExist, "the topic of the transaction is being deleted")

// Delivering returns the lock for kind.Service.Delivering.
func (s *Service) Delivering() sync.Locker { return &s.deciding }

// noteOrphan notes a transaction that is about to be dropped, if its topic's deletion is the only reason.
func (s *Service) noteOrphan(term *journal.Term, x *transaction) error {
	if !x.orphaned || x.discarded || x.alreadyCommitted {
		return nil
	}
	return s.deps.Orphans.Add(term, orphan.Reference{Kind: orphan.Transaction, Topic: x.topic, ID: x.id, At: x.at})
}

// CopyOrphan is an orphan.Copier. The transaction keeps its id, so its producer can still end it.
func CopyOrphan(n orphan.Reference, v *message.View, _ *body.TopicConfig) message.Draft {
	return moveDraft(&transaction{id: n.ID}, v, v.StoreHost(), rocketmq.HalfTopic)
}

// readQueueOffset corrects x for a request that names the original half message. The table knows a
// transaction that has come back only from its copy.
func (s *Service) readQueueOffset(x *transaction, req *brokerapi.EndTransactionRequest, mayBlock bool) error {
	if req.Offset == x.at || req.QueueOffset == x.queueOffset {
		return nil
	}
	var v message.View
	found, err := s.deps.Journal.ReadMessage(x.id, mayBlock, &v)
	if found {
		x.queueOffset = v.QueueOffset()
	}
	return err
}
