package retention

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/internal/coldtier"
	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/internal/parttest"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/pins"
)

const segment = parttest.SegmentSize

// pinAll is a projection that pins the whole log.
type pinAll struct{ projection.Projection }

func (pinAll) Level() format.Level                { return format.Level3 }
func (pinAll) Name() string                       { return "pin" }
func (pinAll) Open(vfs.FS, string) (int64, error) { return 0, nil }
func (pinAll) Checkpoint(int64) func() error      { return nil }
func (pinAll) Pinned() int64                      { return 0 }

// newCleaner returns the retention of an unsaved log that reaches end.
func newCleaner(t *testing.T, end int64, list ...projection.Projection) (*Cleaner, *vfs.Mem) {
	d, c := parttest.New(t, list...), &Cleaner{}
	board, tier := pins.NewBoard(d.Clock), &coldtier.Tier{Deps: coldtier.Deps{Files: d}}
	d.Floor = &board.Floor
	tier.Live.Store(&cold.Config{})
	folders := logdir.New(logdir.Config{Dirs: []string{d.Path("commitlog")}}, d.FS, d.Clock)
	c.Policy.Store(&Policy{Keep: time.Hour, MaxUsed: 100, CleanForced: 100, WarningLevel: 100, Batch: 10})
	c.Open(Deps{Dir: d.Dir, Log: d.Log, Folders: folders, Pins: board, Derived: d, Cold: tier})
	check.NoError(t, d.Save(true))
	parttest.Fill(t, d, end)
	return c, d.FS.(*vfs.Mem)
}

func TestRetentionDecides(t *testing.T) {
	r := Policy{Hours: []int{4, 16}, MaxUsed: 75, CleanForced: 85, WarningLevel: 90, Force: true}
	for _, c := range []struct {
		used, hour int
		manual     bool
		want       Decision
	}{
		{75, 3, false, Decision{notFull: true}},
		{75, 4, false, Decision{Remove: true, notFull: true}},
		{75, 16, false, Decision{Remove: true, notFull: true}},
		{75, 3, true, Decision{Remove: true, notFull: true}},
		{76, 3, false, Decision{Remove: true, notFull: true}},
		{85, 3, false, Decision{Remove: true, notFull: true}},
		{86, 3, false, Decision{Remove: true, Force: true}},
		{90, 3, false, Decision{Remove: true, Force: true}},
		{91, 3, false, Decision{Remove: true, Force: true, full: true}},
	} {
		if got := r.decide(c.used, c.hour, c.manual); got != c.want {
			t.Errorf("%d %% at %d, manual %v: %+v, want %+v", c.used, c.hour, c.manual, got, c.want)
		}
	}
	r.Force = false
	if d := r.decide(95, 3, false); d.Force {
		t.Error("segments go by force although that is off")
	}
}

func TestOnlyAFollowerInNeedTakesTheMastersFloor(t *testing.T) {
	c, _ := newCleaner(t, 3*segment, pinAll{})
	c.Pins.MasterFloor.Store(segment + 1)
	for _, test := range []struct {
		master, force bool
		want          int64
	}{{false, false, 0}, {false, true, segment}, {true, true, 0}} {
		c.Log.Master = test.master
		check.Equal(t, fmt.Sprint(test), check.Must(c.limitByPins(2*segment, test.force)), test.want)
	}
}

func TestDiskThatFillsBeforeACheckpointFreesItself(t *testing.T) {
	for _, reserveBytes := range []int64{0, 1 << 20} {
		c, disk := newCleaner(t, 3*segment)
		c.ReserveBytes = reserveBytes
		c.RestoreReserve(c.Folders)
		disk.SetFree(0)
		deleted, err := c.DeleteOld(Decision{Force: true}, c.Policy.Load())
		if deleted != (reserveBytes > 0) {
			t.Errorf("with a reserve of %d bytes: deleted is %v, %v", reserveBytes, deleted, err)
		}
	}
}

func TestFullDiskDeletesWhatAnEarlierCheckpointCovers(t *testing.T) {
	c, disk := newCleaner(t, 2*segment)
	check.NoError(t, c.Derived.Save(true))
	parttest.Fill(t, c.Derived, 70*segment) // The queue needs another file.
	disk.SetFree(0)
	_, err := c.DeleteOld(Decision{Remove: true}, &Policy{Batch: 10, Keep: -time.Hour})
	if c.Log.Min() != 2*segment {
		t.Errorf("the log starts at %d: %v", c.Log.Min(), err)
	}
}

func TestRoomIsNotGrantedOnTopOfWhatArrivesDuringTheMeasurement(t *testing.T) {
	c, disk := newCleaner(t, 1000)
	c.Policy.Load().Force = true
	disk.SetFree(100 * segment)
	c.postRoom(Decision{}, c.Policy.Load(), false)
	before := c.Pins.Local().Limit
	disk.Inject(func(op vfs.Op, _ string, _, _ int64) error {
		if op == vfs.OpUsage {
			parttest.Fill(t, c.Derived, 2000)
		}
		return nil
	})
	c.postRoom(Decision{}, c.Policy.Load(), false)
	if after := c.Pins.Local().Limit; c.Log.End() != 2000 || after > before {
		t.Errorf("the limit has moved from %d to %d, and the end to %d", before, after, c.Log.End())
	}
}

func TestDeliveriesWaitUntilRetentionHasFailedTwice(t *testing.T) {
	c, _ := newCleaner(t, 1000)
	for pass, limited := range []bool{true, false} {
		c.postRoom(Decision{Force: true}, c.Policy.Load(), false)
		if room := c.Pins.Local(); limited != (room.Limit < room.Stop) {
			t.Errorf("after pass %d, deliveries may go up to %d, and sends to %d", pass, room.Limit, room.Stop)
		}
	}
}

func TestRequestEndsAtTheBoundOfItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCleaner(t, 3*segment+1000)
		c.Policy.Load().Keep, c.Policy.Load().Batch = -time.Hour, 1
		c.Ask(Expired)
		parttest.Fill(t, c.Derived, 8*segment)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		check.NoError(t, c.Run(ctx, time.Hour))
		check.Equal(t, "the start of the log", c.Log.Min(), 3*segment)
	})
}
