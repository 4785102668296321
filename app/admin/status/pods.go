package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/remoting/body"
)

// podTable has the pods of servers, by the subjects of their alerts, and also by a group's name
// and a replica's id. It is empty outside Kubernetes.
type podTable map[string]pod.Pod

func (s *survey) podTable() podTable {
	pods := podTable{}
	add := func(subject string, p pod.Pod) {
		// Running servers come first, because a new pod may have the address of a lost one.
		if p.Name != "" {
			pods[subject] = cmp.Or(pods[subject], p)
		}
	}
	for _, t := range s.routes {
		add(t.addr, t.health.Pod)
	}
	for _, c := range s.controllers {
		add(c.Addr, c.Health.Pod)
	}
	for _, b := range s.brokers {
		add(b.Addr, b.pod())
		if b.replica != nil {
			add(fmt.Sprint(b.Name, " ", b.replica.BrokerID), b.pod())
		}
	}
	for _, p := range s.proxies {
		add("proxy "+p.Name, p.Pod)
		if p.Answers {
			add(p.Addr, p.Pod)
		}
	}
	return pods
}

// nameReplicas adds the pods to a list of a group's ids. It leaves any other text as it is.
func (pods podTable) nameReplicas(group, ids string) string {
	list := strings.Split(ids, ", ")
	for i, id := range list {
		list[i] = pods[group+" "+id].After(id)
	}
	return strings.Join(list, ", ")
}

// pod returns what the broker says, or else what it has last told the controllers.
func (b *brokerReport) pod() pod.Pod { return cmp.Or(b.Pod, b.recordedPod) }

// hostName returns the node of a pod, and the host of any other server.
func hostName(addr string, p pod.Pod) string { return cmp.Or(p.Node, adminclient.HostOf(addr)) }

// successor returns the live replica that has the pod of a dead one, or 0.
func (q *quorumReport) successor(group string, r body.ReplicaIdentity) int64 {
	pods := q.pods[group]
	for _, other := range slices.Concat(q.groups[group].InSyncReplicas, q.groups[group].NotInSyncReplicas) {
		if !r.Alive && other.Alive && pods[other.BrokerID].Is(pods[r.BrokerID]) {
			return other.BrokerID
		}
	}
	return 0
}
