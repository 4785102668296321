package grouptime

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// host is a machine whose wall clock a test can set.
type host struct {
	clock.Real
	stepMs atomic.Int64
	disk   *vfs.Mem
	peers  []string
	ask    func(addr string) (*Report, error)

	*Watch
	running *lifecycle.Group
}

func (h *host) NowMs() int64 { return h.Real.NowMs() + h.stepMs.Load() }

func (h *host) start(t *testing.T, lastStoredMs int64) *Clock {
	if h.disk == nil {
		h.disk = vfs.NewMem(clock.Real{})
	}
	h.Watch = NewWatch(Deps{
		Clock: NewClock(h), Log: zap.NewNop(), FS: h.disk, Path: "/" + FileName,
		Keep:  func() time.Duration { return 72 * time.Hour },
		Peers: func(context.Context) []string { return h.peers },
		Ask:   func(_ context.Context, addr string) (*Report, error) { return h.ask(addr) },
	}, lastStoredMs)
	running := lifecycle.New(context.Background())
	running.Go("time", h.Run)
	running.Go("saved time", h.RunSave)
	t.Cleanup(func() { check.NoError(t, running.Stop()) })
	h.running = running
	return h.deps.Clock
}

func offBy(ms int64) int64 { return ms - time.Now().UnixMilli() }

func TestRestartsOnAWrongClockDoNotMoveExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{}
		h.start(t, 0)
		h.stepMs.Store(4 * day)
		for range 3 {
			check.NoError(t, h.running.Stop())
			c := h.start(t, h.NowMs()) // The last record has the wrong time too.
			expectNear(t, "the time of expiry", offBy(c.ExpiryMs()), 0)
		}
		h.stepMs.Store(0)
		time.Sleep(time.Second)
		expectNear(t, "the store time", offBy(h.deps.Clock.StampMs(time.Now().UnixMilli()+4*day)), 0)
	})
}

func TestLastRecordStandsInForADamagedFile(t *testing.T) {
	for _, text := range []string{"", "{", `{"formerMs":-1}`, `{"formerMs":9223372036854775807,"expiryMs":1}`} {
		synctest.Test(t, func(t *testing.T) {
			h := &host{disk: vfs.NewMem(clock.Real{})}
			check.NoError(t, h.disk.WriteFileAtomic("/"+FileName, []byte(text)))
			c := h.start(t, time.Now().UnixMilli()-day)
			expectNear(t, "the time of expiry", offBy(c.ExpiryMs()), -day)
		})
	}
}

func TestStoreTimesStandStillDuringASmallStepBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, now := new(host).start(t, 0), time.Now().UnixMilli()
		check.Equal(t, "the store time", c.StampMs(now+tolerance), now+tolerance)
		check.Equal(t, "the store time after a larger one", c.StampMs(now+tolerance+1), now)
	})
}

func TestReplicaListedTwiceHasOneVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{peers: []string{"the group's address"}}
		h.ask = func(string) (*Report, error) { return new(h.Report()), nil }
		c := h.start(t, 0)
		h.stepMs.Store(4 * day)
		time.Sleep(15 * time.Second)
		expectNear(t, "the time", offBy(c.NowMs()), 0)
	})
}

func TestStartingReplicaTakesTheTimeOfTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		h := &host{peers: []string{"right", "of an earlier release", "down"}}
		h.ask = func(addr string) (*Report, error) {
			switch now := time.Now().UnixMilli(); addr {
			case "right":
				return &Report{Process: 1, WallMs: now, GroupMs: now, Agreed: true}, nil
			case "down":
				return nil, errors.New("refused")
			}
			asked.Add(1)
			return nil, code.New(code.RequestCodeNotSupported, "unknown")
		}
		h.stepMs.Store(4 * day)
		c := h.start(t, 0)
		h.Await(t.Context())
		expectNear(t, "the time", offBy(c.NowMs()), 0)
		time.Sleep(refusalPause - time.Second)
		check.Equal(t, "questions to the earlier release", asked.Load(), 1)
	})
}

func TestClockDoesNotAllocate(t *testing.T) {
	c := NewClock(clock.Real{})
	check.Equal(t, "allocations", testing.AllocsPerRun(10, func() { clock.StampMs(c, c.NowMs()) }), 0)
}

// timedatectl set-time sets the hardware clock too, so that clock confirms nothing.
func TestStepOfBothClocksWaitsLikeAnyOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hardwareClock = "/sys/class/rtc/rtc0/since_epoch"
		h := &host{}
		c := h.start(t, 0)
		h.stepMs.Store(day)
		check.NoError(t, h.disk.MkdirAll(filepath.Dir(hardwareClock)))
		check.NoError(t, h.disk.WriteFileAtomic(hardwareClock, fmt.Appendln(nil, h.NowMs()/1000)))
		time.Sleep(10 * time.Second)
		expectNear(t, "the time", offBy(c.NowMs()), 0)
		time.Sleep(time.Minute)
		expectNear(t, "the time after a minute", offBy(c.NowMs()), day)
	})
}
