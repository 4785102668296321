package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/code"
)

// minPollInterval is the shortest time between two queries for new messages of a shard. One query
// covers all its queues, and unlike long polls it cannot flood the mirror with messages.
const minPollInterval = 20 * time.Millisecond

// shard copies the queues of one topic on one source group, whenever it can get their lock.
type shard struct {
	*mirror
	topic, broker string
	log           *zap.Logger
	queueCount    atomic.Int32 // According to the latest route.
	counts        counters
	scraped       atomic.Bool
	gauges        atomic.Pointer[gauges]
}

// gauges is the current condition of a shard.
type gauges struct {
	active, lag, stalled, lost int64
	oldestMs                   int64 // Store time of the oldest message known to be waiting, or 0.
}

func (h *shard) store() shardStore {
	return shardStore{h.source, h.target, h.broker, h.topic, h.targetCluster}
}

func (h *shard) run(ctx context.Context) {
	var reported string
	for {
		s := &session{shard: h, lease: lease{store: h.store(), duration: h.leaseTime, queueLock: queueLock{
			h.source.queue(h.topic, h.broker, 0), progressGroup(h.target.id, h.topic), h.instance,
		}}}
		err := s.open(ctx)
		if err == nil {
			reported = ""
			err = s.run(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		idle := &gauges{}
		if !errors.Is(err, errStandby) {
			idle.stalled = 1
		}
		h.gauges.Store(idle)
		logChange(h.log, "not copying this topic from this broker group", &reported, err)
		clock.Pause(ctx, h.tick)
	}
}

// session is one period in which this instance holds a shard's lock.
type session struct {
	*shard
	lease      lease
	goroutines sync.WaitGroup

	// These fields belong to the polling goroutine.
	layout      layout
	earlier     handled   // In the sessions before this one.
	workers     []*worker // By source queue id.
	sources     extents
	targets     map[string]extents // Only the groups that have answered the last query.
	problem     string
	saved       shardState
	savedAt     time.Time
	rewrittenAt time.Time // When unchanged parts were last saved too.
	activeAt    time.Time // When a queue last had work.
}

// open takes the lock and loads the state.
func (s *session) open(ctx context.Context) error {
	if err := s.lease.take(ctx); err != nil {
		return err
	}
	// A lock whose owner is not stored could not be broken, so a signal does not interrupt this.
	state, err := s.source.loadState(context.WithoutCancel(ctx), s.broker, s.topic, s.target)
	if err != nil {
		return err
	}
	if len(state.Queues) > 0 && !slices.Equal(state.Tags, s.topics[s.topic]) {
		s.log.Warn("the tags of -topics have changed; earlier messages are not read again",
			zap.Strings("previous", state.Tags))
	}
	s.saved = state
	s.earlier = state.handled
	s.rewrittenAt = time.Now()
	state.Queues = slices.Clone(state.Queues)
	if err := s.leaveRetired(ctx, state.Queues); err != nil {
		s.log.Warn("cannot move queues off a retired broker group of the target; they are not copied meanwhile",
			zap.Error(err))
	}
	s.adopt(state)
	s.known.add(s.topic, state.Groups)
	if err := s.save(context.WithoutCancel(ctx), s.snapshot()); err != nil {
		return err
	}
	if state.Owner != "" {
		s.log.Info("waiting for the lock of the previous mirror instance to expire", zap.String("owner", state.Owner))
		clock.Pause(ctx, s.leaseTime+s.tick)
	}
	return s.lease.renew(ctx)
}

// run copies until parent ends or the lock is lost.
func (s *session) run(parent context.Context) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	s.goroutines.Go(func() {
		for clock.Pause(ctx, s.tick) {
			// Other failures let the lease expire, which poll reports.
			if err := s.lease.renew(ctx); errors.Is(err, errStandby) {
				cancel(err)
			}
		}
	})
	s.activeAt = time.Now()
	for maintained := (time.Time{}); ctx.Err() == nil; {
		began := time.Now()
		err := s.poll(ctx)
		pause := min(s.tick/2, max(minPollInterval, 4*time.Since(began), time.Since(s.activeAt)/20))
		if time.Since(maintained) >= s.tick {
			if err == nil {
				err = s.maintain(ctx)
			}
			if errors.Is(err, errRetiredTarget) {
				cancel(err)
			}
			if maintained = time.Now(); ctx.Err() == nil {
				logChange(s.log, "copying is interrupted", &s.problem, err)
			}
		}
		s.publish()
		clock.Pause(ctx, pause)
	}
	s.goroutines.Wait()
	if parent.Err() != nil || errors.Is(context.Cause(ctx), errRetiredTarget) {
		if err := s.close(context.WithoutCancel(parent)); err != nil {
			s.log.Warn("the last checkpoint was not stored; the next start reads it from the target", zap.Error(err))
		}
	}
	return context.Cause(ctx)
}

func (s *session) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := s.lease.renew(ctx); err != nil {
		return err
	}
	state := s.snapshot()
	state.Owner = ""
	if err := s.save(ctx, state); err != nil {
		return err
	}
	return s.lease.release(ctx)
}

// poll starts the workers of the queues that have changed on either side.
func (s *session) poll(ctx context.Context) error {
	sources, err := s.source.extents(ctx, s.broker, s.topic, s.queueCount.Load())
	if err != nil {
		return err
	}
	s.sources = sources
	if !s.lease.valid() {
		return errLeaseExpired
	}
	for id, w := range s.workers {
		source, exists := sources[int32(id)]
		target, reachable := s.targets[w.to.broker][w.to.id]
		if w.busy.Load() {
			s.activeAt = time.Now()
		} else if seen := (observation{source, target}); exists && reachable && w.isDue(seen) {
			s.activeAt = time.Now()
			w.busy.Store(true)
			s.goroutines.Go(func() { w.run(ctx, seen) })
		}
	}
	return nil
}

// maintain maps new queues, watches the target and stores the checkpoints.
func (s *session) maintain(ctx context.Context) (err error) {
	if len(s.sources) > len(s.workers) {
		err = s.mapQueues(ctx, s.sources)
	}
	err = cmp.Or(err, s.watchTargets(ctx))
	state := s.snapshot()
	if ids, _ := s.retiredTargets(ctx, state.Queues); len(ids) > 0 { // watchTargets has reported the group.
		return errRetiredTarget
	}
	canWait := state.Problem == s.saved.Problem && maps.Equal(state.Groups, s.saved.Groups) &&
		slices.EqualFunc(state.Queues, s.saved.Queues, func(a, b queueState) bool {
			return a.Problem == b.Problem && a.loss == b.loss
		})
	// Apache RocketMQ rewrites all groups for each update, so large mirrors save less often.
	interval := s.tick * time.Duration(max(5, len(s.topics)/2, len(s.workers)/queuesPerPart))
	if time.Since(s.rewrittenAt) >= 12*interval { // An Apache group can lose the state in a failover.
		s.saved = shardState{}
		s.rewrittenAt = time.Now()
	}
	if !canWait {
		interval /= 5
	}
	if time.Since(s.savedAt) >= interval && s.lease.valid() && !reflect.DeepEqual(state, s.saved) {
		err = cmp.Or(err, s.save(ctx, state))
	}
	return err
}

func (s *session) watchTargets(ctx context.Context) (failure error) {
	needed := shape{}
	for _, w := range s.workers[:min(len(s.workers), len(s.sources))] {
		needed[w.to.broker] = max(needed[w.to.broker], w.to.id+1)
	}
	s.targets = map[string]extents{}
	for broker, count := range needed {
		found, err := s.target.extents(ctx, broker, s.topic, 0)
		if ignoring(err, code.TopicNotExist) == nil && len(found) < int(count) {
			if count, err = s.ensureTopic(ctx, broker); err == nil {
				found, err = s.target.extents(ctx, broker, s.topic, count)
			}
		}
		s.targets[broker] = found
		failure = cmp.Or(failure, err)
	}
	return failure
}

// adopt creates the workers for the queues of state that have none.
func (s *session) adopt(state shardState) {
	s.layout = state.Layout
	for id := len(s.workers); id < len(state.Queues); id++ {
		s.workers = append(s.workers, newWorker(s, int32(id), state.Queues[id]))
	}
}

func (s *session) snapshot() shardState {
	state := shardState{
		Owner: s.instance, Tags: s.topics[s.topic], Layout: s.layout, Groups: s.known.of(s.topic), Problem: s.problem,
		handled: s.earlier,
	}
	for _, w := range s.workers {
		p := w.progress.Load()
		state.Queues = append(state.Queues, p.queueState)
		state.add(p.handled)
	}
	return state
}

func (s *session) publish() {
	g := &gauges{active: 1}
	for _, w := range s.workers {
		g.lost += w.progress.Load().total()
	}
	for id, extent := range s.sources {
		p := &progress{}
		if int(id) < len(s.workers) {
			p = s.workers[id].progress.Load()
		}
		if p.Problem != "" || s.problem != "" {
			g.stalled++
		}
		if lag := extent.MaxOffset - max(p.Next, extent.MinOffset); lag > 0 {
			g.lag += lag
			waitingMs := cmp.Or(p.pendingMs, extent.LastUpdateTimestamp)
			if int(id) < len(s.workers) && p.pendingMs == 0 { // Remember it while the target is away.
				s.workers[id].progress.CompareAndSwap(p, &progress{p.queueState, waitingMs, p.handled})
			}
			if waitingMs > 0 {
				g.oldestMs = min(cmp.Or(g.oldestMs, waitingMs), waitingMs)
			}
		}
	}
	s.gauges.Store(g)
}
