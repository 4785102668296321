package adminext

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
	// Conflicts describes the definitions that this group has not applied, and why.
	Conflicts []string `json:"conflicts,omitempty"`
}

// Peer is another broker group of the cluster.
type Peer struct {
	Name string `json:"name"`
	// Member is set if the group has reconciled before and has not left the cluster. A member takes
	// over the definitions that it has missed before it serves again.
	Member bool `json:"member"`
	// Problem is the reason why the last exchange with the group failed, or empty if it succeeded.
	Problem string `json:"problem,omitempty"`
}
