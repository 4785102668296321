package static

import (
	"context"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// lockTime is the lifetime of a lock. For that long after a move, an older group may know its holder.
	lockTime = 60 * time.Second
	// lockTimeout bounds the requests to other groups. Java's client waits for one second.
	lockTimeout = 800 * time.Millisecond
)

// move identifies the arrival of a logical queue.
type move struct {
	topic string
	id    int32
	gen   int32
}

// recentlyMoved reports whether a lock that an older group granted on a queue of this one may be valid.
func (s *Service) recentlyMoved(v *view, id int32) bool {
	items := Items(v.HostedQueues[id])
	if len(items) == 1 || items.last().LogicOffset < 0 {
		return len(items) > 1
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	key := move{v.Topic, id, items.last().Gen}
	now := s.deps.Clock.Now()
	if s.moves[key].IsZero() {
		s.moves[key] = now
	}
	return now.Sub(s.moves[key]) < lockTime
}

// lockPlan sorts the queues of a request by who decides about them.
type lockPlan struct {
	own     []body.MessageQueue // This group, after the older ones.
	older   []olderLocks        // In the order of the items, so that two clients cannot block each other.
	foreign []body.MessageQueue // Their owners.
}

type olderLocks struct {
	topic, group string
	queues       []body.MessageQueue
}

func (s *Service) planLocks(req *brokerapi.LockRequest, unlock bool) (p lockPlan) {
	for _, mq := range req.Queues {
		v := s.view(mq.Topic)
		items := s.owned(v, mq.QueueID)
		if v != nil && items == nil {
			p.foreign = append(p.foreign, mq)
			continue
		}
		p.own = append(p.own, mq)
		if v == nil || !s.recentlyMoved(v, mq.QueueID) {
			continue
		}
		l, _ := s.deps.Tables.Lock(req.Group, mq.Topic, mq.QueueID)
		renewal := l.ClientID == req.ClientID && l.ExpiresMs > s.deps.Clock.NowMs() && items.last().LogicOffset >= 0
		if renewal && !unlock {
			continue
		}
		for _, group := range items.olderGroups() {
			i := slices.IndexFunc(p.older, func(o olderLocks) bool { return o.topic == v.Topic && o.group == group })
			if i < 0 {
				i = len(p.older)
				p.older = append(p.older, olderLocks{topic: v.Topic, group: group})
			}
			p.older[i].queues = append(p.older[i].queues, mq)
		}
	}
	return p
}

// Lock returns the task of a request to lock or unlock, or nil if this group decides it alone. The
// request must not alias a buffer. Locks have logical queue ids on every group. s may be nil.
func (s *Service) Lock(o Origin, req *brokerapi.LockRequest) *Task {
	if s == nil || o.Hop == hopLocal ||
		!slices.ContainsFunc(req.Queues, func(mq body.MessageQueue) bool { return s.view(mq.Topic) != nil }) {
		return nil
	}
	unlock := o.Code == code.UnlockBatchMQ
	p := s.planLocks(req, unlock)
	if len(p.older)+len(p.foreign) == 0 {
		return nil
	}
	const queueBytes = 64
	t := o.turn("", 0, true)
	size := queueBytes * len(req.Queues)
	return &Task{turn: t, bytes: size, run: func(ctx context.Context) (*Answer, error) {
		peers, cancel := context.WithTimeout(ctx, lockTimeout)
		defer cancel()
		var foreign []body.MessageQueue
		var asking panics.Group
		asking.Go(func() { foreign = s.lockForeign(peers, &o, req, p.foreign) })
		for _, older := range p.older {
			granted, _ := s.lockAt(peers, o.Code, older.topic, older.group, req, older.queues)
			p.own = slices.DeleteFunc(p.own, func(mq body.MessageQueue) bool {
				return !unlock && slices.Contains(older.queues, mq) && !slices.Contains(granted, mq)
			})
		}
		own := brokerapi.LockRequest{Group: req.Group, ClientID: req.ClientID, Queues: p.own, IsMember: req.IsMember}
		granted, err := s.lockHere(ctx, &o, &own)
		asking.Wait()
		granted = append(granted, foreign...)
		if unlock {
			return &Answer{}, err
		}
		return &Answer{Body: fastjson.Marshal(&body.LockBatchResponseBody{LockOKMQSet: granted})}, err
	}}
}

func lockRequest(rc code.Request, req *brokerapi.LockRequest, queues []body.MessageQueue) cluster.Request {
	list := body.LockBatchRequestBody{ConsumerGroup: req.Group, ClientID: req.ClientID, MqSet: queues}
	return cluster.Request{Code: rc, Header: &header.LockBatchMqRequest{}, Body: fastjson.Marshal(&list)}
}

// lockAt locks or unlocks queues in the table of another group, and returns those that it granted.
func (s *Service) lockAt(
	ctx context.Context, rc code.Request, topic, group string, req *brokerapi.LockRequest, queues []body.MessageQueue,
) ([]body.MessageQueue, error) {
	request := lockRequest(rc, req, queues)
	request.Header = rocketmq.WithFields(request.Header, HopField, hopLocal)
	answer, err := cluster.Body[body.LockBatchResponseBody](s.ask(ctx, topic, group, request))
	if err != nil {
		return nil, err
	}
	return answer.LockOKMQSet, nil
}

// lockForeign passes each queue to its owner, and returns those that were granted.
func (s *Service) lockForeign(
	ctx context.Context, o *Origin, req *brokerapi.LockRequest, queues []body.MessageQueue,
) (granted []body.MessageQueue) {
	if o.Hop != "" {
		return nil
	}
	ok := make([]bool, len(queues))
	cluster.Parallel(queues, func(i int, mq body.MessageQueue) {
		// A group that does not own the queue grants nothing, so the route gets a turn too.
		for a := attempt(0); a < 3 && !ok[i]; a++ {
			v := s.view(mq.Topic)
			if v == nil {
				return
			}
			var result body.LockBatchResponseBody
			answer, err := s.tryOwner(ctx, a, v, mq.QueueID, lockRequest(o.Code, req, queues[i:i+1]))
			ok[i] = err == nil && fastjson.Unmarshal(answer.Body, &result) == nil && len(result.LockOKMQSet) > 0
		}
	})
	for i, mq := range queues {
		if ok[i] {
			granted = append(granted, mq)
		}
	}
	return granted
}

func (s *Service) lockHere(ctx context.Context, o *Origin, req *brokerapi.LockRequest) ([]body.MessageQueue, error) {
	var err error
	outcome := make(chan []body.MessageQueue, 1)
	if o.Code == code.UnlockBatchMQ {
		err = s.deps.Locker.Unlock(o.Call, req, brokerapi.CompletionFunc[struct{}](
			func(*struct{}, error) { outcome <- nil }))
	} else {
		err = s.deps.Locker.Lock(o.Call, req, brokerapi.CompletionFunc[brokerapi.LockResult](
			func(result *brokerapi.LockResult, err error) {
				if err != nil {
					result = &brokerapi.LockResult{}
				}
				outcome <- slices.Clone(result.Granted)
			}))
	}
	if err != nil {
		return nil, err
	}
	select {
	case granted := <-outcome:
		return granted, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// handOnLocks takes the locks that clients hold on queues that have left this group at their new
// owners too. The holders can then renew them even if this group stops.
func (s *Service) handOnLocks(ctx context.Context, v *view) error {
	topic := v.Topic
	for _, l := range s.deps.Tables.Locks() {
		items := v.HostedQueues[l.QueueID]
		if l.Topic != topic || len(items) == 0 || s.owned(v, l.QueueID) != nil || l.ExpiresMs <= s.deps.Clock.NowMs() {
			continue
		}
		if now, _ := s.deps.Tables.Lock(l.Group, topic, l.QueueID); now.ClientID != l.ClientID {
			continue // It was released meanwhile.
		}
		_, err := s.lockAt(ctx, code.LockBatchMQ, topic, last(items).BrokerName,
			&brokerapi.LockRequest{Group: l.Group, ClientID: l.ClientID},
			[]body.MessageQueue{{Topic: topic, BrokerName: cluster.StaticBrokerName(v.Scope), QueueID: l.QueueID}})
		if err != nil {
			return err
		}
	}
	return nil
}
