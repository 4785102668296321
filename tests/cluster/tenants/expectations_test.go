package tenants

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A message is lost if it has not arrived after this time, and after so many steps of the application.
const (
	overdueTime  = timeout
	overdueSteps = 50
)

// arrival is a message at one of the other team's readers.
type arrival struct{ reader, body string }

type expectation struct {
	expected, arrived int
	since             time.Time
	steps             int
}

// expectations knows which messages the other team is to receive.
type expectations struct {
	findings *findings
	// slow counts the other team's requests that have failed for lack of time.
	slow atomic.Int64

	mu  sync.Mutex
	all map[arrival]*expectation
	// due has those that must still arrive, and stuck the readers of which nothing more is required.
	due   map[arrival]*expectation
	stuck map[string]bool
}

func (e *expectations) add(a arrival) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.all[a] == nil {
		e.all[a] = new(expectation)
	}
	x := e.all[a]
	x.expected++
	x.since, x.steps = time.Now(), 0
	if !e.stuck[a.reader] {
		e.due[a] = x
	}
}

// excuse lets messages be missing. They must still not arrive twice.
func (e *expectations) excuse(arrivals ...arrival) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, a := range arrivals {
		delete(e.due, a)
	}
}

func (e *expectations) excuseReader(reader string, isStuck bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stuck[reader] = isStuck
	maps.DeleteFunc(e.due, func(a arrival, _ *expectation) bool { return a.reader == reader })
}

// arrive judges a delivery, and reports whether it is the first one of an expected message.
func (e *expectations) arrive(a arrival) (isFirst bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.all[a]
	if x == nil {
		e.complain(a, "has received a message that was not sent to it")
		return false
	}
	if x.arrived++; x.arrived > x.expected {
		e.complain(a, "has received a message twice")
	}
	delete(e.due, a)
	return x.arrived == 1
}

func (e *expectations) complain(a arrival, what string) {
	e.findings.add(&finding{
		judge: integrity, what: a.reader + " " + what, detail: fmt.Sprintf("its body is %.200q", a.body),
		body: a.body, names: strings.Split(a.reader, " of "),
	})
}

// judgeOverdue is called after each step.
func (e *expectations) judgeOverdue() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for a, x := range e.due {
		if x.steps++; x.steps > overdueSteps && time.Since(x.since) > overdueTime {
			e.complain(a, "has not received a message")
			delete(e.due, a)
		}
	}
}

func (e *expectations) hasArrived(a arrival) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.all[a] != nil && e.all[a].arrived > 0
}

func (e *expectations) isWaiting() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.due) > 0
}

func (e *expectations) arrivedAt(reader string) (count int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for a, x := range e.all {
		if a.reader == reader {
			count += x.arrived
		}
	}
	return count
}
