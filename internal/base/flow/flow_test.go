package flow

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
)

const mib = 1 << 20

func budgetOf(limit int64) *Budget { return &Budget{Limit: func() int64 { return limit }} }

func isGranted(c *Claim) bool {
	if c == nil {
		return true
	}
	select {
	case <-c.Granted:
		return true
	default:
		return false
	}
}

func TestInvariantsHoldInAnyOrder(t *testing.T) {
	type request struct {
		account *Account
		bytes   int64
		claim   *Claim
	}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		limit := int64(1) << (10 + random.IntN(14))
		b := budgetOf(limit)
		accounts := make([]Account, 1+random.IntN(20))
		var open []request
		for step := 0; step < 300 || len(open) > 0; step++ {
			if adds := step < 300 && random.IntN(5) < 3; adds || len(open) == 0 {
				r := request{account: &accounts[random.IntN(len(accounts))], bytes: 1 << random.IntN(23)}
				r.claim = b.Take(r.account, r.bytes, 1+random.Int64N(2))
				open = append(open, r)
			} else {
				i := random.IntN(len(open))
				if !b.Cancel(open[i].claim) {
					b.Release(open[i].account, open[i].bytes)
				}
				open = slices.Delete(open, i, i+1)
			}
			want := Usage{Waits: b.waits}
			for _, r := range open {
				if isGranted(r.claim) {
					want.Bytes += r.bytes
				} else {
					want.Waiting++
				}
			}
			hasExcess := slices.ContainsFunc(accounts, func(a Account) bool { return b.main.Load()-a.main <= limit/2 })
			exceeds := b.main.Load() > limit && !hasExcess
			idles := want.Waiting > 0 && b.fits(b.queue[0].bytes, limit)
			if b.Usage() != want || exceeds || idles || b.spare > limit/spareDivisor {
				t.Fatalf("seed %d, step %d: %+v, want %+v, limit %d", seed, step, b.Usage(), want, limit)
			}
		}
		for _, a := range accounts {
			check.Equal(t, "an account at the end", a, Account{})
		}
	}
}

// sender always has a claim of one size.
type sender struct {
	Account
	size, clients, got int64
	claim              *Claim
}

// saturate lets senders take all that they can, and releases their bytes in order.
func saturate(b *Budget, senders []*sender, releases int) (release func()) {
	var unconfirmed []*sender
	for _, s := range senders {
		s.claim = b.Take(&s.Account, s.size, s.clients)
	}
	release = func() {
		for _, s := range senders {
			for ; isGranted(s.claim); s.claim = b.Take(&s.Account, s.size, s.clients) {
				unconfirmed = append(unconfirmed, s)
				s.got += s.size
			}
		}
		b.Release(&unconfirmed[0].Account, unconfirmed[0].size)
		unconfirmed = unconfirmed[1:]
	}
	for range releases {
		release()
	}
	return release
}

func TestSendersOfAnySizeGetAShareOfTheBytes(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		senders := make([]*sender, 2+random.IntN(30))
		for i := range senders {
			senders[i] = &sender{size: 64 << 10 << random.IntN(7), clients: 1}
		}
		saturate(budgetOf(8*mib), senders, 20_000)
		total := int64(0)
		for _, s := range senders {
			total += s.got
		}
		for _, s := range senders {
			if fair := total / int64(len(senders)); s.got < fair/5 {
				t.Fatalf("seed %d: claims of %d bytes got %d, and the mean is %d", seed, s.size, s.got, fair)
			}
		}
	}
}

func TestLightClaimsPassHeavyOnes(t *testing.T) {
	for releases := 100; releases < 300; releases += 7 {
		b := budgetOf(8 * mib)
		heavy := make([]*sender, 64)
		for i := range heavy {
			heavy[i] = &sender{size: 4 * mib, clients: 1}
		}
		release := saturate(b, heavy, releases)
		check.Equal(t, "a small claim waits", b.Take(new(Account), 1<<10, 1), nil)
		medium := b.Take(new(Account), mib, 1)
		carrier := b.Take(new(Account), 3*mib, 16)
		release()
		check.Equal(t, "both are next", isGranted(medium) && isGranted(carrier), true)
	}
}

func TestTheLimitMayChange(t *testing.T) {
	limit := int64(0)
	b := &Budget{Limit: func() int64 { return limit }}
	var a Account
	check.Equal(t, "the first claim waits", b.Take(&a, 100, 1), nil)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	check.Equal(t, "a grant beyond the limit", b.Await(ended, &a, 100), false)
	second := b.Take(&a, 100, 1)
	limit = 200
	b.Take(&a, 100, 1)
	check.Equal(t, "granted under the new limit", isGranted(second), true)
	b.Release(new(Account), 100)
	check.Equal(t, "bytes after a release by an empty account", b.Usage().Bytes, 200)
}

func TestOneOwnerCannotKeepAnotherWaiting(t *testing.T) {
	b := budgetOf(64 * mib)
	open := func(user string) *Account {
		a := new(Account)
		b.Assign(a, limits.Owner{User: user})
		return a
	}
	for size := int64(3 * mib); size > 0; size /= 2 { // The smaller ones use up the spare part.
		for isGranted(b.Take(open("slow"), size, 1)) {
		}
	}
	other := open("other")
	check.Equal(t, "the other owner's large claim waits", b.Take(other, 4*mib, 1), nil)
	reader := open("slow")
	b.Force(reader, 40*mib)
	check.Equal(t, "overdrawn for each", [2]bool{b.Overdrawn(reader), b.Overdrawn(open("third"))}, [2]bool{true, false})
	check.Equal(t, "a second claim beyond its share", isGranted(b.Take(other, 4*mib, 1)), false)
	b.Release(other, 4*mib)
	check.Equal(t, "what the other owner holds", b.owned[limits.Owner{User: "other"}], 0)
}
