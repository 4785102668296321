package delay

import (
	"errors"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

var errStays = errors.New("the delayed message is due too soon, or no other broker group takes it")

// HandOver implements kind.Service.HandOver. A level has a single cursor, so a message that stays holds up
// those behind it until it is due.
func (s *Service) HandOver(t *journal.Term, divert journal.Divert) (more bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t != s.term {
		return false, brokerapi.ErrNotMaster
	}
	s.sampleClocks()
	for _, q := range s.levels() {
		_, levelErr := s.deliver(t, q, divert)
		more = more || s.batch.Full()
		err = errors.Join(err, levelErr)
	}
	return more, err
}

// early returns what batch.Add must do with a message that is due after a time.
func (s *Service) early(left time.Duration, divert journal.Divert) func(*message.Draft) error {
	if left == 0 {
		return nil
	}
	return func(d *message.Draft) error {
		// The clock is rounded down, so the time counts from the next millisecond.
		if leftMs := left.Milliseconds() + 2; leftMs >= journal.HandoverLeadMs && divert(d, s.Clock.NowMs()+leftMs) {
			return nil
		}
		return errStays
	}
}

// Owes implements kind.Service.Owes.
func (s *Service) Owes(c kind.Census) error {
	for _, q := range s.levels() {
		delivered, _ := s.Tables.DelayOffset(levelOf(q.ID))
		first, err := s.Kept.First(q, delivered)
		if err != nil {
			return err
		}
		c.Add(adminext.Debt{Kind: adminext.DebtDelayed}, q.Max()-first)
	}
	return nil
}

func (s *Service) levels() []*queue.Queue {
	if topic := s.Queues.Topic(store.ScheduleTopic); topic != nil {
		return topic.Queues()
	}
	return nil
}
