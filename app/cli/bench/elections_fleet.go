package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	simCluster       = "castor-bench"
	sharedTopic      = "castor-bench-all"
	replicasPerGroup = 3
	// lossStride selects the replicas that are lost: the master of every third group.
	lossStride = 3 * replicasPerGroup
	// foundingGroups is how many groups are founded at a time.
	foundingGroups = 128
	// heartbeatSlots is the number of phases over which the replicas' heartbeats are spread.
	heartbeatSlots = 20
	simCallTimeout = 15 * time.Second
	simRetryPause  = 50 * time.Millisecond
)

// fleet is a set of simulated groups on real controllers and a real name server.
type fleet struct {
	opts        electionOptions
	controllers []string
	namesrv     string
	host        string // The address of this machine as the name server sees it.
	client      *cluster.Tool
	work        *lifecycle.Group
	replicas    []*simReplica // Group by group, each with its first master in front.
	shared      []net.Conn    // See openShared.

	founded    atomic.Bool
	leader     atomic.Int32     // An index into controllers.
	heartbeats atomic.Int64     // Those that a controller has accepted.
	promoted   chan *simReplica // Replicas that have registered as the successor of a master.
}

// newFleet returns simulated groups that register with the first of the name servers.
func newFleet(ctx context.Context, nameServers string, o electionOptions) (*fleet, error) {
	controllers, err := conf.Addrs(o.controllers)
	if err != nil || len(controllers) == 0 {
		return nil, errors.Join(errors.New("give --controllers ADDRESSES"), err)
	}
	if o.groups < 1 || o.groups > maxSimulatedGroups || o.heartbeat < time.Millisecond || o.timeout <= o.heartbeat {
		return nil, fmt.Errorf("--groups is from 1 to %d, and --heartbeat is from 1ms to below --timeout",
			maxSimulatedGroups)
	}
	namesrv, _, _ := strings.Cut(nameServers, ";")
	f := &fleet{opts: o, controllers: controllers, namesrv: namesrv}
	f.client, err = cluster.OpenTool(os.Getenv, nil, namesrv)
	if err != nil {
		return nil, err
	}
	f.client.Timeout = simCallTimeout
	f.work = lifecycle.New(ctx)
	f.promoted = make(chan *simReplica, o.groups)
	for i := range o.groups * replicasPerGroup {
		f.replicas = append(f.replicas, &simReplica{
			fleet: f, group: fmt.Sprintf("group-%04d", i/replicasPerGroup), id: int64(i%replicasPerGroup + 1),
			store: i + 1, notified: make(chan simRole, 1),
		})
	}
	return f, nil
}

func (f *fleet) close() error {
	defer f.client.Close()
	return f.work.Stop()
}

// start returns when all groups are in sync and routed.
func (f *fleet) start(ctx context.Context) error {
	if err := f.checkUnused(ctx); err != nil {
		return err
	}
	if f.opts.share {
		if err := f.openShared(ctx); err != nil {
			return err
		}
	}
	f.work.Go("heartbeats", f.sendHeartbeats)
	slots := make(chan struct{}, foundingGroups)
	done := make(chan error, f.opts.groups)
	for replicas := range slices.Chunk(f.replicas, replicasPerGroup) {
		f.work.Go("founding", func(ctx context.Context) error {
			slots <- struct{}{}
			done <- f.found(ctx, replicas)
			<-slots
			return nil
		})
	}
	for range f.opts.groups {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-done:
			if err != nil {
				return fmt.Errorf("start a simulated broker group: %w", err)
			}
		}
	}
	runtime.GC() // A collection during the measurement would delay heartbeats.
	f.founded.Store(true)
	clock.Pause(ctx, f.opts.heartbeat)
	return nil
}

// checkUnused keeps the load away from a cluster that has brokers.
func (f *fleet) checkUnused(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, simCallTimeout)
	defer cancel()
	groups, err := f.groupStates(ctx)
	if err != nil {
		return err
	}
	conn, err := f.client.Conns.Conn(ctx, f.namesrv)
	if err != nil {
		return err
	}
	info, err := f.client.ClusterInfo(ctx)
	if err != nil {
		return err
	}
	if len(groups)+len(info.BrokerAddrTable) > 0 {
		return errors.New("the cluster has brokers: use new servers, because the simulated groups stay registered")
	}
	f.host, _, err = net.SplitHostPort(conn.LocalAddr())
	return err
}

// found makes the first replica master before the others join, and then puts them in sync.
func (f *fleet) found(ctx context.Context, replicas []*simReplica) error {
	master := replicas[0]
	if err := master.join(ctx); err != nil {
		return err
	}
	if err := master.awaitMaster(ctx); err != nil {
		return err
	}
	for _, r := range replicas[1:] {
		if err := r.join(ctx); err != nil {
			return err
		}
	}
	alter := &header.AlterSyncStateSetRequest{BrokerName: master.group, MasterBrokerID: master.id, MasterEpoch: 1}
	set := &body.SyncStateSet{SyncStateSet: []int64{1, 2, 3}, SyncStateSetEpoch: master.known.SetEpoch}
	// A request is repeated if the leader changes, and may have succeeded before.
	_, err := f.callLeader(ctx, master.client, code.ControllerAlterSyncStateSet, alter, fastjson.Marshal(set))
	if err != nil && cluster.Code(err) != code.ControllerAlterSyncStateSetFailed {
		return err
	}
	for _, r := range replicas {
		if err := r.askRole(ctx); err != nil {
			return err
		}
		f.work.Go("replica", r.run)
	}
	return nil
}

// sendHeartbeats keeps to a schedule, but does not make up for more than one interval.
func (f *fleet) sendHeartbeats(ctx context.Context) error {
	step := f.opts.heartbeat / heartbeatSlots
	next := time.Now()
	var batch []byte
	for slot := 0; ctx.Err() == nil; slot = (slot + 1) % heartbeatSlots {
		batch = f.beatSlot(slot, batch)
		next = next.Add(step)
		if wait := time.Until(next); wait > 0 {
			clock.Pause(ctx, wait)
		} else if wait < -f.opts.heartbeat {
			next = time.Now().Add(-f.opts.heartbeat)
		}
	}
	return nil
}

// callLeader tries the controllers in turn until the leader answers. Every controller serves heartbeats,
// also one that has not yet applied their sender's registration.
func (f *fleet) callLeader(
	ctx context.Context, client *cluster.Tool, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, simCallTimeout)
	defer cancel()
	for {
		leader := f.leader.Load()
		reply, err := client.Call(ctx, f.controllers[leader], cluster.Request{Code: rc, Header: h, Body: data})
		got := cluster.Code(err)
		isLagging := rc == code.BrokerHeartbeat && got == code.ControllerBrokerNeedToBeRegistered
		if got != code.ControllerNotLeader && !isLagging {
			return reply, err
		}
		f.leader.CompareAndSwap(leader, (leader+1)%int32(len(f.controllers)))
		clock.Pause(ctx, simRetryPause)
	}
}

func (f *fleet) groupStates(ctx context.Context) (map[string]body.ReplicasInfo, error) {
	all := rocketmq.WithFields(nil, "allGroupsOf", "*")
	reply, err := f.callLeader(ctx, f.client, code.ControllerGetSyncStateData, all, nil)
	info, err := cluster.Body[body.BrokerReplicasInfo](reply, err)
	if err != nil {
		return nil, fmt.Errorf("list the controllers' groups: %w", err)
	}
	return info.ReplicasInfoTable, nil
}
