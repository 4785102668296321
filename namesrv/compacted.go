package namesrv

import (
	"maps"

	"github.com/castor-mq/castor/internal/rocketmq"
)

// Clients spread keys over the writable queues of a route. If a group's queues dropped out of it, the
// keys of a compacted topic would move, and their old values would stay for good. So such a topic has
// writable queues only while all its groups take sends.

// keyHolders holds, for each compacted topic, the cluster of each group that has registered writable
// queues of it. A group stays when its brokers leave.
type keyHolders map[string]map[string]string

// register takes note of the topics of a registration. Only a master ends its group's part in one.
func (k keyHolders) register(r *Registration, fx *Effects) {
	for name, c := range r.Topics {
		if !rocketmq.IsCompacted(c.Attributes) || c.Perm&rocketmq.PermWrite == 0 || c.WriteQueueNums <= 0 {
			if r.ID == masterID {
				k.remove(name, r.Name, fx)
			}
		} else if _, known := k[name][r.Name]; !known {
			if k[name] == nil {
				k[name] = map[string]string{}
			}
			k[name][r.Name], fx.Brokers = r.Cluster, true
		}
	}
	for name := range k {
		if _, has := r.Topics[name]; !has && r.Full && r.ID == masterID {
			k.remove(name, r.Name, fx)
		}
	}
}

func (k keyHolders) remove(topic, group string, fx *Effects) {
	if _, known := k[topic][group]; !known {
		return
	}
	if delete(k[topic], group); len(k[topic]) == 0 {
		delete(k, topic)
	}
	fx.Brokers = true
}

// deleteTopic forgets a topic in one cluster, or in all if cluster is empty.
func (k keyHolders) deleteTopic(topic, cluster string, fx *Effects) {
	for group, own := range k[topic] {
		if cluster == "" || own == cluster {
			k.remove(topic, group, fx)
		}
	}
}

// forgetAbsent lets compacted topics take sends without a group that is gone for good.
func (t *RouteTable) forgetAbsent(group string) (fx Effects) {
	for topic := range t.keyHolders {
		if t.groups[group] == nil {
			t.keyHolders.remove(topic, group, &fx)
		}
	}
	return fx
}

// withIncomplete returns the held topics together with the compacted ones that lack a group.
func (t *RouteTable) withIncomplete(held map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, held)
	for topic, groups := range t.keyHolders {
		writable := 0
		for name := range groups {
			if g := t.groups[name]; g != nil && !g.view.ReadOnly && g.view.routeAddrs[masterID] != "" {
				writable++
			}
		}
		if writable > 0 && writable < len(groups) {
			all[topic] = ""
		}
	}
	return all
}
