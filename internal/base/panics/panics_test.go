package panics

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/testkit/check"
)

type table[T any] struct{ mu sync.Mutex }

func (t *table[T]) update(f func()) {
	t.mu.Lock()
	f()
	t.mu.Unlock()
}

func (t *table[T]) later(f func()) func() {
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		f()
	}
}

func init() { lockers["internal/base/panics/panics_test.go"] = []string{"update", "later.func"} }

func fault() { panic("fault") }

func inParts(f func()) {
	var g Group
	g.Go(func() {})
	g.Go(f)
	g.Wait()
}

func TestAPanicEndsItsRequestAndIsCountedOnce(t *testing.T) {
	defer Expect()()
	core, logs := observer.New(zap.InfoLevel)
	log := zap.New(core)
	for _, request := range []func(){fault, func() { inParts(fault) }} {
		before := Count()
		check.Equal(t, "error", fmt.Sprint(Contain(log, request)), "internal error: fault")
		check.Equal(t, "count", Count(), before+1)
		stack := logs.TakeAll()[0].ContextMap()["stack"].(string)
		check.Equal(t, stack, strings.Contains(stack, "panics.fault("), true)
	}
	new(table[int]).update(func() { // This lock is not involved: its holder goes on.
		check.Equal(t, "error", fmt.Sprint(Contain(log, fault)), "internal error: fault")
	})
	check.Equal(t, "allocations", testing.AllocsPerRun(10, func() { check.NoError(t, Contain(log, func() {})) }), 0)
}

func TestWhatEndsTheProcess(t *testing.T) {
	const variable = "CASTOR_TEST_PANIC"
	shared := new(table[int])
	cases := map[string]struct {
		request func()
		reason  string
	}{
		"under a lock":          {func() { shared.update(fault) }, "update, which takes a lock"},
		"in a literal":          {shared.later(fault), "which takes a lock"},
		"in a part":             {func() { inParts(func() { shared.update(fault) }) }, "update, which takes a lock"},
		"while waiting for one": {func() { shared.update(func() { inParts(fault) }) }, "update, which takes a lock"},
		"in a test":             {fault, "checks its invariants"},
	}
	if name := os.Getenv(variable); name != "" {
		if name != "in a test" {
			defer Expect()()
		}
		_ = Contain(nil, func() { _ = Contain(nil, cases[name].request) })
		return
	}
	for name, c := range cases {
		if name == "in a test" && !invariant.Enabled {
			continue
		}
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestWhatEndsTheProcess$")
		child.Env = append(os.Environ(), variable+"="+name)
		out, _ := child.CombinedOutput()
		check.Equal(t, name+": exit code", child.ProcessState.ExitCode(), 2)
		for _, part := range []string{"panic: the process ends", c.reason, "panics.fault("} {
			check.Equal(t, fmt.Sprintf("%s: %q in %s", name, part, out), strings.Contains(string(out), part), true)
		}
	}
}

func TestAPanicInTheLogEndsTheProcess(t *testing.T) {
	library, read := frame{}, frame{"store/read.go", "(*Store).Read"}
	filter := frame{"message/filter/sql.go", "(*Expression).Matches"}
	check.Equal(t, "in the log", endsProcess([]frame{library, read}), "the log has panicked")
	check.Equal(t, "in a filter that the log calls", endsProcess([]frame{library, filter, read}), "")
}
