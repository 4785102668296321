// Package saved stores the messages that castor site rejoin has saved, each at most once.
//
// A request can be repeated by any tool, at any time and on any later master, because the answer rests on the log
// alone. The master looks the message's id up in the key index, and recognizes an earlier copy by its
// rocketmq.Place. The service stores nothing else.
//
// # Invariants
//
//   - One request is judged at a time, and only while every earlier append of the service is confirmed or cut off.
//   - A message is refused if the index or the log cannot tell whether it may be stored.
//   - A key of a compacted topic ends with its newest value. If a producer's value arrives between the check and
//     the append, it is appended again.
package saved

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/keywalk"
)

// maxSkew is how far the clock of a lost master may have been ahead.
const maxSkew = 24 * time.Hour

// Store is the part of store.Store that this package uses.
type Store interface {
	Deleted(phy int64) bool
	WalkKeys(q keywalk.Query, visit func(keywalk.Step) bool) error
	Record(phy int64, buf []byte, v *message.View) ([]byte, error)
}

// Catalog is the part of meta.Catalog that this package uses.
type Catalog interface {
	Topic(name string) *body.TopicConfig
	QueueMapping(topic string) *body.TopicQueueMappingDetail
}

// Producer is the part of brokerapi.Producer that this package uses.
type Producer interface {
	Send(brokerapi.Call, *brokerapi.SendRequest, brokerapi.Completion[brokerapi.SendResult]) error
	Flush()
}

// Service is safe for concurrent use.
type Service struct {
	BrokerName string
	Clock      clock.Clock
	Store      Store
	Meta       Catalog
	Producer   Producer
	// Confirm waits until all that this master has appended is confirmed and applied.
	Confirm func() error
	// Indexed reports whether the key index has every record of the log.
	Indexed func() bool
	// LogStart returns the offset of the log's first record.
	LogStart func() int64
	// LossOffset returns where the log goes on after the last accepted loss or revival.
	LossOffset func() (offset int64, found bool)
	// IsOpen reports whether the half message at an offset still waits for the end of its transaction.
	IsOpen func(offset int64) bool

	mu longlock.Mutex
}

// Put stores a message unless the broker group has it, or has a newer value of its key. It blocks.
func (s *Service) Put(call brokerapi.Call, m *adminext.SavedMessage, data []byte) (adminext.SavedOutcome, error) {
	content := rocketmq.Content{Body: data, Flag: m.Flag, SysFlag: m.SysFlag, Properties: m.Properties}
	if content.Properties.Lookup(message.PropUniqueKey) == nil || m.Place.StoredMs <= 0 {
		return "", code.New(code.InvalidParameter, "a saved message needs its id and its store time")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.Confirm(); err != nil {
		return "", uncertain(err)
	}
	topic, err := s.destination(m)
	if err != nil {
		return "", err
	}
	var key []byte
	if rocketmq.IsCompacted(topic.Attributes) && !content.IsDueAfter(s.Clock.NowMs()) {
		key = rocketmq.CompactionKey(content.Properties)
	}
	outcome, err := s.judge(m, content, key)
	if err == nil && outcome == adminext.SavedStored {
		err = s.append(call, m.Topic, m.Queue, m.Place, content)
	}
	if err == nil && key != nil { // An earlier request may have ended before this step.
		err = s.restoreNewer(call, m, key)
	}
	return outcome, err
}

// judge says what is to become of a message. key is nil unless it would replace a value of a compacted topic.
func (s *Service) judge(m *adminext.SavedMessage, c rocketmq.Content, key []byte) (adminext.SavedOutcome, error) {
	if present, err := s.has(m, c); present || err != nil {
		return adminext.SavedPresent, err
	}
	if m.Half && !m.Commit {
		return adminext.SavedUndecided, nil
	}
	if err := s.checkNotOpen(m, c); err != nil {
		return "", err
	}
	if key != nil {
		if superseded, err := s.isSuperseded(m, key); superseded || err != nil {
			return adminext.SavedSuperseded, err
		}
	}
	return adminext.SavedStored, nil
}

// destination returns the message's topic, if consumers would find the message in its queue.
func (s *Service) destination(m *adminext.SavedMessage) (*body.TopicConfig, error) {
	topic := s.Meta.Topic(m.Topic)
	switch {
	case topic == nil:
		return nil, code.New(code.TopicNotExist, "the topic does not exist on %s", s.BrokerName)
	case m.Queue < 0 || m.Queue >= topic.ReadQueueNums:
		return nil, code.New(code.InvalidParameter, "the topic has no readable queue %d on %s", m.Queue, s.BrokerName)
	case !s.ownsQueue(m):
		return nil, code.New(code.InvalidParameter, "the static topic's queue has left %s", s.BrokerName)
	case !s.Indexed():
		return nil, code.New(code.InvalidParameter,
			"the master's key index is off or incomplete, so it cannot tell whether it has the message")
	}
	return topic, nil
}

func (s *Service) ownsQueue(m *adminext.SavedMessage) bool {
	mapping := s.Meta.QueueMapping(m.Topic)
	if mapping == nil {
		return true
	}
	for _, items := range mapping.HostedQueues {
		if n := len(items); n > 0 && items[n-1].BrokerName == s.BrokerName && items[n-1].QueueID == m.Queue {
			return true
		}
	}
	return false
}

// has reports whether the log has the message itself or a copy of it.
func (s *Service) has(m *adminext.SavedMessage, c rocketmq.Content) (bool, error) {
	id := c.Properties.Lookup(message.PropUniqueKey)
	query := keywalk.Query{Topics: []string{m.Topic, rocketmq.TimerTopic, rocketmq.ScheduleTopic}}
	query.Keys = []string{string(id)}
	// A transaction has several places: that of its half message, and that of its commit in each site.
	isOfTransaction := m.Half || c.Properties.Lookup(message.PropProducerGroup) != nil
	found, err := s.find(query, func(v *message.View) bool {
		topic, queue := destinationOf(v)
		if topic != m.Topic || queue != m.Queue || !bytes.Equal(v.Properties().Lookup(message.PropUniqueKey), id) {
			return false
		}
		place := rocketmq.PlaceOf(v)
		lacksOffset := place.Offset == rocketmq.UnknownOffset || m.Place.Offset == rocketmq.UnknownOffset
		mayBeAtPlace := lacksOffset && place.StoredMs == m.Place.StoredMs
		isAlike := mayBeAtPlace || isOfTransaction
		if isAlike && bytes.Equal(v.Body(), c.Body) {
			return true
		}
		isStoredThere := m.Place == rocketmq.Place{StoredMs: v.StoreTimestamp(), Offset: v.QueueOffset()}
		isCopyFromThere := place == m.Place && !lacksOffset
		return isStoredThere || isCopyFromThere
	})
	return found != nil, err
}

// checkNotOpen refuses a transaction that was committed only in the lost log. Its producer may commit it here too.
func (s *Service) checkNotOpen(m *adminext.SavedMessage, c rocketmq.Content) error {
	id := c.Properties.Lookup(message.PropUniqueKey)
	query := keywalk.Query{Topics: []string{rocketmq.HalfTopic}, Keys: []string{string(id)}}
	open, err := s.find(query, func(v *message.View) bool {
		topic, _ := destinationOf(v)
		hasID := bytes.Equal(v.Properties().Lookup(message.PropUniqueKey), id)
		return topic == m.Topic && hasID && s.IsOpen(v.PhyOffset())
	})
	if open != nil {
		return code.New(code.InvalidParameter, "its transaction is still open; start its producer, which ends it")
	}
	return err
}

func destinationOf(v *message.View) (topic string, queue int32) {
	if topic = string(v.Topic()); rocketmq.TopicIs(topic, rocketmq.Staging) {
		return string(v.Properties().Lookup(message.PropRealTopic)), rocketmq.DestinationQueue(v.Properties())
	}
	return topic, v.QueueID()
}

func (s *Service) isSuperseded(m *adminext.SavedMessage, key []byte) (bool, error) {
	isNewer := func(v *message.View) bool { return s.isNewer(v, m.Place) }
	if newer, err := s.lastValue(m, key, isNewer); newer != nil || err != nil {
		return true, err
	}
	start := s.LogStart()
	if start == 0 {
		return false, nil
	}
	var first message.View
	if _, err := s.Store.Record(start, nil, &first); err != nil {
		return false, uncertain(err)
	}
	if first.StoreTimestamp() > m.Place.StoredMs {
		return false, code.New(code.InvalidParameter,
			"the topic is compacted, and the log no longer shows whether the key has changed since")
	}
	return false, nil
}

// isNewer reports whether a value must not be replaced by the one of a place. The clocks of two sites may differ, so
// whatever a producer has sent since the loss counts as newer.
func (s *Service) isNewer(v *message.View, than rocketmq.Place) bool {
	lossOffset, hasLoss := s.LossOffset()
	isSentSinceLoss := hasLoss && v.PhyOffset() >= lossOffset && v.SysFlag()&rocketmq.FlagSaved == 0
	return isSentSinceLoss || rocketmq.PlaceOf(v).After(than)
}

// lastValue returns the last record of a key that is wanted, among those since shortly before the message was stored.
func (s *Service) lastValue(
	m *adminext.SavedMessage, key []byte, wanted func(*message.View) bool,
) (*message.View, error) {
	query := keywalk.Query{Topics: []string{m.Topic}, BeginMs: m.Place.StoredMs - maxSkew.Milliseconds()}
	message.EachKey(key, func(word []byte) { query.Keys = []string{string(word)} })
	return s.find(query, func(v *message.View) bool {
		return string(v.Topic()) == m.Topic && bytes.Equal(rocketmq.CompactionKey(v.Properties()), key) && wanted(v)
	})
}

// restoreNewer appends again a value that a producer has sent just before a copy was stored.
func (s *Service) restoreNewer(call brokerapi.Call, m *adminext.SavedMessage, key []byte) error {
	const rounds = 8 // A key that changes as often is about to change again.
	for range rounds {
		last, err := s.lastValue(m, key, func(v *message.View) bool { return v.QueueID() == m.Queue })
		if last == nil || last.SysFlag()&rocketmq.FlagSaved == 0 {
			return err
		}
		newer, err := s.lastValue(m, key, func(v *message.View) bool {
			return v.QueueID() == m.Queue && rocketmq.PlaceOf(v).After(rocketmq.PlaceOf(last))
		})
		if newer == nil {
			return err
		}
		copied := rocketmq.Resend.Of(rocketmq.ContentOf(newer))
		if err := s.append(call, m.Topic, m.Queue, rocketmq.PlaceOf(newer), copied); err != nil {
			return err
		}
	}
	return nil
}

// find returns the newest record of a query that is wanted, or nil.
func (s *Service) find(query keywalk.Query, wanted func(*message.View) bool) (found *message.View, _ error) {
	query.EndMs = math.MaxInt64
	var unread error
	err := s.Store.WalkKeys(query, keywalk.Hits(math.MaxInt, func(phy int64) bool {
		var v message.View
		if _, err := s.Store.Record(phy, nil, &v); err != nil && !s.Store.Deleted(phy) {
			unread = err
		} else if err == nil && wanted(&v) {
			found = &v
		}
		return found == nil
	}))
	if err = cmp.Or(err, unread); found == nil && err != nil {
		return nil, uncertain(err)
	}
	return found, nil
}

// append stores the copy of a message, and waits until it is confirmed.
func (s *Service) append(call brokerapi.Call, topic string, queue int32, at rocketmq.Place, c rocketmq.Content) error {
	c = at.Mark(c)
	req := &brokerapi.SendRequest{
		ProducerGroup: rocketmq.ToolsProducer, Topic: topic, QueueID: queue, SysFlag: c.SysFlag, Flag: c.Flag,
		BornTimestamp: at.StoredMs, Properties: c.Properties, Body: c.Body, IsSaved: true,
	}
	if c.NeedsBatch(topic, true, s.Clock.NowMs()) {
		req.Batch = true
		req.Body = message.AppendBatchItem(nil, c.Flag, c.Body, c.Properties)
		req.Properties = nil
	}
	call.MayBlock = true
	outcome := make(chan error, 1)
	err := s.Producer.Send(call, req, brokerapi.CompletionFunc[brokerapi.SendResult](
		func(_ *brokerapi.SendResult, err error) { outcome <- err }))
	if err != nil {
		return err
	}
	s.Producer.Flush()
	return uncertain(<-outcome)
}

// uncertain gives an error, which may be nil, the code that makes a tool repeat its request.
func uncertain(err error) error {
	if err == nil || errors.Is(err, brokerapi.ErrNotMaster) {
		return err
	}
	return code.New(code.ServiceNotAvailable, "%v", err)
}
