package brokertest

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// Outcome is a brokerapi.Completion that keeps a shallow copy of its result.
type Outcome[T any] struct {
	mu     sync.Mutex
	done   bool
	result T
	err    error
}

// Done keeps the outcome. It panics if it is called twice.
func (o *Outcome[T]) Done(result *T, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.done {
		panic("brokertest: an operation has completed twice")
	}
	o.done = true
	o.err = err
	if result != nil {
		o.result = *result
	}
}

// Completed reports whether Done has been called.
func (o *Outcome[T]) Completed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.done
}

// Wait returns the outcome as soon as there is one.
func (o *Outcome[T]) Wait(t testing.TB) (T, error) {
	t.Helper()
	check.Eventually(t, "the operation completes", o.Completed)
	return o.result, o.err
}

// Refused ends the test unless err has the response code and contains the text.
func Refused(t testing.TB, err error, want code.Response, text string) {
	t.Helper()
	var refusal *code.Error
	if !errors.As(err, &refusal) || refusal.Code != want || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want code %v with %q", err, want, text)
	}
}

// Prints ends the test unless the values, printed with spaces between them, are want.
func Prints(t testing.TB, want string, values ...any) {
	t.Helper()
	if got := strings.TrimSuffix(fmt.Sprintln(values...), "\n"); got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}
