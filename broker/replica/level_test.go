package replica

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting"
)

func TestHandshakeNegotiatesLevels(t *testing.T) {
	for _, tc := range []struct {
		replica, log, adopted format.Level
		refused               bool
	}{{0, 1, 1, false}, {0, 2, 1, true}, {2, 1, 1, false}, {2, 2, 2, false}, {63, 2, 2, false}, {2, 3, 1, true}} {
		sent := aHello()
		sent.MaxLevel = tc.replica
		var h hello
		if err := h.decode(sent.encode()[4:]); err != nil || h != *sent {
			t.Fatalf("%+v: hello %+v, %v", tc, h, err)
		}
		answer := aWelcome()
		answer.negotiate(&h, tc.log)
		if tc.replica == 0 && !tc.refused && !bytes.Equal(answer.encode(), aWelcome().encode()) {
			t.Errorf("%+v: a replica of level 1 cannot decode the welcome", tc)
		}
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

func TestOlderSlaveHoldsBackAFixedMastersLevel(t *testing.T) {
	m := FixedMaster{Node: replicaOf(t, vfs.NewMem(clock.Real{}), false)}
	m.sources.Store(&[]*source{{n: m.Node, busy: true, addr: "old:1", level: format.Level2}})
	err := m.RaiseLevel(format.Level3)
	if !errors.Is(err, format.ErrTooLow) || !strings.Contains(err.Error(), "old:1") || m.store.Level() == format.Level3 {
		t.Errorf("beside an older slave: %v", err)
	}
	m.sources.Store(new([]*source))
	if err := m.RaiseLevel(format.Level3); err != nil || m.store.Level() != format.Level3 {
		t.Errorf("without it: %v", err)
	}
}

func TestBadAnnouncementOfALevelIsRefused(t *testing.T) {
	n, good := replicaOf(t, vfs.NewMem(clock.Real{}), false), encodeLevel(format.Level3)[4:]
	damaged := bytes.Clone(good)
	damaged[1]++
	for _, frame := range [][]byte{good[:1], good[:5], damaged, encodeLevel(format.Current + 1)[4:]} {
		if err := n.takeLevel(frame); err == nil || n.store.Level() >= format.Level3 {
			t.Errorf("%x: level %d, %v", frame, n.store.Level(), err)
		}
	}
	if (&link{n: n, epoch: 7}).frame(good) == nil {
		t.Error("a master has raised the level of a group with controllers")
	}
	if (&source{feed: new(remoting.Feed), level: format.Level3}).announce(format.Level3) {
		t.Error("a slave of an earlier release gets a frame that it does not know")
	}
}
