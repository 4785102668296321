package pop

import (
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

// Keep implements brokerapi.Popper.
func (s *Service) Keep(call brokerapi.Call, req *brokerapi.KeepRequest, done brokerapi.Completion[int64]) error {
	m, err := s.accepting()
	if err != nil {
		return err
	}
	if err := s.CheckLease("", req.InvisibleMs); err != nil {
		return err
	}
	r := &request{master: m, basis: m.Store.Dispatched()}
	r.Call = call
	topic, group, err := m.checkAccess(&call, brokerapi.GroupQueue{Group: req.Group, Topic: req.Topic, QueueID: -1})
	if err != nil {
		return err
	}
	r.GroupQueue = brokerapi.GroupQueue{Group: group.GroupName, Topic: topic.TopicName, QueueID: -1}
	r.listTopics()
	if schema.Broadcasts(group.Attributes) {
		r.Member = strings.Clone(req.Client)
		r.JoinedMs = req.JoinedMs
		if err := r.admitMember(topic, group); err != nil {
			return err
		}
	}
	r.listSources(topic, group)
	ask := lease.Keeping{Holder: receipt.Holder(req.Client), OldestPopTime: m.Clock.NowMs() - req.KeepForMs}
	m.mu.Lock()
	ask.Now = m.now()
	ask.Deadline = ask.Now + req.InvisibleMs
	r.member.keep(ask)
	for _, src := range r.sources {
		for _, op := range m.planner.Keep(src.key, ask) {
			m.proposeLocked(op)
			for offset := range op.Offsets.All() {
				m.noteRenewalLocked(lease.Lease{Key: op.Key, Offset: offset, PopTime: op.PopTime}, op.Deadline)
			}
		}
	}
	m.batcher.AwaitAndUnlock(journal.WaiterFunc(func(err error) { done.Done(&r.Result.JoinedMs, err) }))
	return nil
}
