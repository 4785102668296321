package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

// selector finds the process that has a role at this moment.
type selector func(ctx context.Context, c *cluster) (*process, error)

func nameServer(_ context.Context, c *cluster) (*process, error) { return c.namesrv, nil }

func master(ctx context.Context, c *cluster) (*process, error) {
	group, err := c.groupState(ctx)
	if err != nil && c.mode == dledgerMode { // A broker that was just killed may have led the quorum.
		err = retry(ctx, func() (err error) {
			group, err = c.groupState(ctx)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	return find(c.brokers, "master", func(p *process) bool { return p.addr == group.MasterAddress })
}

// replica selects a running broker other than the master.
func replica(ctx context.Context, c *cluster) (*process, error) {
	m, err := master(ctx, c)
	if err != nil {
		return nil, err
	}
	return find(c.brokers, "running replica", func(p *process) bool { return p != m && p.Running() })
}

func leader(ctx context.Context, c *cluster) (*process, error) {
	return find(c.voters(), "leading controller", func(p *process) bool { return c.metadata(ctx, p).IsLeader })
}

func anyController(_ context.Context, c *cluster) (*process, error) {
	return find(c.controllers, "running controller", (*process).Running)
}

func find(processes []*process, role string, match func(*process) bool) (*process, error) {
	if i := slices.IndexFunc(processes, match); i >= 0 {
		return processes[i], nil
	}
	return nil, fmt.Errorf("there is no %s among the processes of the cluster", role)
}

func addrsOf(processes []*process) (addrs []string) {
	for _, p := range processes {
		addrs = append(addrs, p.addr)
	}
	return addrs
}

func except(processes []*process, omit *process) []*process {
	return slices.DeleteFunc(slices.Clone(processes), func(p *process) bool { return p == omit })
}

// metadata returns a controller's view of the quorum, which is empty if it does not answer.
func (c *cluster) metadata(ctx context.Context, p *process) (view header.GetMetaDataResponse) {
	if p.responsive.Load() {
		view = c.ask(queryTimeout).AskController(ctx, p.quorumAddr).GetMetaDataResponse
	}
	return view
}

// groupState asks the controllers for the master and the SyncStateSet. Any goroutine may call it.
func (c *cluster) groupState(ctx context.Context) (body.ReplicasInfo, error) {
	if fixedModes[c.mode] != nil {
		return body.ReplicasInfo{MasterAddress: c.brokers[0].addr}, nil
	}
	var addrs []string
	for _, p := range c.voters() {
		if p.responsive.Load() {
			addrs = append(addrs, p.quorumAddr)
		}
	}
	group, err := c.ask(queryTimeout).Replicas(ctx, addrs, groupName)
	if err != nil {
		err = fmt.Errorf("ask the controllers: %w", err)
	}
	return group, err
}

// waitHealthy waits until all brokers are in sync and the name server knows the master. It fails at
// once if a process has exited on its own.
func (c *cluster) waitHealthy(ctx context.Context) error {
	var exit error
	err := retry(ctx, func() error {
		for _, p := range c.all() {
			if exit = p.checkAlive(); exit != nil {
				return nil
			}
		}
		return c.checkHealthy(ctx)
	})
	if err != nil {
		return fmt.Errorf("the cluster did not become healthy: %w; see %s", err, c.dir)
	}
	return exit
}

func (c *cluster) checkHealthy(ctx context.Context) error {
	if fixedModes[c.mode] != nil {
		return c.checkSlaves(ctx)
	}
	group, err := c.groupState(ctx)
	if err != nil {
		return err
	}
	if group.MasterBrokerID == nil || len(group.InSyncReplicas) < len(c.brokers) {
		return fmt.Errorf("the fault test needs a master with a full SyncStateSet; %d of %d brokers are in sync",
			len(group.InSyncReplicas), len(c.brokers))
	}
	if first := c.brokers[0]; first.site != nil && group.MasterAddress != first.addr {
		return errors.New("mastership has not returned to the preferred replica")
	}
	if err := c.checkVoters(ctx); err != nil {
		return err
	}
	masters, err := c.ask(queryTimeout).Masters(ctx)
	if err != nil {
		return err
	}
	if routed := masters[groupName]; routed != group.MasterAddress {
		return fmt.Errorf("the name server has master %q, the controllers have %q", routed, group.MasterAddress)
	}
	return nil
}
