package store

import (
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

func (s *testStore) countStateRecords() (n int) {
	_, err := s.Log.Scan(s.Log.Min(), s.Log.End(), func(_ int64, v *message.View) error {
		if string(v.Topic()) == state.Topic {
			n++
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func TestFollowerImportsAJavaStoreWhenItBecomesMaster(t *testing.T) {
	dir, _ := unpack(t, "java-crashed")
	cfg := goldenConfig(dir)
	cfg.Replicated, cfg.Follower = true, true
	s := openStore(t, cfg, vfs.OS{})
	topics := len(s.State.Topics())
	if n := s.countStateRecords(); n != 0 || topics == 0 {
		t.Errorf("a follower has %d topics and has appended %d records", topics, n)
	}
	s.stop()

	s = openStore(t, goldenConfig(dir), vfs.OS{})
	defer s.stop()
	noErrors(t, s.CompleteJavaImport(t.Context()))
	end := s.Log.End()
	noErrors(t, s.CompleteJavaImport(t.Context()))
	if s.countStateRecords() == 0 || len(s.State.Topics()) != topics || s.Log.End() != end {
		t.Error("the metadata was not logged exactly once")
	}
}

func TestUnloggedStateAndExpiredQueuesSurviveARestart(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	cfg.Replicated = true
	s := openStore(t, cfg, vfs.OS{})
	noErrors(t, s.Reset(3*cfg.SegmentSize), s.ContinueQueue("T", 0, 42), s.ContinueQueue("T", 0, 7))
	for _, group := range []string{"deleted", "kept"} {
		s.State.Mirror(1, []state.Change{state.OffsetPut(group, "T", 0, 42)}, state.KindOffsetPut)
		noErrors(t, s.SaveUnlogged(true))
	}
	s.stop()

	cfg.Replicated = false
	s = openStore(t, cfg, vfs.OS{})
	defer s.stop()
	if got := s.State.AllOffsets(); len(got) != 1 || got[0].Group != "kept" {
		t.Errorf("offsets %v", got)
	}
	if got := s.put("T", 0, "key", 10).QueueOffset; got != 42 {
		t.Errorf("the queue continues at %d", got)
	}
}
