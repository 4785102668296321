package store

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/state"
)

type taskFunc func()

func (f taskFunc) Finish() { f() }

func openWithWorkers(t *testing.T, n int) *testStore {
	s, err := Open(testConfig(t.TempDir(), false), vfs.OS{}, clock.Real{}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	s.SetWorkers(n, nil)
	return &testStore{Store: s, t: t, g: newGroup(s)}
}

func TestWaitersStaySerialAndTasksFinishOnce(t *testing.T) {
	const appenders, each = 16, 300
	for _, workers := range []int{0, 1, 8} {
		s := openWithWorkers(t, workers)
		var finished [appenders * each]atomic.Int32
		var inWaiter atomic.Bool
		var callers sync.WaitGroup
		for a := range appenders {
			callers.Go(func() {
				next := 0
				for i := range each {
					err := s.Propose(funcWaiter(func(err error) {
						if overlaps := inWaiter.Swap(true); overlaps || err != nil || i != next {
							t.Errorf("waiter %d in place of %d: overlaps %t, %v", i, next, overlaps, err)
						}
						next++
						s.Defer(taskFunc(func() { finished[a*each+i].Add(1) }))
						inWaiter.Store(false)
					}), state.DelayOffsetPut(1, 1))
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		callers.Wait()
		if err := s.g.Stop(); err != nil { // Stopping workers must not drop a request.
			t.Error(err)
		}
		for i := range finished {
			if n := finished[i].Load(); n != 1 {
				t.Fatalf("%d workers: task %d finished %d times", workers, i, n)
			}
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestWorkersShareALargeBatch(t *testing.T) {
	s := openWithWorkers(t, 4)
	defer s.stop()
	var active atomic.Int32
	var overlapped atomic.Bool
	var pending sync.WaitGroup
	task := taskFunc(func() {
		defer pending.Done()
		if active.Add(1) > 1 {
			overlapped.Store(true)
		}
		time.Sleep(time.Microsecond)
		active.Add(-1)
	})
	// The first batches may come before a worker is idle.
	for deadline := time.Now().Add(time.Minute); !overlapped.Load(); pending.Wait() {
		if time.Now().After(deadline) {
			t.Fatal("no two tasks of a batch ran at once")
		}
		const tasks = 3*tasksPerWorker + 1
		pending.Add(tasks)
		if err := s.Propose(funcWaiter(func(error) {
			for range tasks {
				s.Defer(task)
			}
		}), state.DelayOffsetPut(1, 1)); err != nil {
			t.Fatal(err)
		}
	}
}
