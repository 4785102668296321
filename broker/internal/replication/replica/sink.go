package replica

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/event"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/store/commitlog"
)

// The pause before a replica connects again: the first, from which it doubles, and the longest; and another one if what went wrong will
// hardly be better soon, or is costly.
const (
	firstRetry = 5 * time.Millisecond
	retry      = 100 * time.Millisecond
	retryFull  = time.Second // while our disk is full
	retryOdd   = 5 * time.Second
)

// newMasterWait is how long a stopping replica retries a master that has not taken up its role yet.
// Without the replica's goodbye, that master would confirm nothing until the replica times out.
const newMasterWait = time.Second

// sink appends a master's log to ours, in one epoch.
type sink struct {
	n    *Node
	role Role
	life int64 // that the master was told
	goal int64 // The end of the master's log when it accepted ours.

	reports *lifecycle.Group // Runs reportRoom, or is nil.
	levels  format.Range     // From the level of the master's log to the highest that it supports.

	attached bool  // at least once
	kept     int64 // The offset from which the log was kept aside, so that a retry does not copy it again.
}

// run follows the master until ctx ends.
func (k *sink) run(ctx context.Context) {
	defer k.stopReports()
	started := time.Now()
	said := ""
	pause := firstRetry
	for ctx.Err() == nil {
		began := time.Now()
		err := k.follow(ctx)
		if ctx.Err() != nil {
			return
		}
		leaving := k.n.leaving
		select {
		case <-leaving:
			if k.attached || time.Since(started) > newMasterWait {
				k.n.leftOnce.Do(func() { close(k.n.left) }) // there may be another master meanwhile
				return
			}
			leaving = nil
		default:
		}
		if k.attached && (errors.Is(err, commitlog.ErrFull) || vfs.NoSpace(err)) {
			err = errors.Join(err, k.n.adoptUploads(ctx, k.role))
		}
		if err != nil {
			said = k.report(err, said)
		}
		if errors.Is(err, errStay) && !k.n.diverged.Swap(true) {
			k.n.cfg.AbleChanged()
		}
		if time.Since(began) > retry {
			pause = firstRetry // it was connected
		}
		switch {
		case errors.Is(err, errStay), errors.Is(err, errFetch):
			pause = k.n.pause
		case errors.Is(err, commitlog.ErrFull), vfs.NoSpace(err):
			pause = retryFull
		}
		timer := time.NewTimer(pause)
		select {
		case <-ctx.Done():
		case <-leaving: // there is a bye to be said
		case <-timer.C:
		}
		timer.Stop()
		pause = min(2*pause, retry)
	}
}

// report logs why there is no connection, unless that was said last.
func (k *sink) report(err error, said string) string {
	say, text := k.n.log.Warn, err.Error()
	if errors.Is(err, errStay) { // its numbers change as the master goes on
		say, text = k.n.log.Error, errStay.Error()
		err = fmt.Errorf("%w: %s", err, chooseLog(k.role))
	}
	if text != said {
		say("no replication from the master; retrying", zap.Int64("master", k.role.Master),
			zap.String("address", k.role.MasterAddr), zap.Int32("epoch", k.role.Epoch), zap.Error(err))
	}
	return text
}

// follow is one connection.
func (k *sink) follow(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, silence)
	defer cancel()
	addr, err := k.n.cfg.HAAddr(limited, k.role.MasterAddr)
	if err != nil {
		return fmt.Errorf("ask the master for its replication port: %w", err)
	}
	if isJava, err := k.followJava(ctx, addr); isJava {
		return err
	}
	if k.n.suspended() && !k.n.wantsCopy() {
		return errSuspended
	}
	nc, err := k.n.cfg.Dial(limited, addr)
	if err != nil {
		return err
	}
	defer func() { _ = nc.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	r := bufio.NewReaderSize(nc, 1<<20)
	if err := k.align(ctx, nc, r); err != nil {
		return err
	}
	k.n.log.Info("following the master", event.ReplicaFollowing.Field(),
		zap.Int64("master", k.role.Master), zap.String("address", addr),
		zap.Int32("epoch", k.role.Epoch), zap.Int64("offset", k.n.store.Log.End()))
	k.attached = true
	k.startReports(ctx)
	l := &link{n: k.n, epoch: k.role.Epoch, life: k.life, goal: k.goal, mend: make(chan struct{}, 1), addr: addr,
		in: frames{limit: maxData}, over: make(chan struct{}), unflushed: lifecycle.NewSignal()}
	l.hasReaders = k.n.cfg.HasWaitingReaders
	l.isCrowded = k.n.cfg.Crowded
	l.reportsWrites = k.levels.Max >= format.Level8 && k.role.Epoch != fixedEpoch
	k.n.link.Store(l)
	defer k.n.link.Store(nil)
	k.n.store.Pins.MasterEnd.Store(k.goal)
	defer k.n.store.Pins.MasterEnd.Store(0)
	return l.run(ctx, nc, r)
}

// align brings our log to where the master's goes on with it.
func (k *sink) align(ctx context.Context, nc net.Conn, r *bufio.Reader) error {
	if end := k.n.store.Log.End(); k.n.store.Log.Appended() != end { // of our time as a master, on a disk that was full
		if err := k.n.store.Truncate(end); err != nil {
			return err
		}
	}
	var buf []byte
	for skip := k.n.cfg.SyncFromLastFile && k.n.store.Log.End() == 0; ; skip = false {
		_ = nc.SetDeadline(time.Now().Add(silence))
		h, err := k.n.hello(k.role)
		if err != nil {
			return err
		}
		h.Fetch = h.Fetch || skip
		if _, err = nc.Write(h.encode()); err != nil {
			return err
		}
		if buf, err = readFrame(r, buf, maxHello); err != nil {
			return err
		}
		var w welcome
		if err := w.decode(buf); err != nil {
			return err
		}
		if err := k.n.adoptLevel(&w); err != nil {
			return err
		}
		if h.Fetch && w.Epoch == k.role.Epoch {
			k.n.nextCopy.Store(k.n.uptime() + int64(copyRetry))
		}
		k.levels = w.Levels
		if w.Verdict != begin {
			k.stopReports() // The master's floor says nothing about a log with another history.
		}
		switch {
		case w.Verdict == refused:
			return errors.New("this replica will retry replication, which the master refuses: " + w.Reason)
		case w.Epoch != k.role.Epoch:
			return fmt.Errorf("%w: the master is in epoch %d, but the controllers name %d",
				errEpoch, w.Epoch, k.role.Epoch)
		case skip && k.n.maySkip(&w):
			if err := k.fetch(nc, r, true); err != nil {
				return fmt.Errorf("%w: %w", errFetch, err)
			}
		case skip: // The next hello asks for the whole log.
		case w.Verdict == differs:
			if err := k.doubt(ctx, nc, r, h, &w); err != nil {
				return err
			}
		case w.Verdict == outOfRange || w.Verdict == diverged:
			if err := k.bring(ctx, nc, r, h, &w); err != nil {
				return err
			}
		case w.Offset != h.End:
			return errFrame
		default:
			k.n.disowned, k.life, k.goal = false, h.Life, w.End
			k.n.diverged.Store(false)
			return errors.Join(k.n.store.SetSound(), k.n.store.CancelJavaImport())
		}
	}
}

// doubt handles logs whose last bytes differ although their epochs agree. Unconfirmed bytes that a
// power loss may have damaged, here or at the master, are cut. Confirmed ones have entered the derived
// files, so the store starts over. Any other difference is damage, or another history.
func (k *sink) doubt(ctx context.Context, nc net.Conn, r *bufio.Reader, h *hello, w *welcome) error {
	sound, _ := k.n.store.Sound()
	if at := max(min(sound, w.Offset), h.Min, k.n.acknowledged(k.role)); at < h.End {
		if err := k.n.disown(k.role.Epoch); err != nil {
			return err
		}
		return k.n.truncate(at, h.End, w.LastEpoch,
			"a power loss has damaged these unconfirmed records here or at the master")
	}
	if sound < h.End || k.n.store.Damaged() && k.n.unrepairable.Load() {
		h.Fetch = true
		return k.bring(ctx, nc, r, h, w)
	}
	k.n.mismatch.Store(h.End)
	if k.role.Epoch == fixedEpoch { // Without epochs, another history shows only here.
		if _, err := k.n.compareNewest(ctx, k.role, w.Min); errors.Is(err, errLacks) {
			return fmt.Errorf("%w: %s: %w", errStay, w.Reason, err)
		}
	}
	return errors.New("this replica will retry replication, which the master refuses: " + w.Reason)
}

// bring cuts or replaces a log that the master's does not go on from.
func (k *sink) bring(ctx context.Context, nc net.Conn, r *bufio.Reader, h *hello, w *welcome) error {
	l := k.n.compare(h, w, &k.role)
	what, err := l.align()
	switch {
	case err != nil:
		return err
	case what == stepCut:
		k.saveLost(ctx, &l, l.Common)
		return k.n.truncate(l.Common, h.End, w.LastEpoch,
			"the master does not have these records, and they were never acknowledged")
	}
	return k.startOver(ctx, nc, r, &l, w, what == stepAbandon)
}

// link is a connection to a master that has accepted our log. Its reader appends and acknowledges.
type link struct {
	n          *Node
	epoch      int32
	life       int64
	goal       int64         // An acknowledgement of this offset means that the replica has caught up.
	mend       chan struct{} // It has, and the goroutine that runs the link is to tell the store.
	addr       string
	read, sent atomic.Int64     // ms
	over       chan struct{}    // closed when feed has ended
	why        error            // by what of the master's, if any
	unflushed  lifecycle.Signal // what was appended is to be synced by the goroutine that runs the link

	feed *remoting.Feed
	// hasReaders is Config.HasWaitingReaders if the master knows eager acknowledgements. It may be nil.
	hasReaders func() bool
	// isCrowded is Config.Crowded if the master knows kindCrowded. It may be nil.
	isCrowded     func() bool
	crowdReported time.Time // It is guarded by mu.

	// reportsWrites means that the master takes kindWritten.
	reportsWrites bool

	mu      sync.Mutex // also for TryWrite
	written int64      // The end in the last frame of kindWritten.
	in      frames
	window  window
	acked   int64 // the end in the last acknowledgement
	fresh   bool  // there is something to answer
	confirm int64 // that the master has told last
	ended   bool
}

// run takes what comes until the connection or ctx ends. The connection is closed then, and nothing is taken any more.
func (l *link) run(ctx context.Context, nc net.Conn, r *bufio.Reader) error {
	now := time.Now()
	l.read.Store(now.UnixMilli())
	l.sent.Store(now.UnixMilli())
	l.noteProgress(l.n.store.Log.End())
	first, err := r.Peek(r.Buffered())
	if err != nil {
		return err
	}
	if l.feed, err = remoting.NewFeed(nc); err != nil {
		return err
	}
	l.spareClients()
	if err := l.feed.Start(first, l.take, func(err error) {
		l.why = err
		close(l.over)
	}); err != nil {
		return err
	}
	err = l.tend(ctx)
	l.mu.Lock()
	l.ended = true
	l.mu.Unlock()
	l.feed.Close()
	<-l.over
	return errors.Join(err, l.why)
}

// spareClients keeps a slow disk from delaying the clients whose requests this replica passes on. Even a
// write to the page cache waits for that disk whenever the file system commits its journal.
func (l *link) spareClients() {
	l.feed.SetMayBlock(l.n.cfg.SyncFlush() && l.n.store.Log.SyncTook() > slowSyncMargin)
}

// tend does what the reader does not.
func (l *link) tend(ctx context.Context) error {
	tick := time.NewTicker(silence / 2)
	defer tick.Stop()
	leaving := l.n.leaving
	for looked, wasLate := time.Now(), false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-l.over:
			return nil
		case <-leaving:
			leaving = nil
			l.mu.Lock()
			_ = l.say(kindBye)
			l.mu.Unlock()
		case <-l.mend:
			if l.n.mend(); l.n.cfg.CaughtUp != nil {
				l.n.cfg.CaughtUp()
			}
		case <-l.unflushed:
			if err := l.n.store.Log.Flush(); err != nil {
				return err
			}
			l.spareClients()
			l.mu.Lock()
			err := l.acknowledge()
			l.mu.Unlock()
			if err != nil {
				return err
			}
		case <-tick.C:
			now := time.Now()
			wasLate = !wasLate && now.Sub(looked) > silence/2+standstill
			looked = now
			quiet := time.Duration(now.UnixMilli()-l.read.Load()) * time.Millisecond
			switch {
			case wasLate: // This process has stood still, so what the master has sent is unread.
				tick.Reset(silence / 2)
			case quiet > silence && !isUnread(l.feed, quiet):
				return errSilent
			case l.life != l.n.cfg.Life():
				return errLife
			case l.n.wantsCopy():
				return errWantsCopy
			}
		}
	}
}

// take takes what the master sends. It runs on the feed's reader.
func (l *link) take(b []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return nil
	}
	now := time.Now()
	l.read.Store(now.UnixMilli())
	if err := l.reportCrowd(now); err != nil {
		return err
	}
	if err := l.in.add(b, l.frame); err != nil {
		return err
	}
	if !l.fresh {
		return l.reportReceiving()
	}
	l.n.windowBytes.Store(l.window.advance(l.confirm, now))
	return l.answer()
}

// frame appends one frame. The caller holds mu.
func (l *link) frame(b []byte) error {
	if len(b) > 0 && b[0] == kindLevel && l.epoch == fixedEpoch {
		return l.n.takeLevel(b)
	}
	var d data
	if err := d.decode(b); err != nil {
		return err
	}
	if d.Epoch != l.epoch {
		return errEpoch
	}
	l.fresh, l.confirm = true, d.Confirm
	return l.n.appendFrame(&d)
}

// quickSync is how long a sync may take to be waited for by the reader.
const quickSync = 500 * time.Microsecond

// writebackBytes is how much a replica that is catching up writes between two syncs. One large sync
// would stall the other users of the disk, and this replica when it joins the SyncStateSet.
const writebackBytes = 1 << 20

// answer makes what was appended as durable as it has to be, and acknowledges it. The caller holds mu.
func (l *link) answer() error {
	if !l.fresh {
		return nil
	}
	l.fresh = false
	if end := &l.n.store.Pins.MasterEnd; l.confirm > end.Load() {
		end.Store(l.confirm)
	}
	log := l.n.store.Log
	isRecent := l.read.Load()-l.sent.Load() < news.Milliseconds()
	err := log.Write()
	redundant := isRecent && l.acked > 0 && l.acked == log.End() // The frame had only a confirm offset.
	if err == nil && l.n.cfg.SyncFlush() && log.Flushed() < log.End() {
		if log.SyncTook() < quickSync {
			err = log.Flush()
		} else {
			l.unflushed.Send()
			// The sync is followed by an acknowledgement. One before it is only a sign of life.
			redundant = isRecent
			err = l.reportWrite()
		}
	}
	if end := log.End(); l.confirm > end && end-log.Flushed() >= writebackBytes {
		log.WantFlush()
	}
	if err == nil && !redundant {
		err = l.acknowledge()
	}
	if err == nil {
		l.n.confirmTo(l.confirm)
	}
	return err
}

// acknowledge says what we have. The caller holds mu.
func (l *link) acknowledge() error {
	if l.n.cfg.SyncFlush() {
		return l.ackTo(l.n.store.Log.Flushed())
	}
	return l.ackTo(l.n.store.Log.End())
}

// noteProgress is called before an offset counts as acknowledged.
func (l *link) noteProgress(end int64) {
	if end >= l.goal {
		l.goal = math.MaxInt64
		l.n.caughtUp.Store(l.epoch)
		l.mend <- struct{}{}
	}
}

func (l *link) ackTo(end int64) error {
	l.noteProgress(end)
	l.acked = end
	return l.send(&ack{Epoch: l.epoch, End: end, Eager: l.hasReaders != nil && l.hasReaders()})
}

// reportWrite tells the master of what waits for its sync, which a majority of other disks may make needless.
// The caller holds mu.
func (l *link) reportWrite() error {
	log := l.n.store.Log
	if !l.reportsWrites || l.written == log.End() {
		return nil
	}
	l.written = log.End()
	return l.send(&ack{Epoch: l.epoch, End: l.written, Unsynced: true, SyncTook: log.SyncTook()})
}

func (l *link) send(a *ack) error {
	var out [4 + maxAck]byte
	frame := a.put(&out)
	n, err := l.feed.TryWrite(frame)
	if err == nil && n < len(frame) {
		return errDeaf
	}
	l.sent.Store(time.Now().UnixMilli())
	return err
}
