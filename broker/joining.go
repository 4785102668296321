package broker

import (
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

// recordJoin adds to the history that this broker has joined its group, once it follows a master.
func (b *Broker) recordJoin(ctx context.Context) error {
	for followed := false; !followed; {
		followed = b.ha.HearsMaster() // The store records its group's format level during the next pause.
		if !clock.Sleep(ctx, clock.Real{}, joinPoll) || b.ha.Role().IsMaster {
			return nil
		}
	}
	if !b.ha.IsNewReplica() {
		return nil
	}
	id, _ := b.ha.BrokerID()
	event := adminext.Event{
		TimeMs: b.clk.NowMs(), Address: b.names.Addr(), Replica: b.names.Addr(),
		Request: replicaJoin, Action: adminext.Changed,
		Changes: []adminext.ValueChange{{Key: "replica " + strconv.FormatInt(id, 10), New: b.names.Addr()}},
	}
	subjects := []string{adminext.BrokerSubject + b.conf.Load().BrokerName}
	b.history.Write(replicaJoin, []*history.Entry{{Event: event, Subjects: subjects}}, 0)
	return nil
}
