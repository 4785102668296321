package namesrv

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Producers hash ordering keys over the queues of all broker names that have an id 0. This file
// keeps that list the same for as long as any replica of a Castor group is registered.

// replicaInfo holds the fields of a registration that package routeext describes.
type replicaInfo struct {
	id        int64  // 0 for a broker that does not forward to its master.
	groupID   uint64 // 0 if it is unknown.
	groupAddr string
	standby   bool

	refusedFor uint64 // See identity.Claim.
}

func readReplicaInfo(r *remoting.Request) (replicaInfo, error) {
	var info replicaInfo
	if text, ok := r.Ext(routeext.ReplicaID); ok {
		var err error
		info.id, err = strconv.ParseInt(text, 10, 64)
		if err != nil || info.id <= 0 {
			return info, code.New(code.InvalidParameter, "field %s is not a positive number", routeext.ReplicaID)
		}
	}
	var err error
	info.groupID, err = readHistoryID(r, routeext.GroupID)
	if err != nil {
		return info, err
	}
	info.refusedFor, err = readHistoryID(r, routeext.RefusedFor)
	if err != nil {
		return info, err
	}
	if text, ok := r.Ext(routeext.GroupAddress); ok {
		if err := checkName(routeext.GroupAddress, text); err != nil {
			return info, err
		}
		addrs, err := conf.Addrs(strings.Clone(text))
		if err != nil || len(addrs) != 1 {
			return info, code.New(code.InvalidParameter, "field %s is not host:port", routeext.GroupAddress)
		}
		info.groupAddr = addrs[0]
	}
	_, info.standby = r.Ext(routeext.Standby)
	return info, nil
}

// readHistoryID returns identity.Unknown if the request lacks the field.
func readHistoryID(r *remoting.Request, field string) (uint64, error) {
	text, ok := r.Ext(field)
	if !ok {
		return identity.Unknown, nil
	}
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, code.New(code.InvalidParameter, "field %s is not a number", field)
	}
	return id, nil
}

// takesTopicsOfReplica reports whether a replica's topics are the newest available. That happens
// when the name server has started while the group has no master.
func (g *group) takesTopicsOfReplica(r *Registration) bool {
	return r.replica.id != 0 && g.members[masterID] == nil && r.Version.Counter > g.topicsVersion
}

// routeAddrs returns the addresses that routes show, given the registered ones. Id 0 is the group
// address if there is one, else the master, else a replica that forwards to the next master.
func (g *group) routeAddrs(registered map[int64]string) map[int64]string {
	entry := g.firstMember(func(m *member) bool { return m.id == masterID || m.replica.id != 0 })
	if entry == nil {
		return registered
	}
	addrs := maps.Clone(registered)
	addrs[masterID] = cmp.Or(entry.replica.groupAddr, entry.at.addr)
	if entry.replica.groupAddr != "" && entry.replica.id != 0 {
		// Consumers send heartbeats to every address. The master needs them even when the group
		// address leads to another replica.
		addrs[entry.replica.id] = entry.at.addr
	}
	return addrs
}

// standbyAddr returns the address of the standby name: the designated replica, else any other
// replica, else the master.
func (g *group) standbyAddr() string {
	return cmp.Or(
		g.firstMember(func(m *member) bool { return m.id != masterID && m.replica.standby }),
		g.firstMember(func(m *member) bool { return m.id != masterID }),
		g.members[masterID],
	).at.addr
}

// firstMember returns the matching member with the lowest id, or nil.
func (g *group) firstMember(match func(*member) bool) *member {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		if match(g.members[id]) {
			return g.members[id]
		}
	}
	return nil
}

// setStandby records whether an existing topic has a queue under a broker's standby name.
func (t *RouteTable) setStandby(topic, broker string, enabled bool, fx *Effects) {
	old := t.topics[topic]
	if slices.Contains(old.standbys, broker) == enabled {
		return
	}
	standbys := slices.DeleteFunc(slices.Clone(old.standbys), func(name string) bool { return name == broker })
	if enabled {
		standbys = append(standbys, broker)
	}
	t.topics[topic] = &Topic{Queues: old.Queues, Mappings: old.Mappings, standbys: standbys}
	fx.Topics = append(fx.Topics, topic)
}

// derivesStandby reports whether broker is a standby name that the route derives. A replica of an
// earlier release may register the same name during an upgrade.
func (t *Topic) derivesStandby(broker string) bool {
	base, ok := strings.CutSuffix(broker, standbySuffix)
	return ok && slices.Contains(t.standbys, base)
}

// appendStandby adds the standby name of b, whose queues are own, to the route of a topic.
func appendStandby(r *body.TopicRouteData, topic string, b *Broker, own body.QueueData) {
	q := body.QueueData{BrokerName: own.BrokerName + standbySuffix, TopicSysFlag: own.TopicSysFlag}
	q.Perm, q.ReadQueueNums, q.WriteQueueNums = routeext.StandbyQueues(topic, own.Perm, own.WriteQueueNums)
	data := b.BrokerData
	data.BrokerName = q.BrokerName
	data.BrokerAddrs = map[int64]string{masterID: b.standbyAddr}
	r.QueueDatas = append(r.QueueDatas, q)
	r.BrokerDatas = append(r.BrokerDatas, data)
}
