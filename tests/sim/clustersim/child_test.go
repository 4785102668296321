package clustersim

import (
	"bytes"
	cryptorand "crypto/rand"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// Each run has a process of its own, so that nothing is left over from another run. The test starts its
// own binary, in which the same test reaches simulate again and makes the run.

// overlaid is true in a binary that the script run has built.
const overlaid = false

const (
	// childVariable is set in the process of a run.
	childVariable = "CLUSTERSIM_CHILD"
	// resultFile is written by that process in its working directory.
	resultFile = "result.json"
	// stepsPerGC is the number of steps of virtual time between two garbage collections.
	stepsPerGC = 10000
	// processorLimitSec ends a run that spins. A run that waits for ever is ended by the runtime, which
	// finds all goroutines asleep. Neither depends on the load of the machine.
	processorLimitSec = 120
)

// result is what the process of a run tells the test.
type result struct {
	Topology  string
	Events    []string
	Failures  map[symptom][]string
	Exercised map[guarantee]int
	Exempted  map[workload.Exemption]int
	Checked   bool // The history of the clients was judged.
	Void      bool // The faults have left no promise to check.
	MayStrand bool
	Virtual   time.Duration

	seed, schedule uint64
	trace          string // It is the path of the trace, which exists only after a failure.
	processor      time.Duration
}

func needOverlay(t *testing.T) {
	if !overlaid {
		t.Skip("simulated runs repeat only under the overlay: use tests/sim/clustersim/run -run " + t.Name())
	}
}

// simulate makes a run, and fails the test if the run fails. With REPEAT=n it makes the run n times, and
// requires equal traces. It must be the test's first run when SEED is seed, and SEEDS and ATTEMPTS are 1.
func simulate(t *testing.T, seed uint64, top topology, faults func(*sim)) *result {
	needOverlay(t)
	if os.Getenv(childVariable) != "" {
		runInChild(t, seed, top, faults)
	}
	first := startChild(t, seed)
	first.report(t)
	for range max(1, envInt(t, "REPEAT", 1)) - 1 {
		again := startChild(t, seed)
		line := firstDifference(check.Must(os.ReadFile(first.trace)), check.Must(os.ReadFile(again.trace)))
		if line > 0 {
			t.Errorf("the run does not repeat: %s and %s differ from line %d on", first.trace, again.trace, line)
			break
		}
		must(os.Remove(again.trace))
	}
	if !t.Failed() && os.Getenv("KEEP") == "" {
		must(os.Remove(first.trace))
	}
	return first
}

// firstDifference returns the number of the first line that differs, or 0 if the texts are equal.
func firstDifference(a, b []byte) int {
	if bytes.Equal(a, b) {
		return 0
	}
	return 1 + bytes.Count(a[:commonPrefix(a, b)], []byte("\n"))
}

func TestFirstDifference(t *testing.T) {
	for other, want := range map[string]int{"a\nb\n": 0, "x\nb\n": 1, "a\nx\n": 2, "a\n": 2, "a\nb\nc\n": 3} {
		check.Equal(t, other, firstDifference([]byte("a\nb\n"), []byte(other)), want)
	}
}

// startChild runs the process of one run. Its output is the trace.
func startChild(t *testing.T, seed uint64) *result {
	r := &result{seed: seed, schedule: envInt(t, "SCHEDULE", 0)}
	dir, err := os.MkdirTemp("/dev/shm", "clustersim")
	if err != nil {
		dir = t.TempDir()
	}
	defer os.RemoveAll(dir)
	name := fmt.Sprintf("%s-seed%d-schedule%d-*.txt", filepath.Base(t.Name()), seed, r.schedule)
	trace := check.Must(os.CreateTemp(os.Getenv("TRACES"), name))
	defer trace.Close()
	r.trace = trace.Name()

	cmd := exec.CommandContext(t.Context(), check.Must(os.Executable()), "-test.run="+runPattern(t))
	cmd.Dir = dir
	cmd.Stdout = trace
	cmd.Stderr = trace
	cmd.Env = append(os.Environ(), childVariable+"=1", fmt.Sprint("SEED=", seed), "SEEDS=1", "ATTEMPTS=1",
		fmt.Sprintf("GOSEED=%d/%d", seed, r.schedule), fmt.Sprint("GOSEEDGC=", stepsPerGC),
		"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=off", "GOTRACEBACK=all", "GODEBUG=", "TZ=UTC")
	if err := cmd.Run(); err != nil {
		r.Failures = map[symptom][]string{processEnds: {fmt.Sprint(err, ": ", crashOf(r.trace))}}
		return r
	}
	r.processor = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	must(json.Unmarshal(check.Must(os.ReadFile(filepath.Join(dir, resultFile))), r))
	return r
}

// runPattern returns the value of the flag -run that selects only this test.
func runPattern(t *testing.T) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
}

var crashLine = regexp.MustCompile(`(?m)^(panic|fatal error|SIG[A-Z]+): .*`)

// crashOf returns the line of a trace in which the runtime says why it has ended the process.
func crashOf(trace string) string { return string(crashLine.Find(check.Must(os.ReadFile(trace)))) }

// runInChild makes the run, writes its result and exits.
func runInChild(t *testing.T, seed uint64, top topology, faults func(*sim)) {
	must(syscall.Setrlimit(syscall.RLIMIT_CPU, &syscall.Rlimit{Cur: processorLimitSec, Max: 2 * processorLimitSec}))
	cryptorand.Reader = runtimeRandom{}
	// Paths are keys of maps and appear in logs, so every run must see the same ones. Only Linux has this link.
	dir := "/proc/self/cwd"
	if _, err := os.Stat(dir); err != nil {
		dir = check.Must(os.Getwd())
	}
	s := run(t, seed, top, dir, faults)
	r := result{
		Topology: top.String(), Events: s.events, Failures: s.failures, Exercised: s.exercised,
		Exempted: s.exempted, Checked: s.checked, Void: s.void, MayStrand: s.mayStrand, Virtual: s.took,
	}
	must(os.WriteFile(resultFile, check.Must(json.Marshal(r)), 0o600))
	os.Exit(0)
}

// runtimeRandom reads from the runtime's generator, which the overlay seeds.
type runtimeRandom struct{}

func (runtimeRandom) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(rand.Uint32())
	}
	return len(p), nil
}
