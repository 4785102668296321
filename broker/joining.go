package broker

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	// replicaJoin stands in the history for the request and the caller when a replica joins.
	replicaJoin = "REPLICA_JOIN"
	joinPoll    = 500 * time.Millisecond
)

// join is the event of a new replica on its way into the history.
type join struct {
	once sync.Once
	// begun is sent when the fields below are set.
	begun   lifecycle.Signal
	intent  *history.Intent
	entries []*history.Entry
}

// beginJoin stores an unconfirmed join, because the next start may no longer know that the replica is new.
func (b *Broker) beginJoin(id int64) {
	b.join.once.Do(func() {
		event := adminext.Event{
			TimeMs: b.clk.NowMs(), Address: b.names.Addr(), Replica: b.names.Addr(),
			Request: replicaJoin, Action: adminext.Changed,
			Changes: []adminext.ValueChange{{Key: "replica " + strconv.FormatInt(id, 10), New: b.names.Addr()}},
		}
		subjects := []string{adminext.BrokerSubject + b.conf.Load().BrokerName}
		b.join.entries = []*history.Entry{{Event: event, Subjects: subjects}}
		event.Action = adminext.Unconfirmed
		b.join.intent = b.history.IntendAgain(replicaJoin, []*history.Entry{{Event: event, Subjects: subjects}})
		b.join.begun.Send()
	})
}

// finishJoin confirms a join once this broker follows a master.
func (b *Broker) finishJoin(ctx context.Context) error {
	if !b.join.begun.Wait(ctx) {
		return nil
	}
	entries := b.join.entries
	for !b.ha.HearsMaster() {
		if b.ha.Role().IsMaster { // It founds the group.
			entries = nil
			break
		}
		if !clock.Sleep(ctx, clock.Real{}, joinPoll) {
			return nil
		}
	}
	b.history.Finish(b.join.intent, entries, 0)
	return nil
}
