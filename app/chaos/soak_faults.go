package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/clock"
)

// The brokers of a soak run have fixed parts, so that a leak has time to show.
const (
	survivor  = 0 // It is never restarted, and is the master most of the time.
	restarted = 1 // It keeps its files.
	wiped     = 2 // It has the smallest disk, and loses it.
)

const soakFaultTime = 3 * time.Second

// soakFault is a fault, and the masters before and after it.
type soakFault struct {
	name          string
	before, after int
	inject        injectFunc
}

func broker(index int) selector {
	return func(_ context.Context, c *cluster) (*process, error) { return c.brokers[index], nil }
}

var soakFaults = []soakFault{
	{"kill-master", restarted, survivor, kill(broker(restarted))},
	{"empty-replica", survivor, wiped, apply(broker(wiped), (*process).kill, (*process).restartEmpty)},
	{"stop-master", wiped, survivor, suspend(broker(wiped))},
	{"kill-leader", survivor, survivor, kill(leader)},
	{"end-master", restarted, restarted, apply(broker(restarted), (*process).terminate, (*process).start)},
	{"hung-disk", restarted, survivor, degradeDisk(broker(restarted), diskHung)},
	{"full-copy", survivor, survivor, fillDisk(broker(wiped))},
	{"slow-disk", survivor, survivor, degradeDisk(broker(survivor), diskSlow)},
	{"kill-replica", survivor, survivor, kill(broker(restarted))},
	{"stop-replica", survivor, survivor, suspend(broker(wiped))},
	{"kill-names", survivor, survivor, kill(nameServer)},
}

// runFault takes a healthy cluster through one fault, during which an operator's slip is in force.
func (s *soak) runFault(ctx context.Context, f soakFault, slip workload.Slip) error {
	if err := s.elect(ctx, s.cluster.brokers[f.before]); err != nil {
		return err
	}
	takeBack, err := s.load.slip(ctx, s.clients, slip)
	if err != nil {
		return err
	}
	clock.Pause(ctx, time.Second) // A new master takes some messages first.
	repair, err := f.inject(ctx, s.cluster)
	clock.Pause(ctx, soakFaultTime)
	if err := errors.Join(err, repair()); err != nil {
		return err
	}
	return errors.Join(s.elect(ctx, s.cluster.brokers[f.after]), takeBack())
}

// elect waits until the cluster is healthy and p is its master.
func (s *soak) elect(ctx context.Context, p *process) error {
	c := s.cluster
	if err := c.waitHealthy(ctx); err != nil {
		return err
	}
	defer s.load.findMaster(ctx)
	return retry(ctx, func() error {
		group, err := c.groupState(ctx)
		if err != nil || group.MasterAddress == p.addr {
			return err
		}
		controller, err := leader(ctx, c)
		for _, candidate := range group.InSyncReplicas {
			if err == nil && candidate.BrokerAddress == p.addr {
				err = c.elect(ctx, controller, candidate.BrokerID)
			}
		}
		clock.Pause(ctx, retryPause)
		return errors.Join(fmt.Errorf("%s did not become the master", p.name), err)
	})
}

// Cold storage keeps a message for an hour at least. The run therefore steps the wall clocks of all
// brokers forward, so that a message expires at the second step after it was sent.
const (
	coldRetention = time.Hour
	ageingStep    = 31 * time.Minute
	// stepTime is the time within which a broker on a busy machine notices a step.
	stepTime = 2 * time.Second
)

// ageing is the state of the brokers' clocks.
type ageing struct {
	mu      sync.Mutex
	offset  time.Duration
	noticed time.Time // All brokers have made the last step by then.
}

// brokerTime converts a time to the brokers' clocks, of which it assumes every step.
func (a *ageing) brokerTime(t time.Time) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return t.Add(a.offset)
}

// earliestBrokerTime is brokerTime for a broker that is slow to notice a step.
func (a *ageing) earliestBrokerTime(t time.Time) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t.Before(a.noticed) {
		return t.Add(a.offset - ageingStep)
	}
	return t.Add(a.offset)
}

// step records a step that is about to be made, and returns the new offset of the clocks.
func (a *ageing) step(noticed time.Time) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.offset += ageingStep
	a.noticed = noticed
	return a.offset
}

func (s *soak) stepClocks() (err error) {
	jump := workload.Span{Begin: time.Now(), End: time.Now().Add(stepTime)}
	s.cluster.timeline.addJump(jump)
	offset := s.ageing.step(jump.End)
	for _, p := range s.cluster.brokers {
		err = errors.Join(err, writeControl(p.path("clock"), offset.String()))
	}
	return err
}
