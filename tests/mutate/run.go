package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// memoryLimitKiB bounds the data of a test's process.
const memoryLimitKiB = 3 << 20

// servers names the packages whose tests also run a package, besides those in the folders above it.
var servers = map[string][]string{
	"internal/auth":         {"broker/internal/metadata/access", "broker", "proxy"},
	"internal/storage/cold": {"store", "broker"},
	"controller":            {"broker/member", "tests/group"},
	"broker/replica":        {"tests/group"},
	"broker/member":         {"tests/group"},
}

// suitesOf returns the packages whose tests may catch a mutant of pkg, starting with pkg.
func suitesOf(pkg string) []string {
	var above, others []string
	for dir := pkg; dir != "."; dir = filepath.Dir(dir) {
		above, others = append(above, dir), append(others, servers[dir]...)
	}
	return append(above, others...)
}

// A runner builds and tests mutants. It never changes the tree.
type runner struct {
	module  string
	targets []string // The packages that have mutants.
	scratch string
	jobs    int
	budget  time.Duration                     // It bounds a mutant's tests in each other package.
	suites  map[string]func() (*suite, error) // Only packages with tests have one.

	builds chan struct{} // It holds a token for each running build. Tests mostly wait, and need none.
}

// build compiles the tests of a package, or only the package if binary is empty. Builds are most of
// the cost, and need a third less with one thread, few collections and no debugging information.
func (r *runner) build(ctx context.Context, pkg, binary string, flags ...string) error {
	args := []string{"build", "-o", os.DevNull}
	if binary != "" {
		args = []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-o", binary}
	}
	cmd := exec.CommandContext(ctx, "go", slices.Concat(args, flags, []string{"-gcflags=-dwarf=false", "./" + pkg})...)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=1GiB")
	r.builds <- struct{}{}
	defer func() { <-r.builds }()
	_, err := outputOf(cmd)
	return err
}

// try tests a mutant, first in its own package.
func (r *runner) try(ctx context.Context, m mutant) (result, error) {
	res := result{Mutant: m, Verdict: uncovered}
	src, err := readSource(m.File)
	if err != nil {
		return res, err
	}
	dir, err := os.MkdirTemp(r.scratch, "")
	if err != nil {
		return res, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // It is a temporary folder.
	changed, overlay := filepath.Join(dir, filepath.Base(m.File)), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{m.File: changed}})
	if err := errors.Join(err, writeFile(changed, src.apply(m)), writeFile(overlay, replace)); err != nil {
		return res, err
	}
	binary := filepath.Join(dir, "mutant.test")
	for _, pkg := range suitesOf(m.pkg()) {
		s, own, budget := &suite{}, pkg == m.pkg(), r.budget
		if load := r.suites[pkg]; load != nil {
			if s, err = load(); err != nil {
				return res, err
			}
		}
		if own {
			budget = math.MaxInt64
		}
		tests, omitted := s.covering(m.File, src.statement(m), budget)
		res.Omitted += omitted
		if len(tests) > 0 {
			res.Verdict, err = survived, r.build(ctx, pkg, binary, "-overlay", overlay)
		} else if own {
			err = r.build(ctx, pkg, "", "-overlay", overlay)
		}
		if err != nil && strings.Contains(err.Error(), filepath.Base(m.File)+":") {
			res.Verdict = invalid
			return res, nil
		} else if err != nil {
			return res, fmt.Errorf("%v: %w", m, err)
		}
		for _, t := range tests {
			caught, err := catches(t, func(mutated bool, l limits) (outcome, error) {
				if mutated {
					return runTest(ctx, pkg, binary, t.Name, l)
				}
				return runTest(ctx, pkg, s.binary, t.Name, l)
			})
			if caught || err != nil {
				res.Verdict, res.Suite, res.Test = killed, pkg, t.Name
				return res, err
			}
		}
	}
	return res, nil
}

type limits struct{ wall, cpu time.Duration }

type outcome struct {
	passed, timedOut bool
	wall, cpu        time.Duration
}

// catches reports whether a test fails because of a mutant, and not by chance or because the machine
// is busy. The test must fail, then pass without the mutant, and then fail again. A timeout is not
// repeated, but the test without the mutant must take less than a quarter of the time.
func catches(t test, run func(mutated bool, l limits) (outcome, error)) (bool, error) {
	l := limits{wall: 10*time.Second + 5*t.Wall, cpu: 3*time.Second + 5*t.CPU}
	for range 3 {
		first, err := run(true, l)
		if err != nil || first.passed {
			return false, err
		}
		control, err := run(false, l)
		if err != nil {
			return false, err
		}
		if !control.passed || control.wall > l.wall/4 || control.cpu > l.cpu/4 {
			l = limits{wall: 2 * l.wall, cpu: 2 * l.cpu}
			continue
		}
		if first.timedOut {
			return true, nil
		}
		second, err := run(true, l)
		return err == nil && !second.passed, err
	}
	return false, nil
}

// runTest runs one test in a process of its own, within the limits.
func runTest(ctx context.Context, pkg, binary, name string, l limits, flags ...string) (outcome, error) {
	tmp, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return outcome{}, err
	}
	defer os.RemoveAll(tmp) //nolint:errcheck // It holds what a killed test left behind.
	limited, cancel := context.WithTimeout(ctx, l.wall)
	defer cancel()
	script := fmt.Sprintf(`ulimit -d %d && ulimit -t %.0f && exec "$0" "$@"`, memoryLimitKiB, l.cpu.Seconds())
	cmd := exec.CommandContext(limited, "sh", "-c", script, binary, "-test.run=^"+name+"$",
		"-test.short", "-test.failfast", "-test.paniconexit0")
	cmd.Args = append(cmd.Args, flags...)
	cmd.Dir, cmd.Env = pkg, append(os.Environ(), "TMPDIR="+tmp)
	start := time.Now()
	if err := cmd.Run(); ctx.Err() != nil {
		return outcome{}, ctx.Err()
	} else if cmd.ProcessState == nil && limited.Err() != nil {
		return outcome{timedOut: true}, nil
	} else if cmd.ProcessState == nil {
		return outcome{}, err
	}
	state := cmd.ProcessState
	o := outcome{passed: state.Success(), wall: time.Since(start), cpu: state.UserTime() + state.SystemTime()}
	o.timedOut = limited.Err() != nil || o.cpu > l.cpu-time.Second
	spent.Add(int64(o.cpu))
	return o, nil
}

// output runs a command and returns what it printed.
func output(ctx context.Context, name string, args ...string) (string, error) {
	return outputOf(exec.CommandContext(ctx, name, args...))
}

func outputOf(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if state := cmd.ProcessState; state != nil {
		spent.Add(int64(state.UserTime() + state.SystemTime()))
	}
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", cmd.Args[0], cmd.Args[1], err, &stderr)
	}
	return string(stdout), nil
}

func writeFile(name string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, data, 0o644)
}
