package broker

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/grouptime"
	"github.com/castor-mq/castor/internal/base/clock"
)

// guardClock gives the services the time of the broker group in place of the machine's. A clock that is
// guarded already stands for that time, as in the tests of how services bear its steps.
func (b *Broker) guardClock(machine clock.Clock) {
	b.groupClock = grouptime.NewClock(machine)
	b.clk = b.groupClock
	if guarded, ok := machine.(clock.Guarded); ok {
		b.clk = guarded
	}
}

// watchTime makes the broker's clock go on from what the store knows. It precedes the first append.
func (b *Broker) watchTime() {
	b.time = grouptime.NewWatch(grouptime.Deps{
		Clock: b.groupClock, Log: b.log, FS: b.fs, Path: b.store.Dir(grouptime.FileName),
		Keep:  func() time.Duration { return time.Duration(b.conf.Load().FileReservedTime) * time.Hour },
		Peers: lateReplication{b}.OtherClocks, Ask: grouptime.AskWith(b.client),
	}, b.store.Log.LastStoreTime())
}
