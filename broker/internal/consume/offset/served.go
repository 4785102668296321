package offset

import (
	"context"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
)

// A consumer may pull from a follower for good. The master judges its lag and what it misses, so each
// follower tells the master the readings of its recent pulls.

const (
	reportInterval = time.Second
	// recentRounds is for how many reports a reading counts as recent. It covers the longest poll of a client.
	recentRounds = 60
	// maxServed bounds the readings in one request.
	maxServed = 4096
)

// Served is a reading in REPORT_READINGS.
type Served struct {
	Key
	First, End int64
	Rejected   int64 `json:",omitempty"` // Since the last report. The master would take them for successes.
}

// noteRecentLocked marks a reading that has just been pulled.
func (s *Service) noteRecentLocked(r *reading) {
	if r.roundsLeft == 0 && s.readings.get(r.key) == r {
		s.recent = append(s.recent, r)
	}
	r.roundsLeft = recentRounds
}

// takeServed ends a round. It returns the readings that were pulled in it, or with all the recent ones.
func (s *Service) takeServed(wanted, all bool) (list []Served) {
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	s.recent = slices.DeleteFunc(s.recent, func(r *reading) bool {
		isDue := all || r.roundsLeft == recentRounds
		if wanted && isDue && s.readings.get(r.key) == r {
			list = append(list, Served{r.key, r.first, min(r.end, r.next), r.rejected})
		}
		r.rejected = 0
		r.roundsLeft--
		return r.roundsLeft == 0
	})
	return list
}

// ReportServed runs on every replica until ctx ends. master returns the address of the master that this one
// follows, or "".
func (s *Service) ReportServed(
	ctx context.Context, master func() string, send func(ctx context.Context, addr string, list []Served) error,
) error {
	informed := "" // This master has had every report.
	for range lifecycle.Ticks(ctx, clock.Real{}, reportInterval, nil) {
		addr := master()
		list := s.takeServed(addr != "", addr != informed)
		informed = addr
		for part := range slices.Chunk(list, maxServed) {
			if send(ctx, addr, part) != nil {
				informed = ""
				break
			}
		}
	}
	return nil
}

// AddServed takes a follower's report. It leaves out what a deletion, a reset or a loss has made void.
func (s *Service) AddServed(list []Served) {
	for _, r := range list {
		_, end := s.Bounds(r.Topic, r.QueueID)
		exists := s.Meta.Topic(r.Topic) != nil && s.Meta.Group(r.Group) != nil
		isInQueue := 0 <= r.First && r.First <= r.End && r.End <= end
		if exists && isInQueue && !s.ResetPending(r.Key) && !s.mayBeOfLostLog(r) {
			s.extend(r)
			if r.Rejected > 0 {
				s.Rejected(r.Group, r.Topic, r.Rejected)
			}
		}
	}
}

// extend adds a follower's reading to the master's, which is then saved like any other.
func (s *Service) extend(by Served) {
	stored, _ := s.Stored(by.Key)
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	r := s.readings.get(by.Key)
	if r == nil {
		r = &reading{key: by.Key, next: starting}
		s.readings.put(r)
	}
	// Its consumer was moved past expired messages, which count as missed when a commit passes them.
	hasGap := r.next > max(r.end, stored)
	isAhead := r.next != starting && r.end >= by.End
	if hasGap || isAhead || s.readings.get(by.Key) != r {
		return
	}
	if r.next == starting || by.First > r.end {
		r.first = by.First
	}
	r.first = min(r.first, by.First)
	r.end = by.End
	r.next = by.End
	r.member = nil
	r.restored = true
	r.unsaved = true
	s.unsaved[r.key] = struct{}{}
}

// DropReading forgets what a follower has served from a queue, because a reset has made that void.
func (s *Service) DropReading(k Key) {
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	if r := s.readings.get(k); r != nil {
		r.first = 0
		r.end = 0
		r.next = 0
		r.hasLowest = false
	}
}
