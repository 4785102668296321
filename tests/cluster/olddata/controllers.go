package olddata

import (
	"slices"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// Election is the part of the controllers' state that outlasts their restart.
type Election struct {
	MasterEpoch int32
	Replicas    map[int64]string // The address of each broker id.
}

// AskControllers waits for their answer about the group.
func AskControllers(c testcluster.Client, controllers []string) (e Election) {
	check.Until(c.T, "the controllers answer", func() (any, bool) {
		info, err := cluster.Via(c.Transport, 0).Replicas(c.T.Context(), controllers, BrokerName)
		e = Election{info.MasterEpoch, map[int64]string{}}
		for _, replica := range slices.Concat(info.InSyncReplicas, info.NotInSyncReplicas) {
			e.Replicas[replica.BrokerID] = replica.BrokerAddress
		}
		return err, err == nil
	})
	return e
}
