package inspect

import (
	"cmp"
	"fmt"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

// The number of ConsumeQueue units that QueueUnits returns.
const (
	DefaultQueueUnits = 10
	MaxQueueUnits     = 300
)

// TopicStats returns the offset range and the time of the last message of each queue of a topic.
// perTopic stands for adminext.PerTopicField.
func (s *Service) TopicStats(name string, perTopic bool, isAwaited func() bool) (*body.TopicStatsTable, error) {
	topic := s.Meta.Topic(name)
	if topic == nil {
		return nil, meta.UnknownTopic(name)
	}
	table := map[body.MessageQueue]body.TopicOffset{}
	storeTime := s.storeTimes(isAwaited)
	if perTopic {
		storeTime = s.newestTime(name)
	}
	for id := range max(topic.WriteQueueNums, topic.ReadQueueNums) {
		var o body.TopicOffset
		if q := s.Queues.Get(name, id); q != nil {
			if !perTopic && isAwaited() {
				s.Store.SettleMin(q)
			}
			low, err := s.Store.MinOffset(q)
			if err != nil { // A reader that starts here must not skip messages that are being restored.
				low = 0
			}
			o = body.TopicOffset{MinOffset: low, MaxOffset: q.Max(), LastUpdateTimestamp: storeTime(q, q.Max()-1)}
		}
		table[s.messageQueue(topic.TopicName, id)] = o
	}
	return &body.TopicStatsTable{OffsetTable: table, TopicPutTps: s.Stats.PutTPS(name)}, nil
}

// newestTime returns a lookup that knows only the queue with a topic's newest message.
func (s *Service) newestTime(topic string) storeTimeFunc {
	var newest *queue.Queue
	newestPhy := int64(-1)
	if t := s.Queues.Topic(topic); t != nil {
		for _, q := range t.Queues() {
			low, _ := s.Store.MinOffset(q)
			if _, phy := q.LogBounds(); low < q.Max() && phy > newestPhy {
				newest = q
				newestPhy = phy
			}
		}
	}
	return func(q *queue.Queue, offset int64) int64 {
		if q != newest {
			return 0
		}
		return cmp.Or(s.Store.KnownTimeAt(q, offset), adminext.UnknownAge)
	}
}

// QueueUnits lists units of a ConsumeQueue and, if k names a group, whether its subscription
// matches them. It returns nil if from lies outside the queue.
func (s *Service) QueueUnits(
	k brokerapi.GroupQueue, from int64, count int32,
) (*body.QueryConsumeQueueResponseBody, error) {
	q := s.Queues.Get(k.Topic, k.QueueID)
	if q == nil {
		return nil, code.New(code.SystemError, "%d@%s is not exist!", k.QueueID, meta.Clip(k.Topic))
	}
	low, _ := s.Store.MinOffset(q)
	low = max(low, q.Min()) // The survivors of a compacted topic have no units.
	if from < low || from >= q.Max() {
		return nil, nil
	}
	result := &body.QueryConsumeQueueResponseBody{MinQueueIndex: low, MaxQueueIndex: q.Max()}
	f := s.describeFilter(result, k.Group, k.Topic)
	if count <= 0 {
		count = DefaultQueueUnits
	}
	for units := make([]queue.Unit, min(count, MaxQueueUnits)); from < q.Max() && len(units) > 0; {
		n, err := q.Read(from, units)
		if err != nil {
			return nil, err
		}
		for _, u := range units[:n] {
			result.QueueData = append(result.QueueData, s.describeUnit(u, f))
		}
		from += int64(n)
		units = units[n:]
	}
	return result, nil
}

// describeFilter adds a group's subscription to result and returns its filter, or nil.
func (s *Service) describeFilter(result *body.QueryConsumeQueueResponseBody, group, topic string) *store.Filter {
	if group == "" {
		return nil
	}
	sub := s.Sessions.Group(group).Subscription(topic)
	if sub == nil {
		result.FilterData = fmt.Sprintf("%s@%s is not online!", meta.Clip(group), topic)
		return nil
	}
	result.SubscriptionData = sub.Data
	result.FilterData = "null"
	if saved, ok := s.Tables.Filter(topic, group); ok {
		result.FilterData = string(fastjson.Marshal(saved))
	}
	if sub.Err != nil {
		return nil
	}
	f := sub.Filter(topic, s.Config())
	return &f
}

func (s *Service) describeUnit(u queue.Unit, f *store.Filter) body.ConsumeQueueData {
	d := body.ConsumeQueueData{PhysicOffset: u.Phy, PhysicSize: u.Size, TagsCode: u.Tags}
	if f != nil {
		d.Eval = f.Tags == nil || f.Tags(u.Tags)
	}
	if !d.Eval || f.Props == nil {
		return d
	}
	var v message.View
	if _, err := s.Store.Record(u.Phy, nil, &v); err != nil {
		d.Eval = false
		d.Msg = err.Error()
		return d
	}
	d.Eval = f.Props(v.Properties())
	return d
}
