package conf

import (
	"errors"
	"fmt"
)

// MasterSlave are the keys of groups whose roles are fixed by brokerRole.
type MasterSlave struct {
	// Brokers in the broker group. Above 1, a master opens haListenPort without waiting for a slave
	// to ask.
	TotalReplicas int32 `conf:"totalReplicas" default:"1" min:"0" apply:"restart" scope:"process"`
	// Let a SYNC_MASTER wait for fewer than inSyncReplicas copies while slaves are missing, down to
	// minInSyncReplicas.
	EnableAutoInSyncReplicas bool `conf:"enableAutoInSyncReplicas" default:"false" apply:"hot" scope:"group"`
	// A slave that is this far behind is not in sync.
	HaMaxGapNotInSync int32 `conf:"haMaxGapNotInSync" default:"268435456" min:"1" unit:"B" apply:"hot" scope:"group"`
	// The master's replication port, as host:port. Empty: a slave asks the master for it.
	HaMasterAddress string `conf:"haMasterAddress" apply:"restart" scope:"process"`
	// Time between two requests to the name servers for the brokers of the broker group.
	SyncBrokerMemberGroupPeriod int32 `conf:"syncBrokerMemberGroupPeriod" default:"1000" min:"1" unit:"ms" apply:"hot" scope:"process"`
	// While the master is away, let the slave with the lowest id serve order locks, POP and due
	// messages. The name servers need supportActingMaster. It has no effect in controller mode.
	EnableSlaveActingMaster bool `conf:"enableSlaveActingMaster" default:"false" apply:"restart" scope:"group"`
	// Let that slave send due messages to other broker groups. Otherwise they wait for the master.
	EnableRemoteEscape bool `conf:"enableRemoteEscape" default:"false" apply:"hot" scope:"group"`
	// Let a master serve before it has taken over that slave's progress, which repeats messages.
	SkipPreOnline bool `conf:"skipPreOnline" default:"false" apply:"restart" scope:"process"`
	// After a power loss, the longest time that a master waits for its slaves, from which it fetches
	// the records that it has lost. With 0 it asks them once.
	SlaveTailWaitMillis int64 `conf:"slaveTailWaitMillis" default:"30000" min:"0" unit:"ms" apply:"restart" scope:"process"`
	// Direct consumers to the broker that their consumer group names: whichBrokerWhenConsumeSlowly
	// if they are far behind, and otherwise brokerId.
	SlaveReadEnable bool `conf:"slaveReadEnable" default:"false" apply:"hot" scope:"group" harm:"none"`
	// A consumer is far behind if the log after its position exceeds this part of the memory.
	AccessMessageInMemoryMaxRatio int32 `conf:"accessMessageInMemoryMaxRatio" default:"40" min:"0" unit:"%" apply:"hot" scope:"process"`
}

// FixedRoles reports whether brokerRole, and not an election, decides the role of the broker.
func (b *Broker) FixedRoles() bool { return !b.EnableControllerMode }

// IsSlave reports whether the broker is a slave by configuration.
func (b *Broker) IsSlave() bool { return b.FixedRoles() && b.BrokerRole == "SLAVE" }

// checkFixedRoles rejects contradictory keys.
func (b *Broker) checkFixedRoles() error {
	syncMaster := b.FixedRoles() && b.BrokerRole == "SYNC_MASTER"
	switch {
	case b.IsSlave() && b.BrokerId <= 0:
		return fmt.Errorf("brokerRole=SLAVE contradicts brokerId=%d: a slave's id is above 0", b.BrokerId)
	case b.IsSlave() && b.HaMasterAddress != "":
		if addrs, err := Addrs(b.HaMasterAddress); err != nil || len(addrs) != 1 {
			return errors.New("haMasterAddress: want host:port")
		}
	case syncMaster && b.InSyncReplicas > 0 && b.MinInSyncReplicas > b.InSyncReplicas:
		return fmt.Errorf("minInSyncReplicas=%d contradicts inSyncReplicas=%d, which must be at least as large",
			b.MinInSyncReplicas, b.InSyncReplicas)
	case syncMaster && b.TotalReplicas > 1 && b.InSyncReplicas > b.TotalReplicas:
		return fmt.Errorf("inSyncReplicas=%d contradicts totalReplicas=%d, which must be at least as large",
			b.InSyncReplicas, b.TotalReplicas)
	}
	return nil
}
