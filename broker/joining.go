package broker

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	// replicaJoin stands in the history for the request and the caller when a replica joins.
	replicaJoin = "REPLICA_JOIN"
	joinPoll    = 500 * time.Millisecond
)

// recordJoin adds to the history that this broker has joined its group, once it follows a master. An unconfirmed
// event waits in the store until then, because the next start may no longer know that the replica is new.
func (b *Broker) recordJoin(ctx context.Context) error {
	if !b.ha.AwaitJoin(ctx) {
		return nil
	}
	id := cmp.Or(b.ha.ReplicaID(), b.conf.Load().BrokerId)
	event := adminext.Event{
		TimeMs: b.clk.NowMs(), Address: b.names.Addr(), Replica: b.names.Addr(),
		Request: replicaJoin, Action: adminext.Changed,
		Changes: []adminext.ValueChange{{Key: "replica " + strconv.FormatInt(id, 10), New: b.names.Addr()}},
	}
	subjects := []string{adminext.BrokerSubject + b.conf.Load().BrokerName}
	entries := []*history.Entry{{Event: event, Subjects: subjects}}
	event.Action = adminext.Unconfirmed
	intent := b.history.IntendHere(replicaJoin, []*history.Entry{{Event: event, Subjects: subjects}})
	for !b.ha.HearsMaster() {
		if b.ha.Role().IsMaster { // It founds the group.
			entries = nil
			break
		}
		if !clock.Sleep(ctx, clock.Real{}, joinPoll) {
			return nil
		}
	}
	b.history.Finish(intent, entries, 0)
	return nil
}
