package produce

import (
	"strconv"

	"github.com/castor-mq/castor/broker/internal/dedup"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// appendSend appends a producer's drafts, except those that the topic's window identifies as
// duplicates. On success p may already have been released.
func (p *pendingSend) appendSend(term *journal.Term, topic *body.TopicConfig, mayBlock bool) error {
	seconds := meta.DedupWindowSeconds(topic)
	// A unique key rightly recurs after a rollback, and in a consumer's successive retries.
	if seconds == 0 || p.drafts[0].Topic == rocketmq.HalfTopic || message.IsRetryTopic(topic.TopicName) {
		return p.append(term, p)
	}
	if err := p.prepare(); err != nil {
		return err
	}
	return p.service.deps.Dedup.Append(term, &dedup.Send{
		Topic: topic.TopicName, WindowSeconds: seconds, Entries: p.entries, Done: p.doneDeduplicated,
	}, mayBlock)
}

// doneDeduplicated completes the call with the results of the original sends.
func (p *pendingSend) doneDeduplicated(originals []*message.View, err error) {
	var appended []message.Draft
	var storedMs int64
	for i, v := range originals {
		if v != nil {
			p.drafts[i].StoreHost = v.StoreHost()
		} else {
			appended, storedMs = append(appended, p.drafts[i]), p.entries[i].StoreTimestamp
		}
	}
	if v := originals[0]; v != nil {
		p.useRecallHandleOf(v)
		p.result.QueueID = v.QueueID()
		if id, err := strconv.ParseInt(string(v.Properties().Lookup(message.PropRealQueueID)), 10, 32); err == nil {
			p.result.QueueID = int32(id)
		}
	}
	p.complete(appended, storedMs, err)
}
