package offset

import (
	"context"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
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
	// ResetMs is the time of the last reset before the last pull, or 0. Earlier releases send none.
	ResetMs *int64 `json:",omitempty"`
	// Lowest is the lowest offset that was asked for since that reset.
	Lowest *int64 `json:",omitempty"`
	// Owner is the limits.Owner to which the follower charges the reading.
	Owner string `json:",omitempty"`
}

func (r *reading) report() Served {
	served := Served{Key: r.key, First: r.First, End: r.Delivered(), ResetMs: new(r.reset.timeMs)}
	if lowest := r.Lowest(); lowest.IsSet {
		served.Lowest = &lowest.Offset
	}
	return served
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
			served := r.report()
			served.Rejected = r.rejected
			if owner := s.readings.ownerOf(r.key.Group); owner != (limits.Owner{}) {
				served.Owner = owner.String()
			}
			list = append(list, served)
		}
		r.rejected = 0
		r.roundsLeft--
		if r.roundsLeft == 0 {
			r.resetNote = ""
		}
		return r.roundsLeft == 0
	})
	return list
}

// ServedBeforeCommit returns what a follower must report before it passes on a commit. The master takes a commit only
// for messages that it knows to have been served while a group is at the target of its last reset, and for some time
// after its topic was recreated.
func (s *Service) ServedBeforeCommit(k Key) []Served {
	r := s.readingOf(k)
	mayBeUnreported := r.roundsLeft >= recentRounds-1 // The last round may still be sending its report.
	stored, _ := s.Stored(k)
	isAtTarget := r.reset.timeMs != 0 && stored == r.reset.target
	_, isRecreated := s.Tables.DeletedBefore(k.Topic)
	if isGuarded := isAtTarget || isRecreated; !isGuarded || !mayBeUnreported {
		return nil
	}
	return []Served{r.report()}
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

// AddServed takes a follower's report. The master's readings are then saved like any other.
func (s *Service) AddServed(list []Served) {
	notes := resetNoteCache{}
	for _, r := range list {
		if s.Meta.Topic(r.Topic) == nil || s.Meta.Group(r.Group) == nil {
			continue
		}
		reset := notes.stamp(resetNotes.Text(s.Tables, r.Key), r.QueueID)
		if r.ResetMs != nil && *r.ResetMs != reset.timeMs {
			continue // Pulls from before a reset would explain the very commits that it fences.
		}
		var lowest position.Optional
		if r.Lowest != nil {
			lowest = position.Optional{Offset: *r.Lowest, IsSet: true}
		}
		effects := s.step(r.Key, func(m *position.Machine) position.Effects { return m.Report(r.First, r.End, lowest) })
		if effects.Ignore {
			continue
		}
		s.noteReported(r.Key, reset, limits.ParseOwner(r.Owner))
		if r.Rejected > 0 {
			s.Rejected(r.Group, r.Topic, r.Rejected)
		}
	}
}

func (s *Service) noteReported(k Key, reset resetStamp, owner limits.Owner) {
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	s.readings.assign(k.Group, owner)
	if r := s.readings.get(k); r != nil {
		r.term = s.terms
		r.reset = reset
	}
}

// DropReading forgets what a follower has served from a queue, because a reset has made that void.
func (s *Service) DropReading(k Key) {
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	if r := s.readings.get(k); r != nil {
		r.Reading = position.Reading{}
	}
}
