package mqadmin

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// exportMetrics writes the document of Java's ExportMetricsCommand.
func exportMetrics(t *tool) error {
	reports := map[string]any{}
	totalTps := map[string]float64{}
	totalDay := map[string]int64{}
	err := t.forEachMaster(func(b adminclient.Broker) error {
		report, tps, day, err := t.evaluate(b)
		reports[b.Name] = report
		for key, rate := range tps {
			totalTps["total"+strings.ToUpper(key[:1])+key[1:]] += rate
		}
		for key, n := range day {
			totalDay[key] += n
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.export("metrics.json", map[string]any{
		"evaluateReport": reports, "totalData": map[string]any{"totalTps": totalTps, "totalOneDayNum": totalDay},
	})
}

// evaluate returns the report on one master, and the rates and daily counts that are part of it.
func (t *tool) evaluate(
	b adminclient.Broker,
) (_ map[string]any, tps map[string]float64, day map[string]int64, _ error) {
	state, err := t.client.ReadBroker(t.ctx, b.Addr)
	if err != nil {
		return nil, nil, nil, err
	}
	only := []adminclient.Broker{b}
	status := state.Table
	config := state.Config
	topics, topicsErr := t.client.UserTopics(t.ctx, b.Addr, false)
	groups, groupsErr := t.client.UserGroups(t.ctx, b.Addr)
	halves, halvesErr := t.client.Produced(t.ctx, only, rocketmq.HalfTopic)
	delayed, delayedErr := t.client.Produced(t.ctx, only, rocketmq.ScheduleTopic)
	if err := cmp.Or(topicsErr, groupsErr, halvesErr, delayedErr); err != nil {
		return nil, nil, nil, err
	}
	clients, err := t.clientVersions(b, slices.Collect(maps.Keys(groups.SubscriptionGroupTable)))
	number := func(key string) float64 {
		n := status.Float(key)
		if math.IsNaN(n) {
			err = cmp.Or(err, fmt.Errorf("the broker's figure %s is %q, which is not a number", key, status[key]))
		}
		return n
	}
	tps = map[string]float64{
		"normalInTps": number("putTps"), "normalOutTps": number("getTransferredTps"),
		"transInTps": halves.PerSecond, "scheduleInTps": delayed.PerSecond,
	}
	day = map[string]int64{
		"normalOneDayInNum":  int64(number("msgPutTotalTodayMorning") - number("msgPutTotalYesterdayMorning")),
		"normalOneDayOutNum": int64(number("msgGetTotalTodayMorning") - number("msgGetTotalYesterdayMorning")),
		"transOneDayInNum":   halves.LastDay, "scheduleOneDayInNum": delayed.LastDay,
	}
	env := map[string]string{
		"cpuNum": config["clientCallbackExecutorThreads"], "totalMemKBytes": status["totalMemKBytes"],
	}
	maps.DeleteFunc(env, func(_, value string) bool { return value == "" })
	return map[string]any{
		"runtimeEnv": env,
		"runtimeQuota": map[string]any{
			"diskRatio": map[string]string{
				"commitLogDiskRatio":    status["commitLogDiskRatio"],
				"consumeQueueDiskRatio": status["consumeQueueDiskRatio"],
			},
			"tps": tps, "oneDayNum": day, "messageAverageSize": status["putMessageAverageSize"],
			"topicSize": len(topics.TopicConfigTable), "groupSize": len(groups.SubscriptionGroupTable),
		},
		"runtimeVersion": map[string]any{"rocketmqVersion": code.Current.String(), "clientInfo": clients},
	}, tps, day, err
}

// clientVersions lists the languages and versions of the groups' members, such as JAVA%V5_5_0.
func (t *tool) clientVersions(b adminclient.Broker, groups []string) ([]string, error) {
	versions := []string{}
	for _, group := range groups {
		members, err := t.client.Consumers(t.ctx, []adminclient.Broker{b}, group)
		if adminclient.Code(err) == code.ConsumerNotOnline {
			continue
		} else if err != nil {
			return nil, err
		}
		for _, c := range members.ConnectionSet {
			versions = append(versions, fmt.Sprintf("%v%%%v", c.Language, code.Version(c.Version)))
		}
	}
	slices.Sort(versions)
	return slices.Compact(versions), nil
}
