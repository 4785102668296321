package metrics

import (
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/remoting/body"
)

// compatView holds the state that several of rocketmq-exporter's metrics read in one scrape.
type compatView struct {
	topics    []*body.TopicConfig
	progress  []groupProgress
	consumers map[string][]session.Member    // By group. Empty for an offline group with offsets.
	producers map[string][]body.ProducerInfo // By group, on all replicas.
	elsewhere stats.Minutes                  // The rates of the other replicas.
	status    map[string]string
	reports   []*clientReport
}

// groupProgress is the sum of a group's committed offsets in a topic.
type groupProgress struct {
	group     string
	topic     *body.TopicConfig
	committed int64
}

func newCompatView(s *figures, clients *clientReports) *compatView {
	v := &compatView{topics: s.topics(), status: s.status(), consumers: map[string][]session.Member{}}
	v.producers, _ = s.Group.AllProducers(s.Sessions)
	v.elsewhere = s.Group.OtherMinutes(stats.Everything)
	var last *groupProgress
	for o := range s.Tables.Offsets() { // Sorted by group and topic.
		topic := s.Meta.Topic(o.Topic)
		if topic == nil || s.Meta.Group(o.Group) == nil || o.QueueID >= topic.ReadQueueNums {
			continue
		}
		if s.Meta.StatsName(o.Topic) != o.Topic || s.Meta.StatsName(o.Group) != o.Group {
			continue
		}
		if last == nil || last.group != o.Group || last.topic.TopicName != o.Topic {
			v.progress = append(v.progress, groupProgress{group: o.Group, topic: topic})
			v.consumers[o.Group] = nil
			last = &v.progress[len(v.progress)-1]
		}
		last.committed += max(o.Offset, 0)
	}
	for _, group := range s.onlineGroups() {
		v.consumers[group] = s.Sessions.DistinctConsumers(group)
	}
	v.reports = clients.refresh(s.Sessions, s.Tables, v.consumers, s.Clock.Now())
	return v
}
