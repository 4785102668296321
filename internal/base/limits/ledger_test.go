package limits

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/testkit/check"
)

const testSize = 16 << 20

var brokerKinds = []Kind{
	ConnectionKind, RequestKind, LaneKind, ThrottledKind, HeldPullKind, HeldPopKind, ForwardedPollKind,
	ForwardedTaskKind, MembershipKind, EntryKind, ReadingKind, ReadingKind, TransactionKind, LeaseKind, LMQKind,
}

func withLedger(size int64, log *zap.Logger) *Refusals {
	r := NewRefusals(log)
	r.Memory = NewLedger(BrokerWeight, log)
	r.Memory.Resize(size)
	return r
}

func takeAll(b *Budget, o Owner, step int) (taken int64) {
	for ; b.Take(o, step); taken += int64(step) * b.Memory.kind.Cost {
	}
	return taken
}

func TestAnOwnerThatExhaustsEveryKindLeavesRoomInEach(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := withLedger(testSize, zap.NewNop())
		var budgets []*Budget
		for _, k := range brokerKinds {
			budgets = append(budgets, new(NewBudget(k, NoCeiling, r)))
		}
		step := func(b *Budget) int { return int(max(1, 2048/b.Memory.kind.Cost)) }
		for _, i := range random.Perm(len(budgets)) {
			takeAll(budgets[i], teamA, step(budgets[i]))
		}
		overdrawn := budgets[random.IntN(len(budgets))].Memory
		overdrawn.Add(testSize / 32 / overdrawn.kind.Cost)
		for _, b := range budgets {
			check.Equal(t, fmt.Sprint(seed, " room in ", b.Name), b.Take(teamB, 1), true)
			b.Release(teamB, 1)
		}
		for range 200 {
			b := budgets[random.IntN(len(budgets))]
			takeAll(b, Owner{User: fmt.Sprint(random.IntN(20))}, step(b))
		}
		sum := int64(0)
		for _, bytes := range r.Memory.Used {
			sum += bytes
		}
		check.Equal(t, fmt.Sprint(seed, " the sum fits and is near the size: ", sum),
			sum <= testSize/4*5 && sum > testSize*8/10, true)
	}
}

func TestAKindUsesWhatOthersLeave(t *testing.T) {
	r := withLedger(testSize, zap.NewNop())
	pulls, pops := NewBudget(HeldPullKind, NoCeiling, r), NewBudget(HeldPopKind, NoCeiling, r)
	check.Equal(t, "the first kind", takeAll(&pulls, teamA, 1) > testSize*7/10, true)
	check.Equal(t, "the second beside it", pops.Memory.Limit(NoCeiling)*HeldPopKind.Cost < testSize*2/5, true)
	pulls.Release(teamA, int(pulls.Used()))
	check.Equal(t, "the second alone", takeAll(&pops, teamA, 1) > testSize*7/10, true)
	check.Equal(t, "a ceiling", pulls.Memory.Limit(7), 7)
	check.Equal(t, "used", maps.Collect(r.Memory.Used)[HeldPops], pops.Used()*HeldPopKind.Cost)
}

func TestTheLimitsOfTheLastReleaseFitIntoTheSameMemory(t *testing.T) {
	r := withLedger(512<<20/5*3, zap.NewNop())
	accounts := map[Kind]*Account{}
	for _, k := range brokerKinds {
		accounts[k] = r.Open(k)
	}
	for k, released := range map[Kind]int64{
		ConnectionKind: 2048 * BufferedConnCost, HeldPullKind: 87_381, HeldPopKind: 43_690, ForwardedPollKind: 5461,
		TransactionKind: 131_072, EntryKind: 16_384, MembershipKind: 128 << 20, LMQKind: 1 << 20,
	} {
		if limit := accounts[k].Limit(NoCeiling); limit < released {
			t.Errorf("%s: the limit is %d, and was %d", k.Name, limit, released)
		}
	}
	accounts[EntryKind].Set(1_000_000)
	check.Equal(t, "connections with TLS beside a store that is far above its limit",
		accounts[ConnectionKind].Limit(NoCeiling)/BufferedConnCost >= 1024, true)
}

func TestASettingHoldsAndWarnsIfItCannotFit(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	r := withLedger(testSize, zap.New(core))
	pops := r.Open(HeldPopKind)
	r.Open(LaneKind).Set(testSize)
	r.Open(RequestKind).Set(testSize)
	pops.Promise("key", Changed[int32](5000, 100))
	check.Equal(t, "limit and warnings", [2]int{int(pops.Limit(5000)), logs.Len()}, [2]int{5000, 0})
	pops.Promise("key", 50_000)
	pops.Promise("key", 50_000)
	check.Equal(t, "limit and warnings", [2]int{int(pops.Limit(50_000)), logs.Len()}, [2]int{50_000, 1})
	pops.Promise("key", Changed[int32](100, 100))
	check.Equal(t, "the default follows the memory", pops.Limit(100) < 100, true)
}

func TestConnectionsShareTheirMemory(t *testing.T) {
	f := &connFixture{Conns: NewConns(1000, withLedger(11*BufferedConnCost, zap.NewNop()))}
	join := func(user string, buffered bool) error {
		c := f.open(near)
		if buffered {
			c.MarkBuffered()
		}
		err := c.Identify(user, near, false, 0)
		if err != nil {
			c.Close()
		}
		return err
	}
	plain := 0
	for ; join("a", false) == nil; plain++ {
	}
	check.Equal(t, "plain connections", plain, 57)
	check.NoError(t, join("b", true))
	check.Equal(t, "evicted for one with TLS", fmt.Sprint(f.evicted), "[0 1 2 3 4 5 6]")
	for range 100 {
		f.open(far).MarkBuffered()
	}
	check.Equal(t, "the pending ones fit", f.Memory.Held() <= 11*BufferedConnCost, true)

	f.Allow("maxConnections", 500)
	for range 400 {
		check.NoError(t, join("b", true))
	}
}
