package handover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// reader is a consumer group of a topic.
type reader struct {
	group               string
	members             []member // None if the group is offline, or behind Apache's proxy.
	broadcasts, usesSQL bool
	onlyPulls           bool // It has no subscription and no offset.
	pops                bool // Its members share all queues.
}

// member is a running consumer.
type member struct {
	body.Connection
	at     []string                    // The broker groups that know it.
	queues map[body.MessageQueue]int64 // Its offsets in the queues that it says it pulls.
}

func (m member) isSilent() bool { return len(m.queues) == 0 }

// listMembers asks the brokers for the members of a consumer group.
func (run *Runner) listMembers(ctx context.Context, brokers []adminclient.Broker, group, topic string) (reader, error) {
	r := reader{group: group}
	byID := map[string]member{}
	for _, b := range brokers {
		online, err := run.Client.Consumers(ctx, []adminclient.Broker{b}, group)
		if adminclient.Code(err) == code.ConsumerNotOnline {
			continue
		} else if err != nil {
			return r, err
		}
		r.broadcasts = r.broadcasts || online.MessageModel == body.Broadcasting
		r.pops = r.pops || online.ConsumeType == "CONSUME_POP"
		r.usesSQL = r.usesSQL || online.SubscriptionTable[topic].ExpressionType == "SQL92"
		for _, c := range online.ConnectionSet {
			byID[c.ClientID] = member{Connection: c, at: append(byID[c.ClientID].at, b.Name)}
		}
	}
	r.members = slices.SortedFunc(maps.Values(byID), func(a, b member) int {
		return cmp.Compare(a.ClientID, b.ClientID)
	})
	return r, nil
}

// readMembers is listMembers, and asks the members for their queues.
func (run *Runner) readMembers(ctx context.Context, brokers []adminclient.Broker, group, topic string) (reader, error) {
	r, err := run.listMembers(ctx, brokers, group, topic)
	cluster.Parallel(r.members, func(i int, m member) {
		via := adminclient.IndexOf(brokers, m.at[0])
		info, err := run.Client.RunningInfo(ctx, brokers[via:via+1], group, m.ClientID, false)
		if err == nil { // Some clients never answer.
			r.members[i].takeReport(info, topic)
		}
	})
	r.members = slices.DeleteFunc(r.members, func(m member) bool { return m.at == nil })
	return r, err
}

// takeReport clears m.at if the member reads only other topics.
func (m *member) takeReport(info *body.ConsumerRunningInfo, topic string) {
	m.queues = map[body.MessageQueue]int64{}
	for q, state := range info.MqTable {
		if q.Topic == topic {
			m.queues[q] = state.CommitOffset
		}
	}
	if planner.ReadsOnlyOthers(info, topic) && m.isSilent() {
		m.at = nil
	}
}

// checkArrived fails while a member does not know a broker group, or a queue there has no consumer.
// It reports whether the members have shown that they read the queues.
func (r reader) checkArrived(group string, topic body.TopicConfig) (shown bool, _ error) {
	for _, m := range r.members {
		if !slices.Contains(m.at, group) {
			return false, fmt.Errorf("the consumer %q of %q has not reached %s", m.ClientID, r.group, group)
		}
	}
	reporting := slices.DeleteFunc(slices.Clone(r.members), member.isSilent)
	isComplete := len(reporting) == len(r.members)
	for id := range topic.ReadQueueNums {
		holders := 0
		for _, m := range reporting {
			if _, holds := m.queues[body.MessageQueue{Topic: topic.TopicName, BrokerName: group, QueueID: id}]; holds {
				holders++
			}
		}
		isSkipped := r.broadcasts && holders < len(reporting)
		isUntaken := isComplete && holders == 0 && len(reporting) > 0
		if isSkipped || isUntaken {
			return false, fmt.Errorf("%q does not read all queues of %q on %s", r.group, topic.TopicName, group)
		} else if holders == 0 {
			return false, nil
		}
	}
	return isComplete || !r.broadcasts, nil
}

func (r reader) String() string {
	counts := map[string]int{}
	for _, m := range r.members {
		counts[clientVersion(m.Connection)]++
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%d of %s", counts[version], version))
	}
	if len(parts) == 0 {
		parts = []string{"offline, or behind Apache's proxy"}
	}
	if r.broadcasts {
		parts = append(parts, "broadcasting")
	}
	return fmt.Sprintf("%q: %s", r.group, strings.Join(parts, ", "))
}

func clientVersion(c body.Connection) string {
	version := strings.TrimPrefix(code.Version(c.Version).String(), "V")
	return c.Language + " " + strings.ReplaceAll(version, "_", ".")
}

// producer is a client that sends. Without a ClientID only its host is known.
type producer struct {
	body.Connection
	groups []string
}

func (p producer) String() string {
	if p.ClientID == "" {
		return p.ClientAddr + ": a proxy, or a client that has left"
	}
	return fmt.Sprintf("%q of %q: %s", p.ClientID, p.groups, clientVersion(p.Connection))
}

// readProducers returns the producers of a master by their ids. It is nil before Apache RocketMQ 4.9.4.
func (run *Runner) readProducers(ctx context.Context, addr string) (map[string]producer, error) {
	table, err := run.Client.AllProducers(ctx, addr)
	if adminclient.Code(err) == code.RequestCodeNotSupported {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	byID := map[string]producer{}
	for _, group := range slices.Sorted(maps.Keys(table.Data)) {
		for _, info := range table.Data[group] {
			p := byID[info.ClientID]
			p.Connection = body.Connection{
				ClientID: info.ClientID, Language: info.Language, Version: info.Version,
				ClientAddr: info.RemoteIP[strings.LastIndex(info.RemoteIP, "/")+1:],
			}
			if group != "CLIENT_INNER_PRODUCER" { // Every Java client has it.
				p.groups = append(p.groups, group)
			}
			byID[info.ClientID] = p
		}
	}
	return byID, nil
}
