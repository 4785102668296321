package relocate

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/projection/pins"
)

// wanted is the offset below which retention waits for the pins.
const wanted = 100

type mover struct {
	pin, bytes int64
	stuck      bool
	err        error
	calls      int
}

func (m *mover) Pinned() int64      { return m.pin }
func (m *mover) PinnedBytes() int64 { return m.bytes }

func (m *mover) Vacate(_ context.Context, _ *journal.Term, below int64) error {
	if m.calls++; !m.stuck {
		m.pin = below
	}
	return m.err
}

type fixture struct {
	*brokertest.Broker
	service       *Service
	first, second mover
	logs          *observer.ObservedLogs
}

func newFixture(t *testing.T) *fixture {
	core, logs := observer.New(zap.WarnLevel)
	f := &fixture{Broker: brokertest.New(t, nil), logs: logs}
	f.service = &Service{
		Board: pins.NewBoard(f.Clock), Journal: f.Journal, Log: zap.New(core),
		Movers: []kind.Mover{&f.first, &f.second}, LogEnd: f.Store.Log.Appended,
	}
	f.service.Board.Post(pins.Room{Capacity: 400, Below: wanted}, []pins.Pin{{Service: "test"}})
	<-f.service.Board.Relocation
	return f
}

func TestStep(t *testing.T) {
	const failed = "free the CommitLog below offset 100: "
	const pinned = "the segment is still pinned by pending messages, such as timer or half messages"
	for name, c := range map[string]struct {
		change func(*fixture)
		want   string // the calls of each mover, the signals to retention, and the error
	}{
		"lifted":       {func(f *fixture) { f.service.Board.Floor.Store(wanted - 1) }, "1 1 1 <nil>"},
		"already free": {func(f *fixture) { f.service.Board.Floor.Store(wanted) }, "0 0 0 <nil>"},
		"worthwhile":   {func(f *fixture) { f.first.bytes, f.second.bytes = 150, 150 }, "1 1 1 <nil>"},
		"futile":       {func(f *fixture) { f.first.bytes, f.second.bytes = 150, 151 }, "0 0 0 <nil>"},
		"failure":      {func(f *fixture) { f.first.err = io.EOF }, "1 1 0 " + failed + "EOF"},
		"pin remains":  {func(f *fixture) { f.second.stuck = true }, "1 1 0 " + failed + pinned},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.Start()
			c.change(f)
			err := f.service.Step(t.Context(), f.Term)
			brokertest.Prints(t, c.want, f.first.calls, f.second.calls, len(f.service.Board.Retention), err)
		})
	}
}

func TestRetentionIsWokenOnlyAfterTheCopiesAreConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Start()
		f.Hold()
		f.Put("T", 0, "copy")
		done := make(chan error, 1)
		go func() { done <- f.service.Step(t.Context(), f.Term) }()
		synctest.Wait()
		check.Equal(t, "signals before confirmation", len(f.service.Board.Retention), 0)
		f.Release()
		f.Clock.Advance(time.Second)
		check.NoError(t, <-done)
		check.Equal(t, "signals", len(f.service.Board.Retention), 1)
	})
}

func TestMasterRetriesAndReportsRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.first.err = io.EOF
		f.service.LogEnd = f.Store.Dispatched // The first step must not wait for the records of the start.
		f.Journal.Register("relocation", f.service)
		f.Start()
		expectAfter := func(d time.Duration, want string) {
			t.Helper()
			f.Clock.Advance(d)
			synctest.Wait()
			brokertest.Prints(t, want, f.first.calls, f.logs.Len())
		}
		expectAfter(0, "1 1")
		expectAfter(retryInterval-1, "1 1")
		expectAfter(1, "2 1")
		for range time.Minute/retryInterval - 2 {
			f.Clock.Advance(retryInterval)
			synctest.Wait()
		}
		expectAfter(0, "120 1")
		expectAfter(retryInterval, "121 2")
		f.Term.SetDraining(true)
		expectAfter(2*time.Minute, "121 2")
		f.Term.SetDraining(false)
		f.first.err = nil
		expectAfter(retryInterval, "122 2")
		expectAfter(time.Minute, "122 2")
	})
}

func TestCopiesDoNotOutrunTheReportsOfFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.service.LogEnd = func() int64 { return int64(f.first.calls) - wanted } // Each step appends.
		f.service.Board.Post(pins.Room{Capacity: 400, Start: -wanted, Below: wanted}, []pins.Pin{{Service: "test"}})
		f.Journal.Register("relocation", f.service)
		f.Start()
		synctest.Wait()
		f.service.Board.Relocation.Send()
		for _, waiting := range []int{1, 0} {
			synctest.Wait()
			check.Equal(t, "requests that wait", len(f.service.Board.Relocation), waiting)
			time.Sleep(pins.ReportPause)
		}
	})
}
