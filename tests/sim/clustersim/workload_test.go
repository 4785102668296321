package clustersim

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

// mainFlow has the messages that the simulation sends by itself, to replicas of its choice.
const mainFlow = "plain"

// sent is one attempt to send a message to the first broker group.
type sent struct {
	workload.Send
	name   string
	size   int
	master *server // This replica has stored the message, if it was acknowledged.
}

// flows returns what a run sends and sets. A random seed takes about half of the kinds, which makes it
// cheaper, and lets a fault meet a broker that is not busy with the others.
func (s *sim) flows() ([]workload.Flow, []workload.Setting) {
	wanted := func(name string) bool {
		if s.kinds != nil {
			return name == mainFlow || slices.Contains(s.kinds, name)
		}
		return name == mainFlow || !s.someKinds || s.rng.IntN(2) == 0
	}
	flows := workload.Flows()
	if s.level5 {
		flows = append(flows, workload.Level5Flows()...)
	}
	flows = filter(flows, func(f workload.Flow) bool { return wanted(f.Name) })
	settings := filter(workload.Settings(), func(v workload.Setting) bool { return wanted(v.Name) })
	for i := range flows {
		flows[i].Pause *= s.pace()
	}
	for i := range settings {
		settings[i].Pause *= s.pace()
	}
	if s.kinds != nil { // The mistakes change fileReservedTime by themselves.
		return append(flows, backlogFlow()), settings
	}
	if s.retention != nil {
		flows = append(flows, s.retentionFlows()...)
		if lag := s.retention.keptLag; lag > 0 {
			flows = append(flows, workload.KeptFlow(lag))
		}
		if s.retention.crowded {
			flows = append(flows, workload.CrowdingFlows(segmentSize/6)...)
		}
	} else if s.aged {
		flows = append(flows, workload.Flow{Name: bulk, Size: segmentSize * 2 / 3, Manual: true})
	}
	return flows, append(settings, s.clusterSettings()...)
}

// pace stretches the pauses of the clients in the runs on small disks, which are longer.
func (s *sim) pace() time.Duration {
	if s.retention != nil {
		return 3
	}
	return 1
}

func (s *sim) newWorkload(ctx context.Context) *workload.Workload {
	flows, settings := s.flows()
	return workload.New(ctx, workload.Config{
		Client: s.client.admin, BrokerName: groupName, Replicas: addrsOf(s.brokers), Target: s.target,
		Flows: flows, Settings: settings, Seed: s.seed, RetryPause: 200 * time.Millisecond,
		Excuse: s.excuse, Sent: s.noteSend, Unanswered: s.noteUnanswered, Behind: s.keepsLagging,
	})
}

// startClients starts the workloads and the simulation's own clients. The returned function ends those
// that make new messages, and waits for them. The others run until ctx ends.
func (s *sim) startClients(ctx context.Context) (stop func()) {
	producing, cancel := context.WithCancel(ctx)
	s.route.Store(&s.master().addr)
	s.helpers.Go(s.every(ctx, time.Second, func() {
		if addr := s.routedMaster(s.client); addr != "" {
			s.route.Store(&addr)
		}
	}))
	s.work.Start()
	for _, b := range s.brokers { // These producers stay with one replica, as those with an old route do.
		s.workers.Go(s.every(producing, time.Duration(s.replicas)*60*time.Millisecond, func() {
			if _, m := s.work.SendTo(s.client.admin.Client, b.addr, mainFlow); m.Code == code.TopicNotExist {
				s.event("create the topics again: %v", s.work.Create(b.addr))
			}
		}))
	}
	for range 2 {
		s.workers.Go(s.every(producing, 400*time.Millisecond, s.probe))
	}
	if s.retention != nil {
		s.startLoad(producing)
	}
	return func() {
		cancel()
		s.workers.Wait()
		s.work.Stop()
	}
}

// every returns a function that repeats step until ctx ends.
func (s *sim) every(ctx context.Context, period time.Duration, step func()) func() {
	rng := s.forkRand()
	return func() {
		for clock.Sleep(ctx, clock.Real{}, s.pace()*between(rng, period/2, period*3/2)) {
			step()
		}
	}
}

// forkRand returns a source for another goroutine.
func (s *sim) forkRand() *rand.Rand { return rand.New(rand.NewPCG(s.seed, s.rng.Uint64())) }

// target returns the master of the route, or sometimes any replica.
func (s *sim) target() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clientRand.IntN(4) == 0 {
		return pick(s.clientRand, s.brokers...).addr
	}
	return *s.route.Load()
}

// routedMaster returns the address that the name server gives for the master, or "".
func (s *sim) routedMaster(c *client) string {
	route, err := c.admin.Route(context.Background(), mainFlow)
	if err != nil {
		return ""
	}
	return cluster.RouteMasters(route)[groupName]
}

// send makes one attempt to send a message as the operator.
func (s *sim) send(b *server) *sent {
	return s.describe(s.work.SendTo(s.operator.admin.Client, b.addr, mainFlow))
}

func (s *sim) describe(m *workload.Message, attempt workload.Send) *sent {
	return &sent{attempt, m.Name(), m.Size, s.brokerAt(attempt.StoreHost)}
}

// vainWait is a consumer's request that has had no answer.
type vainWait struct {
	workload.Span
	consumer workload.Consumer
}

// noteUnanswered notes the time in which a request may take effect. A paused server serves it when it resumes.
func (s *sim) noteUnanswered(c workload.Consumer, span workload.Span) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if span.End.Before(s.pausedUntil) {
		span.End = s.pausedUntil
	}
	s.unanswered = append(s.unanswered, vainWait{span, c})
}

// noteSend checks the answer to a send against the disks, as they are when it arrives.
func (s *sim) noteSend(message *workload.Message, attempt workload.Send) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, flow := s.describe(message, attempt), message.Flow
	s.checkRoomLocked(m)
	// The answer to a repeated send can name an older record, and that to a batch names one for all.
	older := flow.Kind == workload.Deduplicated || flow.Kind == workload.Transaction && flow.Repeat
	if !m.Succeeded() || older || flow.Kind == workload.Batch {
		return
	}
	if len(s.controllerAddrs()) > 0 && len(m.master.terms) == 0 {
		s.failLocked(eventMissing, "%s acknowledges %s, and has not logged that it is master", m.master, m.name)
	}
	s.acknowledgedLocked(m)
	s.acks = append(s.acks, m)
	if flow.Name == mainFlow {
		s.operations = append(s.operations, operation{m.Request, appendMessage, m.Offset})
	}
}

// check judges a cluster that has recovered. The producers have stopped.
func (s *sim) check() {
	var want []byte
	master, replicas := s.master(), without(s.brokers, s.excluded...)
	s.locked(func() { want = master.disk.log() })
	time.Sleep(time.Second) // The followers learn of the last writes.
	differs := func(b *server) bool {
		return s.retention == nil && b.disk.start() == 0 && !bytes.HasPrefix(b.disk.log(), want)
	}
	// Damage that nobody reads is found by the scrub, which begins a minute after a broker's start.
	s.await(time.Minute+10*time.Second, func() (done bool) {
		s.locked(func() { done = s.lastDamage.IsZero() || !slices.ContainsFunc(replicas, differs) })
		return done
	})
	s.locked(func() {
		s.settled = time.Now()
		s.checkEventsLocked(replicas)
		if len(s.losses) > 0 {
			s.work.Rewind()
		}
		for _, b := range filter(replicas, differs) {
			s.failLocked(logsDiffer, "%s and %s agree up to offset %d", b, master, commonPrefix(b.disk.log(), want))
		}
	})
	s.accept(s.work.Finish(recoveryTime, addrsOf(replicas)...))
	if s.neighbour != nil {
		s.accept(s.neighbour.Finish(recoveryTime, addrsOf(s.neighbours)...))
	}
	if s.retention != nil {
		s.checkRetained(replicas)
	}
	if s.allServed {
		var err error
		s.work.Inspect(func(h *workload.History) { err = h.Unserved() })
		if err != nil {
			s.fail(noProgress, "%v", err)
		}
	}
	s.checked = true
}

func addrsOf(servers []*server) (addrs []string) {
	for _, v := range servers {
		addrs = append(addrs, v.addr)
	}
	return addrs
}
