package console

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/topicinfo"
	"github.com/castor-mq/castor/internal/rocketmq"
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
	words := []string{topicinfo.Type(c)}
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
	var parts []topicinfo.Part
	for _, b := range brokers {
		part, err := topicinfo.ReadPart(r.ctx, r.admin, b, topicinfo.Query{Topic: topic, Listed: true})
		if err != nil {
			return nil, ignoring(err, code.NoPermission)
		}
		if part != nil {
			parts = append(parts, *part)
		}
	}
	if len(parts) == 0 {
		return nil, nil
	}
	sum := topicinfo.Total(parts)
	first := parts[0]
	// An absent group may have a part of any topic, but not further queues of a static one.
	whole := len(r.absent) == 0
	hasAllQueues := whole || first.Config.MappingDetail != nil
	unknown := unknownCell()
	row := &topicRow{
		queues: leastCell(hasAllQueues, int64(*sum.Queues)), messages: leastCell(whole, *sum.Messages),
		size: unknown, rate: unknown, last: unknown, kind: toCell(r.topicType(&first.Config.TopicConfig, first.Static)),
	}
	if sum.LastMessageMs != nil {
		row.last = timeCell(*sum.LastMessageMs)
	}
	if whole {
		row.size = sizeCell(sum)
		row.rate = toCell(*sum.PerSecond)
	}
	return row, nil
}

// sizeCell has the estimated space of a topic's messages in one replica of each broker group.
func sizeCell(sum topicinfo.Sum) cell {
	if sum.Bytes == nil {
		return unknownCell()
	}
	return bytesCell(*sum.Bytes)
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
