package console

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/topicinfo"
	"github.com/castor-mq/castor/remoting/body"
)

// maxLiteLags is the number of lite topics that each broker names for a group.
const maxLiteLags = 10

func showLiteTopics(r *request) error {
	r.Title = r.T("Lite topics")
	brokers, err := r.masters()
	if err != nil {
		return err
	}
	totals := newTable("Broker", "Light message queues and lite topics", "Subscriptions", "Consumer offsets")
	parents := map[string][]topicinfo.Part{}
	groups := map[string][]string{}
	minutes := map[string]int32{}
	answered := 0
	for b, info := range askEach(r, brokers, r.admin.BrokerLiteInfo) {
		answered++
		totals.add(b.Name, info.CurrentLmqNum, info.LiteSubscriptionCount, info.OffsetTableSize)
		for name, ttl := range info.TopicMeta {
			parents[name] = append(parents[name], topicinfo.Part{Broker: b})
			minutes[name] = ttl
			groups[name] = append(groups[name], info.GroupMeta[name]...)
		}
	}
	if answered == 0 {
		return nil
	}
	t := newTable("Parent topic", "Lite topics", "Expire after", "Consumer groups")
	t.Empty = "No topic has the type LITE."
	names := paged(r, t, "page", slices.Sorted(maps.Keys(parents)))
	for name, count := range gather(r, names, func(name string) (cell, error) {
		return r.countLiteTopics(name, parents[name], !r.incomplete), nil
	}) {
		expiry := cell{Label: "Never"}
		if minutes[name] > 0 {
			expiry = r.durationCell(int64(minutes[name]) * time.Minute.Milliseconds())
		}
		t.add(topicLink(name), count, expiry, len(slices.Compact(slices.Sorted(slices.Values(groups[name])))))
	}
	r.add(block{Heading: r.T("Parents of lite topics"), Table: t})
	r.addTable("Broker groups", "brokers", totals)
	return nil
}

func (r *request) countLiteTopics(parent string, parts []topicinfo.Part, complete bool) cell {
	var count int64
	for _, p := range parts {
		if info, err := r.admin.ParentInfo(r.ctx, p.Addr, parent); err == nil {
			count += int64(info.LiteTopicCount)
		} else {
			complete = false
		}
	}
	return leastCell(complete, count)
}

// addLiteLag lists the lite topics in which a lite group lags most.
func (r *request) addLiteLag(g *lag.Group) {
	brokers := slices.DeleteFunc(slices.Clone(g.Brokers), func(b adminclient.Broker) bool {
		return !slices.ContainsFunc(g.Queues, func(q lag.Queue) bool { return q.ID < 0 && q.Broker == b.Name })
	})
	if len(brokers) == 0 {
		return
	}
	var lags []body.LiteLagInfo
	for _, info := range gather(r, brokers, func(b adminclient.Broker) (*body.GetLiteGroupInfoResponseBody, error) {
		return r.admin.LiteGroupInfo(r.ctx, b.Addr, g.Group, "", maxLiteLags)
	}) {
		lags = append(lags, info.LagCountTopK...)
	}
	slices.SortStableFunc(lags, func(a, b body.LiteLagInfo) int { return cmp.Compare(b.LagCount, a.LagCount) })
	t := newTable("Lite topic", "Lag", "Oldest message")
	for _, l := range lags[:min(len(lags), maxLiteLags)] {
		t.add(clipped(toCell(l.LiteTopic)), l.LagCount, timeCell(l.EarliestUnconsumedTimestamp))
	}
	r.add(block{Heading: r.T("Lite topics with the most lag"), Table: t})
}
