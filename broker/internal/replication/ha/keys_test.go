package ha

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/conf"
)

func TestKeysReachMemberAndReplication(t *testing.T) {
	keys := conf.Default[conf.Broker]()
	keys.SyncBrokerMetadataPeriod = 20
	c := &Controlled{roles: &roles{cfg: Config{Conf: func() *conf.Broker { return keys }, Log: zap.NewNop()}}}
	member, node := c.memberConfig(), c.nodeConfig(nil)
	if member.AskPeriod != 20*time.Millisecond || node.MaxRate() != 0 {
		t.Errorf("period %v, rate %d", member.AskPeriod, node.MaxRate())
	}
	keys = conf.Default[conf.Broker]()
	keys.HaFlowControlEnable, keys.MaxHaTransferByteInSecond, keys.BrokerElectionPriority = true, 1<<21, 7
	keys.HaMaxTimeSlaveNotCatchup, keys.HaCatchUpBytesPerSecond = 1000, 1<<30
	if budget := node.CatchUpBudget(); budget != 1<<30 {
		t.Errorf("after an update: a budget of %d", budget)
	}
	if member.Priority() != 7 || node.MaxRate() != 1<<21 || node.MaxLag() != time.Second {
		t.Errorf("after an update: priority %d, rate %d, lag %v", member.Priority(), node.MaxRate(), node.MaxLag())
	}
}

func TestKeysReachTheQuorumOfAFixedMaster(t *testing.T) {
	keys := conf.Default[conf.Broker]()
	keys.HaMaxGapNotInSync = 500
	if q := quorumOf(keys); q.MaxGap != 500 {
		t.Errorf("got %+v", q)
	}
}

func TestCopiesOfASyncMaster(t *testing.T) {
	for _, tt := range []struct {
		copies, minimum int32
		degrades        bool
		want            replica.Quorum
	}{
		{0, 0, false, replica.Quorum{Copies: 2, MinCopies: 1, MaxLag: 1500 * time.Millisecond}},
		{0, 3, false, replica.Quorum{Copies: 3, MinCopies: 3, MaxLag: 1500 * time.Millisecond}},
		{1, 0, false, replica.Quorum{Copies: 1, MinCopies: 1, MaxLag: 3 * time.Second}},
		{2, 1, false, replica.Quorum{Copies: 2, MinCopies: 2, MaxLag: 3 * time.Second}},
		{3, 2, true, replica.Quorum{Copies: 3, MinCopies: 2, MaxLag: 3 * time.Second}},
	} {
		keys := conf.Default[conf.Broker]()
		keys.BrokerRole, keys.HaMaxGapNotInSync = "SYNC_MASTER", 0
		keys.InSyncReplicas, keys.MinInSyncReplicas, keys.EnableAutoInSyncReplicas = tt.copies, tt.minimum, tt.degrades
		if got := quorumOf(keys); got != tt.want {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
