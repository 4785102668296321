package journal

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

// newMaster returns the journal of a promoted replica.
func newMaster(t *testing.T) *Journal {
	cfg := store.Config{
		Root: t.TempDir(), CommitLogDir: t.TempDir(), SegmentSize: 65536, QueueFile: 2000, Replicated: true,
	}
	s, err := store.Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop())
	check.NoError(t, err)
	s.SetGate(func(written, _ int64) int64 { return written })
	check.NoError(t, s.Promote())
	j := New(s, clock.Real{}, func() netip.AddrPort { return netip.MustParseAddrPort("127.0.0.1:1") })
	t.Cleanup(func() {
		j.Close()
		check.NoError(t, s.Close())
	})
	return j
}

var testChange = state.DelayOffsetPut(1, 7)

func TestOldTermCannotAppend(t *testing.T) {
	for name, supersede := range map[string]func(*testing.T, *Journal, *Term){
		"ended":    func(_ *testing.T, _ *Journal, old *Term) { old.End() },
		"replaced": func(_ *testing.T, j *Journal, _ *Term) { j.NewTerm(2).Start() },
		"demoted":  func(_ *testing.T, j *Journal, _ *Term) { j.store.Demote(store.ErrNotMaster) },
		"promoted again before the term has ended": func(t *testing.T, j *Journal, _ *Term) {
			j.store.Demote(store.ErrNotMaster)
			check.NoError(t, j.store.Promote())
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := newMaster(t)
			d := &message.Draft{Topic: "T", BornHost: j.StoreHost(), StoreHost: j.StoreHost(), Body: []byte("x")}
			check.NoError(t, d.Prepare())
			entry, err := j.Entry(d)
			check.NoError(t, err)
			entries := []commitlog.Entry{entry}
			old := j.NewTerm(1)
			old.Start()
			check.NoError(t, old.Append(entries, nil))

			supersede(t, j, old)
			end := j.store.Log.Appended()
			w := WaiterFunc(func(error) { t.Error("the waiter of a refused append was called") })
			for _, err := range []error{old.Append(entries, w), old.Propose(w, testChange), old.Commit(testChange)} {
				if !errors.Is(err, brokerapi.ErrNotMaster) {
					t.Errorf("got %v, want ErrNotMaster", err)
				}
			}

			check.NoError(t, j.store.Promote())
			j.NewTerm(3).Start()
			check.NoError(t, j.Active().Append(entries, nil))
			if e := entries[0]; e.Phy != end || e.QueueOffset != 1 {
				t.Errorf("the next message is at %d with queue offset %d, want %d and 1", e.Phy, e.QueueOffset, end)
			}
		})
	}
}

// tracingService records its calls. It has no lock, because the journal must order them.
type tracingService struct {
	events  []string
	failure error
}

func (s *tracingService) BeginTerm(t *Term) {
	s.events = append(s.events, fmt.Sprintf("begin %d, admitting %v", t.Epoch(), t.journal.Accepting() != nil))
}

func (s *tracingService) Drain(t *Term) { s.traceWrite("drain", t) }

func (s *tracingService) RunMaster(ctx context.Context, t *Term) error {
	if s.failure != nil {
		return s.failure
	}
	<-ctx.Done()
	s.traceWrite("stop", t)
	return nil
}

func (s *tracingService) traceWrite(event string, t *Term) {
	s.events = append(s.events, fmt.Sprintf("%s %d, writable %v", event, t.Epoch(), t.Propose(nil, testChange) == nil))
}

func TestAChangeThatOutlastsItsMasterHasAnUnknownOutcome(t *testing.T) {
	j := newMaster(t)
	j.store.SetGate(func(int64, int64) int64 { return 0 })
	term := j.NewTerm(1)
	term.Start()
	err := term.Await(func(w store.Waiter) error {
		defer j.store.Demote(store.ErrNotMaster)
		return term.Propose(w, testChange)
	})
	rc, remark := remoting.Verdict(err)
	check.Equal(t, remark, rc, code.ServiceNotAvailable)
	check.Equal(t, "nothing was appended", errors.Is(err, brokerapi.ErrNotMaster), false)
	check.Equal(t, "the cause is kept", errors.Is(err, store.ErrNotMaster), true)
}

func TestServicesFollowTerms(t *testing.T) {
	j, s := newMaster(t), &tracingService{}
	j.Register("trace", s)
	first := j.NewTerm(1)
	first.Start()
	first.SetDraining(true)
	if j.Accepting() != nil || j.Active() != first {
		t.Error("a draining term must be active and admit no requests")
	}
	first.Drain()
	first.End()
	skipped := j.NewTerm(2)
	skipped.End()
	skipped.Start()
	if err := j.Active().Commit(testChange); !errors.Is(err, brokerapi.ErrNotMaster) {
		t.Errorf("a commit between terms: %v", err)
	}
	j.NewTerm(3).Start()
	j.Close()
	j.NewTerm(4).Start()
	want := []string{
		"begin 1, admitting false", "drain 1, writable true", "stop 1, writable false",
		"begin 3, admitting false", "stop 3, writable true",
	}
	if !slices.Equal(s.events, want) {
		t.Errorf("got %q, want %q", s.events, want)
	}
}

func TestFailedServiceEndsRun(t *testing.T) {
	j, failure := newMaster(t), errors.New("broken")
	j.Register("trace", &tracingService{failure: failure})
	j.NewTerm(1).Start()
	if err := j.Run(t.Context()); !errors.Is(err, failure) {
		t.Errorf("got %v, want %v", err, failure)
	}
}
