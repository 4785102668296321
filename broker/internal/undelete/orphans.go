package undelete

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/state"
)

const (
	// dropPoll is the pause of awaitDrops, which gives up after dropTimeout without progress.
	dropPoll, dropTimeout = 50 * time.Millisecond, 30 * time.Second
	resumeInterval        = 5 * time.Second
)

var errStillPending = errors.New("the topic's timers or transactions are not set aside yet; the disk may be full")

// awaitDrops waits until the timers and transactions of a reserved topic are dropped, and so are noted.
func (s *Service) awaitDrops(ctx context.Context, topic string) error {
	least := int64(math.MaxInt64)
	for waited := time.Duration(0); waited < dropTimeout; waited += dropPoll {
		if n := s.Pending(topic); n == 0 {
			return nil
		} else if n < least {
			least = n
			waited = 0
		}
		if !clock.Sleep(ctx, s.Clock, dropPoll) {
			return ctx.Err()
		}
	}
	return errStillPending
}

// returnOrphans brings back the pending messages of an entry whose topics are restored.
func (s *Service) returnOrphans(ctx context.Context, term *journal.Term, e *entry) error {
	s.AwaitDeliveries() // From now on, delayed messages find their topic.
	for len(e.Returning) > 0 {
		name := e.Returning[0]
		topic, err := s.Meta.RestoredTopic(name, e.At)
		if err != nil {
			return err
		}
		own := append(s.Tables.Incarnation(name), Merged(s.Tables, name)...)
		lost, err := s.Orphans.Return(ctx, term, topic, e.At, own.Contains)
		if err != nil {
			return err
		}
		e.Lost += lost
		if e.subject == adminext.TopicSubject+name { // It includes what appendNamesakes has lost.
			lost = e.Lost
		}
		e.Returning = e.Returning[1:]
		err = s.Offsets.Account.Commit(term, func(a *account.Entry) {
			s.countMissed(a, name, lost)
			a.Add(e.head())
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// countMissed notes for each consumer group of a topic that n messages will never reach its queues.
func (s *Service) countMissed(a *account.Entry, topic string, n int64) {
	counted := map[string]bool{}
	for _, row := range s.Tables.RowsOfTopic(topic) {
		reads := row.Kind == state.KindOffsetPut || row.Kind == state.KindSubscriptionPut
		if n > 0 && reads && !counted[row.Group] && !rocketmq.IsSystemGroup(row.Group) {
			counted[row.Group] = true
			a.Count(row.Group, topic, n, adminext.Retention)
		}
	}
}

// resume finishes the restorations whose topics an earlier master has published. Clients use those
// topics, so nothing would show an operator that messages are missing.
func (s *Service) resume(ctx context.Context, t *journal.Term) error {
	step := func(context.Context) (time.Duration, error) {
		pause := journal.Idle
		for _, e := range entriesOf(s.Tables.Kept("")) {
			if len(e.Returning) == 0 {
				continue
			}
			if _, err := s.Meta.RestoredTopic(e.Returning[0], e.At); err != nil {
				continue
			}
			pause = resumeInterval
			if j, err := s.submit(e, nil); err != nil {
				return pause, err
			} else if j.ended() {
				s.forget(j)
			}
		}
		return pause, nil
	}
	return t.Run(ctx, journal.Job{
		Step: step, Log: s.Log.Warn, Failure: "the pending messages of a restored topic are not back yet; retrying",
	})
}
