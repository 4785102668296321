// Package logsim simulates a replicated log for the seeded tests of projections. Records are
// confirmed late, replicas lag and restart, and a failover cuts the unconfirmed tail at any record.
package logsim

import (
	"bytes"
	"cmp"
	"errors"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/projection"
)

// Host is the address in simulated records.
var Host = netip.MustParseAddrPort("192.0.2.1:1")

// stride is the distance between records. Lost records thus pass their offsets on to new ones.
const stride = 1024

// Group is three replicas of a state.
type Group[S projection.State] struct {
	Rand  *rand.Rand
	NowMs int64
	// Err is the first violation.
	Err error

	newState  func() S
	beginTerm func(S)
	states    [3]S
	applied   [3]int
	master    int
	log       []*message.View
	waiters   []waiter
}

type waiter struct {
	end  int
	done func()
}

// New returns a group with an empty log. beginTerm is called on each new master.
func New[S projection.State](seed uint64, newState func() S, beginTerm func(S)) *Group[S] {
	return &Group[S]{
		Rand: rand.New(rand.NewPCG(seed, 0)), NowMs: 1, newState: newState, beginTerm: beginTerm,
		states: [...]S{newState(), newState(), newState()},
	}
}

// Fail records err unless it is nil or there is an earlier violation.
func (g *Group[S]) Fail(err error) { g.Err = cmp.Or(g.Err, err) }

// Master returns the master's state.
func (g *Group[S]) Master() S { return g.states[g.master] }

// Confirmed returns the confirmed records.
func (g *Group[S]) Confirmed() []*message.View { return g.log[:g.applied[g.master]] }

// At returns the record at a log offset, or nil.
func (g *Group[S]) At(offset int64) *message.View {
	if i := int(offset / stride); i < len(g.log) {
		return g.log[i]
	}
	return nil
}

// Append appends an unconfirmed record.
func (g *Group[S]) Append(d message.Draft) *message.View {
	d.BornHost = Host
	d.StoreHost = Host
	g.Fail(d.Prepare())
	v := new(message.View)
	n := int64(len(g.log))
	g.Fail(v.Parse(d.Encode(nil, n, n*stride, g.NowMs)))
	g.log = append(g.log, v)
	return v
}

// Await calls done when the present log is confirmed, unless the master fails first.
func (g *Group[S]) Await(done func()) { g.waiters = append(g.waiters, waiter{len(g.log), done}) }

// Step advances time, and may confirm records, restart a replica or replace the master.
func (g *Group[S]) Step() {
	g.NowMs += g.Rand.Int64N(100)
	confirmed := len(g.Confirmed())
	replica := g.Rand.IntN(len(g.states))
	partway := confirmed + g.Rand.IntN(len(g.log)-confirmed+1)
	switch n := g.Rand.IntN(20); {
	case n < 6:
		g.confirm(partway)
	case n == 6:
		g.log = g.log[:partway]
		g.waiters = nil
		g.master = replica
		g.confirm(partway)
		g.beginTerm(g.Master())
	case n == 7 && replica != g.master: // Load its own checkpoint, or another replica's snapshot.
		source := g.Rand.IntN(len(g.states))
		restored := g.newState()
		g.Fail(restored.Decode(g.states[source].Encode(nil)))
		g.states[replica] = restored
		g.applied[replica] = g.applied[source]
	}
}

// Settle confirms the whole log, and checks that all replicas then agree.
func (g *Group[S]) Settle() {
	g.confirm(len(g.log))
	for i, s := range g.states {
		g.apply(i, len(g.log))
		if !bytes.Equal(s.Encode(nil), g.Master().Encode(nil)) {
			g.Fail(errors.New("replicas derive different states from one log"))
		}
	}
}

func (g *Group[S]) confirm(end int) {
	g.apply(g.master, end)
	for ; len(g.waiters) > 0 && g.waiters[0].end <= end; g.waiters = g.waiters[1:] {
		g.waiters[0].done()
	}
}

func (g *Group[S]) apply(replica, end int) {
	for _, v := range g.log[g.applied[replica]:end] {
		_, err := g.states[replica].Apply(v.PhyOffset(), v)
		g.Fail(err)
	}
	g.applied[replica] = end
}

// seeds is the number of simulations in one test.
const seeds = 300

// Run fails the test if any seed leads to a violation.
func Run(t *testing.T, simulate func(seed uint64) error) {
	for seed := range uint64(seeds) {
		if err := simulate(seed); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}
