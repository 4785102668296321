package ha

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// drainTimeout bounds the wait for admitted requests to be confirmed.
	drainTimeout = time.Second
	// electionTimeout is how long a drained master waits to be replaced before it resumes.
	electionTimeout = 500 * time.Millisecond
	// leaveTimeout bounds Leave.
	leaveTimeout = 3 * time.Second
	// quietPolls is the number of consecutive polls that must find the whole log confirmed. It
	// gives a request that was admitted just before the drain time to append.
	quietPolls = 3
)

// PrepareHandOver implements Mode.
func (c *Controlled) PrepareHandOver(epoch int32, successor int64) error {
	r := c.Role()
	if r.Epoch != epoch || !slices.Contains(c.node.Status().Role.SyncStateSet, successor) {
		return code.New(code.SystemError, "cannot hand over: master epoch %d is over, or broker %d is not in sync",
			epoch, successor)
	}
	return c.drain(context.Background(), r, successor)
}

// Leave implements Mode.
func (c *Controlled) Leave(forwarding func() bool) {
	c.leaving.Store(true)
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	r := c.Role()
	s := c.successors()
	if !s.Master {
		c.node.Leave(ctx)
		return
	}
	successor := s.Successor()
	if successor == 0 {
		return
	}
	err := c.drain(ctx, r, successor)
	if err == nil {
		err = c.member.Designate(ctx, successor)
	}
	if err != nil {
		c.cfg.Log.Warn("no other replica could be made master before this broker stops",
			zap.Int64("replica", successor), zap.Error(err))
		return
	}
	await(ctx, func() bool { return r.ctx.Err() != nil && !forwarding() })
	if r.ctx.Err() != nil { // Under steady load, forwarding uses up the first timeout.
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		c.node.Leave(ctx)
	}
}

// successors returns the Status without the replicas that have deleted unexpired segments which
// another member of the SyncStateSet still has.
func (c *Controlled) successors() Status {
	s := c.Status()
	st := c.cfg.Store
	starts := st.Pins.Starts()
	lowest := int64(math.MaxInt64)
	for id := range s.Acked {
		if slices.Contains(s.Role.SyncStateSet, id) {
			lowest = min(lowest, starts[id])
		}
	}
	needed := max(lowest, st.Log.Min()-st.Pins.Lacking.Load())
	maps.DeleteFunc(s.Acked, func(id, _ int64) bool { return starts[id] > needed })
	return s
}

var _ election.Leaver = (*Controlled)(nil)

// Alternatives implements election.Leaver with the replicas that have acknowledged the whole log.
func (c *Controlled) Alternatives() (ids []int64) {
	if !c.leaving.Load() {
		return nil
	}
	for id, acked := range c.successors().Acked {
		if acked >= c.cfg.Store.Log.Appended() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// drain stops admitting requests and waits until the whole log is confirmed and the successor has it.
func (c *Controlled) drain(ctx context.Context, r *Role, successor int64) error {
	st := c.cfg.Store
	if !r.IsMaster || c.cfg.Journal.Active() != r.term {
		return code.New(code.SystemError, "this broker is not the master")
	}
	if !c.node.Able() || st.Stalled() {
		return code.New(code.SystemError, "cannot hand over: too few replicas confirm messages, or the disk hangs")
	}
	if r.term.SetDraining(true) {
		return nil
	}
	c.cfg.Log.Info("handing over the master role: new requests wait for the next master", zap.Int32("epoch", r.Epoch))
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	quiet := 0
	drained := await(ctx, func() bool {
		if r.ctx.Err() != nil {
			return true
		}
		r.term.Drain()
		quiet++
		if min(st.Confirmed(), c.node.Status().Acked[successor]) < st.Log.Appended() {
			quiet = 0
		}
		return quiet >= quietPolls
	})
	if !drained {
		r.term.SetDraining(false)
		return code.New(code.SystemError, "cannot hand over: pending records were not confirmed in %v", drainTimeout)
	}
	time.AfterFunc(electionTimeout, func() { r.term.SetDraining(false) })
	return nil
}
