package tenants

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// A message is lost if it has not arrived after this time, and after so many steps of the application.
const (
	overdueTime  = timeout
	overdueSteps = 50
)

// arrival is a message at one of the other team's readers.
type arrival struct{ reader, body string }

// record is the stored copy that an arrival has brought.
type record struct {
	id, position, offset, storeHost string
	bornMs, storedMs                int64
}

func (r record) String() string {
	return fmt.Sprintf("UNIQ_KEY %s, born at %d, stored at %d on %s, log position %s, queue offset %s",
		r.id, r.bornMs, r.storedMs, r.storeHost, r.position, r.offset)
}

// whoRepeated tells from two arrivals of a message where its repetition has begun.
func whoRepeated(first, second record) string {
	switch {
	case first.id != second.id:
		return "two ids, so it was sent as two messages"
	case first.bornMs != second.bornMs:
		return "two born times, so a client has sent it again"
	case first != second:
		return "one born time and two records, so Castor has stored it again"
	}
	return "one record, so Castor has delivered it again"
}

type expectation struct {
	expected, arrived int
	since             time.Time
	steps             int
	last              record // It is that of the latest arrival.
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
func (e *expectations) arrive(a arrival, r record) (isFirst bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.all[a]
	if x == nil {
		e.complain(a, "has received a message that was not sent to it", r.String())
		return false
	}
	if x.arrived++; x.arrived > x.expected {
		e.complain(a, "has received a message twice", x.last.String(), r.String(), whoRepeated(x.last, r))
	}
	x.last = r
	delete(e.due, a)
	return x.arrived == 1
}

func (e *expectations) complain(a arrival, what string, evidence ...string) {
	lines := append([]string{fmt.Sprintf("its body is %.200q", a.body)}, evidence...)
	e.findings.add(&finding{
		judge: integrity, what: a.reader + " " + what, detail: strings.Join(lines, "\n"),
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

func TestADuplicateIsReportedWithBothRecords(t *testing.T) {
	first := record{id: "A", position: "100", offset: "1", bornMs: 5}
	for want, second := range map[string]record{
		"Castor has delivered it again": first,
		"Castor has stored it again":    {id: "A", position: "200", offset: "2", bornMs: 5},
		"a client has sent it again":    {id: "A", position: "200", offset: "2", bornMs: 6},
		"sent as two messages":          {id: "B", position: "200", offset: "2", bornMs: 5},
	} {
		found, a := &findings{drawn: new(atomic.Int64)}, arrival{"g of t", "body"}
		e := &expectations{findings: found, all: map[arrival]*expectation{}, due: map[arrival]*expectation{}}
		e.add(a)
		e.arrive(a, first)
		e.arrive(a, second)
		detail := found.takeNew(false)[0].detail
		for _, part := range []string{first.String() + "\n" + second.String(), want} {
			check.Equal(t, detail, strings.Contains(detail, part), true)
		}
	}
}
