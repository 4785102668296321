package queue

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
)

const (
	writtenPath = "/summary" + writtenSuffix
	// manyTopics gives a summary two parts. Of these topics, a start samples T0 but not T7.
	manyTopics = 1500
)

// startAfterKill also reports whether the start has checked the stamps of all topics.
func startAfterKill(t *testing.T, disk vfs.FS) (s *Set, checkedAll bool) {
	var stats atomic.Int64
	s = openSummarized(t, vfs.Faulty(disk, func(op vfs.Op, path string, _, _ int64) error {
		if op == vfs.OpStat && strings.HasPrefix(path, "/cq/") {
			stats.Add(1)
		}
		return nil
	}), runningSummary)
	return s, stats.Load() >= manyTopics
}

// writeBeyondSummary gives a queue a unit below the checkpoint, which a start can know only from the file.
func writeBeyondSummary(t *testing.T, s *Set, topic string) error {
	put(t, s.GetOrCreate(topic, 1), 0, Unit{Phy: 600, Size: 50})
	return flush(s, false)
}

func TestStartAfterAKillLooksOnlyAtTheWrittenTopics(t *testing.T) {
	disk := vfs.NewMem(&steppingClock{step: 1})
	s := runningSet(t, disk, manyTopics)
	topics := []string{"T7", "T8", "T9"}
	for i, topic := range topics {
		if topic == "T9" {
			save(t, s, 1)
			save(t, s, 2) // This one writes the second part.
		}
		noError(t, writeBeyondSummary(t, s, topic))
		var checkedAll bool
		if s, checkedAll = startAfterKill(t, disk); checkedAll {
			t.Errorf("the start after a write to %s has checked all stamps", topic)
		}
		for _, written := range topics[:i+1] {
			if s.Get(written, 1) == nil {
				t.Errorf("the start after a write to %s lacks a queue of %s", topic, written)
			}
		}
	}
}

func TestDoubtfulListOfWrittenTopicsIsIgnored(t *testing.T) {
	f := func(name string, wantOdd bool, change func(vfs.FS, *Set) error) {
		disk := vfs.NewMem(&steppingClock{step: 1})
		noError(t, change(disk, runningSet(t, disk, manyTopics)))
		if s, checkedAll := startAfterKill(t, disk); !checkedAll || s.Odd() != wantOdd {
			t.Errorf("%s: all stamps were checked: %v; a loss was found: %v", name, checkedAll, s.Odd())
		}
	}
	f("missing", false, func(disk vfs.FS, _ *Set) error { return disk.Remove(writtenPath) })
	f("torn", false, func(disk vfs.FS, _ *Set) error { return disk.WriteFileAtomic(writtenPath, nil) })
	f("of an earlier summary", false, func(disk vfs.FS, s *Set) error {
		earlier, err := disk.ReadFile(writtenPath)
		save(t, s, 2)
		return errors.Join(err, disk.WriteFileAtomic(writtenPath, earlier))
	})
	f("a topic has no folder", true, func(disk vfs.FS, _ *Set) error { return disk.RemoveAll("/cq/T7") })
	f("a sampled file has changed", true, func(disk vfs.FS, _ *Set) error {
		return disk.WriteFileAtomic("/cq/T0/0/00000000000000000000", make([]byte, testFile))
	})
}

func TestNoQueueIsWrittenUnlessTheListSaysSoOrIsGone(t *testing.T) {
	disk := vfs.NewMem(&steppingClock{step: 1})
	s, removes := runningSet(t, disk, manyTopics), false
	disk.Inject(func(op vfs.Op, path string, _, _ int64) error {
		if path == writtenPath && (op != vfs.OpRemove || !removes) {
			return syscall.EIO
		}
		return nil
	})
	if err := writeBeyondSummary(t, s, "T7"); !errors.Is(err, syscall.EIO) {
		t.Fatalf("a flush without the list has ended with %v", err)
	}
	if _, err := disk.Stat("/cq/T7/1"); err == nil {
		t.Fatal("the queue was written")
	}
	removes = true
	noError(t, flush(s, false))
	disk.Inject(nil)
	if s, _ := startAfterKill(t, disk); s.Get("T7", 1) == nil {
		t.Error("the start lacks the written queue")
	}
}

func TestListOfWrittenTopicsCoversPrependedUnits(t *testing.T) {
	disk := vfs.NewMem(&steppingClock{step: 1})
	s := runningSet(t, disk, manyTopics)
	noError(t, s.CorrectMin(250))
	save(t, s, 1)
	var run Run
	run.Add(1, Unit{Phy: 200, Size: 50})
	noError(t, s.Get("T7", 0).Prepend(&run))
	if s, _ := startAfterKill(t, disk); s.Get("T7", 0).Min() > 1 {
		t.Error("the start has not read the queue")
	}
}

// No record can mend the last unit of an expired queue, which must not cost the other queues their summary.
func TestLostFileOfAnExpiredQueueDoesNotStopTheSummary(t *testing.T) {
	disk := vfs.NewMem(&steppingClock{step: 1})
	s := runningSet(t, disk, 2)
	noError(t, s.CorrectMin(5000))
	noError(t, disk.RemoveAll("/cq/T1"))
	put(t, s.Get("T1", 0), 5, Unit{Phy: 6000, Size: 50})
	noError(t, s.SaveSummary(1))
	_, err := disk.Stat(runningSummary.Path)
	noError(t, err)
}
