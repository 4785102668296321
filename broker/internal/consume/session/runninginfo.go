package session

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// A question for its running info can stall a consumer. To answer, Java's client fetches each offset that
// it lacks, on the threads that also receive all replies, of which it has one for each processor (Java:
// DefaultLitePullConsumerImpl.consumerRunningInfo). It then times out and connects again, which would
// lead to the next question.
//
// A pull consumer lacks the offset of an idle queue for as long as its group does, so it is not asked
// until then. A push consumer lacks it only until its first pull returns, so it is still asked what
// is urgent. The broker leaves a client alone that does not answer.

const (
	// retryPause follows the first question without an answer. It ends before the next heartbeat.
	retryPause = 20 * time.Second
	// silentPause is the time without questions for a consumer that they seem to stall.
	silentPause = time.Hour
	// maxSilences bounds the memory for clients that do not answer.
	maxSilences = 10_000
)

// silences holds the consumers that have not answered. It is safe for concurrent use.
type silences struct {
	mu   sync.Mutex
	byID map[consumerID]silence
}

type consumerID struct{ group, clientID string }

type silence struct {
	asked time.Time     // The start of the last round of questions, which lasts for statusTimeout.
	pause time.Duration // The time from then to the next round.
}

// admit reports whether a client may be asked. If so, it counts as silent until end is called.
func (s *silences) admit(id consumerID, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, isSilent := s.byID[id]
	switch age := now.Sub(last.asked); {
	case isSilent && age < last.pause:
		return age < statusTimeout
	case isSilent:
		s.byID[id] = silence{now, silentPause}
	case len(s.byID) < maxSilences:
		s.byID[id] = silence{now, retryPause}
	}
	return true
}

// end follows the shutdown of a consumer, or an answer on any of its sessions. The others may be dead.
func (s *silences) end(id consumerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, id)
}

// expire forgets the clients that were not asked again after their pause.
func (s *silences) expire(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byID, func(_ consumerID, last silence) bool {
		return now.Sub(last.asked) >= last.pause+time.Minute
	})
}

// askRunningInfo calls done with the description that a consumer gives of itself. It calls it with nil if
// there is no answer. It does so at once, and returns false, if the question might stall the consumer.
func (r *Registry) askRunningInfo(
	g *Group, m *Member, isUrgent bool, done func(*body.ConsumerRunningInfo),
) (asked bool) {
	id := consumerID{g.name, m.ClientID}
	isWorthRisk := isUrgent && m.consumeType != body.ConsumeActively
	isSpared := !isWorthRisk && r.lacksOffsets(g, m)
	if isSpared || !r.silences.admit(id, r.deps.Clock.Now()) {
		done(nil)
		return false
	}
	event := brokerapi.Event{
		Code:   code.GetConsumerRunningInfo,
		Header: &header.GetConsumerRunningInfoRequest{ConsumerGroup: g.name, ClientID: m.ClientID},
	}
	r.CallUnlimited(m.Session, event, statusTimeout, func(reply *brokerapi.EventReply, err error) {
		if err != nil {
			done(nil)
			return
		}
		r.silences.end(id)
		var info body.ConsumerRunningInfo
		release, err := r.DecodeReply(m.owner, reply, &info)
		defer release()
		if err != nil {
			done(nil)
			return
		}
		done(&info)
	})
	return true
}

// lacksOffsets reports whether a consumer may have to fetch offsets in order to answer.
func (r *Registry) lacksOffsets(g *Group, m *Member) bool {
	return m.Language == code.Java && !g.Broadcasting() && !r.hasAllOffsets(g.name, m.subscriptions)
}

// hasAllOffsets looks at the topics of a group's subscriptions, or else at those of its offsets.
func (r *Registry) hasAllOffsets(group string, subscriptions map[string]*Subscription) bool {
	topics := slices.Collect(maps.Keys(subscriptions))
	if len(topics) == 0 {
		topics = r.deps.Tables.OffsetTopics([]string{group})[group]
	}
	topics = slices.DeleteFunc(topics, func(t string) bool {
		return message.IsRetryTopic(t) || !r.deps.Meta.IsStored(t)
	})
	for _, name := range topics {
		topic := r.deps.Meta.Topic(name)
		for id := int32(0); topic != nil && id < topic.ReadQueueNums; id++ {
			if _, ok := r.deps.Tables.Offset(group, name, id); !ok {
				return false
			}
		}
	}
	return len(topics) > 0
}
