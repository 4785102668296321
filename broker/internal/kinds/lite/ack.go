package lite

import (
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting/code"
)

// resolve returns the operation on the delivery that an ack names in a lite topic of ack.Topic. Its
// item is missing if that delivery is no longer open. The strings are borrowed.
func (m *master) resolve(kind lmq.OpKind, ack *brokerapi.Ack, name string) (lmq.Op, error) {
	op := lmq.Op{Kind: kind, GroupKey: lmq.GroupKey{Group: ack.Group, Parent: ack.Topic}}
	if m.Meta.Topic(ack.Topic) == nil {
		return op, delivery.UnknownTopic(ack.Topic)
	}
	item := lmq.Item{Name: name, Offset: ack.Offset, PopTime: ack.PopTimeMs}
	status, end := m.Table.Delivery(op.GroupKey, &item)
	handleExpired := status == lmq.Gone && m.Clock.NowMs()-ack.PopTimeMs > ack.HandleMs
	late := status == lmq.Overdue || handleExpired
	switch {
	case ack.Offset < 0 || ack.Offset > end:
		return op, code.New(code.NoMessage, "offset is illegal, key:%s@%.255s, commit:%d, max:%d",
			ack.Topic, name, ack.Offset, end)
	case late && m.Config().PopRefuseLateAck:
		return op, code.New(code.NoMessage, "%s: the lease of offset %d in the lite topic %.255s has ended; "+
			"the message may be delivered again", receipt.Expired, ack.Offset, name)
	case status != lmq.Gone:
		op.Items = []lmq.Item{item}
	}
	return op, nil
}

// settle proposes an operation of resolve. Without an item only the confirmation is awaited.
func (m *master) settle(op lmq.Op, done journal.WaiterFunc) {
	if len(op.Items) == 0 {
		m.propose(done)
	} else {
		m.propose(done, op)
	}
}

// Ack acknowledges a message of a lite topic, and completes when that is confirmed. An ack for a
// delivery that is no longer open succeeds too, and only keeps its message from becoming a dead letter.
func (s *Service) Ack(ack *brokerapi.Ack, name string, done brokerapi.Completion[brokerapi.AckResult]) error {
	m, err := s.accepting()
	if err != nil {
		return err
	}
	op, err := m.resolve(lmq.Ack, ack, name)
	if err == nil {
		item := lmq.Item{Name: name, Offset: ack.Offset, PopTime: ack.PopTimeMs}
		if m.Table.IsFirstAck(op.GroupKey, &item) {
			op.Items = append(op.Items[:0], item)
			m.Stats.AckedLite(ack.Group, ack.Topic)
		}
		m.settle(op, func(err error) {
			m.polls.Active.Send() // After a late ack, the rest of the lease blocks until the next tick.
			done.Done(&acknowledged, err)
		})
	}
	return err
}

// acknowledged is the result of every ack.
var acknowledged = brokerapi.AckResult{Outcomes: make([]brokerapi.AckOutcome, 1)}

// ChangeInvisible moves the end of the lease of a message in a lite topic.
func (s *Service) ChangeInvisible(
	req *brokerapi.ChangeInvisibleRequest, name string, done brokerapi.Completion[brokerapi.ChangeInvisibleResult],
) error {
	m, err := s.accepting()
	if err != nil {
		return err
	}
	if err := s.CheckLease("", req.InvisibleMs); err != nil {
		return err
	}
	kind := lmq.Extend
	if req.Suspend && !req.Marks() {
		kind = lmq.Suspend
	} else if req.Marks() && s.Store.Level() >= format.Level8 {
		kind = lmq.Mark
	}
	op, err := m.resolve(kind, &req.Ack, name)
	if err != nil {
		return err
	}
	op.InvisibleMs = max(req.InvisibleMs, 0)
	key := lmq.GroupKey{Group: strings.Clone(req.Group), Parent: strings.Clone(req.Topic)}
	item := lmq.Item{
		Name: strings.Clone(name), Offset: req.Offset, PopTime: req.PopTimeMs,
	}
	ends := s.Clock.Now().Add(time.Duration(op.InvisibleMs) * time.Millisecond)
	open := len(op.Items) > 0
	result := brokerapi.ChangeInvisibleResult{
		PopTimeMs: req.PopTimeMs, InvisibleMs: s.Clock.NowMs() + op.InvisibleMs - req.PopTimeMs,
	}
	m.settle(op, func(err error) {
		status, _ := s.Table.Delivery(key, &item)
		endedEarly := status == lmq.Gone && s.Clock.Now().Before(ends)
		result.Stale = !open || endedEarly
		m.polls.Active.Send()
		done.Done(&result, err)
	})
	return nil
}

// Binds reports whether a consumer group reads lite topics.
func (s *Service) Binds(group string) bool { return meta.LiteGroupOf(s.Meta.Group(group)).Parent != "" }

// Keep is brokerapi.Popper.Keep for a consumer group of lite topics. It completes with 0, because such a group
// has no broadcast to join.
func (s *Service) Keep(_ brokerapi.Call, req *brokerapi.KeepRequest, done brokerapi.Completion[int64]) error {
	m, err := s.accepting()
	if err != nil {
		return err
	}
	if err := s.CheckLease("", req.InvisibleMs); err != nil {
		return err
	}
	op := lmq.Op{
		Kind: lmq.Keep, GroupKey: lmq.GroupKey{Group: req.Group, Parent: req.Topic},
		InvisibleMs: max(req.InvisibleMs, 0),
	}
	op.Items = s.Table.Kept(op.GroupKey, req.Client, s.Clock.NowMs()-req.KeepForMs)
	m.settle(op, func(err error) {
		m.polls.Active.Send()
		done.Done(new(int64), err)
	})
	return nil
}
