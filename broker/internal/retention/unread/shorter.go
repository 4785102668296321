package unread

import (
	"maps"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/storage/projection/pins"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

// The master alone applies the retention of a topic and that of cold storage, so it also gives a shorter one
// its pins.GraceTime. In this file the empty topic stands for cold storage, and hours below 1 for no limit.

// shortening is a change of a retention that waits.
type shortening struct {
	former, wanted int64
	untilMs        int64 // By clock.ExpiryMs.
	until          time.Time
}

func isShorter(hours, than int64) bool {
	isBelow := than <= 0 || hours < than
	return hours > 0 && isBelow
}

// ChangeRetention is told of each change before it applies.
func (s *Service) ChangeRetention(topic string, former, wanted int64) {
	earlier, waits := s.waitingChanges()[topic]
	if waits {
		former = earlier.former
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if waits && !isShorter(wanted, earlier.wanted) { // The entry stays, because this change may be refused.
		earlier.wanted = wanted
		s.shortenings[topic] = earlier
	} else if isShorter(wanted, former) {
		untilMs := clock.ExpiryMs(s.Clock) + pins.GraceTime.Milliseconds()
		s.shortenings[topic] = shortening{former, wanted, untilMs, s.Clock.Now().Add(pins.GraceTime)}
	}
}

func (s *Service) waitingChanges() map[string]shortening {
	nowMs := clock.ExpiryMs(s.Clock)
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.shortenings, func(_ string, c shortening) bool { return c.untilMs <= nowMs })
	return maps.Clone(s.shortenings)
}

// Retention returns the hours that apply in place of the wanted ones. It may block.
func (s *Service) Retention(topic string, wanted int64) int64 {
	c, waits := s.waitingChanges()[topic]
	if !waits || !isShorter(wanted, c.former) {
		return wanted
	}
	// A count for cold storage would read it at each pass, and it has room to wait in any case.
	if topic == "" || len(s.threatOf(topic, c).Counts) > 0 {
		return c.former
	}
	return wanted
}

func (s *Service) threatOf(topic string, c shortening) Threat {
	hours := c.wanted
	if topic != "" {
		hours = meta.ReserveHours(s.Meta.Topic(topic)) // The change may have been refused.
	} else if hours > 0 {
		hours = max(hours, s.Meta.LongestReserveHours())
	}
	if !isShorter(hours, c.former) {
		return Threat{}
	}
	return Threat{From: c.until, Counts: s.countUnread(topic, func(q *queue.Queue) (int64, error) {
		return s.OffsetByTime(q, c.untilMs-hours*time.Hour.Milliseconds(), store.Lower)
	})}
}

// TopicWarning describes what a shorter retention of a topic is about to hide, if anything.
func (s *Service) TopicWarning(topic string) string {
	if c, waits := s.waitingChanges()[topic]; waits {
		return s.threatOf(topic, c).String()
	}
	return ""
}

// Threat returns what all waiting changes take, with the earliest of their times. Of the log, cold storage and
// the topics, whose messages overlap, the highest count stands.
func (s *Service) Threat() Threat {
	all := Threat{Counts: map[string]int64{}}
	ofTopics := map[string]int64{}
	add := func(t Threat, sums map[string]int64) {
		for group, n := range t.Counts {
			sums[group] += n
			all.Counts[group] = max(all.Counts[group], sums[group])
			if all.From.IsZero() || t.From.Before(all.From) {
				all.From = t.From
			}
		}
	}
	if grace := s.Grace(); grace.Below > 0 {
		add(Threat{s.UnreadBelow(grace.Below), grace.Until}, map[string]int64{})
	}
	for topic, c := range s.waitingChanges() {
		if topic == "" {
			add(s.threatOf(topic, c), map[string]int64{})
		} else {
			add(s.threatOf(topic, c), ofTopics)
		}
	}
	return all
}
