package static

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// firstOutbox plus a logical queue id is the id of that queue's outbox. An outbox is a queue of the
// topic that no consumer reads. It takes the timers, delayed messages and transactions that become due
// after their physical queue has ended.
const firstOutbox = rocketmq.MaxStaticQueues

// backlogs returns, by queue id, the number of messages in each outbox of a topic that is not empty.
func (s *Service) backlogs(topic string) map[int32]int64 {
	counts := map[int32]int64{}
	if queues := s.deps.Queues.Topic(topic); queues != nil {
		for _, q := range queues.Queues() {
			if s.HasOutbox(topic, q.ID) && s.carried(q) < q.Max() {
				counts[q.ID] = q.Max() - s.carried(q)
			}
		}
	}
	return counts
}

// InTransit reports whether messages of a topic wait in an outbox.
func (s *Service) InTransit(topic string) bool {
	return s.deps.Meta.QueueMapping(topic) != nil && len(s.backlogs(topic)) > 0
}

// Waiting implements kind.Service.Waiting.
func (s *Service) Waiting() (list []waiting.Queue) {
	for _, m := range s.deps.Tables.QueueMappings() {
		for _, id := range slices.Sorted(maps.Keys(s.backlogs(m.Topic))) {
			if q := s.deps.Queues.Get(m.Topic, id); q != nil {
				list = waiting.From(list, q, s.carried(q))
			}
		}
	}
	return list
}

// HasOutbox reports whether a queue id is that of an outbox of a static topic.
func (s *Service) HasOutbox(topic string, queueID int32) bool {
	m := s.deps.Meta.QueueMapping(topic)
	return m != nil && queueID >= firstOutbox && queueID-firstOutbox < m.TotalQueues
}

// Owes implements kind.Service.Owes.
func (s *Service) Owes(c kind.Census) error {
	for _, m := range s.deps.Tables.QueueMappings() {
		for _, n := range s.backlogs(m.Topic) {
			c.Add(adminext.Debt{Kind: adminext.DebtInTransit, Topic: m.Topic}, n)
		}
	}
	return nil
}

// Progress implements kind.Service.Progress. What waits in an outbox is lag of every consumer group.
func (s *Service) Progress(_, topic string, rows []kind.Position) []kind.Position {
	if s.deps.Meta.QueueMapping(topic) == nil {
		return rows
	}
	for i := range rows {
		p := &rows[i]
		if p.Queue != nil && s.HasOutbox(topic, p.QueueID) {
			p.InTransit = true
			p.Committed = s.carried(p.Queue)
			p.Unlisted = p.Committed >= p.End
		} else { // No consumer returns to an expired item.
			p.Committed = max(p.Committed, p.Min)
		}
	}
	return rows
}

// Place returns the queue of another group in which a message for a queue of this one belongs, and
// reports whether that group owns it now. Any group may take a message of a topic that is not static.
func (s *Service) Place(topic string, queueID int32, group string) (int32, bool) {
	v := s.view(topic)
	if v == nil {
		return queueID, true
	}
	items := Items(v.HostedQueues[v.logical(queueID)])
	for i, item := range slices.Backward(items) {
		if item.BrokerName == group {
			return item.QueueID, i == len(items)-1
		}
	}
	return queueID, len(items) == 0
}

// logical returns the logical queue of a physical one or of an outbox. If the item has been dropped,
// any will do.
func (v *view) logical(queueID int32) int32 {
	if queueID >= firstOutbox {
		return queueID - firstOutbox
	}
	if id, known := v.logicalOf[queueID]; known {
		return id
	}
	return queueID % max(v.TotalQueues, 1)
}

func (s *Service) carried(q *queue.Queue) int64 {
	offset, _ := s.deps.Tables.Carried(q.Topic, q.ID)
	return offset
}

// progress is the stored state of an outbox.
type progress struct {
	// offset is that of the first message which is still owed.
	//
	// Invariant: offset never falls, and rises only while receiver != "".
	offset int64
	// receiver is the group that may have stored the messages from offset on, or "".
	//
	// Invariant: a receiver is cleared before the next one is named.
	receiver string
}

// checkNext asserts that next may follow p.
func (p progress) checkNext(next progress) {
	invariant.Check(next.offset >= p.offset, "an outbox goes back from %+v to %+v", p, next)
	if p.receiver == "" {
		invariant.Check(next.offset == p.offset, "an outbox without a receiver goes from %+v to %+v", p, next)
	} else {
		invariant.Check(next.receiver == "", "an outbox replaces its receiver from %+v to %+v", p, next)
	}
}

// carry sends the messages of an outbox to their logical queue, in order and exactly once. The
// receiver recognizes a repeated shipment, so its name is stored first and kept until it answers.
func (s *Service) carry(ctx context.Context, term *journal.Term, topic string, queueID int32) error {
	// An earlier attempt may have left a change unconfirmed.
	err := term.Confirm()
	for err == nil && ctx.Err() == nil {
		config := s.deps.Meta.Topic(topic)
		q := s.deps.Queues.Get(topic, queueID)
		v := s.view(topic)
		if config == nil || q == nil || v == nil || s.carried(q) >= q.Max() {
			break
		}
		offset, receiver := s.deps.Tables.Carried(topic, queueID)
		stored := progress{offset, receiver}
		var failure error
		if receiver == "" {
			if receiver, err = s.receiver(ctx, v, queueID-firstOutbox); err != nil {
				return err
			}
		} else {
			offset, failure = s.ship(ctx, term, q, offset, receiver)
			if err := s.mustRetry(ctx, v, queueID-firstOutbox, receiver, failure); err != nil {
				return err
			}
			receiver = ""
		}
		if invariant.Enabled {
			stored.checkNext(progress{offset, receiver})
		}
		// After a deletion the offset would skip messages of the next topic with this name.
		_, err = s.deps.Meta.CommitWhileCurrent(term, map[*body.TopicConfig][]state.Change{
			config: {state.CarriedPut(topic, queueID, offset, receiver)},
		})
		err = cmp.Or(err, failure)
	}
	return err
}

// mustRetry returns an error if a shipment has failed, and only its receiver may get it again.
// Another group may once that one has refused all of it, or has left for good. A group that is only
// down may have stored it.
func (s *Service) mustRetry(ctx context.Context, v *view, id int32, receiver string, failure error) error {
	if hasCode(failure, code.NoPermission) {
		return nil
	}
	if !errors.Is(failure, errNoRoute) {
		return failure
	}
	if _, err := s.receiver(ctx, v, id); err != nil { // The queue has not moved, or nobody could take it.
		return failure
	}
	if s.isRetired(ctx, receiver) || s.runsWithout(ctx, receiver, v.Topic) {
		return nil
	}
	return fmt.Errorf("%s is down, and may have stored them already; start it, or if it is gone for good, run %v",
		receiver, cmdline.Build("mqadmin deleteKvConfig -s %s -k %s", routeext.DepartedNamespace, receiver))
}

// isRetired reports whether a name server says that a group was retired, or given up by an
// operator.
func (s *Service) isRetired(ctx context.Context, group string) bool {
	h := &header.GetKVConfigRequest{Namespace: routeext.RetiredNamespace, Key: group}
	question := cluster.Request{Code: code.GetKVConfig, Header: h}
	return slices.ContainsFunc(s.deps.NameServers(), func(addr string) bool {
		return cluster.Via(s.deps.Client, routeTimeout).Do(ctx, addr, question) == nil
	})
}

// runsWithout reports whether the master of a group says that it lacks a topic.
func (s *Service) runsWithout(ctx context.Context, group, topic string) bool {
	client := cluster.Via(s.deps.Client, routeTimeout, s.deps.NameServers()...)
	members, _ := client.Members(ctx, s.deps.Config().BrokerClusterName, group) // Without them, it counts as down.
	if members[0] == "" {
		return false
	}
	question := cluster.Request{Code: code.GetTopicConfig, Header: &header.GetTopicConfigRequest{Topic: topic}}
	return cluster.Code(client.Do(ctx, members[0], question)) == code.TopicNotExist
}

// receiver returns the group that probably owns a logical queue. Any other passes the messages on.
func (s *Service) receiver(ctx context.Context, v *view, id int32) (string, error) {
	if s.destination(v, id) == here {
		return s.self, nil
	}
	route, err := s.route(ctx, v.Topic, minRouteAge)
	if err != nil {
		return "", err
	}
	if owner := cluster.StaticOwner(route, id); owner != "" && owner != s.self {
		return owner, nil
	}
	return "", fmt.Errorf("the static topic's route names no other broker group that owns logical queue %d", id)
}

// ship sends the next messages of an outbox. It returns the offset below which none is owed any more.
func (s *Service) ship(
	ctx context.Context, term *journal.Term, q *queue.Queue, offset int64, receiver string,
) (int64, error) {
	low, err := s.deps.Kept.First(q, offset)
	if err != nil {
		return offset, err
	}
	if offset < low {
		s.deps.Removals.Record("waiting messages", removal.Space,
			"due messages of a static topic are lost: they expired before they reached their queue's new broker group",
			zap.String("topic", q.Topic), zap.Int32("queue", q.ID-firstOutbox), zap.Int64("messages", low-offset))
		offset = low
	}
	hash := sha256.Sum256(fmt.Appendf(nil, "%q %q %d", s.self, q.Topic, q.ID))
	stream := hex.EncodeToString(hash[:shipment.StreamSize/2])
	data, end, err := shipment.Pack(stream, offset, q.Max(), func(m *shipment.Message) error {
		m.QueueID = q.ID
		_, err := s.deps.Kept.ReadAt(q, m.Number, nil, &m.Record)
		return err
	})
	if err != nil {
		return offset, err
	} else if len(data) == shipment.StreamSize {
		return end, nil
	}
	reply, err := s.handOver(ctx, term, q.Topic, receiver, data)
	if err != nil {
		return offset, fmt.Errorf("%s: %w", receiver, err)
	}
	below, err := strconv.ParseInt(string(reply.Body), 10, 64)
	if err != nil || below <= offset || below > end {
		return offset, fmt.Errorf("broker group %s gave the invalid answer %.20q to a static topic's messages from "+
			"offset %d to %d", receiver, reply.Body, offset, end)
	}
	return below, nil
}

// handOver sends a shipment, and returns the reply that accepts it.
//
// A receiver takes it for a repetition if it has a later message of the outbox. A master that still
// owes the shipment has sent no such message. Its log was restored, and it says so in a second request.
func (s *Service) handOver(
	ctx context.Context, term *journal.Term, topic, receiver string, data []byte,
) (*remoting.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	for req := (cluster.Request{Code: code.TakeHandover, Body: data}); ; {
		reply, err := s.try(ctx, 1, topic, receiver, req)
		if err != nil {
			return nil, err
		}
		last, precedes := reply.Ext(shipment.LastField)
		if !precedes {
			return reply, reply.Err()
		} else if req.Header != nil {
			return nil, errors.New(
				"the receiving broker group has already stored a later message from this queue of the static topic")
		}
		if err := term.Confirm(); err != nil { // A successor may have sent the later message.
			return nil, err
		}
		req.Header = rocketmq.WithFields(nil, shipment.LastField, last)
	}
}
