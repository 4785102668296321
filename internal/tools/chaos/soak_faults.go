package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/clock"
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

// runFault takes a healthy cluster through one fault.
func (s *soak) runFault(ctx context.Context, f soakFault) error {
	if err := s.elect(ctx, s.cluster.brokers[f.before]); err != nil {
		return err
	}
	clock.Sleep(ctx, clock.Real{}, time.Second) // A new master takes some messages first.
	repair, err := f.inject(ctx, s.cluster)
	clock.Sleep(ctx, clock.Real{}, soakFaultTime)
	if err := errors.Join(err, repair()); err != nil {
		return err
	}
	return s.elect(ctx, s.cluster.brokers[f.after])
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
		clock.Sleep(ctx, clock.Real{}, soakRetryPause)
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

// timeline records the steps of the brokers' clocks and the elections, which may shorten a delay.
type timeline struct {
	mu               sync.Mutex
	offset           time.Duration
	steps, elections []period
	epoch            int32
	epochSeen        time.Time
}

// appendRecent appends p, and drops the periods that no open message can have waited through.
func appendRecent(periods []period, p period) []period {
	return append(slices.DeleteFunc(periods, func(q period) bool { return p.from.Sub(q.to) > 5*patience }), p)
}

// step records a step that is about to be made, and returns the new offset of the clocks.
func (t *timeline) step(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.offset += ageingStep
	t.steps = appendRecent(t.steps, period{now, now.Add(stepTime)})
	return t.offset
}

// sawEpoch records the answer to a query that took the given period.
func (t *timeline) sawEpoch(epoch int32, query period) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if epoch != t.epoch { // The new master begins its term a little after the election.
		t.elections = appendRecent(t.elections, period{t.epochSeen, query.to.Add(stepTime)})
	}
	t.epoch, t.epochSeen = epoch, query.from
}

// brokerTime converts a time to the brokers' clocks, of which it assumes every recorded step.
func (t *timeline) brokerTime(now time.Time) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return now.Add(t.offset)
}

// stepped is the excuse of messages that follow the wall clock.
func (t *timeline) stepped(waiting period) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.steps, waiting.overlaps)
}

// steppedAndElected is the excuse of a timer's delay, which only a new master judges by its clock.
func (t *timeline) steppedAndElected(waiting period) bool {
	stepped := t.stepped(waiting)
	t.mu.Lock()
	defer t.mu.Unlock()
	return stepped && slices.ContainsFunc(t.elections, waiting.overlaps)
}

func (s *soak) stepClocks() (err error) {
	offset := s.timeline.step(time.Now())
	for _, p := range s.cluster.brokers {
		err = errors.Join(err, writeControl(p.path("clock"), offset.String()))
	}
	return err
}
