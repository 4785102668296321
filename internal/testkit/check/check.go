// Package check holds the assertions that the tests of all packages share.
package check

import (
	"errors"
	"flag"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/race"
)

// Timeout bounds a wait. It is long because tests also run on overloaded machines.
const Timeout = 30 * time.Second

// Overlap lets n parallel tests run at once, unless -parallel says otherwise. It is for the
// TestMain of a package whose tests mostly wait. Under the race detector they mostly compute, and
// the requests between their servers would time out in the queue for a processor, so fewer run.
func Overlap(n int) {
	if race.Enabled {
		n = min(n, 2*runtime.GOMAXPROCS(0))
	}
	if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
		panic(err)
	}
}

// NoError ends the test if err is not nil.
func NoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Must returns v, and panics if err is not nil. It wraps a call with two results.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Equal ends the test if got is not want.
func Equal[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// Eventually waits until condition holds, and ends the test after Timeout.
func Eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	Within(t, Timeout, what, condition)
}

// Within is Eventually for a wait that is longer, or that must end before some timer of the server.
func Within(t testing.TB, limit time.Duration, what string, condition func() bool) {
	t.Helper()
	if !poll(limit, condition) {
		t.Fatalf("timed out waiting until %s", what)
	}
}

// Until waits for a state. look returns what it has seen, and whether that is the state. After twice
// Timeout, which leaves a cluster the time for an election, the test ends with the last observation.
func Until(t testing.TB, what string, look func() (seen any, ok bool)) {
	t.Helper()
	var last any
	reached := poll(2*Timeout, func() (ok bool) {
		last, ok = look()
		return ok
	})
	if !reached {
		t.Fatalf("timed out waiting until %s; last seen: %v", what, last)
	}
}

// Transient reports whether an error is one that passes by itself in a test's situation.
type Transient func(error) bool

// Is returns the Transient of the errors that match target, as in errors.Is.
func Is(target error) Transient {
	return func(err error) bool { return errors.Is(err, target) }
}

// Succeeds calls attempt until it returns nil. It repeats only after the errors that the caller
// names, for as long as Until waits. Any other error ends the test at once.
func Succeeds(t testing.TB, attempt func() error, transient Transient, more ...Transient) {
	t.Helper()
	named := append([]Transient{transient}, more...)
	var err error
	ended := poll(2*Timeout, func() bool {
		err = attempt()
		return err == nil || !slices.ContainsFunc(named, func(matches Transient) bool { return matches(err) })
	})
	if !ended {
		t.Fatalf("timed out: %v", err)
	}
	NoError(t, err)
}

// poll reports whether condition came to hold. Its pauses are a tenth of the time that has passed,
// so a short wait ends promptly and a long one costs little.
func poll(limit time.Duration, condition func() bool) bool {
	for start := time.Now(); !condition(); {
		waited := time.Since(start)
		if waited > limit {
			return false
		}
		time.Sleep(min(max(waited/10, 200*time.Microsecond), 100*time.Millisecond))
	}
	return true
}
