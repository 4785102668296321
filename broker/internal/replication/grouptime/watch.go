package grouptime

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

// FileName is the file in the root of a store that holds the time for the next start.
const FileName = "castor.time"

const (
	// tickInterval is the time between two looks at the own wall clock.
	tickInterval = 250 * time.Millisecond
	// askInterval is the time between two questions to the others while that clock does not step.
	askInterval = 2 * time.Second
	askTimeout  = 500 * time.Millisecond
	// refusalPause is how long a replica is left alone that does not serve the request.
	refusalPause = 30 * time.Second
	// saveInterval bounds how far the time of expiry is behind after a crash.
	saveInterval = 10 * time.Minute
	// maxTimeMs bounds the times that are believed, so that no sum of them overflows.
	maxTimeMs = 1 << 50
)

// Report is the answer to GET_REPLICA_TIME.
type Report struct {
	// Process tells replicas apart that are listed under several addresses.
	Process int64 `json:"process"`
	WallMs  int64 `json:"wallMs"`
	GroupMs int64 `json:"groupMs"`
	Agreed  bool  `json:"agreed"`
}

// saved is the content of the file.
type saved struct {
	FormerMs int64 `json:"formerMs"`
	ExpiryMs int64 `json:"expiryMs"`
}

// Deps holds the dependencies of a Watch.
type Deps struct {
	Clock *Clock
	Log   *zap.Logger
	FS    vfs.FS
	Path  string // Of the file.
	// Keep returns how long the log keeps a message.
	Keep func() time.Duration
	// Peers returns the addresses of the other replicas. It may block.
	Peers func(context.Context) []string
	// Ask returns the Report of another replica. See AskWith.
	Ask func(ctx context.Context, addr string) (*Report, error)
}

// AskWith returns a Deps.Ask that uses a transport.
func AskWith(transport cluster.Transport) func(context.Context, string) (*Report, error) {
	return func(ctx context.Context, addr string) (*Report, error) {
		req := cluster.Request{Code: code.GetReplicaTime}
		return cluster.Body[Report](cluster.Via(transport, askTimeout).Call(ctx, addr, req))
	}
}

// Watch keeps a Clock at the time of its group. Its methods are safe for concurrent use.
type Watch struct {
	deps    Deps
	process int64
	wake    lifecycle.Signal
	save    lifecycle.Signal
	// begun and ended count the observations. awaited is the number of the last one that Await needs.
	begun, ended, awaited atomic.Int64

	refusedAt map[string]time.Time // Only Compare, and then Run, use it.
}

// NewWatch makes the clock go on from what the store has last known: the file, or else the store time
// of its last record, which is 0 in a new store. No record may be appended meanwhile.
func NewWatch(d Deps, lastStoredMs int64) *Watch {
	w := &Watch{deps: d, process: rand.Int64(), wake: lifecycle.NewSignal(), save: lifecycle.NewSignal()}
	last, err := w.load()
	if err != nil {
		last = saved{lastStoredMs, lastStoredMs}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.Log.Warn("the file that saves the broker group's clock, by which messages expire, cannot be read; "+
			"the store time of the last CommitLog record is used instead",
			zap.String("file", d.Path), zap.Error(err))
	}
	if last.FormerMs > 0 {
		now, wall := d.Clock.readMachine()
		d.Clock.line.Store(new(resume(now, wall, last.FormerMs-now, last.ExpiryMs-now)))
	}
	d.Clock.resumed.Store(true)
	if lag := d.Clock.ExpiryLag(); lag > time.Hour {
		d.Log.Warn("this store was last used long ago, or the clock is ahead; "+
			"until another replica confirms the time, old messages expire gradually", zap.Duration("ago", lag))
	}
	if err != nil { // A record with a wrong time must not be all that the next start finds.
		w.write()
	}
	return w
}

func (w *Watch) load() (last saved, _ error) {
	text, err := w.deps.FS.ReadFile(w.deps.Path)
	if err != nil {
		return last, err
	}
	if err := errors.Join(codec.CheckJSON(text), json.Unmarshal(text, &last)); err != nil {
		return last, err
	}
	if !believable(last.FormerMs) || !believable(last.ExpiryMs) {
		return last, errors.New("the time saved for message expiry is out of range, and is ignored")
	}
	return last, nil
}

func believable(ms int64) bool { return 0 < ms && ms < maxTimeMs }

// write saves the time. After a failure the file has an earlier one, which only delays expiry.
func (w *Watch) write() {
	t := w.deps.Clock.line.Load()
	now := w.deps.Clock.monotonic()
	text, _ := json.Marshal(saved{now + t.former, now + t.expiryAt(now)}) // It holds only numbers.
	if err := w.deps.FS.WriteFileAtomic(w.deps.Path, codec.SealJSON(text)); err != nil {
		w.deps.Log.Warn("cannot save castor.time; expiry may lag after a restart", zap.Error(err))
	}
}

// Report describes this replica's clocks to another one.
func (w *Watch) Report() Report {
	t := w.deps.Clock.line.Load()
	now, wall := w.deps.Clock.readMachine()
	return Report{Process: w.process, WallMs: now + wall, GroupMs: now + t.offset, Agreed: t.agreed}
}

// RunSave saves the time now and then, and when ctx ends. It is apart from Run, which must go on
// while the disk hangs.
func (w *Watch) RunSave(ctx context.Context) error {
	for range lifecycle.Ticks(ctx, clock.Real{}, saveInterval, w.save) {
		w.write()
	}
	w.write()
	return nil
}

// Run compares the clocks until ctx ends.
func (w *Watch) Run(ctx context.Context) error {
	var askedAt time.Time
	w.wake.Send()
	for tick := range lifecycle.Ticks(ctx, clock.Real{}, tickInterval, w.wake) {
		t := w.deps.Clock.line.Load()
		_, wall := w.deps.Clock.readMachine()
		steady := distance(wall, t.offset+t.wallSkew) <= noise && distance(t.wallSkew, 0) <= tolerance
		if !steady || tick.Sub(askedAt) >= askInterval || w.awaited.Load() > w.begun.Load() {
			askedAt = tick
			w.begun.Add(1)
			w.observe(ctx)
			w.ended.Add(1)
		}
	}
	return nil
}

// Await returns once a majority has confirmed the time, or the others have been asked again. A replica
// that has just started calls it before it serves as master. It waits for at most a second.
func (w *Watch) Await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	next := w.begun.Load() + 1
	for !w.deps.Clock.line.Load().agreed && w.ended.Load() < next {
		w.awaited.Store(next)
		w.wake.Send()
		if !clock.Pause(ctx, time.Millisecond) {
			return
		}
	}
}

// Compare asks the other replicas once, and moves the time as Run does. A master by configuration calls
// it in place of Await, because its term begins before Run. It must not be called once Run has begun.
func (w *Watch) Compare(ctx context.Context) { w.observe(ctx) }

// observe looks at all clocks, and moves the time.
func (w *Watch) observe(ctx context.Context) {
	c := w.deps.Clock
	o := observation{keep: w.deps.Keep().Milliseconds()}
	o.peers, o.replicas = w.askAll(ctx)
	o.now, o.wall = c.readMachine()
	before := c.line.Load()
	if distance(o.wall, before.offset) <= 1 { // The two readings are rounded apart.
		o.wall = before.offset
	}
	after := before.observe(o)
	c.line.Store(&after)
	if distance(after.former, before.former) > tolerance {
		w.save.Send()
	}
	w.logChange(before, &after)
}

// askAll returns the answers of the other replicas, and the size of the group.
func (w *Watch) askAll(ctx context.Context) (readings []reading, replicas int) {
	addrs := w.deps.Peers(ctx)
	type answer struct {
		*Report
		sent, received int64
		err            error
	}
	answers := make([]answer, len(addrs))
	cluster.Parallel(addrs, func(i int, addr string) {
		if a := &answers[i]; time.Since(w.refusedAt[addr]) >= refusalPause {
			a.sent = w.deps.Clock.monotonic()
			a.Report, a.err = w.deps.Ask(ctx, addr)
			a.received = w.deps.Clock.monotonic()
		}
	})
	refusedAt := map[string]time.Time{}
	seen := map[int64]bool{w.process: true}
	replicas = len(addrs) + 1
	for i, a := range answers {
		refusal, refused := errors.AsType[*code.Error](a.err)
		switch {
		case refused && refusal.Code != code.ServiceNotAvailable: // It is Apache's broker.
			refusedAt[addrs[i]] = time.Now()
		case a.err != nil || a.Report == nil:
			refusedAt[addrs[i]] = w.refusedAt[addrs[i]]
		case seen[a.Process]:
			replicas--
		case believable(a.WallMs) && believable(a.GroupMs):
			seen[a.Process] = true
			readings = append(readings, reading{
				low: a.WallMs - a.received - 1, high: a.WallMs - a.sent + 1,
				group: a.GroupMs - (a.sent+a.received)/2, agreed: a.Agreed,
			})
		}
	}
	w.refusedAt = refusedAt
	return readings, replicas
}

func (w *Watch) logChange(before, after *timeline) {
	by := func(ms int64) zap.Field { return zap.Duration("by", time.Duration(ms)*time.Millisecond) }
	wasApart := distance(before.wallSkew, 0) > tolerance
	isApart := distance(after.wallSkew, 0) > tolerance
	moved := after.offset - before.offset
	switch {
	case distance(moved, 0) > smallStep && after.agreed:
		w.deps.Log.Info("the time of the broker group follows the clocks of most replicas; "+
			"the clock for timers and expiry has moved", by(moved))
	case distance(moved, 0) > smallStep:
		w.deps.Log.Warn("the time of the broker group follows a step of this machine's clock, "+
			"which no other replica confirms; check that clock, because timer messages follow it", by(moved))
	case wasApart && !isApart:
		w.deps.Log.Info("this machine's clock agrees with the time of the broker group again")
	}
	if isApart && !wasApart {
		w.deps.Log.Warn("this machine's clock is ahead of the time of the broker group, or behind it if negative; "+
			"messages keep the time of the group", by(after.wallSkew))
	}
}
