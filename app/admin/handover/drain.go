package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
)

// position is a consumer group's place in all queues of a topic.
type position struct {
	adminclient.Subscription
	ends, lag int64 // Sums over the queues.
	ofMembers bool  // The members of a broadcast have told it.
}

// checkCaughtUp names the positions that have a lag.
func checkCaughtUp(all []position) error {
	var behind []string
	for _, p := range all {
		if p.lag > 0 {
			behind = append(behind, fmt.Sprintf("%q is %d behind in %q", p.Group, p.lag, p.Topic))
		}
	}
	if len(behind) > 0 {
		return errors.New(strings.Join(behind, ", "))
	}
	return nil
}

// checkKeepUp fails unless the consumers of some topics pass the present ends of the queues within o.Timeout.
// A hold would otherwise stop the sends in vain.
func (run *Runner) checkKeepUp(ctx context.Context, topics []string, o Options) error {
	hosts := map[string][]string{}
	ends := map[adminclient.Subscription]int64{}
	return run.Retry(ctx, o, func() error {
		for _, topic := range topics {
			routes, err := run.Routes(ctx, topic)
			if err != nil {
				return err
			}
			hosts[topic] = sortedSet(hosts[topic], hostsIn(routes, o))
		}
		all, err := run.positions(ctx, hosts, o)
		for i, p := range all {
			if _, seen := ends[p.Subscription]; !seen {
				ends[p.Subscription] = p.ends
			}
			all[i].lag -= p.ends - ends[p.Subscription]
		}
		return cmp.Or(err, checkCaughtUp(all))
	})
}

// hostsIn returns the broker groups of a topic's routes whose queues a hold waits for.
func hostsIn(routes []*body.TopicRouteData, o Options) (names []string) {
	for _, route := range routes {
		for _, q := range route.QueueDatas {
			isSkipped := o.isMove && q.Perm == 0
			if !isSkipped && !strings.HasSuffix(q.BrokerName, routeext.StandbySuffix) {
				names = append(names, q.BrokerName)
			}
		}
	}
	return names
}

// positions returns those of the consumer groups of some topics. hosts has each topic's broker groups.
func (run *Runner) positions(ctx context.Context, hosts map[string][]string, o Options) (all []position, _ error) {
	for _, topic := range slices.Sorted(maps.Keys(hosts)) {
		brokers, err := run.mastersOf(ctx, hosts[topic]) // Another replica may lack messages.
		if err != nil {
			return nil, err
		}
		groups, err := run.Client.TopicGroups(ctx, brokers, topic)
		if err != nil {
			return nil, err
		}
		liteLags, err := run.liteLags(ctx, brokers, topic)
		if err != nil {
			return nil, err
		}
		groups = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(groups, maps.Keys(liteLags)))))
		ignored := slices.Concat(o.Ignore, o.deleted[topic])
		for _, group := range groups {
			if rocketmq.IsSystemGroup(group) || adminext.NamesGroup(ignored, group) {
				continue
			}
			p, err := run.position(ctx, brokers, adminclient.Subscription{Group: group, Topic: topic})
			if err != nil {
				return nil, err
			}
			if liteLag, lite := liteLags[group]; lite { // It has no offsets in the topic's own queues.
				p.lag = liteLag
			}
			all = append(all, p)
		}
	}
	return all, nil
}

// BroadcastLag returns what the members of a broadcasting consumer group have yet to read on a master. Each
// keeps its own offsets, so that is known only if all of them are running and answer.
func (run *Runner) BroadcastLag(
	ctx context.Context, master adminclient.Broker, sub adminclient.Subscription,
) (lag int64, known bool) {
	p, err := run.positionOfMembers(ctx, []adminclient.Broker{master}, sub)
	return p.lag, err == nil && p.ofMembers
}

// positionOfMembers sets ofMembers if the consumer group broadcasts, and all its members have told their offsets.
func (run *Runner) positionOfMembers(
	ctx context.Context, brokers []adminclient.Broker, sub adminclient.Subscription,
) (position, error) {
	p := position{Subscription: sub}
	plain, _, _ := strings.Cut(sub.Group, "@")
	online, err := run.Client.Consumers(ctx, brokers, plain)
	if broadcasts := err == nil && online.MessageModel == body.Broadcasting; !broadcasts {
		return p, nil
	}
	r, err := run.readMembers(ctx, brokers, plain, sub.Topic)
	if err != nil || len(r.members) == 0 || slices.ContainsFunc(r.members, member.isSilent) {
		return p, err
	}
	queues, err := run.Client.TopicStats(ctx, brokers, sub.Topic)
	if err == nil {
		p.ofMembers = true
		p.ends, p.lag = broadcastLag(r.members, queues)
	}
	return p, err
}

func (run *Runner) position(
	ctx context.Context, brokers []adminclient.Broker, sub adminclient.Subscription,
) (position, error) {
	p, err := run.positionOfMembers(ctx, brokers, sub)
	if err != nil || p.ofMembers {
		return p, err
	}
	stats, err := run.Client.ConsumeStats(ctx, brokers, sub.Group, sub.Topic)
	if err != nil {
		return p, err
	}
	for _, o := range stats.OffsetTable {
		p.lag += max(0, o.BrokerOffset-o.ConsumerOffset)
		p.ends += o.BrokerOffset
	}
	// The rows include unacknowledged pops, except those of retries and those on an earlier release.
	unacked, err := run.Client.UnackedPops(ctx, brokers, sub.Group, sub.Topic)
	p.lag = max(p.lag, unacked)
	return p, err
}

// broadcastLag counts the messages that some member has not consumed. Each keeps its own offsets.
func broadcastLag(members []member, queues *body.TopicStatsTable) (ends, lag int64) {
	for q, stored := range queues.OffsetTable {
		slowest := stored.MaxOffset
		for _, m := range members {
			if offset, holds := m.queues[q]; holds {
				slowest = min(slowest, max(offset, stored.MinOffset))
			}
		}
		ends += stored.MaxOffset
		lag += stored.MaxOffset - slowest
	}
	return ends, lag
}

// liteLags returns the lag of each group in the lite topics of a topic.
func (run *Runner) liteLags(ctx context.Context, brokers []adminclient.Broker, topic string) (map[string]int64, error) {
	lags := map[string]int64{}
	for _, b := range brokers {
		groups, err := run.Client.LiteGroups(ctx, b.Addr, topic)
		if err != nil {
			return nil, err
		}
		for _, group := range groups {
			info, err := run.Client.LiteGroupInfo(ctx, b.Addr, group, "", 1)
			if err != nil {
				return nil, err
			}
			lags[group] += info.TotalLagCount
		}
	}
	return lags, nil
}
