package static

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	// expiryInterval is the pause between searches for items without messages.
	expiryInterval = 30 * time.Minute
	// maxExpiryTime bounds one such search in a topic.
	maxExpiryTime = time.Minute
)

// fence ends the physical queues that a mapping closes, from before its record is appended until it
// is applied. No message follows that record in those queues, so whoever has applied it knows their
// ends. A fence lasts no longer than its term: the next master has either applied the record, or
// will never see it.
type fence struct {
	term *journal.Term
	next *Mapping
	// diverts is set once no send can be on its way to a closed queue.
	diverts bool
}

// barrier waits for those who hold mu. It gives up after a while, because a send whose topic has just
// been deleted can wait for the lock on topics that the caller holds.
func barrier(mu *sync.RWMutex) error {
	passed := make(chan struct{})
	go func() {
		mu.Lock()
		defer mu.Unlock()
		close(passed)
	}()
	select {
	case <-passed:
		return nil
	case <-time.After(taskTimeout):
		return code.New(code.SystemBusy,
			"the mapping cannot change now: a send to a static topic has not ended in %v", taskTimeout)
	}
}

// raise sets a fence, and waits for the appends that have not seen it.
func (s *Service) raise(v *view, term *journal.Term, next *Mapping) error {
	v.fence.Store(&fence{term: term, next: next})
	if err := barrier(&s.sending); err != nil {
		return err
	}
	v.fence.Store(&fence{term: term, next: next, diverts: true})
	return barrier(&s.appending)
}

// closing returns the fence that ends the last item of a queue that this group owns, or nil.
func (s *Service) closing(v *view, id int32) *fence {
	f := v.fence.Load()
	if f == nil || f.term != s.deps.Journal.Active() {
		return nil
	}
	if next := Items(f.next.HostedQueues[id]); len(next) > 0 && samePlace(next.last(), last(v.HostedQueues[id])) {
		return nil
	}
	return f
}

// Update creates or changes a static topic. It blocks until the change is applied.
func (s *Service) Update(topic body.TopicConfig, update *Mapping, force bool) error {
	if v := s.view(topic.TopicName); v != nil {
		ctx, cancel := context.WithTimeout(s.ctx, taskTimeout)
		defer cancel()
		if err := s.inheritDropped(ctx, v, update); err != nil {
			return code.New(code.SystemBusy,
				"cannot fetch the consumer groups of a mapping item that the update removes: %v", err)
		}
	}
	err := s.commit(&topic, func(old *Mapping) (*Mapping, error) { return merge(old, update, force) })
	if v := s.view(topic.TopicName); v != nil && err == nil {
		ctx, cancel := context.WithTimeout(s.ctx, lockTimeout)
		defer cancel()
		_ = s.handOnLocks(ctx, v) // RunMaster repeats it.
	}
	return err
}

// commit stores a topic with the mapping that decide returns.
func (s *Service) commit(topic *body.TopicConfig, decide func(old *Mapping) (*Mapping, error)) error {
	return s.deps.Meta.UpdateStaticTopic(*topic, func(term *journal.Term, t *body.TopicConfig, put state.Change) error {
		var old *Mapping
		v := s.view(t.TopicName)
		if v != nil {
			old = v.Mapping
			if f := v.fence.Load(); f != nil && f.term == term {
				return code.New(code.SystemBusy, "the previous mapping of %s is not confirmed yet", t.TopicName)
			}
		}
		m, err := decide(old)
		if err == nil {
			err = validate(m, t, s.self)
		}
		if err != nil {
			return code.New(code.SystemError, "%v", err)
		}
		if v != nil {
			err = s.raise(v, term, m)
		}
		if err == nil {
			err = term.Propose(nil, put, state.QueueMappingPut(m))
		}
		if err != nil {
			if v != nil {
				v.fence.Store(nil)
			}
			return err
		}
		// The mapping is in the log, so the fence stays even if its confirmation is late.
		if err := term.Commit(put); err != nil {
			return code.New(code.ServiceNotAvailable, "whether the mapping is stored is unknown: %v", err)
		}
		s.wakePulls(s.view(t.TopicName))
		return nil
	})
}

// Concerns implements journal.Redirector.
func (s *Service) Concerns(d *message.Draft) bool { return s.deps.Meta.QueueMapping(d.Topic) != nil }

// Append implements journal.Redirector. A message goes to the last item of its logical queue if this
// group owns that, and otherwise to the queue's outbox.
func (s *Service) Append(entries []commitlog.Entry, write func() error) error {
	s.appending.RLock()
	defer s.appending.RUnlock()
	for i := range entries {
		e := &entries[i]
		v := s.view(e.Draft.Topic)
		if v == nil || e.Next == nil {
			continue
		}
		id := v.logical(e.Draft.QueueID)
		target := firstOutbox + id
		// An undecided item may lose to that of another remapping. Send has ruled that out for its own.
		items := s.owned(v, id)
		mayLose := items != nil && isDue(e.Draft) && s.destination(v, id) == predecessor
		if items != nil && !mayLose {
			if f := s.closing(v, id); f == nil || !f.diverts {
				target = items.last().QueueID
			}
		}
		if target == e.Draft.QueueID {
			continue
		}
		e.Draft.QueueID = target
		diverted, err := s.deps.Journal.Entry(e.Draft)
		if err != nil {
			return err
		}
		e.Next = diverted.Next
	}
	return write()
}

// isDue reports whether a message was held back, and is now delivered.
func isDue(d *message.Draft) bool {
	switch rocketmq.MarkOfDraft(d).Kind {
	case rocketmq.MarkDelay, rocketmq.MarkTimer, rocketmq.MarkHandover:
		return true
	default:
		return d.SysFlag&message.FlagTransactionMask == message.FlagCommit
	}
}

// wakePulls ends the waits on physical queues that get no more messages. v may be nil.
func (s *Service) wakePulls(v *view) {
	if v == nil {
		return
	}
	for queueID, id := range v.logicalOf {
		if items := s.owned(v, id); items == nil || items.last().QueueID != queueID {
			s.deps.Polls.WakeQueue(s.deps.Queues.Get(v.Topic, queueID))
		}
	}
}

// dropExpired removes the leading items that hold no message any more from the queues of this group.
// A failure is left to the next search. Java: TopicQueueMappingCleanService.
func (s *Service) dropExpired(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, maxExpiryTime)
	defer cancel()
	v := s.view(topic)
	config := s.deps.Meta.Topic(topic)
	if v == nil || config == nil {
		return nil
	}
	update := *v.Mapping
	update.HostedQueues = map[int32][]Item{}
	for id := range v.HostedQueues {
		items := s.owned(v, id)
		if items == nil || s.recentlyMoved(v, id) {
			continue
		}
		// This group's own item says where the timers of its physical queue belong.
		stays := func(item Item) bool {
			if item.BrokerName == s.self {
				return true
			}
			empty, err := s.isEmpty(ctx, v, item)
			return !empty || err != nil
		}
		if n := slices.IndexFunc(items, stays); n > 0 {
			update.HostedQueues[id] = items[n:]
		}
	}
	if len(update.HostedQueues) == 0 {
		return nil
	}
	err := s.inheritDropped(ctx, v, &update)
	if err == nil {
		unchanged := *config
		unchanged.Attributes = nil
		err = s.commit(&unchanged, func(old *Mapping) (*Mapping, error) {
			if old != v.Mapping || s.deps.Meta.Topic(topic) != config {
				return nil, errors.New("the topic has changed meanwhile, so its queue mapping is left as it is")
			}
			return merge(old, &update, true)
		})
	}
	if err != nil {
		s.deps.Log.Info("cannot remove the expired mapping items of a static topic now; will retry",
			zap.String("topic", topic), zap.Error(err))
		return nil
	}
	s.deps.Removals.Record("queues", removal.Expiry, "a static topic forgets former queues that have no message left",
		zap.String("topic", topic), zap.Int("logicalQueues", len(update.HostedQueues)))
	return nil
}
