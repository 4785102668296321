package backlog

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

// mark is a position in a queue that has lag. The zero value means none.
type mark struct{ due, behind, atMs int64 }

// marks holds two positions, which lie historyMs apart once the lag has lasted for so long.
type marks struct{ older, newer mark }

// add takes a sample. A move backwards begins anew.
func (m *marks) add(now mark) {
	switch {
	case m.newer.behind == 0 || now.due < m.newer.due:
		*m = marks{now, now}
	case now.atMs-m.newer.atMs >= historyMs:
		*m = marks{m.newer, now}
	}
}

// earlier implements verdict.Group.Earlier.
func (s *Service) earlier(group, topic string, queueID int32) (verdict.Mark, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.groups[group]
	if g == nil {
		return verdict.Mark{}, false
	}
	compare := func(a, b head) int { return a.compareQueue(&b) }
	i, found := slices.BinarySearchFunc(g.waiting, head{topic: topic, id: queueID}, compare)
	if !found {
		return verdict.Mark{}, false
	}
	m := g.waiting[i].marks.older
	nowMs := s.Inspect.Clock.Now().Sub(s.epoch).Milliseconds()
	return verdict.Mark{Due: m.due, Behind: m.behind, AgoMs: nowMs - m.atMs}, true
}

// Facts returns what verdict.Judge needs, apart from NowMs and AgeMs. The misses are those of the group.
func (s *Service) Facts(
	config *body.SubscriptionGroupConfig, consumed []inspect.Consumed, misses []adminext.Miss,
) *verdict.Group {
	name := config.GroupName
	sessions := s.Inspect.Sessions
	g := &verdict.Group{Run: sessions.LastRun(name), Attributes: config.Attributes}
	g.Automatic = g.Single && !s.Inspect.Meta.IsDefinedGroup(name) // It is costly, and matters only then.
	g.Earlier = func(topic string, queueID int32) (verdict.Mark, bool) { return s.earlier(name, topic, queueID) }
	g.ResetMs = func(topic string) int64 { return s.Resets.LastResetMs(name, topic) }
	g.Topics = slices.Grow(g.Topics, len(consumed))
	for _, c := range consumed {
		if t := s.Inspect.Meta.Topic(c.Topic); g.Automatic && t != nil && schema.NamesReader(t.Attributes, name) {
			g.Automatic = false
		}
		g.Topics = append(g.Topics, verdict.Topic{
			Name: c.Topic, Positions: c.Positions, Subscription: sessions.LastSubscription(name, c.Topic),
		})
	}
	for _, m := range misses {
		i := slices.IndexFunc(g.Topics, func(t verdict.Topic) bool { return t.Name == m.Topic })
		if i < 0 {
			i = len(g.Topics)
			g.Topics = append(g.Topics, verdict.Topic{Name: m.Topic})
		}
		g.Topics[i].Misses = append(g.Topics[i].Misses, m)
	}
	return g
}
