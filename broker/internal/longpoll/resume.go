package longpoll

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// inlineResumes is the number of polls that BatchEnd resumes itself.
	inlineResumes = 4
	// resumeShare is the number of polls that Run passes to an idle worker at a time.
	resumeShare = 8
	// Deadlines are checked every busyInterval while polls are parked, else every idleInterval.
	busyInterval = 50 * time.Millisecond
	idleInterval = time.Second
	// sweepInterval is how often polls are resumed for messages that their filters reject. This
	// moves a consumer's offset past such messages.
	sweepInterval = 5 * time.Second
)

// BatchEnd resumes a few ready polls on the caller's goroutine, which saves the latency of a
// wakeup, and leaves the rest to Run. It does not block.
func (s *Service) BatchEnd() {
	for range inlineResumes {
		p, more := s.popReady()
		if p == nil {
			return
		}
		if !p.Request.Resume(false) {
			s.pushReady(p)
			break
		}
		if !more {
			return
		}
	}
	s.signal()
}

// Run resumes ready and expired polls until ctx is cancelled.
func (s *Service) Run(ctx context.Context) error {
	shares := make(chan []*Poll)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer close(shares)
	for range runtime.GOMAXPROCS(0)/2 - 1 {
		workers.Go(func() {
			for polls := range shares {
				resumeAll(polls)
			}
		})
	}
	interval := busyInterval
	ticker := s.clock.NewTicker(interval)
	defer ticker.Stop()
	var lastSweep time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.wakeup:
			if next := s.interval(); next < interval {
				interval = next
				ticker.Reset(interval)
			}
		case <-ticker.C:
			now := s.clock.Now()
			sweep := now.Sub(lastSweep) >= sweepInterval
			if sweep {
				lastSweep = now
			}
			s.expire(now, sweep)
			interval = s.interval()
			ticker.Reset(interval)
		}
		for polls := range slices.Chunk(s.takeReady(), resumeShare) {
			select {
			case shares <- polls:
			default:
				resumeAll(polls)
			}
		}
	}
}

func resumeAll(polls []*Poll) {
	for _, p := range polls {
		p.Request.Resume(true)
	}
}

// expire marks expired and abandoned polls as ready, and with sweep also those whose queue grew.
func (s *Service) expire(now time.Time, sweep bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for q := range s.watchers {
		s.unparkLocked(q, func(w watcher) bool {
			return !now.Before(w.poll.Deadline) || !w.poll.Request.Alive() || sweep && q.Max() > w.offset
		})
	}
}

func (s *Service) interval() time.Duration {
	if s.Len() == 0 {
		return idleInterval
	}
	return busyInterval
}

func (s *Service) takeReady() []*Poll {
	s.mu.Lock()
	defer s.mu.Unlock()
	ready := s.ready
	s.ready = nil
	return ready
}

func (s *Service) popReady() (p *Poll, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := len(s.ready) - 1
	if last < 0 {
		return nil, false
	}
	p, s.ready[last] = s.ready[last], nil
	s.ready = s.ready[:last]
	return p, last > 0
}

func (s *Service) pushReady(p *Poll) {
	s.mu.Lock()
	closed := s.closed
	if !closed {
		s.ready = append(s.ready, p)
	}
	s.mu.Unlock()
	if closed {
		p.Request.Abort()
	}
}

func (s *Service) signal() {
	s.wakeup.Send()
}
