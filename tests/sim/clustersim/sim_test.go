package clustersim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

// firstDay is when each run begins. Package remoting counts time from the start of the process, for which
// the overlay gives an earlier day.
var firstDay = time.Date(2026, time.January, 2, 1, 0, 0, 0, time.UTC)

// fixedSeeds are run for every commit. They cover all profiles.
var fixedSeeds = []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}

// TestSeeds runs SEEDS seeds from SEED on.
func TestSeeds(t *testing.T) {
	count := envInt(t, "SEEDS", 0)
	if count == 0 {
		t.Skip("set SEEDS, or use tests/sim/clustersim/search")
	}
	first := envInt(t, "SEED", 1)
	var seeds []uint64
	for i := range count {
		seeds = append(seeds, first+i)
	}
	runSeeds(t, seeds, maxVoidPercent)
}

func TestFixedSeeds(t *testing.T) {
	t.Parallel()
	// A change to the servers can void any seed, and ten are too few to judge the share as a search does.
	runSeeds(t, fixedSeeds, 30)
}

func TestFixedSeedsCoverAllProfiles(t *testing.T) {
	for _, profile := range profiles {
		if !slices.ContainsFunc(fixedSeeds, func(seed uint64) bool { return profileOf(seed) == profile }) {
			t.Errorf("no fixed seed has the profile %s", profile)
		}
	}
}

func profileOf(seed uint64) string { return profiles[seed%uint64(len(profiles))] }

// runSeeds runs random topologies under random faults. The name of a seed ends in its profile.
func runSeeds(t *testing.T, seeds []uint64, voidPercent int) {
	needOverlay(t)
	total := newTally(voidPercent)
	t.Cleanup(func() { total.report(t) })
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed, "-", profileOf(seed)), func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(seed, 1))
			top := drawTopology(rng, profileOf(seed))
			total.add(simulate(t, seed, top, func(s *sim) { s.injectFaults(rng) }))
		})
	}
}

// TestWithoutFaults shows that each workload makes progress, and that the checks see all of them.
func TestWithoutFaults(t *testing.T) {
	t.Parallel()
	top := topology{replicas: 3, controllers: 3, level5: true, allServed: true}
	r := simulate(t, 1, top, func(*sim) { time.Sleep(8 * time.Second) })
	if len(r.Exempted) > 0 {
		t.Errorf("a run without faults needs the exemptions %v", r.Exempted)
	}
	for _, g := range workload.Promises {
		if r.Exercised[guarantee(g)] == 0 {
			t.Errorf("nothing has exercised %q", g)
		}
	}
}

// TestOnSmallDisks shows that the load and the faults of a run on small disks reach all its checks.
func TestOnSmallDisks(t *testing.T) {
	t.Parallel()
	top := topology{replicas: 3, controllers: 1, lossless: true, someKinds: true, retention: &retention{
		disks: []int64{130 * segmentSize, 130 * segmentSize, 100 * segmentSize}, maxUsedRatio: 75, cold: true,
		timerPercent: 10, dueWithin: time.Second, deleteTopic: true, bucketFaults: 5, keptLag: workload.UntilStop,
	}}
	r := simulate(t, 1, top, func(s *sim) {
		s.awaitFilled()
		s.flipOne(s.master(), longTransactions)
		for range s.retention.bucketFaults {
			s.loseObjects()
		}
		s.awaitDue()
	})
	for _, g := range retentionGuarantees {
		if r.Exercised[g] == 0 && g != owedIsSpared { // With cold storage, the segments are only copies.
			t.Errorf("nothing has exercised %q", g)
		}
	}
}

func TestOnASmallDiskThatSpares(t *testing.T) {
	t.Parallel()
	top := topology{replicas: 1, lossless: true, someKinds: true, retention: &retention{
		disks: []int64{90 * segmentSize}, maxUsedRatio: 75, spares: true, timerPercent: 10, dueWithin: time.Second,
	}}
	r := simulate(t, 1, top, func(s *sim) {
		s.awaitFilled()
		s.awaitDue()
	})
	if r.Exercised[owedIsSpared] == 0 {
		t.Errorf("nothing has exercised %q", owedIsSpared)
	}
}

func envInt(t *testing.T, name string, otherwise uint64) uint64 {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// sim is one run.
type sim struct {
	topology
	seed    uint64
	began   time.Time
	net     *simnet.Network
	brokers []*server
	quorum  []*server // It is empty with DLedger files.
	namesrv *server
	// neighbours holds the replicas of the second broker group, if there is one.
	neighbours []*server
	strays     []*server // These brokers belong to no group of the topology.
	bucket     bucket
	load       load
	// disturbedUntil is the end of the latest fault, in Unix nanoseconds.
	disturbedUntil atomic.Int64

	client   *client // It carries the workload.
	operator *client // It has no delay, and no fault cuts its links.

	route atomic.Pointer[string] // It is the master's address in the latest route.
	// work runs on the first broker group, and neighbour on the second. Their locks come before mu.
	work, neighbour *workload.Workload

	servers, workers, helpers sync.WaitGroup

	// The following fields belong to the test's goroutine.
	rng        *rand.Rand
	repairs    []repair
	absent     *server   // This replica stays down until the others have recovered.
	changed    bool      // A replication key may differ from its initial value.
	excluded   []*server // These replicas have not rejoined.
	lostVoters int       // This many members of the quorum have lost their disks.

	mu         sync.Mutex // It guards the fields below and those of the servers. Nobody waits while holding it.
	ended      bool
	view       view
	clientRand *rand.Rand
	// acks holds the acknowledged sends that have appended a record, in the order of their answers.
	acks        []*sent
	unanswered  []vainWait // They are in the order of their ends.
	pausedUntil time.Time  // The end of the last pause of a server.
	operations  []operation
	flips       map[string]*flip // The keys are the names of messages.
	spoiled     *server          // See victim.
	queueRotted bool             // A file of a queue was damaged under the running victim.
	mayFence    bool             // An operator has tried a revival.
	recreated   bool             // The deleted topic was created again before its timers were due.
	agedBelow   int64            // A slip has made the segments below this offset old enough to be deleted.
	oracle
	outcome
}

// run starts a cluster and its clients, runs faults, requires recovery and checks the history.
func run(t *testing.T, seed uint64, top topology, dir string, faults func(*sim)) (s *sim) {
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(firstDay))
		fmt.Printf("seed %d: %v\n", seed, top)
		s = newSim(seed, top, dir)
		ctx, cancel := context.WithCancel(context.Background())
		defer s.shutDown(cancel)
		s.helpers.Go(func() { s.observe(ctx) })
		if !s.found(ctx) {
			return
		}
		if top.ownChecks {
			faults(s)
			s.checked = true
			return
		}
		stopClients := s.startClients(ctx)
		time.Sleep(between(s.rng, time.Second, 2*time.Second))
		faults(s)
		recovered := s.recover()
		if recovered && s.level != 0 {
			s.finishUpgrade()
		}
		stopClients()
		if recovered {
			s.check()
		}
	})
	s.checkLinearizable()
	s.finishTrace()
	return s
}

func newSim(seed uint64, top topology, dir string) *sim {
	delay := max(top.maxDelay, time.Millisecond)
	s := &sim{
		topology: top, seed: seed, began: time.Now(), rng: rand.New(rand.NewPCG(seed, 2)),
		net: simnet.New(seed, delay/2, delay), oracle: newOracle(top), outcome: newOutcome(),
		flips: map[string]*flip{},
	}
	s.clientRand = s.forkRand()
	s.bucket = bucket{Mem: objstoretest.NewMem(), lost: map[int64]bool{}}
	add := func(name string, i int, at netip.Addr, port uint16, serve func(context.Context, *process) error) *server {
		return &server{
			name: name, index: i, host: at, addr: netip.AddrPortFrom(at, port).String(), serve: serve,
			disk: newDisk(filepath.Join(dir, name), ampleSpace),
		}
	}
	for i := range top.replicas {
		s.brokers = append(s.brokers, add(fmt.Sprint("b", i+1), i, host(i+1), brokerPort, s.serveBroker))
		s.brokers[i].level = top.level
	}
	for i := range top.neighbourReplicas {
		s.neighbours = append(s.neighbours, add(fmt.Sprint("n", i+1), i, host(i+21), brokerPort, s.serveBroker))
	}
	if top.retention != nil {
		for i, b := range s.brokers {
			b.disk = newDisk(b.disk.root, top.retention.disks[i])
		}
	}
	if b := s.brokers[0]; top.replicas == 1 || top.fixed { // There are no controllers that could be asked.
		s.view = view{master: b, lastMaster: b, set: s.brokers, ids: map[*server]int64{}}
		for _, b := range s.brokers {
			s.view.ids[b] = int64(b.index)
		}
	}
	for i := range top.controllers {
		c := add(fmt.Sprint("c", i+1), i, top.controllerHost(i), controllerPort, s.serveController)
		s.quorum = append(s.quorum, c)
	}
	s.namesrv = add("ns", 0, namesrvHost, namesrvPort, serveNamesrv)
	answer := func(r *remoting.Request) error { return s.work.AnswerCheck(r) }
	s.client = newClient(s.net.Endpoint(clientHost), answer)
	s.operator = newClient(s.net.DirectEndpoint(operatorHost), answer)
	return s
}

// found starts the servers, waits until all replicas are in sync, and creates the topics.
func (s *sim) found(ctx context.Context) bool {
	for _, v := range slices.Concat([]*server{s.namesrv}, s.quorum, s.brokers, s.neighbours) {
		s.locked(func() { s.startLocked(v) })
		time.Sleep(between(s.rng, 0, 100*time.Millisecond))
	}
	s.work = s.newWorkload(ctx)
	ok := s.await(recoveryTime, s.allInSync) &&
		s.await(recoveryTime, func() bool { return s.work.Create(s.master().addr) == nil }) &&
		(!s.aged || s.age()) && s.await(recoveryTime, s.allServing) &&
		(len(s.neighbours) == 0 || s.startNeighbour(ctx))
	if !ok {
		s.fail(notFounded, "the controllers say %v", s.currentView())
	}
	return ok
}

func (s *sim) shutDown(cancel context.CancelFunc) {
	s.stopAll(cancel)
	s.took = time.Since(s.began)
	time.Sleep(time.Minute) // Requests that were under way reach their timeouts.
}

// stopAll kills the servers, ends the clients, and waits for both.
func (s *sim) stopAll(cancel context.CancelFunc) {
	s.locked(func() { s.ended = true })
	cancel()
	s.halt(slices.Concat([]*server{s.namesrv}, s.quorum, s.brokers, s.neighbours, s.strays)...)
	s.helpers.Wait()
	s.work.Close()
	if s.neighbour != nil {
		s.neighbour.Close()
	}
	s.client.Close()
	s.operator.Close()
	s.servers.Wait()
}

func (s *sim) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// await reports whether the condition comes to hold within the limit.
func (s *sim) await(limit time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(limit); !condition(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// brokerAt returns the replica with that address, or nil.
func (s *sim) brokerAt(addr string) *server {
	for _, b := range s.brokers {
		if b.addr == addr {
			return b
		}
	}
	return nil
}

func filter[T any](all []T, keep func(T) bool) (kept []T) {
	for _, v := range all {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	return kept
}

func without(all []*server, others ...*server) []*server {
	return filter(all, func(v *server) bool { return !slices.Contains(others, v) })
}
