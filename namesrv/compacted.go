package namesrv

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// Clients spread keys over the writable queues of a route. If a group's queues dropped out of it, the
// keys of a compacted topic would move, and their old values would stay for good. So such a topic has
// writable queues only while all its groups take sends.

// compactedSuffix follows kvConfigPath in the name of the file that keeps keyHolders over a restart.
const compactedSuffix = ".compacted"

// keyHolder is a group that has registered writable queues of a compacted topic.
type keyHolder struct {
	Topic   string `json:"topic"`
	Group   string `json:"group"`
	Cluster string `json:"cluster"`
	Paused  bool   `json:"paused"` // See routeext.PausedAttribute.
}

// keyHolders is by topic and group. A group stays when its brokers leave.
type keyHolders map[string]map[string]keyHolder

func (k keyHolders) put(h keyHolder) {
	if k[h.Topic] == nil {
		k[h.Topic] = map[string]keyHolder{}
	}
	k[h.Topic][h.Group] = h
}

// shared lists the holders of the topics that have several.
func (k keyHolders) shared() (list []keyHolder) {
	for _, groups := range k {
		if len(groups) > 1 {
			list = slices.AppendSeq(list, maps.Values(groups))
		}
	}
	slices.SortFunc(list, func(a, b keyHolder) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group))
	})
	return list
}

// register takes note of the compacted topics of a registration. Any replica can add its group as
// a holder, but only the master can remove it.
func (k keyHolders) register(r *Registration, fx *Effects) {
	for name, c := range r.Topics {
		h := keyHolder{name, r.Name, r.Cluster, c.Attributes[routeext.PausedAttribute] != ""}
		writableOrPaused := c.Perm&rocketmq.PermWrite != 0 || h.Paused
		holdsKeys := rocketmq.IsCompacted(c.Attributes) && writableOrPaused && c.WriteQueueNums > 0
		if !holdsKeys {
			if r.ID == masterID {
				k.remove(name, r.Name, fx)
			}
		} else if k[name][r.Name] != h {
			k.put(h)
			fx.Brokers = true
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
	delete(k[topic], group)
	if len(k[topic]) == 0 {
		delete(k, topic)
	}
	fx.Brokers = true
}

// deleteTopic forgets a topic in one cluster, or in all if cluster is empty.
func (k keyHolders) deleteTopic(topic, cluster string, fx *Effects) {
	for group, own := range k[topic] {
		if cluster == "" || own.Cluster == cluster {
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
		for name, h := range groups {
			if g := t.groups[name]; g != nil && !h.Paused && !g.view.ReadOnly && g.view.routeAddrs[masterID] != "" {
				writable++
			}
		}
		if writable > 0 && writable < len(groups) {
			all[topic] = ""
		}
	}
	return all
}

// restoreKeyHolders loads the file. It is called before any broker can register.
func (s *Server) restoreKeyHolders() {
	const warning = "cannot read the list of compacted topics; " +
		"their keys may move to other queues until all their broker groups have registered"
	if s.roster.load(compactedSuffix, &s.storedHolders, warning) {
		for _, h := range s.storedHolders {
			s.table.keyHolders.put(h)
		}
	}
}

// storeKeyHolders keeps the file up to date until ctx ends. The next change of brokers repeats a failed write.
func (s *Server) storeKeyHolders(ctx context.Context) error {
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-s.brokersChanged:
		}
		s.mu.Lock()
		list := s.table.keyHolders.shared()
		s.mu.Unlock()
		err := storeList(s.roster, compactedSuffix, list, &s.storedHolders)
		if err != nil && !failing {
			s.log.Warn("cannot store the list of compacted topics; "+
				"after a restart, their keys may move to other queues", zap.Error(err))
		}
		failing = err != nil
	}
}
