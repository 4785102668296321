package produce

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/produce/dedup"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// appendSend appends a producer's drafts, except those that are stored already. On success p may
// already have been released.
func (p *pendingSend) appendSend(
	term *journal.Term, req *brokerapi.SendRequest, topic *body.TopicConfig, mayBlock bool,
) error {
	deps := &p.service.deps
	isRepeated := req.Repeated
	if !isRepeated {
		isRepeated, p.unless = deps.Dedup.IsLate(&p.drafts[0])
	}
	seconds := meta.DedupWindowSeconds(topic)
	// A unique key rightly recurs after a rollback, and in a consumer's successive retries.
	if seconds == 0 || p.drafts[0].Topic == rocketmq.HalfTopic || message.IsRetryTopic(topic.TopicName) {
		if !isRepeated {
			return p.append(term, p)
		}
		seconds = 0
	}
	if err := p.prepare(); err != nil {
		return err
	}
	p.result.Searched = req.Repeated && deps.Config().MessageIndexEnable
	return deps.Dedup.Append(term, &dedup.Send{
		Topic: topic.TopicName, QueueID: p.result.QueueID, AnyQueue: req.QueueID < 0, Entries: p.entries,
		WindowSeconds: seconds, User: p.service.separateUser(p.owner.User),
		Repeated: isRepeated, OnlyFind: req.OnlyFind,
		Done: func(originals []*dedup.Original, err error) { p.doneDeduplicated(topic.TopicName, originals, err) },
	}, mayBlock)
}

// doneDeduplicated completes the call with the results of the original sends.
func (p *pendingSend) doneDeduplicated(topic string, originals []*dedup.Original, err error) {
	var appended []message.Draft
	var storedMs int64
	for i, o := range originals {
		if o != nil {
			p.drafts[i].StoreHost = o.StoreHost
		} else {
			appended = append(appended, p.drafts[i])
			storedMs = p.entries[i].StoreTimestamp
		}
	}
	if o := originals[0]; o != nil {
		p.result.QueueID = o.QueueID
		p.result.RecallHandle = ""
		if o.DueMs != 0 {
			p.setRecallHandle(topic, o.DueMs)
		}
	}
	p.complete(appended, storedMs, err)
}
