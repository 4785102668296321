package rpc

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ProgressHandlers serves the tools' requests about the progress of consumer groups.
type ProgressHandlers struct {
	// LimitedOwner is Guard.LimitedOwner.
	LimitedOwner func(*remoting.Request) *limits.Owner

	*Adapter
	Inspect    *inspect.Service
	Offsets    *offset.Service
	Duplicates *DuplicateFilter
	// Addr returns the broker's advertised address.
	Addr func() string
}

// Group serves GET_CONSUME_STATS.
func (x *ProgressHandlers) Group(r *remoting.Request, h *header.GetConsumeStatsRequest) error {
	var topics []string
	switch {
	case x.Duplicates.IsDuplicate(r, h.ConsumerGroup, h.Topic, h.TopicList):
	case h.TopicList != "":
		topics = slices.Compact(slices.Sorted(strings.SplitSeq(h.TopicList, ";")))
	default:
		topics = x.Inspect.ActiveTopics(h.ConsumerGroup, h.Topic)
	}
	var elsewhere stats.Minutes
	if len(topics) > 0 {
		elsewhere = x.othersFor(r).OtherMinutes(h.ConsumerGroup)
	}
	progress := x.Inspect.Progress(h.ConsumerGroup, topics, r.Conn.Alive)
	for _, topic := range topics {
		progress.ConsumeTps += elsewhere.GetTPS(h.ConsumerGroup, topic)
	}
	if r.Language == code.Java {
		x.Inspect.AdaptForJava(progress)
	}
	return replyJSON(r, progress)
}

// AllGroups serves GET_BROKER_CONSUME_STATS.
func (x *ProgressHandlers) AllGroups(r *remoting.Request, h *header.GetConsumeStatsInBroker) error {
	elsewhere := x.othersFor(r).OtherMinutes(stats.Everything)
	list := sumQueuesIfAsked(r, x.Inspect.AllProgress(h.IsOrder, elsewhere.GetTPS))
	list.BrokerAddr = x.Addr()
	return replyJSON(r, list)
}

// TimeSpans serves QUERY_CONSUME_TIME_SPAN.
func (x *ProgressHandlers) TimeSpans(r *remoting.Request, h *header.QueryConsumeTimeSpanRequest) error {
	duplicate := x.Duplicates.IsDuplicate(r, h.Group, h.Topic)
	spans, err := x.Inspect.TimeSpans(h.Group, h.Topic, r.Conn.Alive)
	if err != nil {
		return err
	}
	if duplicate {
		spans = nil
	}
	return replyJSON(r, &body.QueryConsumeTimeSpanBody{ConsumeTimeSpanSet: spans})
}

// GroupsOfTopic serves QUERY_TOPIC_CONSUME_BY_WHO.
func (x *ProgressHandlers) GroupsOfTopic(r *remoting.Request, h *header.QueryTopicConsumeByWhoRequest) error {
	groups := x.Inspect.GroupsOfTopic(h.Topic)
	if _, asked := r.Ext(adminext.ReadersField); asked {
		return replyJSON(r, &adminext.Readers{
			Groups: groups, Extended: true,
			Locking: x.Inspect.LockersOfTopic(h.Topic), Pulling: x.Offsets.Pullers(h.Topic),
			Following: x.Offsets.Followers(h.Topic),
		})
	}
	if r.Language == code.Java {
		groups = inspect.GroupsForJava(groups)
	}
	return replyJSON(r, &body.GroupList{GroupList: groups})
}

// TopicsOfGroup serves QUERY_TOPICS_BY_CONSUMER.
func (x *ProgressHandlers) TopicsOfGroup(r *remoting.Request, h *header.QueryTopicsByConsumerRequest) error {
	return replyJSON(r, &body.TopicList{BrokerAddr: x.Addr(), TopicList: x.Inspect.TopicsOfGroup(h.Group)})
}

// Correction serves QUERY_CORRECTION_OFFSET.
func (x *ProgressHandlers) Correction(r *remoting.Request, h *header.QueryCorrectionOffset) error {
	offsets := x.Inspect.CorrectionOffsets(h.Topic, h.CompareGroup, strings.Split(h.FilterGroups, ","))
	return replyJSON(r, &body.QueryCorrectionOffsetBody{CorrectionOffsets: offsets})
}

// Clone serves CLONE_GROUP_OFFSET. Without a topic it copies all topics, where Java copies none.
func (x *ProgressHandlers) Clone(r *remoting.Request, h *header.CloneGroupOffsetRequest) error {
	return replyEmpty(r, x.Offsets.Clone(h.SrcGroup, h.DestGroup, x.LimitedOwner(r), func(topic string) bool {
		if h.Topic != "" && h.Topic != topic {
			return false
		}
		return h.Offline || !x.Sessions.Unsubscribed(h.SrcGroup, topic)
	}))
}
