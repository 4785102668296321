package timer

import (
	"errors"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// storeAccess reads and appends single records with reused buffers.
type storeAccess struct {
	log    *commitlog.Log
	queues *queue.Set
	buf    []byte
	view   message.View
}

func (a *storeAccess) read(phy int64) (_ *message.View, err error) {
	a.buf, err = a.log.Record(phy, a.buf, &a.view)
	if err == nil {
		err = a.view.Verify(phy) // A copy would give a damaged body a valid checksum.
	}
	if err != nil && phy < a.log.Min() {
		err = journal.ErrExpired
	}
	return &a.view, err
}

func (a *storeAccess) write(d *message.Draft, appendTo func([]commitlog.Entry) error) (end int64, err error) {
	entries, err := journal.Prepare(a.queues, d)
	if err == nil {
		err = appendTo(entries)
	}
	return entries[0].Phy + int64(d.Size()), err
}

// termEnvironment connects a scheduler to a running broker.
type termEnvironment struct {
	storeAccess
	service *Service
	term    *journal.Term
}

func (e *termEnvironment) original(timer index.Entry) (_ *message.View, _ fields, err error) {
	j := e.service.deps.Journal
	e.buf, err = j.ReadOriginal(timer.Phy, e.buf, &e.view)
	if err != nil {
		return nil, fields{}, err
	}
	f := parseFields(e.view.Properties())
	if f.dueMs != timer.DueMs || hashOf(f.topic, f.uniqueKey) != timer.Hash {
		return nil, fields{}, j.Altered(timer.Phy)
	}
	return &e.view, f, nil
}

func (e *termEnvironment) append(d *message.Draft) (end int64, err error) {
	delivers := d.Topic != state.Topic && d.Topic != rocketmq.OutboxTopic && d.Topic != rocketmq.TimerTopic
	if delivers && e.service.deps.Orphans.Closed(d.Topic) {
		return 0, errTopicClosed
	}
	d.StoreHost = e.service.deps.Journal.StoreHost()
	end, err = e.write(d, e.term.AppendCopies)
	switch {
	case err != nil || d.Topic == state.Topic || d.Topic == rocketmq.OutboxTopic:
	case d.Topic == rocketmq.TimerTopic:
		e.service.rolled.Add(1)
	default:
		e.service.deps.Delivered(d.Topic, d.Size())
	}
	return end, err
}

func (e *termEnvironment) applied() int64 { return e.service.deps.Store.Dispatched() }

func (e *termEnvironment) mayDeliver() bool { return e.service.deps.Journal.MayDeliver() }

func (e *termEnvironment) topic(name []byte) *body.TopicConfig {
	if t := e.service.deps.Topic(string(name)); t != nil && !rocketmq.TopicIs(t.TopicName, rocketmq.NoSends) {
		return t
	}
	return nil
}

func (e *termEnvironment) dropped(topic string, phy int64, reason error) {
	why := removal.Command // Its topic is deleted, or takes no messages.
	if errors.Is(reason, journal.ErrLost) || unstorable(reason) {
		why = journal.LossReason(reason)
	}
	e.service.removals.Record("timer messages", why, "a timer message is dropped and will never be delivered",
		zap.String("topic", topic),
		zap.Int64("phyOffset", phy), zap.Int64("suchMessages", e.service.dropped.Add(1)), zap.Error(reason))
}
