package pop

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/logsim"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/state"
)

func apply(t *testing.T, s *State, topic string, body []byte) (changed bool) {
	t.Helper()
	d := message.Draft{Topic: topic, BornHost: logsim.Host, StoreHost: logsim.Host, Body: body}
	var v message.View
	if d.Prepare() != nil || v.Parse(d.Encode(nil, 0, 0, 1)) != nil {
		t.Fatal("the record is malformed")
	}
	changed, err := s.Apply(0, &v)
	if err != nil {
		t.Fatal(err)
	}
	return changed
}

func TestANewMasterMeasuresTheOutageOnItsOwnClock(t *testing.T) {
	for _, skew := range []time.Duration{-time.Hour, time.Hour} {
		s, clk := NewState(), clock.NewManual(time.Now())
		New(Deps{State: s, Env: &delivery.Env{Clock: clk}})
		op := lease.Op{Kind: lease.Clock, Now: 500, Wall: clk.Now().Add(skew).UnixMilli()}
		apply(t, s, state.Topic, state.Append(nil, opChange(lease.Key{}, op.Append(nil))))
		clk.Advance(13 * time.Second)
		if got := s.resumeTimeLocked(); got != 3500 {
			t.Errorf("after a master whose clock is off by %v, lease time resumes at %d, want 3500", skew, got)
		}
	}
}

func TestACheckpointWithSettledLinksIsWrittenAgain(t *testing.T) {
	// Queue 0 of the group G in T has one link, into a retry topic that has no state.
	checkpoint := []byte{1, 0, 0, 0, 0, 1, 1, 'G', 1, 'T', 0, 2, 2, 1, 0, 0, 0, 1, 0, 2, 0, 0, 1, 0, 0}
	s := NewState()
	for _, want := range []bool{true, false} {
		if err := s.Decode(checkpoint); err != nil {
			t.Fatal(err)
		}
		if changed := apply(t, s, "T", nil); changed != want || apply(t, s, "T", nil) {
			t.Errorf("after a checkpoint of %d bytes, the state counts as changed: %v", len(checkpoint), changed)
		}
		checkpoint = s.Encode(nil)
	}
}

func TestDigestIgnoresADeletionFromBeforeAReplicaWasUpgraded(t *testing.T) {
	sum := func(s *State) uint64 { return check.Must(s.Projection().(projection.Digester).Digest()()) }
	early, late := NewState(), NewState()
	early.table.DeleteGroup(500, "G")
	check.Equal(t, "digest", sum(early), sum(late))
	early.table.Apply(&lease.Op{Kind: lease.Clock, Now: 1, Wall: 1})
	check.Equal(t, "a lost operation goes unnoticed", sum(early) == sum(late), false)
}
