package session

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

func TestHistoryKeepsTheLatestFilters(t *testing.T) {
	var h history
	use := func(expression string, end int64) string {
		p := periodOf(&body.SubscriptionData{SubString: expression})
		h = h.with([]period{p, p}, end)
		return fmt.Sprint(h)
	}
	check.Equal(t, "the first filter", use("a", 10), "[{0 false a false}]")
	check.Equal(t, "the same filter", use("a", 11), "[{0 false a false}]")
	check.Equal(t, "another", use("", 20), "[{20 false a false} {0 false * false}]")
	check.Equal(t, "before its end", len(h.since(19)), 2)
	check.Equal(t, "after its end", len(h.since(20)), 1)
	check.Equal(t, "both at once", use("a", 0), "[{0 false a false} {0 false * false}]")

	use("b", 30)
	use("c", 40)
	check.Equal(t, "too many, and one too long", use(strings.Repeat("x", maxExpressionBytes+1), 50),
		"[{30 false  true} {40 false b false} {50 false c false} {0 false  true}]")
	use("b", 0)
	check.Equal(t, "one that is lost while in use", use("d", 0),
		"[{0 false  true} {50 false c false} {0 false  true} {0 false d false}]")
}

func TestRecentFiltersAreBounded(t *testing.T) {
	var f recentFilters
	for i := range maxRecentReaders + 1 {
		f.add(reader{group: fmt.Sprint(i)}, "a")
	}
	check.Equal(t, "readers", len(f.hashes), 1)
	for i := range 100 {
		isNew, _ := f.add(reader{}, fmt.Sprint(i))
		check.Equal(t, "the filter is new", isNew, i <= maxPeriods)
	}
	f.clear()
	isNew, others := f.add(reader{}, "0")
	check.Equal(t, "after a clear", fmt.Sprint(isNew, others), "true 0")
}

func TestDecodedNotesAreBounded(t *testing.T) {
	var notes decodedNotes
	check.Equal(t, "a malformed note", notes.decode("{").Left == nil, true)
	for i := range maxDecodedNotes {
		notes.decode(fmt.Sprint(i))
	}
	check.Equal(t, "kept", len(notes.byText), 1)
}

// Otherwise the next master would wait for a member with the former filter.
func TestOvertakenHeartbeatDoesNotReviveAFilter(t *testing.T) {
	f := newFixture(t)
	first, second := f.arrive("c", "T"), f.arrive("d", "T")
	f.Commit(state.OffsetPut("G", "T", 0, 1))
	narrow := func(s *conn, id string) {
		check.Must(f.Heartbeat(brokerapi.Call{Session: s, MayBlock: true}, consumer(id, "G", tag("T", "a", 2))))
	}
	f.deps.FirstOffsets = func(string, body.ConsumeFromWhere) (none state.Starts) {
		f.deps.FirstOffsets = brokertest.NoFirstOffsets
		narrow(second, "d")
		return none
	}
	f.Commit(state.SubscriptionPut("G", "T", state.Subscription{Assigned: true})) // The next heartbeat replaces it.
	narrow(first, "c")
	f.awaitNotes()
	next := f.replica()
	next.join(consumer("c", "G", tag("T", "a", 2)))
	check.Equal(t, "the next master's filter", next.Group("G").Subscription("T").Data.SubString, "a")
}
