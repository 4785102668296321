package replica

import (
	"context"
	"errors"
	"runtime"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/pacing"
)

// estimateInterval is the time over which the progress of a replica is measured.
const estimateInterval = 2 * time.Second

// CatchUp describes a replica that is far behind.
type CatchUp struct {
	BytesLeft int64
	// TimeLeft is an estimate. It is 0 until the replica has been seen to gain on the log.
	TimeLeft time.Duration
}

// stallTime is the time without progress after which the last estimate is void.
const stallTime = 30 * time.Second

// gaining returns for how long each replica has been trying to join the set, if it is now seen to gain on the log.
func (l *Leader) gaining(progress map[int64]CatchUp, now time.Time) map[int64]time.Duration {
	all := map[int64]time.Duration{}
	for id, p := range l.peers {
		isJoining := p.session != 0 && !p.learner && !p.returned.IsZero()
		if isJoining && progress[id].TimeLeft > 0 && now.Sub(p.moved) < stallTime {
			all[id] = now.Sub(p.returned)
		}
	}
	return all
}

// estimator derives a CatchUp from the distance of a replica to the end of the log.
type estimator struct {
	sampledAt time.Time
	sampled   int64   // The distance at sampledAt.
	gain      float64 // The smoothed rate at which it falls, in bytes per second.
}

func (e *estimator) observe(bytesLeft int64, now time.Time) CatchUp {
	if e.sampledAt.IsZero() {
		e.sampledAt = now
		e.sampled = bytesLeft
	} else if elapsed := now.Sub(e.sampledAt); elapsed >= estimateInterval {
		gain := float64(e.sampled-bytesLeft) / elapsed.Seconds()
		if e.gain > 0 {
			gain = (e.gain + gain) / 2
		}
		*e = estimator{sampledAt: now, sampled: bytesLeft, gain: gain}
	}
	const limit = 1000 * time.Hour // Anything longer is no estimate, and might overflow.
	if seconds := float64(bytesLeft) / e.gain; e.gain > 0 && seconds < limit.Seconds() {
		return CatchUp{BytesLeft: bytesLeft, TimeLeft: time.Duration(seconds * float64(time.Second))}
	}
	return CatchUp{BytesLeft: bytesLeft}
}

// catchUp sends to a replica that is far behind until it is nearly there. It runs on a thread of low
// priority, because no send waits for it. From Linux 6.14 on, its reads leave the page cache unchanged.
func (s *source) catchUp(ctx context.Context, from int64) error {
	done := make(chan error)
	begun := time.Now()
	defer s.progress.Store(nil)
	go func() {
		runtime.LockOSThread() // The thread ends with the goroutine.
		s.n.cfg.GiveWay()
		done <- s.sendBacklog(ctx, from)
	}()
	err := errors.Join(<-done, ctx.Err())
	if sent := s.needs.Load() - from; err == nil && sent >= far {
		s.n.log.Info("a replica has caught up", zap.Int64("replica", s.id), zap.Int64("bytes", sent),
			zap.Duration("took", time.Since(begun)))
	}
	return err
}

func (n *Node) producers() pacing.Producers {
	p := pacing.Producers{LogEnd: n.store.Log.End()}
	if n.cfg.SendTimes != nil {
		p.Sends, p.Waited = n.cfg.SendTimes()
	}
	return p
}

// sendBacklog gives way to producers, unless the group lacks copies.
func (s *source) sendBacklog(ctx context.Context, from int64) error {
	var (
		limit    pace
		pacer    pacing.Pacer
		paced    bool
		estimate estimator
	)
	log := s.n.store.Log
	c := cutter{n: s.n}
	reported := time.Now()
	for at := from; log.End()-at > arrived; at = c.last.to {
		progress := estimate.observe(log.End()-at, time.Now())
		s.progress.Store(&progress)
		if time.Since(reported) >= progressInterval {
			reported = time.Now()
			s.n.log.Info("a replica is catching up", zap.Int64("replica", s.id), zap.Int64("bytesSent", at-from),
				zap.Int64("bytesLeft", progress.BytesLeft), zap.Stringer("timeLeft", progress))
		}
		batch := farBatch
		if paced {
			batch = pacedBatch
		}
		if err := errors.Join(s.sendFrame(&c, at, batch), ctx.Err()); err != nil {
			return err
		}
		var pause time.Duration
		switch sent, rate := c.last.to-at, s.n.cfg.MaxRate(); {
		case rate > 0:
			pause = limit.pause(sent, rate, time.Now())
		case !s.n.lacksCopies.Load():
			pacer.SetBudget(s.n.cfg.CatchUpBudget())
			pause = pacer.Pause(0, sent, s.n.producers(), time.Now())
			paced = pause > 0
		}
		if err := sleep(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

// String returns the time that is left, for an operator.
func (c CatchUp) String() string {
	if c.TimeLeft == 0 {
		return "an unknown time"
	}
	return "about " + max(c.TimeLeft, time.Second).Round(time.Second).String()
}
