// Package panics decides what a panic ends: one request, or the process.
//
// A client's bytes can reach a fault in any parser or handler, and one client must not stop a server.
// So every goroutine that handles such bytes does so within Contain, and a panic there fails that request.
//
// The process cannot go on if the panic may have left something that others share half changed, or a
// lock held. It then ends, and a replica takes over. That is so if the panic has happened in the log, or
// has passed through a function that takes a lock. See endsProcess.
package panics

import (
	"fmt"
	"os"
	"runtime/debug"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/invariant"
)

// Message is the text with which a contained panic is logged.
const Message = "request handler panicked; only this request fails"

var (
	// contained counts the panics that have ended only a request.
	contained atomic.Int64
	// expecting counts the tests that are between Expect and its end.
	expecting atomic.Int64
)

// Count returns the number of panics in this process that have ended only a request.
func Count() int64 { return contained.Load() }

// Contain calls f. If f panics, Contain either ends the process, or counts and logs the panic and returns
// an error, with which the caller must fail the request. Without a log, the panic is written to the
// standard error, as one that ends the process is. Contain does not allocate unless f panics.
//
// A build that checks its invariants ends at every panic, so that no test and no fault run can pass over one.
func Contain(log *zap.Logger, f func()) error {
	p := catch(f)
	if p == nil {
		return nil
	}
	if invariant.Enabled && expecting.Load() == 0 {
		p.endProcess("this build checks its invariants")
	}
	contained.Add(1)
	if log != nil {
		log.Error(Message, zap.Any("panic", p.value), zap.String("stack", p.stack))
	} else {
		fmt.Fprintf(os.Stderr, "%s: %v\n%s", Message, p.value, p.stack)
	}
	return fmt.Errorf("internal error: %v", p.value)
}

// Expect lets a test cause panics in a build that checks its invariants, until it calls end.
func Expect() (end func()) {
	expecting.Add(1)
	return func() { expecting.Add(-1) }
}

// caught is a panic that has been recovered.
type caught struct {
	value any
	stack string // It is that of the goroutine which has panicked first.
}

// Error makes the runtime print the first stack, if a panic that a Group has passed on ends the process.
func (p *caught) Error() string { return fmt.Sprintf("%v\n\n%s", p.value, p.stack) }

// catch calls f, and returns its panic or nil. It does not return if the panic must end the process.
func catch(f func()) (p *caught) {
	defer func() {
		value := recover()
		if value == nil {
			return
		}
		var passedOn bool
		if p, passedOn = value.(*caught); !passedOn {
			p = &caught{value, string(debug.Stack())}
		}
		if reason := endsProcess(unwoundFrames()); reason != "" {
			p.endProcess(reason)
		}
	}()
	f()
	return nil
}

// endProcess panics on a goroutine of its own, where nothing can recover. It does not return, so the
// deferred calls of this goroutine release no further lock.
func (p *caught) endProcess(reason string) {
	go func() { panic(fmt.Errorf("the process ends, because %s: %w", reason, p)) }()
	select {}
}
