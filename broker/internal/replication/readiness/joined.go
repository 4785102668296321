package readiness

import (
	"errors"
	"slices"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
)

// checkJoined returns nil for an active master, for a replica that has caught up with one, and for
// a slave that serves consumers while its master is away.
func checkJoined(mode ha.Mode, active, learner bool) error {
	_, hasRole := mode.BrokerID()
	inSync := mode.Assigned().SyncStateSet
	switch {
	case active || !mode.Replicated() || mode.Role().MasterAway:
		return nil
	case !hasRole:
		return errors.New("waiting for a role from the controllers")
	case mode.Role().IsMaster:
		return errors.New("elected master, and waiting for the replicas to confirm the log")
	case !mode.HearsMaster():
		return errors.New("not connected to a master")
	case !learner && len(inSync) > 0 && !slices.Contains(inSync, mode.ReplicaID()):
		return errors.New("catching up with the master")
	}
	return nil
}
