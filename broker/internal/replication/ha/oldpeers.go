package ha

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
)

// oldPeerTimeout bounds each question of RefuseOldReplicas. A stopped cluster answers none.
const oldPeerTimeout = 2 * time.Second

// RefuseOldReplicas returns an error that wraps format.ErrOldPeer if a replica of the broker's group
// serves below format.Oldest. A start asks before it raises an older store, which the release of those
// replicas could not open again.
func RefuseOldReplicas(ctx context.Context, t cluster.Transport, keys *conf.Broker) error {
	c := cluster.Via(t, oldPeerTimeout, cluster.SplitAddrs(keys.NamesrvAddr)...)
	members, _ := c.Members(ctx, keys.BrokerClusterName, keys.BrokerName) // The handshakes refuse the others.
	addrs := slices.Sorted(maps.Values(members))
	refusals := make([]error, len(addrs))
	cluster.Parallel(addrs, func(i int, addr string) {
		status, _ := c.BrokerStatus(ctx, addr) // One that does not answer is not known to be Castor.
		refusals[i] = status.CheckLevel("the replica " + addr)
	})
	return cmp.Or(refusals...)
}
