package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/body"
)

const (
	maxSimulatedGroups = 10_000
	// electionDeadline bounds the wait for the new masters.
	electionDeadline = 30 * time.Second
)

// electionOptions are the flags of the elections load.
type electionOptions struct {
	controllers        string
	groups             int
	silent, share      bool
	heartbeat, timeout time.Duration
}

func electionFlags(f *flag.FlagSet, o *options) {
	e := &o.elections
	f.StringVar(&e.controllers, "controllers", "", "`addresses` of all controllers, with semicolons")
	f.IntVar(&e.groups, "groups", 1000, "groups of three replicas; each needs about 17 file descriptors")
	f.BoolVar(&e.silent, "silent", false, "the masters fall silent instead of closing their connections")
	f.BoolVar(&e.share, "share", false, "surviving replicas batch their heartbeats on shared connections")
	f.DurationVar(&e.heartbeat, "heartbeat", 200*time.Millisecond, "interval of heartbeats to the controllers")
	f.DurationVar(&e.timeout, "timeout", 800*time.Millisecond, "controllerHeartBeatTimeoutMills")
}

// ElectionResult describes the simultaneous loss of a third of all masters.
type ElectionResult struct {
	Groups int `json:"groups"`
	Lost   int `json:"lost"`
	// Seconds runs from the loss until one route shows all new masters.
	Seconds float64 `json:"seconds"`
	// MedianSeconds runs until the name server has accepted half of them.
	MedianSeconds float64 `json:"median_seconds"`
	// ExtraElections counts the elections, since the groups were founded, that no loss explains.
	ExtraElections int `json:"extra_elections"`
	// The remaining figures are measured before the loss. Heartbeats falls short of DueHeartbeats
	// on an overloaded machine.
	Heartbeats    float64 `json:"heartbeats_per_second"`
	DueHeartbeats float64 `json:"due_heartbeats_per_second"`
	ServerCores   float64 `json:"server_cores"`
	ClientCores   float64 `json:"client_cores"`
}

func (r *ElectionResult) failed() bool { return r.ExtraElections != 0 }

func (r *ElectionResult) print(w io.Writer, _ string) {
	fmt.Fprintf(w, "%d of %d masters lost: half replaced after %.3f s, all routed after %.3f s, %d other elections\n",
		r.Lost, r.Groups, r.MedianSeconds, r.Seconds, r.ExtraElections)
	fmt.Fprintf(w, "before the loss: %.0f of %.0f heartbeats/s, %.2f cores for --pid, %.2f for the simulation\n",
		r.Heartbeats, r.DueHeartbeats, r.ServerCores, r.ClientCores)
}

// benchElections needs no broker. Half of --seconds passes before the loss, and half after the
// recovery, so that needless elections have time to happen.
func benchElections(ctx context.Context, _ *target, o *options) (outcome, error) {
	f, err := newFleet(ctx, o.namesrv, o.elections)
	if err != nil {
		return nil, err
	}
	r := &ElectionResult{Groups: o.elections.groups}
	err = r.measure(f.work.Context(), f, o)
	return r, errors.Join(f.close(), err)
}

func (r *ElectionResult) measure(ctx context.Context, f *fleet, o *options) error {
	if err := f.start(ctx); err != nil {
		return err
	}
	if err := r.measureIdle(ctx, f, o); err != nil {
		return err
	}
	masters, err := r.loseMasters(ctx, f)
	if err != nil {
		return err
	}
	clock.Pause(ctx, duration(o.seconds)/2)
	groups, err := f.groupStates(ctx)
	if err != nil {
		return err
	}
	r.ExtraElections = -r.Groups - r.Lost
	for _, g := range groups {
		r.ExtraElections += int(g.MasterEpoch)
	}
	for name, master := range masters {
		if got := groups[name].MasterAddress; got != master.addr && !r.failed() {
			return fmt.Errorf("%s: the controllers name %q as master, and the route %s", name, got, master.addr)
		}
	}
	return nil
}

func (r *ElectionResult) measureIdle(ctx context.Context, f *fleet, o *options) error {
	before, beforeErr := readCPU(o.pids)
	began := time.Now()
	beats := f.heartbeats.Load()
	clock.Pause(ctx, duration(o.seconds)/2)
	after, afterErr := readCPU(o.pids)
	seconds := time.Since(began).Seconds()
	cpu := after.since(before)
	r.Heartbeats = float64(f.heartbeats.Load()-beats) / seconds
	r.DueHeartbeats = float64(len(f.replicas)*len(f.controllers)) / f.opts.heartbeat.Seconds()
	r.ServerCores = cpu.brokers.Seconds() / seconds
	r.ClientCores = cpu.client.Seconds() / seconds
	return errors.Join(beforeErr, afterErr)
}

// loseMasters ends every third master and returns the successors by group, once they are routed.
func (r *ElectionResult) loseMasters(ctx context.Context, f *fleet) (map[string]*simReplica, error) {
	if n := len(f.promoted); n > 0 {
		return nil, fmt.Errorf("%d healthy masters were replaced before any was stopped: the machine is overloaded", n)
	}
	ctx, cancel := context.WithTimeout(ctx, electionDeadline)
	defer cancel()
	masters := map[string]*simReplica{}
	began := time.Now()
	for replicas := range slices.Chunk(f.replicas, lossStride) {
		masters[replicas[0].group] = nil
		replicas[0].lose()
	}
	r.Lost = len(masters)
	for done := 0; done < r.Lost; {
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("only %d of %d masters were replaced: %w", done, r.Lost, ctx.Err())
		case next := <-f.promoted:
			if known, lost := masters[next.group]; !lost || known != nil {
				continue // It is counted in ExtraElections.
			}
			masters[next.group] = next
			done++
			if done == (r.Lost+1)/2 {
				r.MedianSeconds = time.Since(began).Seconds()
			}
		}
	}
	route, err := f.client.Route(ctx, sharedTopic)
	if err != nil {
		return nil, err
	}
	r.Seconds = time.Since(began).Seconds()
	return masters, checkRoute(route, r.Groups, masters)
}

// checkRoute verifies that the route has all groups and the given masters. A replica that only
// stands in for a missing master has id 0 too, but keeps its own id.
func checkRoute(route *body.TopicRouteData, groups int, masters map[string]*simReplica) error {
	if len(route.BrokerDatas) != groups {
		return fmt.Errorf("the election benchmark fails: in its topic, the route has %d of %d broker groups",
			len(route.BrokerDatas), groups)
	}
	for _, b := range route.BrokerDatas {
		m := masters[b.BrokerName]
		if m == nil {
			continue
		}
		if b.BrokerAddrs[0] != m.addr || b.BrokerAddrs[m.id] != "" {
			return fmt.Errorf("%s: the route has %v, but %s was elected", b.BrokerName, b.BrokerAddrs, m.addr)
		}
	}
	return nil
}
