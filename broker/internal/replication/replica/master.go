package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"go.uber.org/zap"
)

// accept serves the replication port until ctx ends.
func (n *Node) accept(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = n.cfg.Listener.Close() })
	defer stop()
	for {
		nc, err := n.cfg.Listener.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return nil
			}
			n.log.Warn("the replication port cannot accept a connection; retrying", zap.Error(err))
			timer := time.NewTimer(retry)
			select {
			case <-timer.C:
			case <-ctx.Done():
			}
			timer.Stop()
			continue
		}
		n.serving.Go(func() { n.serveConn(ctx, nc) })
	}
}

// attach starts counting a replica's acknowledgements. It returns false if this broker is no longer
// master of the connection's epoch.
func (n *Node) attach(s *source, h *hello) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader == nil || n.leader.Epoch != s.epoch {
		return false
	}
	if h.SetEpoch == 0 && !n.leader.rule.IsZero() && !n.admitResumedLocked(h) {
		return false
	}
	if n.leader.Newer(h.SetEpoch) {
		n.publishLocked()
		defer n.cfg.Outdated()
	}
	// A hello that has waited can come from a connection which the replica has given up. The replica
	// must then connect again, because the acknowledgements of its present connection no longer count.
	for _, other := range *n.sources.Load() {
		if other.id == h.ID && !other.java {
			n.disconnectLocked(other)
		}
	}
	n.sessions++
	s.session = n.sessions
	n.leader.Attach(h.ID, s.session, h.End, h.Life, h.Learner, time.Now())
	n.leader.holdBack(h.ID, h.Skipped, n.groupStart())
	n.requestCheck()
	all := append(slices.Clone(*n.sources.Load()), s)
	n.sources.Store(&all)
	return true
}

// admitResumedLocked decides about a replica that follows a role from its disk. That disk may be an
// old copy which has forgotten a seal, so the replica does not prove that this epoch goes on. All
// other members must prove it, on new connections.
func (n *Node) admitResumedLocked(h *hello) bool {
	l := n.leader
	proposesCopies := l.proposed != nil && l.proposedCopies() > 0
	if l.Copies > 0 || proposesCopies {
		return false
	}
	if l.peer(h.ID).life == h.Life {
		return true
	}
	for _, other := range *n.sources.Load() {
		l.Detach(other.id, other.session, time.Now())
		n.disconnectLocked(other)
	}
	return true
}

// disconnectLocked ends a connection on another goroutine. A sender takes source.mu and then Node.mu,
// so the holder of Node.mu must not wait for source.mu.
func (n *Node) disconnectLocked(s *source) { n.serving.Go(s.close) }

// detach forgets a closed connection.
func (n *Node) detach(s *source) {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := slices.DeleteFunc(slices.Clone(*n.sources.Load()), func(o *source) bool { return o == s })
	n.sources.Store(&all)
	if n.leader != nil && n.leader.Epoch == s.epoch {
		n.leader.Detach(s.id, s.session, time.Now())
		n.publishLocked()
		n.requestCheck()
	}
}

// push sends the replicas what they have not been told. It does not block, and has many callers at once.
func (n *Node) push() {
	var c *cutter // The replicas share its frames.
	for _, s := range *n.sources.Load() {
		if !s.mayHaveNews() {
			continue
		}
		if c == nil {
			c = n.cutters.Get().(*cutter)
		}
		s.push(c)
	}
	if c != nil {
		n.cutters.Put(c)
	}
}

// epochAt returns the epoch of the byte at an offset, and an upper bound of that epoch's end.
func (n *Node) epochAt(at int64) (Epoch, int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.epochs.At(at)
}

// leadsEpoch reports whether this broker is still the master of an epoch. Its log has then only grown in it.
func (n *Node) leadsEpoch(epoch int32) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader != nil && n.leader.Epoch == epoch
}

// recordAck records an acknowledgement and reports whether a watermark moved.
func (n *Node) recordAck(s *source, a *ack) (moved bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.leader
	if l == nil || l.Epoch != s.epoch {
		return false, errEpoch
	}
	now := time.Now()
	log := n.store.Log.End()
	var possible bool
	if a.Unsynced {
		possible = l.Written(s.id, s.session, a.End, log, a.SyncTook)
	} else {
		possible = l.Ack(s.id, s.session, a.End, log, now)
	}
	if !possible {
		return false, fmt.Errorf("replica %d acknowledges offset %d: less than before, or beyond the log's end at %d",
			s.id, a.End, log)
	}
	moved = n.publishLocked()
	n.windowBytes.Store(l.window.advance(n.watermark.Load(), now))
	return moved, nil
}

// publishLocked gives the gate the Leader's watermarks, and reports whether they have changed.
func (n *Node) publishLocked() bool {
	w := n.leader.watermarks()
	return w != watermarks{n.watermark.Swap(w.withOwnDisk), n.otherDisks.Swap(w.withoutOwnDisk)}
}

// advance recomputes the watermark and lets the store move the confirm offset.
func (n *Node) advance() {
	n.mu.Lock()
	if n.leader != nil {
		n.publishLocked()
		n.lacksCopies.Store(n.leader.quorum == nil && !n.leader.suffices(n.leader.set))
		if unable := !n.leader.Able(time.Now()); n.unable.Swap(unable) != unable {
			n.cfg.AbleChanged()
		}
	}
	n.mu.Unlock()
	n.store.Advance()
}
