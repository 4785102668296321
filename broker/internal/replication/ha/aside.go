package ha

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/event"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
)

// This file keeps the consumers' progress aside, in a fork of the store, while the master is below
// its minimum. The package comment says why.

const (
	// asideDelay is how long a master is below its minimum before it forks. It leaves time for the
	// replicas to join a new master, or for the controllers to replace one that is cut off from them.
	asideDelay = 2 * time.Second
	// asideLease is how long the fork lasts without an answer of the controllers, which come every
	// second. A deposed master must not go on granting locks and leases.
	asideLease = 2500 * time.Millisecond
	// asideInterval is the time between two checks.
	asideInterval = 200 * time.Millisecond
)

// aside holds the state of that fork.
type aside struct {
	wake lifecycle.Signal

	mu        longlock.Mutex // Serializes the changes of the Role, and guards the rest.
	since     time.Time      // When the master fell below its minimum; zero if it is not.
	snapshots int            // The snapshots in progress. There is no fork while there are any.
	failure   error          // It stops the broker.
}

// checkAsideSoon does not block.
func (c *Controlled) checkAsideSoon() {
	c.aside.wake.Send()
}

// watchMinimum begins and ends the fork until ctx ends.
func (c *Controlled) watchMinimum(ctx context.Context) error {
	for range lifecycle.Ticks(ctx, clock.Real{}, asideInterval, c.aside.wake) {
		if err := c.checkMinimum(time.Now()); err != nil {
			return err
		}
	}
	c.aside.mu.Lock()
	defer c.aside.mu.Unlock()
	c.endAsideLocked()
	return c.aside.failure
}

func (c *Controlled) checkMinimum(now time.Time) error {
	a := &c.aside
	a.mu.Lock()
	defer a.mu.Unlock()
	switch r := c.Role(); {
	case !r.IsMaster || !c.node.BelowMinimum():
		a.since = time.Time{}
		c.resumeLocked()
	case a.since.IsZero():
		a.since = now
	case !c.member.ConfirmedWithin(asideLease):
		c.endAsideLocked()
	case !c.cfg.Store.Forked() && a.snapshots == 0 && now.Sub(a.since) >= asideDelay:
		if err := c.beginAsideLocked(r); err != nil {
			c.cfg.Log.Error("too few replicas are in sync, and this master cannot keep consumer offsets "+
				"outside the CommitLog, so consumers' progress cannot be confirmed; retrying", zap.Error(err))
			a.since = now.Add(actingPause)
		}
	}
	return a.failure
}

func (c *Controlled) beginAsideLocked(r *Role) error {
	if java, err := c.cfg.Store.JavaImportDeferred(); java || err != nil {
		return errors.Join(errors.New("the state of the Java master is not imported into this store"), err)
	}
	next := c.enter(&Role{Role: r.Role, IsMaster: true, Aside: true})
	r.term.Stop()
	if err := c.cfg.Progress.BeginOnMaster(); err != nil {
		c.beginLocked(r.Role, true)
		return err
	}
	next.term.Start()
	c.cfg.Log.Warn("too few replicas are in sync: this master serves consumers only, "+
		"and keeps their offsets outside the CommitLog meanwhile",
		event.ProgressKeptAside.Field(), zap.Int64s("syncStateSet", c.Assigned().SyncStateSet))
	c.notify()
	return nil
}

// endAsideLocked returns a forked store to the state of its log. Requests wait for the next role.
func (c *Controlled) endAsideLocked() {
	if !c.cfg.Store.Forked() || c.aside.failure != nil {
		return
	}
	r := c.Role()
	r.term.SetDraining(true)
	r.term.Drain()
	r.term.Stop()
	c.aside.failure = c.cfg.Progress.End()
}

// resumeLocked ends the fork of a master that stays master.
func (c *Controlled) resumeLocked() {
	c.endAsideLocked()
	if c.Role().Aside && c.aside.failure == nil {
		c.beginLocked(c.Role().Role, true)
	}
}

// changeRole is replica.Config.Changed. It blocks only if progress has been kept aside.
func (c *Controlled) changeRole(r replica.Role, master bool) {
	c.aside.mu.Lock()
	defer c.aside.mu.Unlock()
	c.endAsideLocked()
	c.aside.since = time.Time{}
	c.beginLocked(r, master)
	c.member.Look()
}

// beginLocked begins a role, and settles the progress that was kept aside.
func (c *Controlled) beginLocked(r replica.Role, master bool) {
	if r.Master != 0 {
		if err := c.settleProgress(master); err != nil {
			c.cfg.Log.Error("the consumer offsets from the time with too few replicas in sync are lost; "+
				"messages may be repeated",
				event.ProgressLost.Field(), zap.Error(err))
		}
	}
	c.begin(r, master)
}

// settleProgress appends the progress to the log of a master, and then deletes it. On a replica it
// belongs to a log that has gone on without it.
func (c *Controlled) settleProgress(master bool) (err error) {
	chunk, err := c.cfg.Progress.Read(0)
	if err != nil || len(chunk) == 0 {
		return err
	}
	defer func() { err = errors.Join(err, c.cfg.Progress.Discard()) }()
	if !master {
		return errors.New("another replica has become master before this one could store its consumer offsets")
	}
	term := c.cfg.Journal.NewTerm(0)
	defer c.cfg.Journal.Flush()
	defer term.End()
	size, err := replayChunks(chunk, c.cfg.Progress.Read, c.cfg.Progress.Replayer(term, false))
	if err != nil {
		return fmt.Errorf("%w: %w", errReplay, err)
	}
	c.cfg.Log.Info("the consumer offsets from the time with too few replicas in sync are now in the CommitLog",
		event.ProgressSettled.Field(), zap.Int64("bytes", size))
	return nil
}

// pauseAside is for Store.SetForkPause. A new replica needs a snapshot to end the shortfall.
func (c *Controlled) pauseAside() (resume func()) {
	a := &c.aside
	a.mu.Lock()
	defer a.mu.Unlock()
	a.snapshots++
	c.endAsideLocked()
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.snapshots--
		c.checkAsideSoon()
	}
}
