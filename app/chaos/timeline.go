package chaos

import (
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
)

// outageTime is less than the two seconds after which a master below its minimum serves consumers.
const outageTime = time.Second

// term is a period in which one broker has acknowledged all sends, with no pause of outageTime. It
// was therefore the master, and had enough replicas.
type term struct {
	workload.Span
	master string
}

// timeline records what excuses a breach. It is safe for concurrent use.
//
// No fault takes every copy of a message, so nothing excuses a loss.
type timeline struct {
	fixedRoles bool

	mu     sync.Mutex
	terms  []term
	inTerm bool // The last send has succeeded.
	// A master's clock may have jumped forward during jumps, and was ahead of the clients' during leads.
	jumps, leads []workload.Span
	ended        time.Time // If it is not zero, the cluster has been healthy and idle since then.
}

func since(begin time.Time) workload.Span { return workload.Span{Begin: begin, End: time.Now()} }

func (t *timeline) sawSend(s workload.Send) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch last := len(t.terms) - 1; {
	case !s.Succeeded():
	case !t.inTerm || t.terms[last].master != s.StoreHost || s.End.Sub(t.terms[last].End) > outageTime:
		t.terms = append(t.terms, term{workload.Span{Begin: s.End, End: s.End}, s.StoreHost})
	case s.Begin.After(t.terms[last].End):
		t.terms[last].End = s.Begin
	}
	t.inTerm = s.Succeeded()
}

// endTerm notes an election. Another broker may be the master too briefly to acknowledge a send.
func (t *timeline) endTerm() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.inTerm = false
}

func (t *timeline) addJump(p workload.Span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.jumps = append(t.jumps, p)
}

func (t *timeline) addLead(p workload.Span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leads = append(t.leads, p)
}

// end is called when the faults and the sends are over. No later request has an excuse.
func (t *timeline) end(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = now
}

func (t *timeline) excuse(b workload.Breach) workload.Exemption {
	t.mu.Lock()
	defer t.mu.Unlock()
	jumped := slices.ContainsFunc(t.jumps, b.Span.Overlaps)
	switch b.Promise {
	case workload.NotEarly:
		if t.mayBeEarlyLocked(b, jumped) {
			return workload.ClockStep
		}
	case workload.Hidden, workload.AckHolds, workload.Blocks:
		if slices.ContainsFunc(b.Grants, t.inOutageLocked) {
			return workload.KeptAside
		}
		if b.Promise == workload.Hidden && jumped && t.masterDuringLocked(b.Span) == "" {
			return workload.ClockStep
		}
	case workload.SettingHolds, workload.NotLate:
		return t.excuseOldValueLocked(b)
	}
	return ""
}

func (t *timeline) mayBeEarlyLocked(b workload.Breach, jumped bool) bool {
	switch b.Message.Flow.Kind {
	case workload.DelayLevel:
		return jumped
	case workload.TimerAt:
		return jumped || slices.ContainsFunc(t.leads, b.Span.Overlaps)
	case workload.Timer, workload.Recall: // Only a new master judges a delay by its wall clock.
		return jumped && t.masterDuringLocked(b.Span) == ""
	}
	return false
}

func (t *timeline) excuseOldValueLocked(b workload.Breach) workload.Exemption {
	read := b.Witness
	isQuery := read.Succeeded() && b.Setting != "lock" && len(b.Grants) > 0
	switch {
	case isQuery && !t.afterEndLocked(read) && t.masterDuringLocked(read.Span) != read.Addr:
		return workload.StaleRead
	case b.Setting == "offset" && slices.ContainsFunc(b.Grants, t.inOutageLocked):
		return workload.KeptAside
	}
	return ""
}

func (t *timeline) afterEndLocked(r workload.Request) bool {
	return !t.ended.IsZero() && r.Begin.After(t.ended)
}

// masterDuringLocked returns the broker whose term covers a span, or "".
func (t *timeline) masterDuringLocked(p workload.Span) string {
	for _, term := range t.terms {
		if !p.Begin.Before(term.Begin) && !p.End.After(term.End) {
			return term.master
		}
	}
	return ""
}

// inOutageLocked reports whether a request was granted while the group took no sends. A slave serves
// consumers as soon as its master is gone.
func (t *timeline) inOutageLocked(r workload.Request) bool {
	quiet := workload.Span{Begin: r.End.Add(-outageTime), End: r.End}
	if t.fixedRoles {
		quiet.Begin = r.End
	}
	return r.Succeeded() && !t.afterEndLocked(r) &&
		!slices.ContainsFunc(t.terms, func(term term) bool { return term.Overlaps(quiet) })
}
