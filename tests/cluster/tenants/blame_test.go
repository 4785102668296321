package tenants

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/auth"
)

// blameTime bounds the attempts to repeat one finding.
const blameTime = 45 * time.Second

// blame describes the shortest request that can be blamed for a finding.
func (r *run) blame(f *finding) string {
	deadline := time.Now().Add(blameTime)
	recurs := func(q *request) bool { return f.recurs != nil && time.Now().Before(deadline) && f.recurs(q) }
	cause := cmp.Or(f.request, r.senderOf(f.body))
	suspects := []*request{cause}
	switch {
	case cause != nil:
	case f.names != nil:
		suspects = suspectsNaming(f.names, slices.Concat(r.history[max(0, len(r.history)-2):]...))
	default:
		suspects = suspectsOfFailure(r.history[len(r.history)-1])
	}
	for _, q := range suspects {
		if recurs(q) {
			return "This causes it: " + shorten(q, recurs).String()
		}
	}
	if cause != nil {
		return "This has caused it: " + cause.String()
	}
	text := fmt.Sprintf("It was not repeated. There are %d suspects:", len(suspects))
	for _, q := range suspects[:min(len(suspects), 3)] {
		text += "\n" + q.String()
	}
	return text
}

// senderOf returns the request that has sent a message of the first team, or nil.
func (r *run) senderOf(body string) *request {
	for _, q := range slices.Concat(r.history...) {
		if body == bodyPrefix+strconv.FormatInt(q.serial, 10) {
			return q
		}
	}
	return nil
}

// suspectsNaming returns the unusual requests that were served and have one of the names. Those come first that
// have most of them, then those that can change something, and then the shortest.
func suspectsNaming(names []string, requests []*request) []*request {
	ranks := map[*request]int{}
	for _, q := range requests {
		for _, name := range names {
			if q.result == served && !q.isOrdinary && q.names(name) {
				ranks[q] += 2
			}
		}
		needs := auth.NeedsOf(q.kind.code)
		onlyReads := needs.AnyUser || needs.Actions&auth.Get != 0 || q.door == atNames
		if ranks[q] > 0 && !onlyReads {
			ranks[q]++
		}
	}
	return slices.SortedFunc(maps.Keys(ranks), func(a, b *request) int {
		return cmp.Or(cmp.Compare(ranks[b], ranks[a]), cmp.Compare(a.size(), b.size()))
	})
}

// suspectsOfFailure returns the requests that may have ended a process or a connection. Such a request is seldom
// ordinary, and gets no usual answer.
func suspectsOfFailure(round []*request) (suspects []*request) {
	var ranked [4][]*request
	for _, q := range round {
		switch {
		case q.isOrdinary || q.serial < 0: // An answer to an event cannot be sent again.
		case isExtreme(q) && q.result == unanswered:
			ranked[0] = append(ranked[0], q)
		case isExtreme(q):
			ranked[1] = append(ranked[1], q)
		case q.result == unanswered:
			ranked[2] = append(ranked[2], q)
		case q.result == declined:
			ranked[3] = append(ranked[3], q)
		}
	}
	return slices.Concat(ranked[:]...)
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
		try(func(q *request) { q.parts()[i].empties = 0 })
		if !q.parts()[i].hasLooseItems() {
			continue
		}
		for n := len(q.parts()[i].items) - 1; n >= 0; n-- {
			try(func(q *request) { q.parts()[i].items = slices.Delete(q.parts()[i].items, n, n+1) })
		}
	}
	return q
}
