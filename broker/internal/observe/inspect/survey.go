package inspect

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/longlock"
)

const (
	// sharedFrom is the number of positions from which a survey is shared. A smaller one costs a few milliseconds.
	sharedFrom = 10_000
	// surveyLifetime is short beside the waits of all alerts and the usual interval of scrapes.
	surveyLifetime = 5 * time.Second
)

// Survey holds the positions of consumer groups in the topics of ConsumedTopics. It must not be modified.
type Survey struct {
	// Began is when the first position was read.
	Began time.Time
	// Groups is sorted.
	Groups []string
	// Pairs counts the topics of all groups.
	Pairs int

	topics  map[string][]Consumed
	size    int
	beganMs int64
	basis   any
}

// Consumed holds the positions of a group in a topic.
type Consumed struct {
	Topic     string
	Positions []kind.Position
}

// Of returns the topics of a group, sorted by name.
func (v *Survey) Of(group string) []Consumed { return v.topics[group] }

// Each calls f for each group and topic.
func (v *Survey) Each(f func(group, topic string, positions []kind.Position)) {
	for _, group := range v.Groups {
		for _, c := range v.topics[group] {
			f(group, c.Topic, c.Positions)
		}
	}
}

// Surveyor lets alerts, metrics, the backlog samples and the console share one survey of a large broker.
// It is safe for concurrent use.
type Surveyor struct {
	Clock clock.Clock
	// Topics is Service.ConsumedTopics.
	Topics    func(only []string) map[string][]string
	Positions kind.ProgressFunc
	// Basis returns a comparable value, whose change outdates a survey at once.
	Basis func() any

	reading longlock.Mutex // Callers wait for a survey in progress, and then share it.

	mu     sync.Mutex
	shared *Survey
}

// Exact reads the positions of some groups now, or of all if only is empty.
func (s *Surveyor) Exact(only []string) *Survey {
	v := &Survey{Began: s.Clock.Now(), beganMs: s.Clock.NowMs(), basis: s.Basis()}
	topics := s.Topics(only)
	v.Groups = slices.Sorted(maps.Keys(topics))
	v.topics = make(map[string][]Consumed, len(topics))
	for _, group := range v.Groups {
		names := topics[group]
		list := make([]Consumed, len(names))
		for i, topic := range names {
			list[i] = Consumed{topic, s.Positions(group, topic)}
			v.size += len(list[i].Positions)
		}
		v.topics[group] = list
		v.Pairs += len(list)
	}
	return v
}

// Recent returns a survey of all groups that has not begun before notBefore. A large one can be as old as
// surveyLifetime, but is never from before a change of Basis or a step of the clock.
func (s *Surveyor) Recent(notBefore time.Time) *Survey {
	s.reading.Lock()
	defer s.reading.Unlock()
	s.mu.Lock()
	v := s.shared
	s.mu.Unlock()
	if v != nil && !v.Began.Before(notBefore) && s.isCurrent(v) {
		return v
	}
	v = s.Exact(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shared = nil
	if v.size >= sharedFrom {
		s.shared = v
		s.Clock.AfterFunc(surveyLifetime, s.release)
	}
	return v
}

func (s *Surveyor) isCurrent(v *Survey) bool {
	ageMs := s.Clock.NowMs() - v.beganMs
	return v.basis == s.Basis() && ageMs >= 0 && ageMs < surveyLifetime.Milliseconds()
}

// release frees the memory of an outdated survey.
func (s *Surveyor) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shared != nil && s.Clock.Now().Sub(s.shared.Began) >= surveyLifetime {
		s.shared = nil
	}
}
