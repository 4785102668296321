package clustersim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
)

// longRun is the number of seeds from which every guarantee must have been exercised. The rarest one
// comes up about once in 170 seeds, so a run of 500 would often miss it by chance.
const longRun = 2000

// maxVoidPercent bounds the runs whose faults leave no promise to check.
const maxVoidPercent = 5

// guarantee is something that the manual promises. The run counts how often it was put to the test.
type guarantee string

// The rows of the table in docs/develop/guarantees.md. Each is counted for both flush modes.
const (
	processesCrash guarantee = "broker processes crash"
	oneSurvives    guarantee = "some in-sync replicas lose power or disks"
	allLosePower   guarantee = "all in-sync replicas lose power"
	allLoseDisks   guarantee = "all in-sync replicas lose their disks"
)

const (
	recoversWithoutOne  guarantee = "the group recovers without one replica"
	operatorAcceptsLoss guarantee = "an operator can accept a loss"
	linearizable        guarantee = "a queue and an offset are linearizable"
	survivesDisk        guarantee = "a disk that fails or hangs loses nothing"
	survivesFile        guarantee = "a bad file of one replica loses nothing"
	survivesScatter     guarantee = "damage on all replicas at different places loses nothing"
	upgradeFinishes     guarantee = "the operator finishes an upgrade"
)

// These are exercised on small disks.
const (
	loadIsNotRefused    guarantee = "admitted load is not refused for lack of space"
	retentionGoesOn     guarantee = "retention keeps room on every disk"
	smallReplicaFollows guarantee = "a replica with a smaller disk is in sync"
	damageIsRepaired    guarantee = "a damaged message is delivered from a healthy replica, or reported"
	deletionReleases    guarantee = "a deleted topic releases its timers and transactions"
	objectIsChecked     guarantee = "a segment stays while its object is missing"
	coldIsReadable      guarantee = "messages in cold storage are readable"
	unreadIsKept        guarantee = "an unread message of a kept topic outlives its segment"
	owedIsSpared        guarantee = "a lack of space deletes no message that is owed"
)

var (
	retentionGuarantees = []guarantee{
		loadIsNotRefused, retentionGoesOn, smallReplicaFollows, damageIsRepaired,
		deletionReleases, objectIsChecked, coldIsReadable, unreadIsKept, owedIsSpared,
	}
	tableRows = []guarantee{processesCrash, oneSurvives, allLosePower, allLoseDisks}
)

func cell(row guarantee, syncFlush bool) guarantee {
	if syncFlush {
		return row + " under SYNC_FLUSH"
	}
	return row + " under ASYNC_FLUSH"
}

// symptom is a kind of failure. A guarantee that does not hold is one too.
type symptom string

const (
	twoMasters     symptom = "two masters"
	tooFewCopies   symptom = "too few copies"
	notFlushed     symptom = "not flushed in time"
	logsDiffer     symptom = "logs differ"
	storesDiffer   symptom = "digests differ"
	notFounded     symptom = "the group does not form"
	staysDown      symptom = "the group stays down"
	downWithoutOne symptom = "the group stays down without one replica"
	staysOut       symptom = "a replica stays out"
	noWayOut       symptom = "accepting the loss does not help"
	wrongRoute     symptom = "wrong route"
	unexpectedExit symptom = "a server exits"
	eventMissing   symptom = "an event is missing"
	scriptMisses   symptom = "the script does not reach its case"
	noProgress     symptom = "a client makes no progress"
	processEnds    symptom = "the run panics, hangs or spins"
)

func violation(g guarantee) symptom { return symptom("violated: " + g) }

// outcome is the result of one run.
type outcome struct {
	events    []string
	failures  map[symptom][]string
	exercised map[guarantee]int
	exempted  map[workload.Exemption]int
	checked   bool // The history of the clients was judged.
	took      time.Duration
}

func newOutcome() outcome {
	return outcome{
		failures: map[symptom][]string{}, exercised: map[guarantee]int{}, exempted: map[workload.Exemption]int{},
	}
}

func (s *sim) event(format string, args ...any) { s.locked(func() { s.eventLocked(format, args...) }) }

func (s *sim) eventLocked(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	s.events = append(s.events, fmt.Sprintf("%8s %s", stamp(time.Now()), text))
	trace("---", text)
}

func (s *sim) fail(what symptom, format string, args ...any) {
	s.locked(func() { s.failLocked(what, format, args...) })
}

func (s *sim) failLocked(what symptom, format string, args ...any) {
	if len(s.failures[what]) == 0 {
		s.eventLocked("FAILURE: %s", what)
	}
	s.failures[what] = append(s.failures[what], fmt.Sprintf(format, args...))
}

func (s *sim) exerciseLocked(g guarantee) {
	if slices.Contains(tableRows, g) {
		g = cell(g, s.syncFlush)
	}
	s.exercised[g]++
}

// expectLocked records one test of a guarantee.
func (s *sim) expectLocked(g guarantee, holds bool, format string, args ...any) {
	if s.exerciseLocked(g); !holds {
		s.failLocked(violation(g), format, args...)
	}
}

// accept adds the verdict on a workload to the outcome.
func (s *sim) accept(r *workload.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for promise, n := range r.Held {
		s.exercised[guarantee(promise)] += n
	}
	for exemption, n := range r.Excused {
		s.exempted[exemption] += n
	}
	for _, b := range r.Breaches {
		s.failLocked(violation(guarantee(b.Promise)), "%v", b)
	}
}

// report fails the test if the run has failed.
func (r *result) report(t *testing.T) {
	if len(r.Failures) == 0 {
		return
	}
	fmt.Fprintf(t.Output(), "seed %d: %s\n%s\n", r.seed, r.Topology, strings.Join(r.Events, "\n"))
	for _, what := range slices.Sorted(maps.Keys(r.Failures)) {
		t.Errorf("%s (%d times): %s", what, len(r.Failures[what]), r.Failures[what][0])
	}
	t.Logf("%s has the logs of the servers and the history of the clients", r.trace)
	t.Logf("repeat it with: SEED=%d SEEDS=1 SCHEDULE=%d tests/sim/clustersim/run -count=1 -run '%s'",
		r.seed, r.schedule, runPattern(t))
}

// tally sums up the runs of a test.
type tally struct {
	mu        sync.Mutex
	seeds     map[symptom][]uint64
	exercised map[guarantee]int          // It counts the runs that reached their checks with promises in force.
	exempted  map[workload.Exemption]int // It counts the runs that have needed each.
	runs      int
	void      []uint64
	virtual   time.Duration
	processor time.Duration
	// voidPercent is the greatest share of void runs that passes.
	voidPercent int
}

func newTally(voidPercent int) *tally {
	return &tally{
		seeds: map[symptom][]uint64{}, exercised: map[guarantee]int{}, exempted: map[workload.Exemption]int{},
		voidPercent: voidPercent,
	}
}

func (y *tally) add(r *result) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.runs++
	for e := range r.Exempted {
		y.exempted[e]++
	}
	y.virtual += r.Virtual
	y.processor += r.processor
	for what := range r.Failures {
		y.seeds[what] = append(y.seeds[what], r.seed)
	}
	if r.Void {
		y.void = append(y.void, r.seed)
	} else if r.Checked {
		for g := range r.Exercised {
			y.exercised[g]++
		}
	}
}

// tooManyVoid reports whether the runs prove too little. One run may always be void.
func (y *tally) tooManyVoid() bool {
	return len(y.void) > 1 && 100*len(y.void) > y.voidPercent*y.runs
}

func TestTooManyVoidRunsFail(t *testing.T) {
	f := func(void, runs, percent int, want bool) {
		y := tally{runs: runs, void: make([]uint64, void), voidPercent: percent}
		if y.tooManyVoid() != want {
			t.Errorf("%d void runs of %d, where %d %% may be: want %t", void, runs, percent, want)
		}
	}
	f(5, 100, 5, false)
	f(6, 100, 5, true)
	f(1, 10, 5, false)
	f(3, 10, 30, false)
	f(4, 10, 30, true)
}

func (y *tally) report(t *testing.T) {
	var all []guarantee
	for _, row := range tableRows {
		all = append(all, cell(row, false), cell(row, true))
	}
	all = append(all, recoversWithoutOne, operatorAcceptsLoss,
		linearizable, survivesDisk, survivesFile, survivesScatter, upgradeFinishes)
	for _, promise := range workload.Promises {
		all = append(all, guarantee(promise))
	}
	y.reportOn(t, slices.Concat(all, retentionGuarantees), longRun)
}

// reportOn requires that each of some guarantees was exercised, if there were enough runs.
func (y *tally) reportOn(t *testing.T, all []guarantee, enoughRuns int) {
	t.Logf("%d seeds ran for %v of virtual time and %v of processor time; the faults left no promise in %v",
		y.runs, y.virtual.Round(time.Second), y.processor.Round(time.Second), y.void)
	if y.tooManyVoid() {
		t.Errorf("%d of %d runs are void, which is more than %d %%", len(y.void), y.runs, y.voidPercent)
	}
	for e, n := range y.exempted {
		t.Logf("%5d seeds were exempted: %s", n, e)
	}
	for _, g := range all {
		if t.Logf("%5d seeds exercised: %s", y.exercised[g], g); y.exercised[g] == 0 && y.runs >= enoughRuns {
			t.Errorf("no seed has exercised: %s", g)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(y.seeds)) {
		seeds := slices.Sorted(slices.Values(y.seeds[what]))
		t.Logf("%5d seeds failed: %s; the first are %v", len(seeds), what, seeds[:min(len(seeds), 12)])
	}
}
