package replica

import (
	"bytes"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestHandshakeNegotiatesLevels(t *testing.T) {
	for _, tc := range []struct {
		replica, log, adopted format.Level
		refused               bool
	}{{0, 7, 7, true}, {6, 7, 7, true}, {7, 7, 7, false}, {8, 8, 8, false}, {63, 8, 8, false}, {7, 8, 7, true}} {
		sent := aHello()
		sent.MaxLevel = tc.replica
		var h hello
		if err := h.decode(sent.encode()[4:]); err != nil || h != *sent {
			t.Fatalf("%+v: hello %+v, %v", tc, h, err)
		}
		answer := aWelcome()
		answer.Verdict = begin
		answer.negotiate(&h, tc.log)
		isAdvised := strings.Contains(answer.Reason, format.ErrOldPeer.Error())
		check.Equal(t, answer.Reason, isAdvised, tc.replica < format.Oldest)
		var w welcome
		if err := w.decode(answer.encode()[4:]); err != nil || w != *answer {
			t.Fatalf("%+v: welcome %+v, %v", tc, w, err)
		}
		if (w.Verdict == refused) != tc.refused || strings.Contains(w.Reason, "format level") != tc.refused {
			t.Errorf("%+v: welcome %+v", tc, w)
		}
		n := replicaOf(t, vfs.NewMem(clock.Real{}), false)
		if err := n.adoptLevel(&w); err != nil || n.store.Level() != tc.adopted {
			t.Errorf("%+v: the store is at level %d, %v", tc, n.store.Level(), err)
		}
	}
}

func TestReplicaChangesNothingForAnOldMaster(t *testing.T) {
	for _, levels := range []format.Range{{}, {Min: format.Level6, Max: format.Level6}} {
		m := stillMaster(t, noRule, 0)
		end := m.write(2)
		r := stillReplica(t, noRule).copyFrom(m, end)
		_, err := r.sink().aligns((&welcome{Verdict: diverged, Epoch: 3, LastEpoch: 3, Levels: levels}).encode())
		wantError(t, "the answer", err, format.ErrOldPeer)
		check.Equal(t, "the end of its log", r.end(), end)
	}
}

func TestOlderSlaveHoldsBackAFixedMastersLevel(t *testing.T) {
	m := FixedMaster{Node: replicaOf(t, vfs.NewMem(clock.Real{}), false)}
	m.sources.Store(&[]*source{{n: m.Node, busy: true, addr: "old:1", level: format.Oldest}})
	err := m.RaiseLevel(format.Current)
	if err == nil || !strings.Contains(err.Error(), "old:1") || m.store.Level() == format.Current {
		t.Errorf("beside an older slave: %v", err)
	}
	m.sources.Store(new([]*source))
	if err := m.RaiseLevel(format.Current); err != nil || m.store.Level() != format.Current {
		t.Errorf("without it: %v", err)
	}
}

func TestBadAnnouncementOfALevelIsRefused(t *testing.T) {
	n, good := replicaOf(t, vfs.NewMem(clock.Real{}), false), encodeLevel(format.Current)[4:]
	damaged := bytes.Clone(good)
	damaged[1]++
	for _, frame := range [][]byte{good[:1], good[:5], damaged, encodeLevel(format.Current + 1)[4:]} {
		if err := n.takeLevel(frame); err == nil || n.store.Level() >= format.Current {
			t.Errorf("%x: level %d, %v", frame, n.store.Level(), err)
		}
	}
	if (&link{n: n, epoch: 7}).frame(good) == nil {
		t.Error("a master has raised the level of a group with controllers")
	}
}

// sameLevels are those that a master of this release states for a log at the level of a new store.
var sameLevels = format.Range{Min: format.Oldest, Max: format.Current}
