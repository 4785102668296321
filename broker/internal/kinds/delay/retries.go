package delay

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

// retryIndex remembers which of the waiting messages are retries, so that each is read only once.
// It is filled on demand, and the zero value is ready to use.
type retryIndex struct {
	mu     sync.Mutex
	levels map[int32]*levelRetries
	last   atomic.Pointer[retryCounts]
	// isBehind means that a report has run out of time. RunRetries then reads the rest, and reports read nothing.
	isBehind atomic.Bool
}

type levelRetries struct {
	next int64 // The first offset that has not been read.
	runs []retryRun
}

// retryRun stands for the messages from begin to before end, which are all for one retry topic.
type retryRun struct {
	begin, end int64
	topic      unique.Handle[string]
}

// WaitingRetries counts, by retry topic, the messages whose delay has not ended. It sets more while some of them
// have yet to be read.
func (s *Service) WaitingRetries() (counts map[string]int64, more bool) {
	if s.retries.isBehind.Load() {
		return s.countRetries(time.Time{})
	}
	return s.countRetries(s.Clock.Now().Add(retriesBudget))
}

// RunRetries reads for half of the time while the counts are incomplete, until ctx ends.
func (s *Service) RunRetries(ctx context.Context) error {
	for range lifecycle.Ticks(ctx, s.Clock, time.Second, nil) {
		for s.retries.isBehind.Load() && clock.Sleep(ctx, s.Clock, retriesAge) {
			s.countRetries(s.Clock.Now().Add(retriesAge))
		}
	}
	return nil
}

// countRetries reads the disk until a deadline. The next call goes on from there.
func (s *Service) countRetries(deadline time.Time) (counts map[string]int64, more bool) {
	x := &s.retries
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.levels == nil {
		x.levels = map[int32]*levelRetries{}
	}
	counts = map[string]int64{}
	for _, q := range s.levels() {
		level := x.levels[q.ID]
		if level == nil || level.next > q.Max() { // An unclean election has shortened the queue.
			level = &levelRetries{}
			x.levels[q.ID] = level
		}
		delivered, _ := s.Tables.DelayOffset(levelOf(q.ID))
		first, err := s.Kept.First(q, delivered)
		first = min(first, q.Max())
		for len(level.runs) > 0 && level.runs[0].end <= first {
			level.runs = level.runs[1:]
		}
		level.next = max(level.next, first)
		if err != nil || !s.readRetries(q, level, deadline) {
			more = true
		}
		for _, run := range level.runs {
			counts[run.topic.Value()] += run.end - max(run.begin, first)
		}
	}
	x.isBehind.Store(more && s.Clock.Now().After(deadline))
	return counts, more
}

// retriesBudget bounds the reads of a report, and retriesAge how long AddRetries uses their result.
const retriesBudget, retriesAge = 50 * time.Millisecond, 10 * time.Millisecond

// AddRetries implements kind.Service.Progress. The retries that wait count in the first queue of their
// retry topic.
func (s *Service) AddRetries(group, topic string, rows []kind.Position) []kind.Position {
	if len(rows) == 0 || topic != message.RetryPrefix+group {
		return rows
	}
	now := s.Clock.Now()
	logEnd := s.CommitLog.End()
	last := s.retries.last.Load()
	mayHaveChanged := last != nil && last.logEnd != logEnd && now.Sub(last.at) > retriesAge
	if last == nil || mayHaveChanged || now.Sub(last.at) > time.Second {
		counts, _ := s.WaitingRetries()
		last = &retryCounts{counts, s.Clock.Now(), logEnd}
		s.retries.last.Store(last)
	}
	rows[0].Delayed = last.counts[topic]
	return rows
}

// retryCounts is a result of WaitingRetries, which serves all groups of one report.
type retryCounts struct {
	counts map[string]int64
	at     time.Time
	logEnd int64
}

// readRetries extends the index of a level, and reports whether it has reached the end.
func (s *Service) readRetries(q *queue.Queue, level *levelRetries, deadline time.Time) bool {
	var record []byte
	for end := q.Max(); level.next < end; level.next++ {
		if s.Clock.Now().After(deadline) {
			return false
		}
		var v message.View
		var err error
		record, err = s.Kept.ReadAt(q, level.next, record, &v)
		if err == nil {
			level.add(string(v.Properties().Lookup(message.PropRealTopic)))
		} else if !errors.Is(err, journal.ErrLost) {
			return false
		}
	}
	return true
}

// add notes the topic of the message at next.
func (l *levelRetries) add(topic string) {
	if !message.IsRetryTopic(topic) {
		return
	}
	if n := len(l.runs); n > 0 && l.runs[n-1].end == l.next && l.runs[n-1].topic.Value() == topic {
		l.runs[n-1].end++
	} else {
		l.runs = append(l.runs, retryRun{l.next, l.next + 1, unique.Make(topic)})
	}
}
