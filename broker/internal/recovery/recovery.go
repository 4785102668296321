// Package recovery opens a broker's store. If damage in the log stops the start of a member of a
// group, it fetches the damaged records from the master first.
package recovery

import (
	"context"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/store"
)

const (
	// fetchTimeout leaves time for an election, in case this broker was the master.
	fetchTimeout  = 15 * time.Second
	callTimeout   = 2 * time.Second
	retryInterval = 500 * time.Millisecond
)

// Opener holds the dependencies of Open.
type Opener struct {
	Broker *conf.Broker
	Client *remoting.Client
	TLS    *remoting.TLS
	FS     vfs.FS
	Clock  clock.Clock
	Log    *zap.Logger
}

// Open opens the store. Damage that no master can repair stays as it is and is an error.
func (o Opener) Open(cfg store.Config) (*store.Store, error) {
	repaired := map[int64]bool{}
	for {
		s, err := store.Open(cfg, o.FS, o.Clock, o.Log)
		if err == nil {
			s.CountRepairs(len(repaired))
			return s, nil
		}
		offset, damaged := store.DamageOffset(err)
		if !damaged || !o.Broker.EnableControllerMode || repaired[offset] {
			return nil, err
		}
		o.Log.Warn("the log is damaged; asking the master for an intact copy", zap.Error(err))
		if failure := store.RepairClosed(context.Background(), cfg, o.FS, o.Log, offset, o.fetch); failure != nil {
			return nil, fmt.Errorf("%w; the repair from the master failed: %w", err, failure)
		}
		repaired[offset] = true
	}
}

// fetch reads records from the master, trying until fetchTimeout.
func (o Opener) fetch(ctx context.Context, offset int64, limit int) (b []byte, err error) {
	client := cluster.Via(o.Client, callTimeout)
	cfg := replica.Config{Cluster: o.Broker.BrokerClusterName, Group: o.Broker.BrokerName,
		EpochFile: o.Broker.StorePathEpochFile, HAAddr: client.ReplicationAddr}
	cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		// The format level is unknown before the store opens, so the master decides about plaintext.
		return o.TLS.DialPeer(ctx, addr, true)
	}
	for deadline := time.Now().Add(fetchTimeout); ; time.Sleep(retryInterval) {
		var role replica.Role
		if role, err = o.findMaster(ctx, client); err == nil {
			b, err = replica.ReadFromMaster(ctx, cfg, o.FS, role, offset, limit)
		}
		if err == nil || time.Now().After(deadline) {
			return b, err
		}
	}
}

func (o Opener) findMaster(ctx context.Context, client *cluster.Client) (replica.Role, error) {
	h, err := client.ElectedMaster(ctx, cluster.SplitAddrs(o.Broker.ControllerAddr), o.Broker.BrokerName)
	if err != nil {
		return replica.Role{}, fmt.Errorf("no controller names a master: %w", err)
	}
	return replica.Role{Epoch: h.MasterEpoch.Or(0), Master: h.MasterBrokerID.Or(0), MasterAddr: h.MasterAddress}, nil
}
