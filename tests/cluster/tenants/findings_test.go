package tenants

import (
	"cmp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The package's comment says what each judge requires.
const (
	secrecy   = "secrecy"
	integrity = "integrity"
	survival  = "survival"
	memory    = "memory"
	doors     = "doors"
)

// finding is a broken promise.
type finding struct {
	judge string
	// what is the same for all findings of one cause, as far as the judge can tell.
	what, detail string
	after        int64 // It is the number of requests that had been drawn.

	// request is the cause, if the judge knows it. Otherwise, names has texts of which the cause probably has one.
	request *request
	names   []string
	// recurs sends a request and reports whether the finding appears again. It is nil if that cannot be seen.
	recurs func(*request) bool
}

// findings keeps the first finding of each cause.
type findings struct {
	drawn *atomic.Int64

	mu       sync.Mutex
	all, new []*finding
}

func (all *findings) add(f *finding) {
	all.mu.Lock()
	defer all.mu.Unlock()
	isSame := func(old *finding) bool { return old.what == f.what }
	if !slices.ContainsFunc(all.all, isSame) && !slices.ContainsFunc(all.new, isSame) {
		f.after = all.drawn.Load()
		all.new = append(all.new, f)
	}
}

// takeNew returns what has not been reported. After the end of a process, it drops the findings that may only
// follow from that.
func (all *findings) takeNew(isBroken bool) []*finding {
	all.mu.Lock()
	defer all.mu.Unlock()
	taken := slices.DeleteFunc(all.new, func(f *finding) bool { return isBroken && f.judge == integrity })
	all.all, all.new = append(all.all, taken...), nil
	return taken
}

// blameTime bounds the attempts to repeat one finding.
const blameTime = 45 * time.Second

// blame describes the shortest request of a round that can be blamed for a finding.
func (r *run) blame(f *finding, round []*request) string {
	deadline := time.Now().Add(blameTime)
	recurs := func(q *request) bool { return f.recurs != nil && time.Now().Before(deadline) && f.recurs(q) }
	suspects := suspectsOf(f, round)
	for _, q := range suspects {
		if recurs(q) {
			return "This causes it: " + shorten(q, recurs).String()
		}
	}
	switch {
	case f.request != nil:
		return "This has caused it: " + f.request.String()
	case len(suspects) > 0:
		return "It could not be repeated. The first suspect is " + suspects[0].String()
	}
	return "No request of the last round can be blamed."
}

// suspectsOf returns the likely causes of a finding, the likeliest first.
func suspectsOf(f *finding, round []*request) []*request {
	if f.request != nil {
		return []*request{f.request}
	}
	for _, q := range round {
		if slices.Contains(f.names, bodyPrefix+strconv.FormatInt(q.serial, 10)) {
			f.request = q
			return []*request{q}
		}
	}
	if f.names != nil {
		suspects := slices.DeleteFunc(slices.Clone(round), func(q *request) bool {
			return q.result != served || !slices.ContainsFunc(f.names, q.names)
		})
		slices.SortStableFunc(suspects, func(a, b *request) int { return cmp.Compare(a.size(), b.size()) })
		return suspects
	}
	// A request that ends a process or a connection is seldom ordinary, and gets no usual answer.
	suspects := slices.DeleteFunc(slices.Clone(round), func(q *request) bool {
		return q.isOrdinary || q.result != unanswered && q.result != declined && !isExtreme(q)
	})
	rank := func(q *request) int {
		switch {
		case isExtreme(q) && q.result == unanswered:
			return 0
		case isExtreme(q):
			return 1
		case q.result == unanswered:
			return 2
		}
		return 3
	}
	slices.SortStableFunc(suspects, func(a, b *request) int { return cmp.Compare(rank(a), rank(b)) })
	return suspects
}

func isExtreme(q *request) bool {
	const long = 1 << 15
	return q.width > 0 || len(q.oddName) >= long ||
		slices.ContainsFunc(q.parts(), func(v *value) bool { return v.length >= hugeLengths[0] })
}

// shorten removes the parts of a request that a finding does not need.
func shorten(q *request, recurs func(*request) bool) *request {
	try := func(change func(*request)) {
		shorter := q.clone()
		if change(shorter); shorter.String() != q.String() && recurs(shorter) {
			q = shorter
		}
	}
	try(func(q *request) { q.flag = 0 })
	try(func(q *request) { q.width = 0 })
	try(func(q *request) { q.oddName = "" })
	// A change of a part does not move the parts before it.
	for i := len(q.parts()) - 1; i >= 0; i-- {
		try(func(q *request) { q.parts()[i].length, q.parts()[i].repeats = 0, 0 })
		if !q.parts()[i].hasLooseItems() {
			continue
		}
		for n := len(q.parts()[i].items) - 1; n >= 0; n-- {
			try(func(q *request) { q.parts()[i].items = slices.Delete(q.parts()[i].items, n, n+1) })
		}
	}
	return q
}
