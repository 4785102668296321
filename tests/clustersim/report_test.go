package clustersim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// longRun is the number of seeds from which every guarantee must have been exercised.
const longRun = 500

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

	ackIsKept          guarantee = "an acknowledged message is kept"
	readIsKept         guarantee = "a consumed message is kept"
	orderIsKept        guarantee = "a key keeps its order"
	refusedIsNotStored guarantee = "a refused message is not stored"
	retryIsStoredOnce  guarantee = "a deduplicated send keeps its offset"
	commitIsDelivered  guarantee = "a committed transaction is delivered"
	rollbackHolds      guarantee = "a rolled back transaction is not delivered"
	timerIsDelivered   guarantee = "a timer is delivered"
	timerIsNotEarly    guarantee = "a timer is not early"
	popReturns         guarantee = "an unacknowledged pop comes back"
	popAckHolds        guarantee = "an acknowledged pop does not come back"
	emptiedStaysEmpty  guarantee = "an emptied topic stays empty"
	liteIsDelivered    guarantee = "a lite topic reaches its subscriber"
	liteOrderIsKept    guarantee = "a lite topic is delivered in order"
	liteAckHolds       guarantee = "an acknowledged lite message does not return"
	offsetIsKept       guarantee = "a committed offset is kept"
	lockIsKept         guarantee = "an order lock is kept"
	topicIsKept        guarantee = "a topic is kept"
	lmqIsComplete      guarantee = "an LMQ has the messages that name it"
	lastValueIsKept    guarantee = "a compacted topic keeps the last value of a key"
	deletedKeyIsGone   guarantee = "a deleted key does not come back"
)

// These are exercised on small disks.
const (
	loadIsNotRefused    guarantee = "admitted load is not refused for lack of space"
	retentionGoesOn     guarantee = "retention keeps room on every disk"
	smallReplicaFollows guarantee = "a replica with a smaller disk is in sync"
	levelIsDelivered    guarantee = "a message with a delay level is delivered"
	damageIsNotCopied   guarantee = "a damaged body gets no fresh checksum"
	damageIsRepaired    guarantee = "a damaged message is delivered from a healthy replica"
	deletionReleases    guarantee = "a deleted topic releases its timers and transactions"
	objectIsChecked     guarantee = "a segment stays while its object is missing"
	coldIsReadable      guarantee = "messages in cold storage are readable"
)

var (
	retentionGuarantees = []guarantee{
		loadIsNotRefused, retentionGoesOn, smallReplicaFollows, levelIsDelivered, damageIsNotCopied, damageIsRepaired,
		deletionReleases, objectIsChecked, coldIsReadable,
	}
	tableRows         = []guarantee{processesCrash, oneSurvives, allLosePower, allLoseDisks}
	serviceGuarantees = []guarantee{
		liteIsDelivered, liteOrderIsKept, liteAckHolds, emptiedStaysEmpty,
		ackIsKept, readIsKept, orderIsKept, refusedIsNotStored, retryIsStoredOnce, commitIsDelivered, rollbackHolds,
		timerIsDelivered, timerIsNotEarly, popReturns, popAckHolds, offsetIsKept, lockIsKept, topicIsKept,
		lastValueIsKept, deletedKeyIsGone, lmqIsComplete,
	}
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
	duplicate      symptom = "stored twice"
	logsDiffer     symptom = "logs differ"
	unreadable     symptom = "the final log is unreadable"
	notFounded     symptom = "the group does not form"
	staysDown      symptom = "the group stays down"
	downWithoutOne symptom = "the group stays down without one replica"
	staysOut       symptom = "a replica stays out"
	noWayOut       symptom = "accepting the loss does not help"
	wrongRoute     symptom = "wrong route"
	unexpectedExit symptom = "a server exits"
)

func violation(g guarantee) symptom { return symptom("violated: " + g) }

// outcome is the result of one run.
type outcome struct {
	events    []string
	failures  map[symptom][]string
	exercised map[guarantee]int
	checked   bool // The history was compared with a final log.
	took      time.Duration
}

func newOutcome() outcome {
	return outcome{failures: map[symptom][]string{}, exercised: map[guarantee]int{}}
}

func (s *sim) stamp(t time.Time) string { return fmt.Sprintf("%.3f", t.Sub(s.began).Seconds()) }

func (s *sim) event(format string, args ...any) { s.locked(func() { s.eventLocked(format, args...) }) }

func (s *sim) eventLocked(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	s.events = append(s.events, fmt.Sprintf("%8s %s", s.stamp(time.Now()), text))
	s.logs.add("---", text)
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

// report fails the test if the run has failed.
func (s *sim) report(t *testing.T) {
	if len(s.failures) == 0 {
		return
	}
	out := t.Output()
	fmt.Fprintf(out, "seed %d: %v\n%s\n", s.seed, s.topology, strings.Join(s.events, "\n"))
	for _, what := range slices.Sorted(maps.Keys(s.failures)) {
		t.Errorf("%s (%d times): %s", what, len(s.failures[what]), s.failures[what][0])
	}
	fmt.Fprint(out, s.logs.text.String())
}

// tally sums up the runs of a test.
type tally struct {
	mu        sync.Mutex
	seeds     map[symptom][]uint64
	exercised map[guarantee]int // It counts the runs that reached their checks with promises in force.
	void      int
	virtual   time.Duration
}

func newTally() *tally { return &tally{seeds: map[symptom][]uint64{}, exercised: map[guarantee]int{}} }

func (y *tally) add(s *sim) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.virtual += s.took
	for what := range s.failures {
		y.seeds[what] = append(y.seeds[what], s.seed)
	}
	if s.void {
		y.void++
	} else if s.checked {
		for g := range s.exercised {
			y.exercised[g]++
		}
	}
}

func (y *tally) report(t *testing.T, count uint64) {
	t.Logf("%d seeds ran for %v of virtual time; in %d the faults left no promise",
		count, y.virtual.Round(time.Second), y.void)
	var all []guarantee
	for _, row := range tableRows {
		all = append(all, cell(row, false), cell(row, true))
	}
	all = append(all, recoversWithoutOne, operatorAcceptsLoss)
	for _, g := range slices.Concat(all, serviceGuarantees, retentionGuarantees) {
		if t.Logf("%5d seeds exercised: %s", y.exercised[g], g); y.exercised[g] == 0 && count >= longRun {
			t.Errorf("no seed has exercised: %s", g)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(y.seeds)) {
		seeds := slices.Sorted(slices.Values(y.seeds[what]))
		t.Logf("%5d seeds failed: %s; the first are %v", len(seeds), what, seeds[:min(len(seeds), 12)])
	}
}
