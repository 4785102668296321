package timer

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/keywalk"
)

// A delay counts from the arrival of its message. If a producer retries the send, each copy therefore has a
// due time of its own, and the producer gets only the handle of the last.

// retrySpan bounds the time from a client's first attempt at a send to its last. Apache's clients make up to
// three attempts of three seconds.
const retrySpan = 15 * time.Second

// maxAttempts bounds the records that a recall reads. An application may give all its messages one id.
const maxAttempts = 256

// attempt is a stored timer that has the id of a handle.
type attempt struct {
	dueMs int64
	// content stands for all that the application has put into the message.
	content [sha256.Size]byte
}

// earlierAttempts returns the targets of the copies that a client's retries have left of a timer: those with the
// same id and content that are due shortly before it. A later one was sent on purpose. It may block.
func (s *Service) earlierAttempts(h rocketmq.RecallHandle) (list []target) {
	attempts := s.attemptsOf(h)
	last := slices.IndexFunc(attempts, func(a attempt) bool { return a.dueMs == h.DueMs })
	if last < 0 {
		return nil
	}
	for _, a := range attempts {
		if a.dueMs < h.DueMs && a.content == attempts[last].content {
			list = append(list, target{topic: h.Topic, uniqueKey: h.UniqueKey, fromMs: a.dueMs, toMs: a.dueMs})
		}
	}
	return list
}

// attemptsOf returns the timers of a handle's topic and id that have a delay, and are due within retrySpan
// before the handle's time. They need not be pending.
func (s *Service) attemptsOf(h rocketmq.RecallHandle) (list []attempt) {
	var v message.View
	var buf []byte
	q := keywalk.Query{Topics: []string{rocketmq.TimerTopic}, Keys: []string{h.UniqueKey}, EndMs: math.MaxInt64}
	q.BeginMs = h.DueMs - maxDelayMs(s.deps.Config()) - retrySpan.Milliseconds()
	// Without the index, a recall cancels only what its handle names.
	_ = s.deps.Store.WalkKeys(q, keywalk.Hits(maxAttempts, func(phy int64) bool {
		var err error
		if buf, err = s.deps.CommitLog.Record(phy, buf, &v); err != nil {
			return true
		}
		props := v.Properties()
		f := parseFields(props)
		hasDelay := props.Lookup(message.PropTimerDelaySec) != nil || props.Lookup(message.PropTimerDelayMs) != nil
		isNear := f.dueMs <= h.DueMs && h.DueMs-f.dueMs <= retrySpan.Milliseconds()
		if hasDelay && isNear && string(f.topic) == h.Topic && string(f.uniqueKey) == h.UniqueKey {
			list = append(list, attempt{f.dueMs, contentOf(&v)})
		}
		return true
	}))
	return list
}

// contentOf leaves out what a retry changes: the queue, and the times that follow from its arrival.
func contentOf(v *message.View) [sha256.Size]byte {
	props := v.Properties().Map()
	for _, name := range []string{message.PropRealQueueID, message.PropTimerDeliverMs, message.PropTimerOutMs} {
		delete(props, name)
	}
	return sha256.Sum256(fmt.Appendf(nil, "%d %q %q", v.Flag(), props, v.Body()))
}
