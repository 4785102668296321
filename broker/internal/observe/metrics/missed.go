package metrics

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
)

// Only a master reports on consumer groups, so that a sum over all brokers counts each case once.
var missedSection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_consumer_filter_failures_total", Type: counter, Labels: []string{"consumer_group", "topic"},
		Help:    "Messages that a consumer group has passed because its SQL92 filter could not be evaluated for them.",
		Collect: collectFilterFailures,
	},
	{
		Name: "rocketmq_go_given_up_messages", Type: gauge,
		Help:    "Damaged records that were given up, until an operator dismisses them.",
		Collect: func(s *scrape) { s.add(float64(s.Account.Service.GivenUp())) },
	},
	{
		Name: "rocketmq_go_unclean_log", Type: gauge,
		Help: "1 after a start or an election that may have lost acknowledged messages, " +
			"until an operator dismisses it.",
		Collect: func(s *scrape) {
			_, isOpen := s.Account.Service.Unclean()
			s.addBool(isOpen)
		},
	},
	{
		Name: "rocketmq_go_consumer_unreadable_messages", Type: gauge, Labels: []string{"consumer_group", "topic"},
		Help: "Messages that a consumer group has not consumed, in queues beyond the read queues of their topic. " +
			"The consumer group is empty for those that none is owed and none has read.",
		Collect: onMaster(collectUnreadable),
	},
	{
		Name: "rocketmq_go_topic_needed_queues", Type: gauge, Labels: []string{"topic"},
		Help:    "Read queues with which all messages of a topic could be read, if it has fewer.",
		Collect: onMaster(collectNeededQueues),
	},
	{
		Name: "rocketmq_go_consumer_failing_messages", Type: gauge, Labels: []string{"consumer_group"},
		Help:    "Messages that have failed since a consumer group fails nearly all, once that has lasted 2 minutes.",
		Collect: onMaster(collectFailing),
	},
	{
		Name: "rocketmq_go_consumer_subscriptions", Type: gauge, Labels: []string{"consumer_group"},
		Help:    "Different subscriptions among the members of a consumer group, if there are several.",
		Collect: onMaster(collectSubscriptions),
	},
	{
		Name: "rocketmq_go_consumer_narrower_members", Type: gauge,
		Labels: []string{"consumer_group", "topic", "client_ids"},
		Help: "Members of a consumer group that get no queues, or pass messages that another member wants, " +
			"because their filters for a topic differ.",
		Collect: onMaster(collectNarrower),
	},
	{
		Name: "rocketmq_go_consumer_twins", Type: gauge, Labels: []string{"consumer_group", "client_id", "addresses"},
		Help:    "1 for each client id that several consumers of a consumer group have.",
		Collect: onMaster(collectTwins),
	},
	{
		Name: "rocketmq_go_consumer_ignores_order", Type: gauge, Labels: []string{"consumer_group", "topic"},
		Help:    "1 for each consumer group that is online and pops a FIFO topic without order.",
		Collect: onMaster(collectUnordered),
	},
}}

func onMaster(collect func(*scrape)) func(*scrape) {
	return func(s *scrape) {
		if s.Journal.Active() != nil {
			collect(s)
		}
	}
}

func collectFilterFailures(s *scrape) {
	for _, c := range s.consumption() {
		if c.FilterFailures > 0 {
			s.add(float64(c.FilterFailures), c.Group, c.Topic)
		}
	}
}

func collectFailing(s *scrape) {
	counts := s.Backlog.Failing()
	for _, group := range slices.Sorted(maps.Keys(counts)) {
		s.add(float64(counts[group]), group)
	}
}

func collectSubscriptions(s *scrape) {
	for _, group := range s.onlineGroups() {
		if !s.Sessions.Group(group).Mixed() || rocketmq.IsSystemGroup(group) {
			continue
		}
		if n := s.conflicts()[group].Subscriptions; n > 1 {
			s.add(float64(n), group)
		}
	}
}

// namedMembers bounds the client ids in a label.
const namedMembers = 5

func collectNarrower(s *scrape) {
	for _, group := range s.onlineGroups() {
		if !s.Sessions.Group(group).Mixed() || rocketmq.IsSystemGroup(group) {
			continue
		}
		narrower := s.conflicts()[group].Narrower
		for _, topic := range slices.Sorted(maps.Keys(narrower)) {
			ids := narrower[topic]
			var quoted []string
			for _, id := range ids[:min(len(ids), namedMembers)] {
				quoted = append(quoted, strconv.Quote(id))
			}
			names := strings.Join(quoted, ", ")
			if len(ids) > namedMembers {
				names += fmt.Sprintf(" and %d more", len(ids)-namedMembers)
			}
			s.add(float64(len(ids)), group, topic, names)
		}
	}
}

func collectTwins(s *scrape) {
	for _, group := range s.onlineGroups() {
		twins := s.conflicts()[group].Twins
		for _, id := range slices.Sorted(maps.Keys(twins)) {
			s.add(1, group, id, twins[id])
		}
	}
}

func collectUnordered(s *scrape) {
	for _, c := range s.popCounts() {
		topic := s.Meta.Topic(c.Topic)
		if c.Unordered && topic != nil && topic.Attributes[meta.MessageTypeAttribute] == "FIFO" &&
			s.Sessions.Group(c.Group) != nil {
			s.add(1, c.Group, c.Topic)
		}
	}
}
