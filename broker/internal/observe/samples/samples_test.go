package samples

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// rig is the clock and the replica of its service.
type rig struct {
	*Service
	now      time.Time
	produced int64
	account  *limits.Account
}

func newRig(ledgerBytes int64) *rig {
	ledger := limits.NewLedger(limits.BrokerWeight, zap.NewNop())
	ledger.Resize(ledgerBytes)
	r := &rig{account: ledger.Open(limits.SampleKind)}
	r.Service = New(r, r, r.account)
	return r
}

func (r *rig) Now() time.Time   { return r.now }
func (r *rig) FoundedMs() int64 { return 0 }
func (r *rig) Produced() int64  { return r.produced }
func (r *rig) LatencyMs() int64 { return 7 }

func (r *rig) round(after time.Duration, groups map[string]Figures) {
	r.now = r.now.Add(after)
	r.Record(r.now, r.produced/2, maps.All(groups))
}

func TestTheLastHourIsKept(t *testing.T) {
	r := newRig(1 << 30)
	for n := range int64(1441) { // Two hours.
		r.produced = 100 * n
		r.round(5*time.Second*time.Duration(min(n, 1)), map[string]Figures{"a": {n, 50 * n, 5 * n}, "b": {Lag: 1}})
	}
	series := r.OfGroup("a").Series
	fine, coarse := series[0].Samples, series[1].Samples
	check.Equal(t, "lengths", fmt.Sprint(len(fine), len(coarse)), "30 60")
	check.Equal(t, "fine", fmt.Sprint(fine[0], fine[29]), "{1440 10 1 -1} {1382 10 1 -1}")
	check.Equal(t, "coarse", fmt.Sprint(coarse[0], coarse[59]), "{1440 10 1 -1} {732 10 1 -1}")
	check.Equal(t, "the broker", fmt.Sprint(r.OfBroker().Series[1].Samples[0]), "{1441 20 10 7}")
}

func TestLateRounds(t *testing.T) {
	f := func(after time.Duration, next Figures, want string) {
		r := newRig(1 << 30)
		r.round(0, map[string]Figures{"a": {0, 30, 30}})
		r.round(after, map[string]Figures{"a": next})
		got := r.OfGroup("a").Series[0].Samples
		check.Equal(t, fmt.Sprint(after), fmt.Sprint(got[:min(len(got), 3)]), want)
	}
	f(30*time.Second, Figures{30, 90, 60}, "[{30 2 1 -1} {20 2 1 -1} {10 2 1 -1}]")
	f(10*time.Second, Figures{5, 0, 40}, "[{5 -1 1 -1}]")
	f(5*time.Hour, Figures{30, 90, 60}, "[{30 -1 -1 -1} {-1 -1 -1 -1} {-1 -1 -1 -1}]")
}

func manyGroups(n int) map[string]Figures {
	groups := map[string]Figures{}
	for i := range n {
		groups[fmt.Sprint("g", i)] = Figures{Lag: 1}
	}
	return groups
}

func TestAFullLedgerLeavesGroupsOut(t *testing.T) {
	r := newRig(20 * limits.SampleKind.Cost)
	r.round(0, manyGroups(100))
	r.round(10*time.Second, manyGroups(100))
	kept, leftOut := r.Groups()
	check.Equal(t, "kept, left out and charged", fmt.Sprint(kept, leftOut, r.account.Held()), "15 85 15")
	check.Equal(t, "the total lag", r.OfBroker().Series[0].Samples[0].Lag, 100)
	check.Equal(t, "a group without samples", r.OfGroup("other").LeftOut, true)
	r.round(10*time.Second, nil)
	check.Equal(t, "charged after the deletions", r.account.Held(), 0)
}

func TestANewGroupInheritsNoSamples(t *testing.T) {
	r := newRig(1 << 30)
	r.round(0, manyGroups(1))
	r.round(10*time.Second, manyGroups(1))
	r.Forget("g0")
	r.round(10*time.Second, manyGroups(1))
	check.Equal(t, "samples", len(r.OfGroup("g0").Series[0].Samples), 0)
}

func TestTheChargeCoversTheHeap(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	r, groups := newRig(1<<30), manyGroups(5000)
	before := heap()
	for range 70 {
		r.round(time.Minute, groups)
	}
	grown, charged := heap()-before, r.account.Held()*limits.SampleKind.Cost
	t.Logf("5,000 consumer groups take %.2f MiB, and are charged %.2f MiB",
		float64(grown)/(1<<20), float64(charged)/(1<<20))
	check.Equal(t, "within the charge and the aim", grown <= charged && charged <= 4<<20, true)
	runtime.KeepAlive(r)
	runtime.KeepAlive(groups)
}

func TestPackingKeepsFourDigits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		n := random.Int64N(1 << random.IntN(41))
		if got := pack(n).over(1); math.Abs(got-float64(n)) > float64(n)/2000 {
			t.Fatalf("%d became %v", n, got)
		}
	}
	check.Equal(t, "the largest count is known", pack(math.MaxInt64).over(1) > 1e12, true)
	check.Equal(t, "a negative count", pack(-5).over(1), adminext.UnknownFigure)
}
