package expiry

import (
	"context"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

func TestNextOffsetOfTheGroup(t *testing.T) {
	const segment = brokertest.SegmentSize
	b, replicated := brokertest.New(t, nil), true
	b.Start()
	replicas := 3
	g := &Group{
		CommitLog: b.Store.Log, Pins: b.Store.Pins,
		Replicated: func() bool { return replicated }, Replicas: func() int { return replicas },
	}
	since := b.Clock.Now()
	check.Equal(t, "for a short log", g.next(unset, since), unset)
	for g.CommitLog.End() < 3*segment {
		check.NoError(t, b.Term.Commit(state.UserOp(strings.Repeat("x", segment/8))))
	}
	check.Equal(t, "the first, for a whole log", g.next(unset, since), 0)
	check.NoError(t, g.CommitLog.Flush())
	check.Must(g.CommitLog.RemoveBefore(2*segment, 2))
	check.Equal(t, "the first, before any report", g.next(unset, since), unset)
	g.Pins.PostFollower(2, pins.Room{Start: segment + 100}, true, 1)
	check.Equal(t, "while a follower has not reported", g.next(0, since), 0)
	check.Equal(t, "the first, while a follower has not reported", g.next(unset, since), unset)
	replicas = 0
	check.Equal(t, "the first, with fixed roles", g.next(unset, since), segment)
	check.Equal(t, "a later one, with fixed roles", g.next(0, since), 0)
	replicas = 3
	g.Pins.PostFollower(3, pins.Room{Start: 3 * segment}, true, 1)
	check.Equal(t, "when all have", g.next(0, since), segment)
	check.Equal(t, "the first, when all have", g.next(unset, since), segment)
	g.Pins.Aged.Store(3 * segment)
	check.Equal(t, "by age", g.next(0, since), 3*segment)
	replicated = false
	check.Equal(t, "without replicas", g.next(segment, since), unset)
}

func TestMasterLogsAndRecordsTheExpiry(t *testing.T) {
	b := brokertest.New(t, nil)
	b.Start()
	b.Cool()
	g := &Group{
		Clock: b.Clock, Log: b.Log, Removals: removal.NewLedger(b.Log), Tables: b.Store.State, CommitLog: b.Store.Log,
		Pins: b.Store.Pins, Replicated: func() bool { return true },
		Replicas: func() int { return 3 }, Cold: func() bool { return false },
	}
	running := lifecycle.New(t.Context())
	running.Go("expiry", func(ctx context.Context) error { return g.RunMaster(ctx, b.Term) })
	for _, aged := range []int64{0, brokertest.SegmentSize} {
		g.Pins.Aged.Store(aged)
		g.Pins.Expiry.Send()
		check.Eventually(t, "the offset is logged", func() bool {
			logged, found := g.Tables.LogExpired()
			return found && logged == aged
		})
	}
	check.NoError(t, running.Stop())
	brokertest.Prints(t, "[{log expiry 1}]", g.Removals.Counts())
}
