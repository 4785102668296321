// Package diagnostics serves the recent log and the profiles of this process to `castor bundle`.
//
// The body of GET_DIAGNOSTICS names one item, and the body of the response is that item. A profile
// has stacks and counts, but no contents of memory. The route decides who may ask.
package diagnostics

import (
	"bytes"
	"runtime/pprof"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// The items of a request.
const (
	ItemLog        = "log"
	ItemHeap       = "heap"
	ItemGoroutines = "goroutines"
	ItemCPU        = "cpu" // A space and a duration follow.
)

const (
	// MaxCPUTime bounds the duration of a processor profile.
	MaxCPUTime = 30 * time.Second

	maxProfileBytes = 8 << 20
	maxCPUWaiters   = 64
)

// Serve serves GET_DIAGNOSTICS. It must run in a lane, which it does not hold during a processor
// profile.
func Serve(r *remoting.Request) error {
	var out bytes.Buffer
	var err error
	switch item, argument, _ := strings.Cut(string(r.Body), " "); item {
	case ItemLog:
		err = Log.copyTo(&out)
	case ItemHeap:
		err = pprof.Lookup("heap").WriteTo(&out, 0)
	case ItemGoroutines:
		err = pprof.Lookup("goroutine").WriteTo(&out, 1) // Level 2 would print arguments.
	case ItemCPU:
		return cpu.join(r, argument)
	default:
		return code.New(code.InvalidParameter, "the item must be log, heap, goroutines or cpu")
	}
	if err == nil {
		err = checkSize(&out)
	}
	if err != nil {
		return err
	}
	return r.OK(nil, out.Bytes())
}

func checkSize(profile *bytes.Buffer) error {
	if profile.Len() > maxProfileBytes {
		return code.New(code.SystemError, "the profile is larger than 8 MiB")
	}
	return nil
}

// cpuProfile is the one processor profile that a process can record at a time. A request that
// arrives meanwhile shares it, so that all servers of a process can be asked at once.
type cpuProfile struct {
	mu      sync.Mutex
	waiters []remoting.Ticket
}

var cpu cpuProfile

func (p *cpuProfile) join(r *remoting.Request, duration string) error {
	d, err := time.ParseDuration(duration)
	if err != nil || d <= 0 || d > MaxCPUTime {
		return code.New(code.InvalidParameter, "a CPU profile needs a duration of at most %v", MaxCPUTime)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch len(p.waiters) {
	case maxCPUWaiters:
		return code.New(code.SystemBusy, "too many requests wait for the CPU profile")
	case 0:
		out := new(bytes.Buffer)
		if err := pprof.StartCPUProfile(out); err != nil {
			return err
		}
		time.AfterFunc(d, func() { p.finish(out) })
	}
	p.waiters = append(p.waiters, r.Hold())
	return nil
}

func (p *cpuProfile) finish(out *bytes.Buffer) {
	p.mu.Lock()
	pprof.StopCPUProfile()
	waiters := p.waiters
	p.waiters = nil
	p.mu.Unlock()
	for _, t := range waiters {
		if err := checkSize(out); err != nil {
			t.Fail(err)
		} else {
			t.Reply(code.Success, "", nil, remoting.Bytes(out.Bytes()))
		}
	}
}
