package timer

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

// flip changes one bit of the log, at a distance from the first occurrence of a text.
func (f *fixture) flip(text string, distance int) {
	path := f.store.Log.Segments()[0].Path
	data, err := os.ReadFile(path)
	check.NoError(f.t, err)
	at := bytes.Index(data, []byte(text)) + distance
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	check.NoError(f.t, err)
	_, err = file.WriteAt([]byte{data[at] ^ 1}, int64(at))
	check.NoError(f.t, errors.Join(err, file.Close()))
}

func (f *fixture) expectLost(want int64) {
	f.t.Helper()
	if lost, pending := f.deps.Journal.LostRecords(), f.deps.State.footprint().count; lost != want || pending != 0 {
		f.t.Fatalf("%d records are lost and %d timers pending, want %d and 0", lost, pending, want)
	}
}

func TestDamagedTimerCostsOnlyItself(t *testing.T) {
	places := map[string]func(f *fixture){
		"body":       func(f *fixture) { f.flip("first", 0) },
		"magic":      func(f *fixture) { f.flip("first", -84) },
		"size":       func(f *fixture) { f.flip("first", -86) },
		"due time":   func(f *fixture) { f.flip("TIMER_OUT_MS", 20) },
		"topic":      func(f *fixture) { f.flip("REAL_TOPIC", 11) },
		"unique key": func(f *fixture) { f.flip("UNIQ_KEY", 9) },
	}
	uses := map[string]func(f *fixture, p Plan){
		"delivery": func(*fixture, Plan) {},
		"roll": func(f *fixture, _ Plan) {
			f.fillSegments(3)
			f.freeBytes = diskBytes / 8
			f.expectRetention()
			f.freeBytes = diskBytes
			check.NoError(f.t, f.store.Clean(false))
		},
		"recall": func(f *fixture, p Plan) { check.NoError(f.t, f.recall("first", p.DueMs)) },
	}
	for place, damage := range places {
		for use, act := range uses {
			t.Run(place+"/"+use, func(t *testing.T) {
				f := newFixture(t)
				p := f.send("first", after(time.Hour))
				f.send("second", after(2*time.Hour))
				damage(f)
				if list, err := f.List("T"); err != nil || list.Total != 2 || len(list.Messages) == 0 {
					t.Errorf("listed %+v, %v", list, err)
				}
				act(f, p)
				f.expectAfter(day, "second")
				f.expectLost(1)
			})
		}
	}
}

func TestDamagedTimerWaitsForARepair(t *testing.T) {
	for _, repaired := range []bool{true, false} {
		f := newFixture(t)
		f.deps.Journal.ReportDamage(zap.NewNop(), func() bool { return true })
		f.send("first", after(time.Second))
		f.flip("first", 0)
		for _, wait := range []time.Duration{time.Minute, 9 * time.Minute} {
			f.Advance(wait)
			if _, err := f.step(); err == nil || !f.store.Damaged() {
				t.Fatalf("the damage is not reported: %v", err)
			}
		}
		if repaired {
			f.flip("girst", 0)
			f.expectAfter(time.Minute, "first")
			f.expectLost(0)
		} else {
			f.expectAfter(time.Minute)
			f.expectLost(1)
		}
	}
}

func TestDamagedTimerGoesWhenItsSegmentMust(t *testing.T) {
	f := newFixture(t)
	f.deps.Journal.ReportDamage(zap.NewNop(), func() bool { return true })
	f.send("first", after(day))
	f.send("second", after(day))
	f.flip("first", 0)
	f.fillSegments(3)
	for _, percentFree := range []int64{14, 14, 11} {
		f.Advance(time.Minute)
		f.freeBytes = diskBytes * percentFree / 100
		check.NoError(f.t, f.store.Clean(false))
		err := f.Vacate(t.Context(), f.term, f.store.Pins.Local().Below)
		if waits := percentFree == 14; waits != (err != nil) {
			t.Fatalf("with %d%% free: %v", percentFree, err)
		}
	}
	f.expectRetention()
	f.freeBytes = diskBytes
	check.NoError(f.t, f.store.Clean(false))
	f.expectAfter(day, "second")
	f.expectLost(1)
}

func TestDeletedTopicTakesItsTimers(t *testing.T) {
	deleteTopic := func(f *fixture) { check.NoError(f.t, f.term.Propose(nil, state.TopicDelete("T"))) }
	for name, run := range map[string]func(f *fixture){
		"at once":         deleteTopic,
		"after a restart": func(f *fixture) { deleteTopic(f); check.NoError(f.t, f.store.Sync()); f.kill() },
		"after a replay":  func(f *fixture) { deleteTopic(f); f.kill() },
		"behind an unapplied deletion": func(f *fixture) {
			entry, err := f.deps.Journal.StateEntry(state.TopicDelete("T"))
			check.NoError(f.t, err)
			_, err = f.scheduler.env.append(entry.Draft)
			check.NoError(f.t, err)
			check.NoError(f.t, f.Vacate(t.Context(), f.term, f.store.Dispatched()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			for range maxBatch + 10 {
				f.send("old", after(day))
			}
			run(f)
			f.send("new", after(day))
			for range 3 {
				f.expectAfter(time.Second)
			}
			if n := f.deps.State.Pending()["T"]; n != 1 {
				t.Errorf("%d timers are pending, want that of the new topic", n)
			}
			f.expectAfter(day, "new")
			if s := f.deps.State; s.bytes.Load() != 0 || len(s.summary.Deleted) != 0 {
				t.Errorf("%d bytes and the deletions %v remain", s.bytes.Load(), s.summary.Deleted)
			}
		})
	}
}
