package store

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

const (
	delayWindow   = 4
	delaySyncTime = 5 * time.Millisecond
)

// openSlowSync opens a SYNC_FLUSH store with one worker, in which each sync of the log calls wait.
func openSlowSync(t *testing.T, clk clock.Clock, wait func(time.Duration)) *Store {
	cfg := testConfig(t.TempDir(), true)
	cfg.SegmentSize = 16 << 20
	s, err := Open(cfg, vfs.Faulty(vfs.OS{}, func(op vfs.Op, path string, _, _ int64) error {
		if op == vfs.OpSyncData && strings.HasPrefix(path, cfg.CommitLogDir) {
			wait(delaySyncTime)
		}
		return nil
	}), clk, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	s.SetWorkers(1, nil)
	return s
}

// delayStore is a store whose flusher and worker are played by the test.
type delayStore struct {
	*Store
	t    *testing.T
	time *clock.Manual
	done waitErr
}

// openDelaying returns a store that has seen batches of delayWindow, and delays one record.
func openDelaying(t *testing.T) *delayStore {
	clk := clock.NewManual(time.UnixMilli(1_700_000_000_000))
	s := &delayStore{openSlowSync(t, clk, clk.Advance), t, clk, make(waitErr, 2*delayWindow)}
	s.workers.running.Store(1)
	for range 2 { // The second write learns the sync time of the first.
		s.send(delayWindow)
		s.confirm(delayWindow)
	}
	if s.send(1); s.written() {
		t.Fatal("the first record of a batch is not delayed")
	}
	return s
}

func (s *delayStore) send(n int) {
	d := &message.Draft{Topic: "t", BornHost: testHost, StoreHost: testHost}
	err := d.Prepare()
	for range n {
		err = errors.Join(err, s.Append([]commitlog.Entry{{Draft: d, Next: &s.Queues.GetOrCreate("t", 0).Next}}, s.done))
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.Advance()
}

func (s *delayStore) written() bool { return s.Log.End() == s.Log.Appended() }

// confirm syncs the log, and expects that n records have been confirmed since the last call.
func (s *delayStore) confirm(n int) {
	s.t.Helper()
	if err := s.Log.Flush(); err != nil {
		s.t.Fatal(err)
	}
	s.Advance()
	s.expect(n, nil)
}

func (s *delayStore) expect(n int, want error) {
	s.t.Helper()
	if len(s.done) != n {
		s.t.Fatalf("%d waiters were told, want %d", len(s.done), n)
	}
	for range n {
		if err := <-s.done; !errors.Is(err, want) {
			s.t.Fatalf("a waiter got %v, want %v", err, want)
		}
	}
}

func (s *delayStore) close() {
	s.workers.running.Store(0)
	if err := s.Close(); err != nil {
		s.t.Error(err)
	}
}

func TestDelayedWriteEnds(t *testing.T) {
	for name, end := range map[string]func(*delayStore) (waiters int){
		"with a full batch": func(s *delayStore) int {
			s.send(delayWindow - 1)
			return delayWindow
		},
		"at the deadline": func(s *delayStore) int {
			if s.time.Advance(delaySyncTime); len(s.workers.advance) == 0 {
				s.t.Error("the worker is not woken")
			}
			s.Advance()
			return 1
		},
		"with the last worker": func(s *delayStore) int {
			s.workers.running.Store(0)
			s.Advance()
			return 1
		},
		"with SYNC_FLUSH": func(s *delayStore) int {
			if err := s.Reconfigure(testConfig(s.cfg.Root, false)); err != nil {
				s.t.Error(err)
			}
			return 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := openDelaying(t)
			defer s.close()
			waiters := end(s)
			if n := s.Stats().DelayedWrites.Load(); !s.written() || n != 1 {
				t.Fatalf("written: %t, after %d delays", s.written(), n)
			}
			s.confirm(waiters)
		})
	}
}

func TestDelayedWriteSurvivesClose(t *testing.T) {
	s := openDelaying(t)
	s.close()
	s.expect(1, nil)
}

func TestDelayedWriteIsNotConfirmedByDemote(t *testing.T) {
	s := openDelaying(t)
	defer s.close()
	if s.Demote(ErrNotMaster); !s.written() {
		t.Error("the record is still in the append buffer")
	}
	s.expect(1, ErrNotMaster)
}

// Producers stop one by one, so some delays must end by their deadline.
func TestDelayedWritesOfARunningStore(t *testing.T) {
	opened := openSlowSync(t, clock.Real{}, time.Sleep)
	s := &testStore{Store: opened, t: t, g: newGroup(opened)}
	defer s.stop()
	giveUp := time.Now().Add(time.Minute)
	var producers sync.WaitGroup
	for p := range delayWindow {
		producers.Go(func() {
			for s.Stats().DelayedWrites.Load() == 0 && time.Now().Before(giveUp) {
				s.put("t", 0, "k", 1)
			}
			for range 10 * p {
				s.put("t", 0, "k", 1)
			}
		})
	}
	producers.Wait()
	if s.Stats().DelayedWrites.Load() == 0 {
		t.Error("no write was delayed")
	}
}

func TestFlusherLeavesItsBatchToAWorkerOnlyIfRecordsWait(t *testing.T) {
	s := openDelaying(t)
	defer s.close()
	s.send(delayWindow - 1)
	noErrors(t, s.Log.Flush())
	s.afterSync()
	s.expect(delayWindow, nil)

	s.send(delayWindow)
	noErrors(t, s.Log.Flush())
	noErrors(t, s.AppendChanges(nil, state.Append(nil), nil))
	s.afterSync()
	s.expect(0, nil)
	if len(s.workers.advance) == 0 {
		t.Fatal("no worker was asked to answer the batch")
	}
	s.Advance()
	s.expect(delayWindow, nil)
}
