package limits

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/testkit/check"
)

var (
	teamA, teamB = Owner{User: "a"}, Owner{User: "b"}
	near, far    = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
)

func exhaust(b *Budget, o Owner) (n int) {
	for b.Take(o, 1) {
		n++
	}
	return n
}

func TestALoneOwnerGetsTheLimitAndANewcomerAFifth(t *testing.T) {
	for _, limit := range []int{1, 2, 7, 1000} {
		b := &Budget{Limit: int64(limit)}
		check.Equal(t, "the first", exhaust(b, teamA), limit)
		check.Equal(t, "the second", exhaust(b, teamB), (limit+4)/5)
		for i := range 100 {
			exhaust(b, Owner{User: fmt.Sprint(i)})
		}
		check.Equal(t, "all", int(b.Used()), Ceiling(limit))
	}
}

func TestGreedyOwnersConvergeToEqualShares(t *testing.T) {
	b, random := &Budget{Limit: 900}, rand.New(rand.NewPCG(1, 2))
	held := map[Owner]int{teamA: exhaust(b, teamA)}
	for range 20_000 {
		o := []Owner{teamA, teamB}[random.IntN(2)]
		if held[o] > 0 {
			b.Release(o, 1)
			held[o]--
		}
		held[teamA] += exhaust(b, teamA)
		held[teamB] += exhaust(b, teamB)
	}
	if a, b := held[teamA], held[teamB]; max(a, b)-min(a, b) > 10 {
		t.Errorf("the shares are %d and %d", a, b)
	}
}

func TestTakeOfSeveralUnits(t *testing.T) {
	for _, c := range []struct {
		used, take int
		granted    bool
	}{{4, 6, true}, {4, 7, false}, {0, 11, true}, {1, 11, false}, {11, 1, false}} {
		b := Budget{Limit: 10}
		b.Take(teamA, c.used)
		check.Equal(t, fmt.Sprint(c), b.Take(teamA, c.take), c.granted)
		if b.Release(teamA, c.used); c.granted {
			b.Release(teamA, c.take)
		}
		check.Equal(t, "what is left", fmt.Sprint(b.Used(), len(b.held)), "0 0")
	}
}

func TestRefusalsAreCountedAndLoggedSparingly(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	b := &Budget{Name: Calls, Limit: 1, Refusals: NewRefusals(zap.New(core))}
	for range 101 {
		b.Take(teamA, 1)
	}
	check.Equal(t, "count", b.Refusals.Count(Calls), 100)
	check.Equal(t, "first line", fmt.Sprint(logs.All()[0].ContextMap()), "map[limit:calls owner:User:a refusals:1]")
	check.Equal(t, "few lines", logs.Len() < 50, true)
}

func TestKeysHideUsers(t *testing.T) {
	check.Equal(t, "user", Owner{User: "abc"}.Key(), "ba7816bf8f01cfea")
	check.Equal(t, "address", OwnerOf("", netip.MustParseAddr("::ffff:192.0.2.1")).Key(), "192.0.2.1")
}

func TestTheManualListsEveryLimit(t *testing.T) {
	page := string(check.Must(os.ReadFile("../../../docs/operate/limits.md")))
	for _, name := range slices.Concat(OfBroker, OfProxy) {
		if !strings.Contains(page, "| `"+string(name)+"` |") {
			t.Errorf("docs/operate/limits.md has no row for %s", name)
		}
	}
}

// connFixture records which connections have been evicted.
type connFixture struct {
	*Conns
	opened  int
	evicted []int
}

func (f *connFixture) open(addr netip.Addr) *Conn {
	id := f.opened
	f.opened++
	return f.Open(addr, func() { f.evicted = append(f.evicted, id) })
}

func TestPendingConnectionsDisplaceOnlyEachOther(t *testing.T) {
	f := &connFixture{Conns: &Conns{Limit: 2, Spare: 3}}
	check.NoError(t, f.open(far).Identify("a", far, false, 0))
	check.NoError(t, f.open(far).Identify("a", far, false, 0))
	patient, first := f.open(near), f.open(far)
	for range 4 {
		f.open(far)
	}
	check.Equal(t, "evicted", fmt.Sprint(f.evicted), "[3 4 5]")
	check.Equal(t, "the evicted one is in use", first.SetEvict(nil), false)
	check.NoError(t, patient.Identify("b", near, false, 0))
	check.Equal(t, "evicted for a second user", fmt.Sprint(f.evicted), "[3 4 5 0]")
}

func TestAtTheLimitOnlySmallerOwnersAndAdministratorsGetIn(t *testing.T) {
	f := &connFixture{Conns: NewConns(4, NewRefusals(zap.NewNop()))}
	join := func(user string, privileged bool) error { return f.open(near).Identify(user, near, privileged, 0) }
	for range 4 {
		check.NoError(t, join("a", false))
	}
	refused := f.open(near)
	if err := refused.Identify("a", near, false, 0); err == nil || !strings.Contains(err.Error(), "4 connections") {
		t.Errorf("the fifth connection: %v", err)
	}
	check.NoError(t, errors.Join(join("b", false), join("b", false)))
	check.Equal(t, "a third one of b", join("b", false) != nil, true)
	check.Equal(t, "evicted", fmt.Sprint(f.evicted), "[0 1]")
	check.NoError(t, errors.Join(join("root", true), join("root", true), join("root", true)))
	check.Equal(t, "refusals and evictions", f.Refusals.Count(Connections), 7)
	check.Equal(t, "identified", f.identified.count, 4)
}

func TestAQuotaCountsTheConnectionsOfOneUser(t *testing.T) {
	f := &connFixture{Conns: NewConns(100, nil)}
	first, second, proxy := f.open(near), f.open(near), f.open(far)
	check.NoError(t, first.Identify("a", near, false, 1))
	check.NoError(t, first.Identify("a", near, false, 1))
	check.NoError(t, second.Identify("", near, false, 0))
	check.Equal(t, "after an unsigned request", second.Identify("a", near, false, 1), ErrQuota)
	check.NoError(t, errors.Join(proxy.Identify("inner", far, true, 0), proxy.Identify("a", far, false, 1)))
	check.NoError(t, proxy.Identify("b", far, false, 1))
	check.Equal(t, "held", fmt.Sprint(f.Held(teamA), f.Held(teamB), f.Held(Owner{Addr: far})), "1 0 1")
	first.Close()
	first.Close()
	check.NoError(t, second.Identify("a", near, false, 1))
}
