package olddata

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// describe has every field of each record.
func describe(views []message.View) (lines []string) {
	for _, v := range views {
		lines = append(lines, fmt.Sprintf("%d at %d, born %d on %s, stored %d on %s, flags %d %#x, retry %d, %08x %q",
			v.QueueOffset(), v.PhyOffset(), v.BornTimestamp(), v.BornHost(), v.StoreTimestamp(), v.StoreHost(),
			v.Flag(), v.SysFlag(), v.ReconsumeTimes(), crc32.ChecksumIEEE(v.Body()), v.Properties()))
	}
	return lines
}

// noteRecords notes the messages of the topics that only grow.
func noteRecords(g *Group, s *State) {
	queues := map[string]int32{"Messages": messageQueues, "Delayed": 1, retryTopic: 1, deadLetterTopic: 1}
	if s.Level >= 2 {
		maps.Copy(queues, map[string]int32{"Cold": 1, "Timers": 1, "Transactions": 1, "Leases": 1})
	}
	for topic, n := range queues {
		for queue := range n {
			views, err := g.read(g.Master, topic, queue)
			check.NoError(g.T, err)
			check.Equal(g.T, topic+" has messages", len(views) > 0, true)
			s.Records[topic] = append(s.Records[topic], describe(views))
		}
	}
}

// CheckRecords requires each queue to begin with the records that the release has served.
func CheckRecords(g *Group, s *State) {
	for topic, queues := range s.Records {
		for queue, want := range queues {
			g.everywhere("in "+topic, want, func(addr string) (any, error) {
				views, err := g.read(addr, topic, int32(queue))
				return describe(views[:min(len(views), len(want))]), err
			})
		}
	}
}

const (
	messageQueues = 4
	messageCount  = 40
)

// messageText is no UTF-8.
func messageText(n int) string {
	return fmt.Sprintf("message %d \x00\xff%s", n, strings.Repeat("é", n*n))
}

// writeMessages leaves messages with tags, keys and properties in several queues, and a batch after
// them.
func writeMessages(g *Group, _ *State) {
	g.createTopic("Messages", messageQueues)
	for n := range messageCount {
		h := testcluster.Send("Messages", int32(n%messageQueues), message.PropTags, fmt.Sprint("tag", n%3),
			message.PropKeys, fmt.Sprintf("key%d pair%d", n, n/2), message.PropUniqueKey, fmt.Sprintf("%032X", n),
			"color", "grün")
		h.Flag = int32(n)
		g.ok(code.SendMessage, h, []byte(messageText(n)))
	}
	var batch []byte
	for _, text := range []string{"first of a batch", "last of a batch"} {
		batch = message.AppendBatchItem(batch, 0, []byte(text), message.AppendProp(nil, message.PropTags, "batch"))
	}
	h := testcluster.Send("Messages", 0)
	h.Batch = header.Some(true)
	g.ok(code.SendMessage, h, batch)
}

func checkMessages(g *Group, _ *State) {
	var first []string
	for n := range messageCount {
		g.expectKey("Messages", fmt.Sprint("key", n), messageText(n))
		g.expectKey("Messages", fmt.Sprint("pair", n/2), messageText(n/2*2), messageText(n/2*2+1))
		g.expectKey("Messages", fmt.Sprintf("%032X", n), messageText(n))
		if n%messageQueues == 0 {
			first = append(first, messageText(n))
		}
	}
	tagged := testcluster.Pull(reader, "Messages", 0, 0)
	tagged.Subscription = "batch"
	check.Equal(g.T, "the messages of a tag", fmt.Sprint(testcluster.Texts(g.T, g.ok(code.PullMessage, tagged, nil))),
		"[first of a batch last of a batch]")
	g.send("Messages", "after", message.PropKeys, "key0")
	g.expect("Messages", append(first, "first of a batch", "last of a batch", "after")...)
	g.expectKey("Messages", "key0", messageText(0), "after")
}

// expectKey asks the master, because the other replicas pass such a query on to it.
func (g *Group) expectKey(topic, key string, want ...string) {
	g.T.Helper()
	query := &header.QueryMessageRequest{Topic: topic, Key: key, MaxNum: 32, EndTimestamp: math.MaxInt64}
	got := testcluster.Texts(g.T, g.ok(code.QueryMessage, query, nil))
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		g.T.Errorf("the key %s finds %.20q, want %.20q", key, got, want)
	}
}

func coldTexts() (texts []string) {
	for i := range 20 {
		texts = append(texts, strings.Repeat(fmt.Sprintf("%02d", i), segmentBytes/16))
	}
	return texts
}

// closeSegment fills the last segment of the log.
func (g *Group) closeSegment() {
	for range 3 {
		g.send("Filler", strings.Repeat("f", segmentBytes/2))
	}
}

// writeCold leaves messages that exist only in cold storage.
func writeCold(g *Group, s *State) {
	g.createTopic("Cold", 1)
	g.createTopic("Filler", 1)
	for i, text := range coldTexts() {
		g.send("Cold", text, message.PropKeys, fmt.Sprint("cold", i))
	}
	s.ColdEnd = g.status(g.Master, "commitLogMaxOffset")
	g.closeSegment()
	setRetention := func(hours string) {
		for _, addr := range g.Replicas {
			_, err := g.admin().UpdateBrokerConfig(g.T.Context(), addr, "fileReservedTime", hours)
			check.NoError(g.T, err)
		}
	}
	setRetention("0")
	expectNoLocalCopy(g, s)
	setRetention("72") // The retention also limits the age of a transaction.
}

func expectNoLocalCopy(g *Group, s *State) {
	g.everywhere("deleted its copy of the cold messages", true, func(addr string) (any, error) {
		return g.status(addr, "commitLogMinOffset") >= s.ColdEnd, nil
	})
}

func checkCold(g *Group, s *State) {
	expectNoLocalCopy(g, s)
	texts := coldTexts()
	g.expect("Cold", texts...)
	for i, text := range texts {
		g.expectKey("Cold", fmt.Sprint("cold", i), text)
	}
	segments := g.status(g.Master, "coldStoreSegments")
	g.closeSegment()
	check.Until(g.T, "another segment is uploaded", func() (any, bool) {
		now := g.status(g.Master, "coldStoreSegments")
		return now, now > segments
	})
}

// writeCompacted leaves a key that was replaced, one that was deleted, and one that was written
// once.
func writeCompacted(g *Group, _ *State) {
	g.createTopic("Compacted", 1, "+"+rocketmq.CleanupAttribute+"=COMPACTION")
	for _, key := range []string{"replaced", "deleted", "kept"} {
		g.send("Compacted", "first "+key, message.PropKeys, key)
	}
	g.send("Compacted", "second replaced", message.PropKeys, "replaced")
	g.send("Compacted", "marker", message.PropKeys, "deleted", rocketmq.PropCompactionDelete, "true")
	g.expect("Compacted", "first kept", "second replaced", "marker")
}

func checkCompacted(g *Group, _ *State) {
	g.expect("Compacted", "first kept", "second replaced", "marker")
	g.send("Compacted", "third replaced", message.PropKeys, "replaced")
	g.expect("Compacted", "first kept", "marker", "third replaced")
}

func sendDeduplicated(g *Group) int64 {
	return g.send("Deduplicated", "once", message.PropUniqueKey, strings.Repeat("D", 32)).QueueOffset
}

func writeDeduplicated(g *Group, _ *State) {
	g.createTopic("Deduplicated", 1, "+dedup.window.seconds=3600")
	g.send("Deduplicated", "other")
	sendDeduplicated(g)
}

func checkDeduplicated(g *Group, _ *State) {
	check.Equal(g.T, "the offset of a repeated send", sendDeduplicated(g), 1)
	g.expect("Deduplicated", "other", "once")
}

func writeLMQs(g *Group, _ *State) {
	g.createTopic("Home", 1)
	g.send("Home", "light", message.PropMultiDispatch, "%LMQ%kitchen,%LMQ%all")
	g.send("Home", "door", message.PropMultiDispatch, "%LMQ%all")
}

func checkLMQs(g *Group, _ *State) {
	g.send("Home", "oven", message.PropMultiDispatch, "%LMQ%kitchen")
	g.expect("%LMQ%kitchen", "light", "oven")
	g.expect("%LMQ%all", "light", "door")
}

// writeStatic leaves a static topic whose only queue begins at a logical offset.
func writeStatic(g *Group, _ *State) {
	topic := &body.TopicConfig{
		TopicName: "Static", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, TopicFilterType: "SINGLE_TAG",
	}
	check.NoError(g.T, g.admin().PutStaticTopic(g.T.Context(), g.Master, topic, staticMapping(), false))
	g.send("Static", "before")
}

func staticMapping() *body.TopicQueueMappingDetail {
	return &body.TopicQueueMappingDetail{
		TopicQueueMappingInfo: body.TopicQueueMappingInfo{
			BrokerName: BrokerName, Topic: "Static", Scope: "__global__", Epoch: 7, TotalQueues: 1,
		},
		HostedQueues: map[int32][]body.LogicQueueMappingItem{0: {{
			BrokerName: BrokerName, LogicOffset: 1000, EndOffset: -1, TimeOfStart: -1, TimeOfEnd: -1,
		}}},
	}
}

func checkStatic(g *Group, _ *State) {
	g.everywhere("the mapping", staticMapping().HostedQueues, func(addr string) (any, error) {
		topic, err := g.admin().TopicMapping(g.T.Context(), addr, "Static")
		if err != nil || topic.MappingDetail == nil {
			return nil, err
		}
		return topic.MappingDetail.HostedQueues, nil
	})
	check.Equal(g.T, "the logical offset", g.send("Static", "after").QueueOffset, 1001)
	g.expect("Static", "before", "after")
}

func writeEmptied(g *Group, _ *State) {
	g.fill("Emptied", "hidden")
	g.ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "Emptied"}, nil)
	g.send("Emptied", "shown")
}

func checkEmptied(g *Group, _ *State) { g.expect("Emptied", "shown") }
