package lite

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// maxTopK bounds the lists of a group's report.
const maxTopK = 10_000

// Totals holds the figures of the metrics.
type Totals struct {
	lmq.Counts
	Waiting int
	Expired int64
}

// Totals returns the present figures. A replica has no waiting pops.
func (s *Service) Totals() Totals {
	t := Totals{Counts: s.Table.Counts(), Expired: s.expired.Load()}
	if m := s.master.Load(); m != nil {
		t.Waiting = m.polls.Len()
	}
	return t
}

// BrokerInfo describes all lite topics.
func (s *Service) BrokerInfo() *body.GetBrokerLiteInfoResponseBody {
	t := s.Totals()
	info := &body.GetBrokerLiteInfoResponseBody{
		StoreType: "default", MaxLmqNum: s.Config().MaxLmqConsumeQueueNum, CurrentLmqNum: int32(t.Queues),
		LiteSubscriptionCount: int32(t.Subscriptions), OrderInfoCount: int32(t.Leases), CqTableSize: int32(t.Queues),
		OffsetTableSize: int32(t.Offsets), EventMapSize: int32(t.Clients),
		GroupMeta: map[string][]string{}, TopicMeta: map[string]int32{},
	}
	for _, topic := range s.Meta.Topics() {
		if meta.IsLiteParent(topic) {
			info.TopicMeta[topic.TopicName] = int32(meta.LiteMinutes(topic))
		}
	}
	for _, g := range s.Tables.Groups() { // A group is listed even if its parent is missing.
		if parent := meta.LiteGroupOf(g).Parent; parent != "" {
			info.GroupMeta[parent] = append(info.GroupMeta[parent], g.GroupName)
		}
	}
	return info
}

// ParentInfo describes the lite topics of one topic.
func (s *Service) ParentInfo(parent string) (*body.GetParentTopicInfoResponseBody, error) {
	topic, err := s.parent(parent)
	if err != nil {
		return nil, err
	}
	return &body.GetParentTopicInfoResponseBody{
		Topic: parent, TTL: int32(meta.LiteMinutes(topic)), Groups: s.Meta.BoundGroups(parent),
		LiteTopicCount: int32(s.Table.Parents()[parent]), LmqNum: int32(s.Table.Counts().Queues),
	}, nil
}

// TopicInfo describes a lite topic, which need not exist. It may read the disk.
func (s *Service) TopicInfo(parent, name string) (*body.GetLiteTopicInfoResponseBody, error) {
	if _, err := s.parent(parent); err != nil {
		return nil, err
	}
	p := s.progressIn(lmq.GroupKey{Parent: parent}, name)
	info := &body.GetLiteTopicInfoResponseBody{
		ParentTopic: parent, LiteTopic: name, ShardingToBroker: p.End > 0,
		TopicOffset: body.TopicOffset{
			MinOffset: p.Min, MaxOffset: p.End, LastUpdateTimestamp: max(0, s.timeAt(parent, name, p.End-1)),
		},
	}
	for _, sub := range s.Table.Subscribers(parent, name) {
		info.Subscriber = append(info.Subscriber, body.ClientGroup{ClientID: sub.Client, Group: sub.Group})
	}
	for group, pattern := range s.patterns(parent) {
		if lmq.Matches(pattern, name) && len(s.Table.Clients(lmq.GroupKey{Group: group, Parent: parent})) > 0 {
			info.Subscriber = append(info.Subscriber, body.ClientGroup{ClientID: "*", Group: group})
		}
	}
	slices.SortFunc(info.Subscriber, func(a, b body.ClientGroup) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.ClientID, b.ClientID))
	})
	return info, nil
}

// timeAt returns the store time of a message, or -1. It may read the disk.
func (s *Service) timeAt(parent, name string, offset int64) int64 {
	return s.Store.TimeAt(s.Table.Reader(rocketmq.LiteQueue(parent, name)), offset)
}

// ClientInfo describes a client with up to limit of its lite topics. Their count is -1 if it is unknown.
func (s *Service) ClientInfo(parent, group, clientID string, limit int) (*body.GetLiteClientInfoResponseBody, error) {
	if _, err := s.parent(parent); err != nil {
		return nil, err
	}
	if _, _, err := s.group(group, parent); err != nil {
		return nil, err
	}
	k := clientKey{lmq.GroupKey{Group: group, Parent: parent}, clientID}
	names, registered := s.Table.Subscriptions(k.GroupKey, clientID)
	info := &body.GetLiteClientInfoResponseBody{
		ParentTopic: parent, Group: group, ClientID: clientID, LiteTopicCount: int32(len(names)),
	}
	if !registered {
		info.LiteTopicCount = -1
	}
	slices.Sort(names)
	for _, name := range names[:min(len(names), max(limit, 0))] {
		info.LiteTopicSet = append(info.LiteTopicSet, rocketmq.LiteQueue(parent, name))
	}
	if m := s.master.Load(); m != nil && registered {
		p := m.presenceOf(k)
		info.LastAccessTime = p.heardMs
		info.LastConsumeTime = p.poppedMs
	}
	return info, nil
}

// Backlog sums up the lite topics in which a group has lag.
type Backlog struct {
	Lag int64
	// Largest and Oldest hold those with the most messages and with the earliest ones.
	Largest, Oldest []body.LiteLagInfo
}

// backlog returns the k first lite topics of each list. It may read the disk.
func (s *Service) backlog(who lmq.Consumer, k int) (b Backlog) {
	largest := topK{k: k, before: func(a, b behind) int { return cmp.Compare(b.Lag(), a.Lag()) }}
	oldest := topK{k: k, before: func(a, b behind) int { return cmp.Compare(a.sinceMs, b.sinceMs) }}
	s.eachBehind(who, func(p lmq.Progress) {
		b.Lag += p.Lag()
		largest.add(behind{Progress: p})
		oldest.add(behind{p, p.LastMs})
	})
	// Only the disk knows the age of a first unread message. That of the last one chooses the candidates.
	candidates := oldest.sorted()
	most := largest.sorted()
	oldest.kept = nil
	seen := map[string]int64{}
	for _, c := range slices.Concat(most, candidates) {
		if _, ok := seen[c.Name]; !ok {
			seen[c.Name] = s.timeAt(who.Parent, c.Name, c.Next())
			c.sinceMs = seen[c.Name]
			if c.sinceMs >= 0 {
				oldest.add(c)
			}
		}
	}
	list := func(topics []behind) (rows []body.LiteLagInfo) {
		for _, c := range topics {
			rows = append(rows, body.LiteLagInfo{
				LiteTopic: c.Name, LagCount: c.Lag(), EarliestUnconsumedTimestamp: seen[c.Name],
			})
		}
		return rows
	}
	b.Largest = list(most)
	b.Oldest = list(oldest.sorted())
	return b
}

// GroupInfo describes a group's lag in one lite topic, or else in the k that lag most. It may read
// the disk.
func (s *Service) GroupInfo(group, name string, k int) (*body.GetLiteGroupInfoResponseBody, error) {
	_, lite, err := s.group(group, "")
	if err != nil {
		return nil, err
	}
	who := consumerOf(group, lite, "")
	info := &body.GetLiteGroupInfoResponseBody{
		Group: group, ParentTopic: lite.Parent, LiteTopic: name, EarliestUnconsumedTimestamp: -1,
	}
	if name != "" {
		p := s.progressIn(who.GroupKey, name)
		info.TotalLagCount = p.Lag()
		info.EarliestUnconsumedTimestamp = s.timeAt(lite.Parent, name, p.Next())
		info.LiteTopicOffsetWrapper = &body.OffsetWrapper{
			BrokerOffset: p.End, ConsumerOffset: p.Next(),
			LastTimestamp: max(0, s.timeAt(lite.Parent, name, p.Next()-1)),
		}
		return info, nil
	}
	if k > maxTopK {
		return nil, code.New(code.InvalidParameter, "topK is %d, but must be at most %d", k, maxTopK)
	}
	b := s.backlog(who, max(k, 1))
	info.TotalLagCount = b.Lag
	info.LagCountTopK = b.Largest
	info.LagTimestampTopK = b.Oldest
	if len(b.Oldest) > 0 {
		info.EarliestUnconsumedTimestamp = b.Oldest[0].EarliestUnconsumedTimestamp
	}
	return info, nil
}

// Dispatch resumes the waiting pops of a client, or of all of a group's if the id is empty. No message
// depends on that, because the table loses no event.
func (s *Service) Dispatch(group, clientID string) error {
	m, err := s.accepting()
	if err != nil {
		return err
	}
	_, lite, err := s.group(group, "")
	if err != nil {
		return err
	}
	k := lmq.GroupKey{Group: group, Parent: lite.Parent}
	for _, id := range s.Table.Clients(k) {
		if clientID == "" || clientID == id {
			m.wakeAll(clientKey{k, id})
		}
	}
	return nil
}

// behind is a lite topic with lag.
type behind struct {
	lmq.Progress
	sinceMs int64
}

// topK keeps the k first of the lite topics that are added to it.
type topK struct {
	k      int
	before func(a, b behind) int
	kept   []behind
	cut    bool // The first k of kept are in order.
}

func (t *topK) add(b behind) {
	if t.cut && len(t.kept) >= t.k && t.before(b, t.kept[t.k-1]) >= 0 {
		return
	}
	t.kept = append(t.kept, b)
	if len(t.kept) > 2*t.k {
		t.kept = t.sorted()
		t.cut = true
	}
}

func (t *topK) sorted() []behind {
	slices.SortFunc(t.kept, func(a, b behind) int { return cmp.Or(t.before(a, b), cmp.Compare(a.Name, b.Name)) })
	return t.kept[:min(len(t.kept), t.k)]
}
