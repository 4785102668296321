package deadletter

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

const expiryInterval = 10 * time.Second

// Expiring returns a position at the oldest open letter of each of a group's queues, unless those are kept.
func (s *Service) Expiring(group string) (list []kind.Position) {
	for _, q := range s.queues(group) {
		low, end := s.bounds(q)
		below := end
		if kept := s.KeptFrom(q.Topic); kept != nil {
			below = kept[q.ID]
		}
		if open := s.unattended(q, low, end, s.Count(group).Handled); len(open) > 0 && open[0].Begin < below {
			p := kind.Position{Queue: q, Owed: open[0].Begin, End: end, StoredMs: s.Store.KnownTimeAt}
			list = append(list, p)
		}
	}
	return list
}

// RunMaster implements journal.MasterService. It tells the account of the open letters that have expired.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	var groups meta.DerivedNames
	ownerOf := func(topic *body.TopicConfig) []string {
		if group, ok := strings.CutPrefix(topic.TopicName, message.DLQPrefix); ok {
			return []string{group}
		}
		return nil
	}
	step := func(context.Context) (_ time.Duration, err error) {
		for _, group := range groups.Update(s.Meta.TopicsVersion(), s.Meta.Topics, ownerOf) {
			if err == nil && ctx.Err() == nil {
				err = s.accountFor(t, group)
			}
		}
		return expiryInterval, err
	}
	return t.Run(ctx, journal.Job{
		Step: step, Log: s.Account.Log.Warn, Failure: "expired dead letters are not recorded as missed yet; retrying",
	})
}

// accountFor leaves out the letters that expired before its first call, because their marks may be gone.
func (s *Service) accountFor(t *journal.Term, group string) error {
	defer s.marking.Take(group)()
	k := account.Key{Group: group, Topic: message.DLQPrefix + group}
	topic := s.Meta.Topic(k.Topic)
	if topic == nil || s.Meta.Group(group) == nil {
		return nil
	}
	old, _ := markNotes.Get(s.Tables, k)
	next := marks{Below: s.Store.Confirmed(), Ranges: s.Marked(group).Handled, Accounted: map[int32]int64{}}
	var missed ranges
	for _, q := range s.queues(group) {
		first, err := s.FirstKept(q)
		if err != nil {
			return nil // Its start is not known yet.
		}
		next.Accounted[q.ID] = first
		if from, known := old.Accounted[q.ID]; known && from < first {
			low, _ := s.bounds(q)
			missed = append(missed, s.unattended(q, from, low, old.Ranges)...)
		}
	}
	if maps.Equal(old.Accounted, next.Accounted) {
		return nil
	}
	err := s.Account.Commit(t, func(e *account.Entry) {
		for _, r := range missed {
			e.Pass(account.Key{Group: group, Topic: k.Topic, QueueID: r.QueueID}, r.Begin, r.End, adminext.Retention)
		}
	})
	if err == nil {
		_, err = s.Meta.CommitWhileCurrent(t, map[*body.TopicConfig][]state.Change{topic: {markNotes.Put(k, next)}})
	}
	return err
}
