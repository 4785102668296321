package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

func kill(target selector) injectFunc { return apply(target, (*process).kill, (*process).start) }

func suspend(target selector) injectFunc { return apply(target, (*process).suspend, (*process).resume) }

func rollingRestart(ctx context.Context, c *cluster) (repairFunc, error) {
	for _, p := range c.brokers {
		if err := errors.Join(p.terminate(), p.start(), c.waitHealthy(ctx)); err != nil {
			return noRepair, err
		}
	}
	return noRepair, nil
}

// switchMaster elects another in-sync replica, as mqadmin electMaster does.
func switchMaster(ctx context.Context, c *cluster) (repairFunc, error) {
	group, err := c.groupState(ctx)
	if err != nil {
		return noRepair, err
	}
	controller, err := leader(ctx, c)
	if err != nil {
		return noRepair, err
	}
	for _, candidate := range group.InSyncReplicas {
		if group.MasterBrokerID != nil && candidate.BrokerID != *group.MasterBrokerID {
			return noRepair, c.elect(ctx, controller, candidate.BrokerID)
		}
	}
	return noRepair, errors.New("no other replica is in sync to become the master")
}

// stutter lets a process run for a third of the time.
func stutter(ctx context.Context, _ *cluster, p *process) (repairFunc, error) {
	const slice = 50 * time.Millisecond
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	target := p.OS
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			_ = target.Signal(syscall.SIGSTOP)
			clock.Pause(ctx, 2*slice)
			_ = target.Signal(syscall.SIGCONT)
			clock.Pause(ctx, slice)
		}
	})
	return func() error {
		cancel()
		wg.Wait()
		return p.resume()
	}, nil
}

func limitDescriptors(_ context.Context, _ *cluster, p *process) (repairFunc, error) {
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.OS.Pid))
	if err != nil {
		return noRepair, err
	}
	return exhaust(p, syscall.RLIMIT_NOFILE, uint64(len(open)))
}

// limitMemory caps the address space. The process may be about to die, so the repair restarts it.
func limitMemory(_ context.Context, _ *cluster, p *process) (repairFunc, error) {
	var pages uint64
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.OS.Pid))
	if err == nil {
		_, err = fmt.Sscan(string(text), &pages)
	}
	if err != nil {
		return noRepair, err
	}
	restore, err := exhaust(p, syscall.RLIMIT_AS, pages*uint64(os.Getpagesize()))
	return func() error { return errors.Join(restore(), p.restart()) }, err
}

// exhaust limits a resource of a process and opens connections to it, so that it needs more.
func exhaust(p *process, resource int, limit uint64) (repairFunc, error) {
	restore, err := lowerLimit(p.OS.Pid, resource, limit)
	if err != nil {
		return noRepair, err
	}
	var conns []net.Conn
	for range 100 {
		if conn, err := net.DialTimeout("tcp", p.addr, queryTimeout); err == nil {
			conns = append(conns, conn)
		}
	}
	return func() error {
		for _, conn := range conns {
			_ = conn.Close()
		}
		return restore()
	}, nil
}
