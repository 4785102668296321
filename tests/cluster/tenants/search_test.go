package tenants

import (
	"flag"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

var (
	castorFlag   = flag.String("castor", "", "the binary to search; by default this source is built with invariants")
	seedFlag     = flag.Int("seed", 1, "the seed of the requests")
	requestsFlag = flag.Int("requests", 16_000, "the number of requests to draw")
	floodsFlag   = flag.Int("floods", 2, "the number of requests that are repeated with new names")
	listsFlag    = flag.Int("lists", 1, "the most lists of requests that are filled with empty things")
	allFlag      = flag.Bool("all", false, "go on after a finding, and list the distinct ones")
)

const (
	// The judges look at the cluster after each round of requests.
	roundSize = 2000
	// A cluster serves so many rounds, and switches its master after every so many.
	roundsPerCluster = 60
	roundsPerMaster  = 20
	// The administrator resends the first team's dead letters after so many rounds.
	roundsPerResend = 6
	// Requests can be blamed for so many rounds.
	roundsKept = 10
	// senders is the number of the first team's requests that are under way.
	senders = 32
)

// search is what outlasts a cluster.
type search struct {
	t        *testing.T
	began    time.Time
	binary   string
	tables   *tables
	findings findings
	coverage coverage
	// drawn counts the drawn requests, and repeated those of the floods.
	drawn, repeated atomic.Int64
	// flooded counts the floods, and nextFloodKind is an index of their kinds.
	flooded, nextFloodKind int
	// filled counts the requests of longLists that have been sent.
	filled int
}

func TestOneTeamCannotReachOrHarmAnother(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("it needs the addresses of Linux's loopback network, and the port keeper")
	}
	s := &search{t: t, binary: binaryToSearch(t), tables: readTables(), began: time.Now()}
	s.findings.drawn = &s.drawn
	for n := 0; s.goesOn(); n++ {
		var isStarted bool
		t.Run(fmt.Sprint("cluster", n), func(t *testing.T) {
			r := s.startRun(t)
			isStarted = true
			r.play()
		})
		if !isStarted || t.Failed() && len(s.findings.all) == 0 {
			break
		}
	}
	t.Logf("seed %d: %d drawn requests, and %d more in %d floods and %d long lists, in %v; %d findings",
		*seedFlag, s.drawn.Load(), s.repeated.Load(), s.flooded, s.filled,
		time.Since(s.began).Round(time.Second), len(s.findings.all))
	s.coverage.report(t)
}

func (s *search) goesOn() bool {
	hasWork := s.drawn.Load() < int64(*requestsFlag) || s.flooded < *floodsFlag
	return hasWork && (*allFlag || !s.t.Failed())
}

func binaryToSearch(t *testing.T) string {
	if *castorFlag != "" {
		return check.Must(filepath.Abs(*castorFlag))
	}
	path, err := testcluster.Build("out/test/checked/castor", "-tags", "invariants")
	check.NoError(t, err)
	return path
}

// run is the part of a search that uses one cluster.
type run struct {
	*search
	t       *testing.T
	cluster *cluster
	first   *firstTeam
	other   *application
	// state is what the other team had before the present round.
	state map[string]string
	// history has the last rounds, with the answers to events.
	history [][]*request
	// isBroken says that a process has ended or is full, so that nothing more can be judged on this cluster.
	isBroken bool
}

func (s *search) startRun(t *testing.T) *run {
	s.findings.takeNew(true) // The application of a broken cluster has complained until its end.
	c := startCluster(t, s.binary)
	r := &run{search: s, t: t, cluster: c}
	service := describeService(t, c)
	if s.tables.methods == nil {
		s.tables.methods = methodsOf(service)
	}
	r.other = startApplication(c, service, &s.findings)
	r.first = newFirstTeam(s, c, &r.other.known)
	r.state = r.readState()
	return r
}

// play sends this cluster's part of the requests and the floods.
func (r *run) play() {
	rounds := min(roundsPerCluster, (*requestsFlag-int(r.drawn.Load())+roundSize-1)/roundSize)
	for n := range rounds {
		if n == min(rounds/2, roundsPerMaster) || n > roundsPerMaster && n%roundsPerMaster == 0 {
			r.switchMaster()
		}
		r.first.mayDeleteTwin.Store(n > rounds*3/4)
		round := r.sendRound()
		if n%roundsPerResend == roundsPerResend-1 {
			r.cluster.resendDeadLetters()
		}
		if r.judge(round); r.isOver() {
			return
		}
		r.cluster.restoreFirstTeam()
	}
	r.t.Logf("%d requests have been drawn after %v", r.drawn.Load(), time.Since(r.began).Round(time.Second))
	for lists := r.longLists(); r.filled < min(len(lists), *listsFlag); {
		r.filled++
		if r.judge(r.sendLongList(lists[r.filled-1])); r.isOver() {
			return
		}
	}
	// Floods come last, because they use up the first team's limits.
	for int64(r.flooded*max(*requestsFlag, 1)) < int64(*floodsFlag)*max(r.drawn.Load(), 1) && r.flooded < *floodsFlag {
		r.flooded++
		if r.judge(r.flood(r.flooded)); r.isOver() {
			return
		}
	}
	r.other.finish()
	r.judge(nil)
}

func (r *run) isOver() bool { return r.isBroken || r.t.Failed() && !*allFlag }

// sendRound draws and sends some requests.
func (r *run) sendRound() []*request {
	round := make([]*request, roundSize)
	inParallel(roundSize, func(i int) {
		q := r.first.draw(r.drawn.Add(1))
		q.result = r.first.send(q, q.usualWait()).result
		round[i] = q
	})
	return round
}

func inParallel(count int, do func(i int)) {
	var next atomic.Int64
	var all sync.WaitGroup
	for range senders {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(count); i = next.Add(1) - 1 {
				do(int(i))
			}
		})
	}
	all.Wait()
}

// switchMaster stops the other team meanwhile, because a switch may repeat what is under way.
func (r *run) switchMaster() {
	r.other.without(r.cluster.switchMaster)
	r.first.disconnect()
}

// judge applies the judges that look at the whole cluster, and reports what any judge has found.
func (r *run) judge(round []*request) {
	if r.judgeLogs(); !r.isBroken {
		r.judgeState()
		r.judgeDoors(round)
		r.judgeLogs()
	}
	r.history = append(r.history, slices.Concat(round, r.first.takeAnswers()))
	r.history = r.history[max(0, len(r.history)-roundsKept):]
	for _, f := range r.findings.takeNew(r.isBroken) {
		r.t.Errorf("seed %d, after %d requests, the judge of %s: %s\n%s\n%s",
			*seedFlag, f.after, f.judge, f.what, f.detail, r.blame(f))
	}
}
