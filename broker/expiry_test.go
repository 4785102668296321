package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func reserving(topic string, hours int) *header.CreateTopicRequest {
	h := newTopic(topic, 1)
	h.Attributes = fmt.Sprint("+reserve.time=", hours)
	return h
}

func (b *testBroker) awaitMinOffset(want int64) {
	b.t.Helper()
	b.until("the minimum offset", func() bool { low, _ := b.offsets.Bounds("T", 0); return low == want })
}

func TestAnEmptiedTopicShowsNothing(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "metricsExporterType", "PROM", "metricsPromExporterPort", "0",
		"metricsPromExporterHost", "127.0.0.1")
	b.fill(0, "retried leased unread", message.PropKeys, "key")
	b.commitOffset("Pullers", "T", 0, 0)
	b.change(b.pop("retried leased unread")[0], 0)
	b.skip(0)
	b.until("the retry is stored", func() bool { return b.store.Queues.Get("%RETRY%G_T", 0) != nil })
	last := b.last("T", 0)
	b.equal("count", string(b.client.ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "T"}, nil).Body), "3")
	b.restart()

	field := func(rc code.Request, h header.Appender, name string) string {
		text, _ := b.client.call(rc, h, nil).Ext(name)
		return text
	}
	b.equal("pull", field(code.PullMessage, pullRequest("Pullers", "T", 0, 0), "nextBeginOffset"), "3")
	b.equal("search", field(code.SearchOffsetByTimestamp, &header.SearchOffsetRequest{Topic: "T"}, "offset"), "3")
	b.equal("earliest",
		field(code.GetEarliestMsgStoreTime, &header.GetEarliestMsgStoretimeRequest{Topic: "T"}, "timestamp"), "-1")
	b.client.refused(code.ViewMessageByID, &header.ViewMessageRequest{Offset: last.PhyOffset()}, nil,
		code.SystemError, "")
	b.client.refused(code.QueryMessage,
		&header.QueryMessageRequest{Topic: "T", Key: "key", MaxNum: 8, EndTimestamp: 1 << 50}, nil,
		code.QueryNotFound, "")
	reply := b.client.ok(code.GetConsumeStats, &header.GetConsumeStatsRequest{ConsumerGroup: "Pullers"}, nil)
	var stats body.ConsumeStats
	b.equal("statistics", fastjson.Unmarshal(reply.Body, &stats), nil)
	rows := stats.OffsetTable
	b.equal("rows", len(rows), 1)
	for _, row := range rows {
		b.equal("lag", row.BrokerOffset-row.ConsumerOffset, int64(0))
	}
	b.expectSeries("rocketmq_go_hidden_messages", "", "4")

	b.skip(popInvisible)
	b.until("the leases end", func() bool { return b.popper.Gauges().InFlight == 0 })
	b.fill(0, "later")
	b.pop("later")
}

func TestHiddenMessagesStayHiddenOnOtherReplicas(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := newColdGroup(t)
		first := g.join()
		g.join()
		first.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
		first.fill(0, "a b")
		first.client.ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "T"}, nil)
		first.fill(0, "c")
		first.awaitColdOnly(first.sealSegment())
		g.kill(first.testBroker).awaitMinOffset(2)
		empty := g.join()
		empty.until("the queue is restored", func() bool {
			q := empty.store.Queues.Get("T", 0)
			return q != nil && q.Max() == 3 && q.Min() == 0
		})
		empty.awaitMinOffset(2)
	})
}

func TestReserveTimeWithColdStorage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		folder := t.TempDir()
		b := startColdStoreBroker(t, "coldStorePath", folder, "coldStoreReservedTime", "2",
			"coldStoreMaxReserveTime", "6", "validateSystemTopicWhenUpdateTopic", "false")
		b.client.refused(code.UpdateAndCreateTopic, reserving("Audit", 7), nil, code.SystemError,
			"reserveTime not supported: a topic's retention cannot exceed coldStoreMaxReserveTime")
		b.client.refused(code.UpdateAndCreateTopic, reserving("SCHEDULE_TOPIC_XXXX", 1), nil, code.InvalidParameter,
			"system topic")
		b.client.ok(code.UpdateAndCreateTopic, reserving("Audit", 6), nil)
		b.setKeys("coldStoreMaxReserveTime=1")
		b.client.ok(code.UpdateAndCreateTopic, reserving("Audit", 6), nil) // It has that value already.
		b.client.ok(code.UpdateAndCreateTopic, reserving("T", 1), nil)
		b.fill(0, "old")
		b.awaitColdOnly(b.sealSegment())
		oldest := folder + "/" + b.store.ColdStatus().Catalog.Segments[0].Key

		b.skip(4 * time.Hour)
		b.awaitMinOffset(1)
		b.awaitColdOnly(b.sealSegment()) // The archive has seen the new time.
		b.client.ok(code.UpdateAndCreateTopic, reserving("T", -1), nil)
		b.awaitMinOffset(0)
		b.awaitPulled("old")
		b.skip(3 * time.Hour)
		b.until("the object is deleted", func() bool { return !slices.Contains(coldObjects(folder), oldest) })
	})
}
