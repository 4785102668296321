package member

import (
	"context"
	"slices"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Peers asks the controllers for the addresses of the group's other replicas, those in sync first.
func (m *Member) Peers(ctx context.Context) ([]string, error) {
	r, err := m.quorum.call(ctx, code.ControllerGetSyncStateData, nil, fastjson.Marshal([]string{m.cfg.Name}))
	if err == nil {
		err = r.Err()
	}
	var info body.BrokerReplicasInfo
	if err == nil {
		err = fastjson.Unmarshal(r.Body, &info)
	}
	var peers []string
	for _, group := range info.ReplicasInfoTable {
		for _, replica := range slices.Concat(group.InSyncReplicas, group.NotInSyncReplicas) {
			// The controllers list a new broker before it has learned its id.
			if replica.BrokerID != m.ID() && replica.BrokerAddress != m.cfg.Addr {
				peers = append(peers, replica.BrokerAddress)
			}
		}
	}
	return peers, err
}

// Controllers returns the addresses of the configured controllers and of those learned from them.
func (m *Member) Controllers() []string { return m.quorum.addrs() }
