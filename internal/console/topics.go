package console

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const reserveAttribute = "reserve.time"

// topicKinds tests a topic for the choices of the list that need its configuration.
var topicKinds = map[string]func(c *body.TopicConfig, static bool) bool{
	"static":    func(_ *body.TopicConfig, static bool) bool { return static },
	"compacted": func(c *body.TopicConfig, _ bool) bool { return isCompacted(c) },
	"lite":      func(c *body.TopicConfig, _ bool) bool { return isLiteParent(c) },
}

func isCompacted(c *body.TopicConfig) bool {
	return c.Attributes[rocketmq.CleanupAttribute] == "COMPACTION"
}

func isLiteParent(c *body.TopicConfig) bool { return c.Attributes[messageTypeAttribute] == "LITE" }

// reserveHours returns the topic's own retention, or 0 if it has none.
func reserveHours(c *body.TopicConfig) int64 {
	hours, _ := strconv.ParseInt(c.Attributes[reserveAttribute], 10, 64)
	return max(hours, 0)
}

// topicType names the type of a topic's messages, and what else sets the topic apart.
func (r *request) topicType(c *body.TopicConfig, static bool) string {
	words := []string{cmp.Or(c.Attributes[messageTypeAttribute], "NORMAL")}
	if isCompacted(c) {
		words = append(words, r.T("Compacted"))
	}
	if static {
		words = append(words, r.T("Static"))
	}
	return strings.Join(words, " · ")
}

// topicRow holds the figures of a topic in the list.
type topicRow struct{ queues, messages, size, rate, last, kind cell }

func (r *request) topicRow(topic string) (*topicRow, error) {
	brokers, err := r.admin.TopicBrokers(r.ctx, topic)
	if err != nil {
		return nil, ignoring(err, code.TopicNotExist) // It has just been deleted.
	}
	stats, err := r.admin.ListedTopicStats(r.ctx, brokers, topic)
	if err != nil {
		return nil, ignoring(err, code.NoPermission)
	}
	messages, lastMs := topicTotals(stats.OffsetTable)
	// An absent group may have a part of any topic.
	whole := len(r.absent) == 0
	unknown := unknownCell()
	row := &topicRow{
		queues: leastCell(whole, int64(len(stats.OffsetTable))), messages: leastCell(whole, messages),
		size: unknown, rate: unknown, last: timeCell(lastMs), kind: unknown,
	}
	for _, o := range stats.OffsetTable {
		if o.LastUpdateTimestamp == adminext.UnknownAge {
			row.last = unknown
		}
	}
	if whole {
		row.size = r.topicSize(brokers, topic)
		row.rate = toCell(stats.TopicPutTps)
	}
	if c, err := r.admin.TopicConfig(r.ctx, brokers[0].Addr, topic); err == nil {
		row.kind = toCell(r.topicType(&c.TopicConfig, brokers[0].Static))
		if c.MappingDetail != nil {
			row.queues = toCell(c.MappingDetail.TotalQueues)
		}
	}
	return row, nil
}

// topicSize estimates the space of a topic's messages in one replica of each broker group. Apache's
// brokers and earlier releases do not tell it.
func (r *request) topicSize(brokers []adminclient.Broker, topic string) cell {
	sizes, err := r.admin.TopicUsage(r.ctx, brokers, topic)
	if size, told := sizes[topic]; err == nil && told {
		return bytesCell(size.Bytes)
	}
	return unknownCell()
}

func topicTotals(queues map[body.MessageQueue]body.TopicOffset) (messages, lastMs int64) {
	for _, o := range queues {
		messages = messages + o.MaxOffset - o.MinOffset
		lastMs = max(lastMs, o.LastUpdateTimestamp)
	}
	return messages, lastMs
}

// eachTopicConfig calls f for the application topics of each broker. It returns the names of the
// brokers that have answered.
func (r *request) eachTopicConfig(
	brokers []adminclient.Broker, f func(b adminclient.Broker, c *body.TopicConfig, static bool),
) (answered []string) {
	read := func(b adminclient.Broker) (*body.TopicConfigAndMappingSerializeWrapper, error) {
		return r.admin.UserTopics(r.ctx, b.Addr, false)
	}
	for b, all := range gather(r, brokers, read) {
		answered = append(answered, b.Name)
		for name, c := range all.TopicConfigTable {
			if _, static := all.TopicQueueMappingDetailMap[name]; !adminclient.IsSystemTopic(name, brokers) {
				f(b, &c, static)
			}
		}
	}
	return answered
}

func showTopics(r *request) error {
	r.Title = r.T("Topics")
	r.Actions = []cell{action("New topic", "/topic/edit")}
	topics, err := r.visibleTopics()
	if err != nil {
		return err
	}
	brokers, err := r.masters()
	r.warn(err)
	show := r.text("show")
	if isKind := topicKinds[show]; isKind != nil {
		found := map[string]bool{}
		r.eachTopicConfig(brokers, func(_ adminclient.Broker, c *body.TopicConfig, static bool) {
			if isKind(c, static) {
				found[c.TopicName] = true
			}
		})
		topics = slices.Sorted(maps.Keys(found))
	} else if show != "" && show != "all" {
		return r.errorf("There is no kind of topic %s.", abbreviate(show))
	} else if show == "" && r.admin.Cluster != "" {
		topics = r.topicsOn(brokers)
	}
	topics = slices.DeleteFunc(topics, func(name string) bool {
		isHidden := show == "" && adminclient.IsSystemTopic(name, brokers)
		return !r.matches(name) || isHidden
	})
	t := newTable("Topic", "Queues", "Messages", "Size", "Produced/s", "Last message", "Type")
	topics = paged(r, t, "page", topics)
	rows := maps.Collect(gather(r, topics, r.topicRow))
	unknown := unknownCell()
	for _, name := range topics {
		row := cmp.Or(rows[name], &topicRow{unknown, unknown, unknown, unknown, unknown, unknown})
		t.add(topicLink(name), row.queues, row.messages, row.size, row.rate, row.last, row.kind)
	}
	r.add(block{Table: t, Form: getForm("Filter", r.textField("Name contains", "q"), choice("Type", "show", show,
		option{"", "Application topics"}, option{"compacted", "Compacted"}, option{"static", "Static"},
		option{"lite", "Parents of lite topics"}, option{"all", "All"}))})
	return nil
}
