package adminext

import (
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
)

// SharesTopic reports whether broker groups share the definition of a topic with this name.
func SharesTopic(name string) bool {
	return name != "" && !rocketmq.TopicIs(name, rocketmq.Protected) && !rocketmq.IsLMQ(name)
}

// SharesGroup reports whether broker groups share the definition of a consumer group with this name.
func SharesGroup(name string) bool {
	return name != "" && !rocketmq.IsSystemGroup(name) && !rocketmq.IsLMQGroup(name) &&
		!strings.HasPrefix(name, MirrorStatePrefix)
}

// ScopeField is an ext field of the requests that delete topics and consumer groups. With the value
// ClusterScope, the data goes on every broker group, also on one that is down. Without it, a request
// removes only the queues or offsets of the broker group that receives it, as on Apache RocketMQ.
const (
	ScopeField   = "castorScope"
	ClusterScope = "cluster"
)

// Reconciliation is the response to GET_RECONCILIATION. It tells how far the definitions of a broker
// group agree with those of the others.
type Reconciliation struct {
	// Off is the reason why this group shares no definitions, or empty if it does.
	Off string `json:"off,omitempty"`
	// Peers lists the other broker groups, sorted by name.
	Peers []Peer `json:"peers"`
	// Foreign lists those of them that have the history of another cluster.
	Foreign []string `json:"foreign,omitempty"`
	// Conflicts describes the definitions that this group has not applied, and why.
	Conflicts []string `json:"conflicts,omitempty"`
}

// Peer is another broker group of the cluster.
type Peer struct {
	Name string `json:"name"`
	// Member is set if the group has reconciled before and has not left the cluster.
	Member bool `json:"member"`
	// Sure is set if the group takes over a definition that is written here before it serves again. That
	// needs a member that accepts this group, and whose own changes this group has seen.
	Sure bool `json:"sure"`
	// Problem is the reason why the last exchange with the group failed, or empty if it succeeded.
	Problem string `json:"problem,omitempty"`
}
