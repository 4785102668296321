// Package routeext defines Castor's extensions of REGISTER_BROKER, which brokers write and name
// servers read. Java's name server ignores them. It also has the routes that keep producers from their queues.
package routeext

import (
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq"
)

// Ext fields of the request.
const (
	// FullTable marks a complete topic table: topics that it omits have been deleted.
	FullTable = "fullTable"
	// Page marks one of several requests that carry a table together, as in "2/5". The name server
	// applies them with the last one. One that does not know the field applies each at once.
	Page = "page"
	// FullPages takes the place of FullTable in pages, which a name server must not take for whole tables.
	FullPages = "fullPages"
	// Renewal marks a broker that has registered at this address before. A name server that does
	// not know the broker has therefore restarted.
	Renewal = "renewal"
	// ReplicaID is the id that the controllers assigned. Such a broker forwards requests to its
	// master, so clients can use it in the master's place.
	ReplicaID = "replicaId"
	// GroupID is the id of the group whose log the broker's store holds.
	GroupID = "groupId"
	// RefusedFor is the id of the group that owns the broker name. A refusal states it, and the
	// broker repeats it to that name server until it is accepted.
	RefusedFor = "refusedFor"
	// AssignedName and AssignedAddr are the fields of ASSIGN_BROKER_NAME.
	AssignedName = "brokerName"
	AssignedAddr = "brokerAddr"
	// GroupAddress is the address that routes show as id 0.
	GroupAddress = "groupAddress"
	// Standby marks the replica that should serve the standby name.
	Standby = "standby"
)

// Staged is an ext field of the response to a page that the name server keeps until the last one comes.
const Staged = "staged"

// Supported is an ext field of the response to a request with ReplicaID or GroupAddress. It tells
// the broker that the name server reads all of these extensions.
const Supported = "routeExtensions"

const (
	// StandbyAttribute marks a registered topic that has a queue under the standby name.
	StandbyAttribute = "castor.standby"
	// StandbySuffix turns a broker name into its standby name.
	StandbySuffix = ".standby"
)

// PausedAttribute marks a registered compacted topic that only brokerPermission keeps from taking sends.
// Its keys still belong to the group.
const PausedAttribute = "castor.paused"

// HoldNamespace is a key-value namespace of the name server. While it has a key for a topic, the
// topic's route has no writable queue. The value is the `castor group` command that holds the sends.
const HoldNamespace = "CASTOR_HELD_TOPICS"

// Key-value namespaces of `castor group retire`, whose keys are broker names.
const (
	// LeavingNamespace has the groups whose brokers are being stopped.
	LeavingNamespace = "CASTOR_LEAVING_BROKERS"
	// RetiredNamespace has the cluster of each retired group, until a broker of that name registers.
	RetiredNamespace = "CASTOR_RETIRED_BROKERS"
	// HandedTimersNamespace has the time, in Unix milliseconds, by which all timers of a retired group
	// are due. It outlasts the registration of a new group, which gets the recalls of those timers.
	HandedTimersNamespace = "CASTOR_HANDED_TIMERS"
)

// StandbyQueues returns a topic's permission and queue counts under the standby name, given its
// permission and write queues under the group's own name.
func StandbyQueues(topic string, ownPerm, ownWriteQueues int32) (perm, readQueues, writeQueues int32) {
	switch {
	case ownPerm&rocketmq.PermWrite == 0 || ownWriteQueues <= 0:
		return 0, 0, 0
	case topic == rocketmq.AutoCreateTopic:
		// Producers take a new topic's write queues from the read count. It must match the route
		// that they get once the topic exists. Consumers skip the queue, which is not readable.
		return rocketmq.PermWrite, 1, 1
	}
	return rocketmq.PermWrite, 0, 1
}

// DepartedNamespace shows the cluster of each broker name of which a broker has left. Deleting a
// key makes the name server forget those brokers.
const DepartedNamespace = "CASTOR_DEPARTED_BROKERS"

// OwnerField in GET_BROKER_CLUSTER_INFO asks for a field of the same name. Its value is a broker
// name, and that of the answer lists as JSON the addresses at which the owner of that name has had
// brokers.
const OwnerField = "castorOwnerOf"

// IncompleteField marks the routes, topic lists and cluster info of a name server that has restarted, until the
// master of each broker group of its last run has registered, or a minute has passed. Another may know more.
const IncompleteField = "castorIncomplete"

// HealthField in GET_BROKER_CLUSTER_INFO asks for a field of the same name, which holds a Health.
const HealthField = "castorHealth"

// Health is a name server's report for `castor status`.
type Health struct {
	ID       string      `json:"id,omitempty"` // See NameServer.
	Version  string      `json:"version"`
	NotReady string      `json:"notReady,omitempty"` // The reason that /readyz gives.
	Departed []Departure `json:"departed,omitempty"`
	// FullFolder names the folder of the name server's files while its disk has no room even for small ones.
	FullFolder string `json:"fullFolder,omitempty"`
	// UnknownKeys is as in conf.Leftovers.
	UnknownKeys string  `json:"unknownKeys,omitempty"`
	Pod         pod.Pod `json:"pod,omitzero"`

	Conflicts identity.Conflicts `json:"conflicts,omitempty"`
}

// Departure is a broker that has left within the last day, and whose place no other has taken.
type Departure struct {
	Cluster string `json:"cluster"`
	Name    string `json:"name"`
	ID      int64  `json:"id"`
	Addr    string `json:"addr,omitempty"` // Empty at a named listener.
}
