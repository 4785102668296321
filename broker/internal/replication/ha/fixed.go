package ha

import (
	"context"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
)

// queryTimeout bounds a short request to a name server or to another broker of the group.
const queryTimeout = time.Second

// fixedNodeConfig returns the replication settings that Master and Slave share.
func (l *roles) fixedNodeConfig() replica.Config {
	cfg, id := l.baseNodeConfig(), l.cfg.Conf().BrokerId
	cfg.ID = func() int64 { return id }
	return cfg
}

// baseNodeConfig returns the replication settings that all modes share.
func (l *roles) baseNodeConfig() replica.Config {
	keys := l.cfg.Conf()
	cfg := replica.Config{
		Cluster: keys.BrokerClusterName, Group: keys.BrokerName,
		EpochFile: keys.StorePathEpochFile, Learner: keys.AsyncLearner, SyncFromLastFile: keys.SyncFromLastFile,
		SyncFlush: func() bool { return l.cfg.Conf().FlushDiskType == "SYNC_FLUSH" },
		GiveWay:   remoting.LowerPriority,
		HAAddr:    l.fetchHAAddr,
		MaxRate: func() int64 {
			if keys := l.cfg.Conf(); keys.HaFlowControlEnable {
				return keys.MaxHaTransferByteInSecond
			}
			return 0
		},
	}
	cfg.CatchUpBudget = func() int64 { return l.cfg.Conf().HaCatchUpBytesPerSecond }
	cfg.SendTimes = l.cfg.SendTimes
	cfg.HasWaitingReaders = l.cfg.HasWaitingReaders
	l.secure(&cfg)
	if keys.EnableJavaReplication {
		cfg.InspectJava = l.java.Inspect
		cfg.AcceptJava = keys.FixedRoles()
	}
	return cfg
}

// members returns the addresses, by broker id, that any name server lists for the group. It fails
// if no name server answers.
func (l *roles) members(ctx context.Context) (map[int64]string, error) {
	keys := l.cfg.Conf()
	return l.nameServers().Members(ctx, keys.BrokerClusterName, keys.BrokerName)
}

func (l *roles) nameServers() *cluster.Client {
	return cluster.Via(l.cfg.Client, queryTimeout, cluster.SplitAddrs(l.cfg.Conf().NamesrvAddr)...)
}
