package topicinfo

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/remoting/body"
)

// Sum describes a topic on some broker groups. A figure is nil unless all of them have told their share.
type Sum struct {
	// Queues is the sum of the read queues, or the number of logical queues of a static topic.
	Queues *int32
	// Messages and PerSecond come from the offsets where a broker does not tell its usage.
	Messages  *int64
	PerSecond *float64
	Bytes     *int64
	Kept      *usage.Kept
	// LastMessageMs is 0 for a topic without messages.
	LastMessageMs *int64
	// RetentionHours is the shortest of the broker groups. It is -1 without a limit.
	RetentionHours *int64
	// Told is the usage of those broker groups that have told it, or nil if none has.
	Told *usage.Topic
}

// Type returns the type of a topic's messages.
func Type(c *body.TopicConfig) string { return cmp.Or(c.Attributes[schema.MessageType], "NORMAL") }

// Total sums up the parts of one topic. There must be at least one.
func Total(parts []Part) (s Sum) {
	s.addUsage(parts)
	if !slices.ContainsFunc(parts, func(p Part) bool { return p.Config == nil }) {
		s.addConfigs(parts)
	}
	if !slices.ContainsFunc(parts, func(p Part) bool { return p.Stats == nil }) {
		s.LastMessageMs = lastMessageMs(parts)
	}
	return s
}

func (s *Sum) addUsage(parts []Part) {
	var told, counted usage.Topic
	allTell := true
	allCount := true
	for _, p := range parts {
		if p.Usage != nil {
			told.Add(*p.Usage)
			s.Told = &told
			continue
		}
		allTell = false
		if p.Stats == nil {
			allCount = false
			continue
		}
		counted.PerSecond += p.Stats.TopicPutTps
		for _, o := range p.Stats.OffsetTable {
			counted.Messages += o.MaxOffset - o.MinOffset
		}
	}
	if allCount {
		s.Messages = new(told.Messages + counted.Messages)
		s.PerSecond = new(told.PerSecond + counted.PerSecond)
	}
	if allTell {
		s.Bytes = &told.Bytes
		s.Kept = told.Kept
	}
}

func (s *Sum) addConfigs(parts []Part) {
	var queues int32
	var retentions []int64
	for _, p := range parts {
		queues += p.Config.ReadQueueNums
		if hours, ok := planner.RetentionHours(p.Config.Attributes, p.Settings); ok {
			retentions = append(retentions, hours)
		}
	}
	if mapping := parts[0].Config.MappingDetail; mapping != nil {
		queues = int32(mapping.TotalQueues)
	}
	s.Queues = &queues
	if len(retentions) == len(parts) {
		// As an unsigned number, -1 is the longest.
		s.RetentionHours = new(slices.MinFunc(retentions, func(a, b int64) int {
			return cmp.Compare(uint64(a), uint64(b))
		}))
	}
}

func lastMessageMs(parts []Part) *int64 {
	var last int64
	for _, p := range parts {
		for _, o := range p.Stats.OffsetTable {
			if o.LastUpdateTimestamp == adminext.UnknownAge {
				return nil
			}
			last = max(last, o.LastUpdateTimestamp)
		}
	}
	return &last
}
