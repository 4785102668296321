package pull

import (
	"context"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// A lite pull consumer commits only behind a message that it has received, so its offset stays before all that
// its filter has rejected since. The master logs that range, which the group is not owed. It applies the filter
// itself, because the pulls may have gone to other replicas.

const (
	filteredInterval = 10 * time.Second
	// maxFilteredReads bounds the reads of one queue in one round.
	maxFilteredReads = 256
)

// latePulls has what groups have pulled long before they commit it. Package offset writes it.
var latePulls = note.Table[note.Range]{Subject: note.Pulled}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	return t.Run(ctx, journal.Job{
		Step: func(ctx context.Context) (time.Duration, error) { return filteredInterval, s.noteFiltered(ctx, t) },
		Log:  s.Offsets.Log.Warn, Failure: "messages that a filter has rejected still count as unread; retrying",
	})
}

func (s *Service) noteFiltered(ctx context.Context, t *journal.Term) error {
	changes := map[*body.TopicConfig][]state.Change{}
	for k := range latePulls.Keys(s.Tables) {
		topic := s.Meta.Topic(k.Topic)
		sub := s.Sessions.OnlyFilter(k.Group, k.Topic)
		if topic == nil || sub == nil || sub.Err != nil || ctx.Err() != nil {
			continue
		}
		owed := s.Offsets.FirstUncommitted(k.Group, k.Topic)(k.QueueID)
		begin, end := s.Tables.Filtered(k.Group, k.Topic, k.QueueID)
		if end != owed {
			begin = owed
		}
		if end = s.firstWanted(k, owed, sub.Filter(k.Topic, s.Config())); end > owed {
			changes[topic] = append(changes[topic], state.FilteredPut(k.Group, k.Topic, k.QueueID, begin, end))
		}
	}
	if len(changes) == 0 {
		return nil
	}
	_, err := s.Meta.CommitWhileCurrent(t, changes)
	return err
}

// firstWanted returns the next offset whose message a filter takes, is not pulled yet, or cannot be read.
func (s *Service) firstWanted(k offset.Key, from int64, filter store.Filter) int64 {
	pulled, _ := latePulls.Get(s.Tables, k)
	q := s.Queues.Get(k.Topic, k.QueueID)
	var plan store.Plan
	for reads := 0; from < pulled.High && reads < maxFilteredReads; reads++ {
		err := s.Store.Read(&plan, q, from, store.Limits{Count: 1, ScanUnits: maxScanUnits}, filter, false)
		if err == nil && plan.Status == store.Found {
			plan.Sift(func(v *message.View) (keep bool, stopAt int64) {
				from = v.QueueOffset()
				return true, -1
			})
		}
		if err != nil || plan.Status != store.NoMatchedMessage || from < plan.Min {
			break
		}
		from = plan.Next
	}
	return min(from, pulled.High)
}
