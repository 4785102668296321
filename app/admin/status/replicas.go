package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// matchReplicas gives each id that the controllers know its own report. It returns the reports
// that it has added for live brokers, which are still to be asked.
func (s *survey) matchReplicas() (alive []*brokerReport) {
	for _, q := range s.quorums {
		for name, g := range q.groups {
			for _, r := range byClaimToAddress(g) {
				i := slices.IndexFunc(s.brokers, func(b *brokerReport) bool {
					return b.Name == name && b.Addr == r.BrokerAddress
				})
				if i >= 0 && s.brokers[i].replica == nil {
					s.brokers[i].replica = &r
					s.brokers[i].recordedPod = q.pods[name][r.BrokerID]
					continue
				}
				b := &brokerReport{
					Broker: adminclient.Broker{Name: name, ID: r.BrokerID, Addr: r.BrokerAddress}, replica: &r,
					recordedPod: q.pods[name][r.BrokerID],
				}
				switch {
				case i >= 0:
					b.stale = true
					b.err = fmt.Errorf(
						"replica %d has taken this replica's address, so this entry at the controllers is obsolete",
						s.brokers[i].replica.BrokerID)
				case q.successor(name, r) != 0:
					b.stale = true
					b.err = fmt.Errorf("its pod has returned with a new volume, as replica %d", q.successor(name, r))
				case !r.Alive:
					b.err = errors.New("no heartbeat at the controllers from this replica")
				case s.listener() != "":
					// Only the controllers know its address, and that belongs to another network than
					// the listener's. So it cannot be asked.
					b.err = errors.New("the replica is not registered with the name servers")
				default:
					alive = append(alive, b)
				}
				s.brokers = append(s.brokers, b)
			}
		}
	}
	return alive
}

// departedDetail is the error of a broker that only the name servers remember.
const departedDetail = "it is no longer registered with the name servers"

// departedReplicas returns GroupStatus.Departed. With controllers, ids change with the roles, so only an address
// identifies a broker.
func (s *survey) departedReplicas(g *GroupStatus) (list []ReplicaStatus) {
	for _, health := range s.health {
		for _, d := range health.Departed {
			isSame := func(r ReplicaStatus) bool {
				hasTakenItsID := !g.ControllerMode && r.ID == d.ID
				return r.Addr == d.Addr || hasTakenItsID
			}
			if d.Name != g.Name || d.Addr == "" || slices.ContainsFunc(slices.Concat(g.Replicas, list), isSame) {
				continue
			}
			list = append(list, ReplicaStatus{
				ID: d.ID, Addr: d.Addr, Error: departedDetail, Drained: s.isDrained(d.Addr),
				LogEnd: Unknown, BehindBytes: Unknown, UnconfirmedBytes: Unknown,
			})
		}
	}
	return list
}

// byClaimToAddress returns the live replicas before the others, and newer ids before older ones. A
// replica that has lost its disk leaves its old id behind at the same address.
func byClaimToAddress(g body.ReplicasInfo) []body.ReplicaIdentity {
	rank := map[bool]int{true: 0, false: 1}
	return slices.SortedFunc(slices.Values(slices.Concat(g.InSyncReplicas, g.NotInSyncReplicas)),
		func(a, b body.ReplicaIdentity) int {
			return cmp.Or(rank[a.Alive]-rank[b.Alive], cmp.Compare(b.BrokerID, a.BrokerID))
		})
}

// leads reports whether the broker is its group's master. set is nil without controllers.
func (b *brokerReport) leads(set *body.ReplicasInfo) bool {
	switch {
	case set == nil:
		return b.ID == 0
	case set.MasterBrokerID != nil && set.MasterAddress != "" && b.replica != nil:
		return b.replica.BrokerID == *set.MasterBrokerID
	}
	return b.Addr == set.MasterAddress && !b.stale
}

// refuses reports whether the broker runs, but does not show its state to this user.
func (b *brokerReport) refuses() bool { return isRefusal(b.err) }

// isSlow reports whether the broker has taken a request without answering in time, while the controllers hear it.
func (b *brokerReport) isSlow() bool {
	_, isUnreachable := errors.AsType[*net.OpError](b.err)
	return errors.Is(b.err, context.DeadlineExceeded) && !isUnreachable && b.replica != nil && b.replica.Alive
}

// runs reports whether the broker has shown a sign of life.
func (b *brokerReport) runs() bool { return b.err == nil || b.refuses() || b.isSlow() }

// isRefusal reports whether an error comes from a running server that does not accept this tool or
// user.
func isRefusal(err error) bool {
	return adminclient.Code(err) == code.NoPermission || cluster.Advice(err) != ""
}

// figure returns a number of the broker's status, or Unknown.
func figure(n header.Opt[int64]) int64 { return max(n.Or(Unknown), Unknown) }

const (
	// maxLargestTopics bounds ReplicaStatus.LargestTopics.
	maxLargestTopics = 5
	// A topic that is more than negligibleTopic times smaller than the largest is not among them.
	negligibleTopic = 100
)

func (b *brokerReport) largestTopics() (list []TopicSize) {
	for topic := range b.TopicBytes {
		list = append(list, TopicSize{topic, b.TopicBytes.Int(topic).V})
	}
	slices.SortFunc(list, func(a, b TopicSize) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Topic, b.Topic))
	})
	isNegligible := func(t TopicSize) bool { return t.Bytes < list[0].Bytes/negligibleTopic }
	if i := slices.IndexFunc(list, isNegligible); i >= 0 {
		list = list[:i]
	}
	return list[:min(len(list), maxLargestTopics)]
}

// status describes the broker. Both master and set may be nil.
func (b *brokerReport) status(master *brokerReport, set *body.ReplicasInfo) ReplicaStatus {
	r := ReplicaStatus{
		ID: b.ID, Addr: b.Addr, Master: b == master, BehindBytes: Unknown,
		MaxFormatLevel: b.MaxFormatLevel, UpgradeUnfinished: b.UpgradeUnfinished,
		Note: b.LostTail, Unhealthy: b.Sick, Error: errorText(b.err),
		Zone: strings.ToLower(b.Config["brokerZone"]), Retention: b.RetentionHeld,
		Version: b.Version(), Stale: b.stale, Refused: b.refuses(), LargestTopics: b.largestTopics(),
		Slow: b.isSlow(), Drained: b.drained, Pod: b.pod(),
	}
	if b.err == nil {
		r.State = b.BrokerState
	}
	r.LogEnd = figure(r.State.LogEnd)
	r.UnconfirmedBytes = figure(r.State.UnconfirmedBytes)
	if b.EscapeWaiting.Ok {
		r.Note = fmt.Sprintf("acting master, %d due messages wait", b.EscapeWaiting.V)
	} else if b.JavaCopyAgeMs.Ok {
		r.Note = fmt.Sprintf("copy of the Java master complete as of %d ms ago", b.JavaCopyAgeMs.V)
	}
	if master != nil && master.err == nil && figure(master.LogEnd) != Unknown && r.LogEnd != Unknown {
		r.BehindBytes = max(0, master.LogEnd.V-r.LogEnd)
	}
	if set != nil && b.replica != nil {
		r.ID = b.replica.BrokerID
		r.InSync = new(slices.Contains(set.InSyncReplicas, *b.replica))
	}
	return r
}

// isRemovable reports whether the group works without the replica. While there is no master, or
// the replica is in the SyncStateSet, it may hold the only copy of acknowledged messages.
func (b *brokerReport) isRemovable(master *brokerReport, set *body.ReplicasInfo) bool {
	if b.drained && !b.stale {
		return false // It is expected back.
	}
	isGone := b.err != nil && b.replica != nil && !b.replica.Alive
	hasMaster := master != nil && master.err == nil
	return isGone && hasMaster && set != nil && !slices.Contains(set.InSyncReplicas, *b.replica)
}

// isOfHosts reports whether all members are named as castor server names them.
func (q QuorumStatus) isOfHosts() bool {
	return !slices.ContainsFunc(q.Members, func(m ControllerStatus) bool {
		host, _, _ := net.SplitHostPort(m.Addr)
		return m.ID != cluster.ControllerID(host)
	})
}

// removeCommand advises on an absent replica. A lost host has also left a controller behind, but
// the host of a stale id still runs.
func removeCommand(q QuorumStatus, g *GroupStatus, r ReplicaStatus) string {
	if host, _, err := net.SplitHostPort(r.Addr); err == nil && !r.Stale && q.isOfHosts() {
		return cmdline.Build("castor host replace %s NEW_HOST", host).String()
	}
	return cmdline.Build("mqadmin cleanBrokerMetadata -a %s -c %s -bn %s -b %d",
		q.Leader, cmp.Or(g.Cluster, "CLUSTER"), g.Name, r.ID).String()
}
