package check

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"runtime"
	"testing"
	"testing/synctest"
)

// recorder is a test that keeps its failure.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatal(args ...any) { r.Fatalf("%s", fmt.Sprint(args...)) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// failureOf runs f in virtual time, and returns the text with which it has ended its test, if any.
func failureOf(t *testing.T, f func(testing.TB)) string {
	r := &recorder{TB: t}
	synctest.Test(t, func(*testing.T) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			f(r)
		}()
		<-done
	})
	return r.failure
}

func TestSucceedsRepeatsOnlyAfterNamedErrors(t *testing.T) {
	other := errors.New("other")
	for _, tt := range []struct {
		results  []error
		attempts int
		failure  string
	}{
		{[]error{nil}, 1, ""},
		{[]error{io.EOF, fmt.Errorf("open: %w", fs.ErrNotExist), nil}, 3, ""},
		{[]error{other, nil}, 1, "other"},
		{[]error{io.EOF, other, nil}, 2, "other"},
	} {
		attempts := 0
		failure := failureOf(t, func(t testing.TB) {
			Succeeds(t, func() error {
				attempts++
				return tt.results[attempts-1]
			}, Is(io.EOF), Is(fs.ErrNotExist))
		})
		Equal(t, fmt.Sprint("the failure after ", tt.results), failure, tt.failure)
		Equal(t, fmt.Sprint("attempts for ", tt.results), attempts, tt.attempts)
	}
}

func TestSucceedsGivesUpOnANamedErrorThatLasts(t *testing.T) {
	failure := failureOf(t, func(t testing.TB) { Succeeds(t, func() error { return io.EOF }, Is(io.EOF)) })
	Equal(t, "the failure", failure, "timed out: EOF")
}

func TestUntilReportsItsLastObservation(t *testing.T) {
	looks := 0
	failure := failureOf(t, func(t testing.TB) {
		Until(t, "the count is negative", func() (any, bool) {
			looks++
			return looks, looks < 0
		})
	})
	Equal(t, "the failure", failure, fmt.Sprint("timed out waiting until the count is negative; last seen: ", looks))
}
