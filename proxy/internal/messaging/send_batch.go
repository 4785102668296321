package messaging

import (
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// maxBatchBytes bounds the bodies and properties that go to a broker in one request. A larger batch
// would save little, and a broker refuses one above its maxMessageSize.
const maxBatchBytes = 256 << 10

// storeAll stores messages in order until one fails, and returns how many it has stored. Neighbours
// for the same queue travel as one batch, which a broker stores wholly or not at all.
func (s *Service) storeAll(
	c *call, topic *upstream.Topic, all []*convert.Outgoing, entries []*mqv2.SendResultEntry,
) (stored int, err error) {
	// The reply to a batch has only the first offset. The others do not follow it if the broker has
	// dropped duplicates, and a static topic's queue can end within a batch.
	mayBatch := !topic.Deduplicates && len(topic.Owners) == 0
	for stored < len(all) {
		n := 1
		if mayBatch {
			n = batchLength(all[stored:])
		}
		if n == 1 {
			err = s.store(c, all[stored], entries[stored])
		} else {
			err = s.storeBatch(c, all[stored:stored+n], entries[stored:])
		}
		switch {
		case err == nil:
			stored += n
		case n > 1 && upstream.HasCode(err, code.MessageIllegal): // Single sends tell which message is at fault.
			mayBatch = false
		default:
			return stored, err
		}
	}
	return stored, nil
}

// batchLength returns how many of the first messages can travel together. That is at least one.
func batchLength(all []*convert.Outgoing) int {
	first := &all[0].Header
	bytes := 0
	if first.BName == "" || rocketmq.IsGroupTopic(first.Topic) {
		return 1
	}
	for i, out := range all {
		h := &out.Header
		bytes += len(out.Body) + len(h.Properties)
		sameQueue := h.BName == first.BName && h.QueueID == first.QueueID
		if !out.Batchable() || !sameQueue || bytes > maxBatchBytes {
			return max(i, 1)
		}
	}
	return len(all)
}

func (s *Service) storeBatch(c *call, batch []*convert.Outgoing, entries []*mqv2.SendResultEntry) error {
	var items []byte
	for _, out := range batch {
		items = message.AppendBatchItem(items, out.Header.Flag, out.Body, message.Props(out.Header.Properties))
	}
	h := batch[0].Header
	h.Properties = ""
	h.Batch = header.Some(true)
	reply, err := s.doInTurn(c, h.BName, code.SendBatchMessage, &h, items)
	if err != nil {
		return err
	}
	var stored header.SendMessageResponse
	if err := reply.Decode(&stored); err != nil {
		return err
	}
	ids := stored.MsgID
	for i := range batch {
		batch[i].OffsetID, ids, _ = strings.Cut(ids, ",")
		entries[i].Offset = stored.QueueOffset + int64(i)
		entries[i].TransactionId = entries[i].MessageId
	}
	return nil
}
