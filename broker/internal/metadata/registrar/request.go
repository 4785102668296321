package registrar

import (
	"maps"
	"strconv"

	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

// request is a REGISTER_BROKER. Package routeext describes the fields that Java's header lacks.
type request struct {
	header.RegisterBrokerRequest
	complete, renewal, standby bool
	replicaID                  int64
	groupID, refusedFor        uint64
	groupAddr                  string

	namedAddrs, namedGroupAddrs string

	page, pages int // Both are 0 unless the table takes several requests.

	follows, deleted string // See routeext.FollowsVersion.

	topics   map[string]body.TopicConfig
	mappings map[string]body.TopicQueueMappingInfo
	version  body.DataVersion
}

// newRequest builds the registration of the topics that read returns. It reads the version first,
// so a concurrent change yields a version that is too old, never one that is too new.
func (r *Registrar) newRequest(role Role, read func() []*body.TopicConfig) *request {
	c := r.opts.Config()
	standbyRoute := c.StandbyRoute && role.ReplicaID != 0
	req := &request{
		RegisterBrokerRequest: header.RegisterBrokerRequest{
			ClusterName: c.BrokerClusterName, BrokerName: c.BrokerName, BrokerID: role.ID,
			BrokerAddr: r.Addr(), HAServerAddr: r.opts.HAAddr(), Compressed: c.CompressedRegister,
			HeartbeatTimeoutMillis: header.Some(c.BrokerNotActiveTimeoutMillis), ZoneName: c.BrokerZone,
		},
		replicaID: role.ReplicaID, groupID: role.GroupID, groupAddr: c.GroupAddress,
		namedAddrs: c.NamedAddresses, namedGroupAddrs: c.NamedGroupAddresses,
		standby: role.IsStandby(),
		topics:  map[string]body.TopicConfig{}, version: r.opts.TopicsVersion(),
		mappings: map[string]body.TopicQueueMappingInfo{},
	}
	if role.WithoutTopics {
		req.version = body.DataVersion{} // A name server takes no replica's topics of this version.
		return req
	}
	// With either value of this field, a name server that knows no master takes a slave's topics.
	hasActingMasters := c.FixedRoles() && c.EnableSlaveActingMaster
	if c.IsSlave() || hasActingMasters {
		req.EnableActingMaster = header.Some(c.EnableSlaveActingMaster)
	}
	// Name servers keep the master with the highest state version.
	req.version.StateVersion = max(req.version.StateVersion, int64(role.Epoch))
	// Java's name server skips the topics of a version that it knows, so each brokerPermission gets
	// a version of its own. Odd increments are left to the standby name.
	permission := c.BrokerPermission &^ role.Withheld
	req.version.Timestamp += 2 * int64(permission^rocketmq.PermReadWrite)
	for _, stored := range read() {
		if stored.TopicName == rocketmq.AutoCreateTopic && !c.AutoCreateTopicEnable {
			continue
		}
		t := *stored
		t.Perm &= permission | rocketmq.PermInherit
		if detail := r.queueMapping(t.TopicName); detail != nil {
			req.mappings[t.TopicName] = mappingInfo(detail)
		} else if standbyRoute && r.hasStandbyQueue(stored) {
			t.Attributes = map[string]string{routeext.StandbyAttribute: "true"}
			maps.Copy(t.Attributes, stored.Attributes)
		}
		if (stored.Perm&^t.Perm&^role.Withheld)&rocketmq.PermWrite != 0 && rocketmq.IsCompacted(t.Attributes) {
			t.Attributes = maps.Clone(t.Attributes)
			t.Attributes[routeext.PausedAttribute] = "true"
		}
		req.topics[t.TopicName] = t
	}
	return req
}

func (r *Registrar) queueMapping(topic string) *body.TopicQueueMappingDetail {
	if r.opts.QueueMapping == nil {
		return nil
	}
	return r.opts.QueueMapping(topic)
}

// mappingInfo returns what routes say about a static topic: the queues that end on this group.
func mappingInfo(detail *body.TopicQueueMappingDetail) body.TopicQueueMappingInfo {
	info := detail.TopicQueueMappingInfo
	info.CurrIDMap = map[int32]int32{}
	for id, items := range detail.HostedQueues {
		if n := len(items); n > 0 && items[n-1].BrokerName == detail.BrokerName {
			info.CurrIDMap[id] = items[n-1].QueueID
		}
	}
	return info
}

// AppendFields implements header.Appender.
func (q *request) AppendFields(w *header.Writer) {
	q.RegisterBrokerRequest.AppendFields(w)
	full := routeext.FullTable
	if q.pages > 0 {
		full = routeext.FullPages
		w.String(routeext.Page, strconv.Itoa(q.page)+"/"+strconv.Itoa(q.pages))
	}
	if q.complete {
		w.Bool(full, true)
	}
	if q.follows != "" {
		w.String(routeext.FollowsVersion, q.follows)
	}
	if q.deleted != "" {
		w.String(routeext.DeletedTopics, q.deleted)
	}
	if q.renewal {
		w.Bool(routeext.Renewal, true)
	}
	if q.standby {
		w.Bool(routeext.Standby, true)
	}
	if q.replicaID != 0 {
		w.String(routeext.ReplicaID, strconv.FormatInt(q.replicaID, 10))
	}
	if q.groupID != 0 {
		w.String(routeext.GroupID, strconv.FormatUint(q.groupID, 10))
	}
	if q.refusedFor != 0 {
		w.String(routeext.RefusedFor, strconv.FormatUint(q.refusedFor, 10))
	}
	if q.groupAddr != "" {
		w.String(routeext.GroupAddress, q.groupAddr)
	}
	if q.namedAddrs != "" {
		w.String(routeext.NamedAddresses, q.namedAddrs)
	}
	if q.namedGroupAddrs != "" {
		w.String(routeext.NamedGroupAddresses, q.namedGroupAddrs)
	}
}

func (q *request) claimant() record.Claimant {
	return record.Claimant{Name: q.BrokerName, Group: q.groupID}
}

func (q *request) body() []byte {
	var b body.RegisterBrokerBody
	b.TopicConfigSerializeWrapper.TopicConfigTable = q.topics
	b.TopicConfigSerializeWrapper.TopicQueueMappingInfoMap = q.mappings
	b.TopicConfigSerializeWrapper.DataVersion = q.version
	return b.Encode(q.Compressed)
}
