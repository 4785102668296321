package static

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// destination says where a send to a logical queue is stored now.
type destination int

const (
	here        destination = iota
	unknown                 // The queue is being given away, and that is not confirmed yet.
	predecessor             // The queue is coming here, but its previous owner may still take sends.
	owner                   // Another group owns the queue.
)

func (s *Service) destination(v *view, id int32) destination {
	items := s.owned(v, id)
	switch {
	case items == nil:
		return owner
	case s.closing(v, id) != nil:
		return unknown
	case items.last().LogicOffset >= 0 || items[len(items)-2].BrokerName == s.self:
		return here
	}
	if _, fenced := v.fenced.Load(id); fenced {
		return here
	}
	return predecessor
}

// Send translates a send. Unless it returns a task, h names a physical queue, and the caller must call
// EndSend when it has appended the message or given up.
func (s *Service) Send(o Origin, h *header.SendMessageRequest, data []byte) (Shift, *Task) {
	s.sending.RLock()
	v := s.view(h.Topic)
	id := h.QueueID
	if v == nil {
		return Shift{}, nil
	}
	if id < 0 {
		id = chooseQueue(h, data, v.TotalQueues)
	}
	if o.Hop == hopFormer {
		return s.findInFormerItem(v, id, h)
	}
	if s.lacksWindow(v, id) || s.mustAskFormer(&o, v, id) {
		s.sending.RUnlock()
		return Shift{}, s.sendTask(o, o.turn(v.Topic, id, false), v.Topic, id, *h, bytes.Clone(data))
	}
	// A message that is held back stays where it arrives, because its producer will send the decision or
	// the recall there. If its queue has moved when it is due, it is carried.
	if items := v.HostedQueues[id]; !h.Batch.Or(false) && s.deps.IsDiverted(message.Props(h.Properties)) {
		for _, item := range slices.Backward(items) {
			if item.BrokerName == s.self {
				h.QueueID = item.QueueID
				return Shift{active: true, keepOffset: true, queueID: id}, nil
			}
		}
	}
	t := o.turn(v.Topic, id, false)
	items := s.owned(v, id)
	storesHere := s.destination(v, id) == here
	if storesHere && len(items) != 1 { // The send must not overtake a task of its connection.
		storesHere = !s.awaited(t)
	}
	if storesHere {
		h.QueueID = items.last().QueueID
		return Shift{active: true, queueID: id, item: items.last()}, nil
	}
	s.sending.RUnlock()
	return Shift{}, s.sendTask(o, t, v.Topic, id, *h, bytes.Clone(data))
}

// chooseQueue spreads the sends that name no queue. All attempts at one send get the same, on any broker.
func chooseQueue(h *header.SendMessageRequest, data []byte, queues int32) int32 {
	sum := crc32.Update(crc32.ChecksumIEEE([]byte(h.Properties)), crc32.IEEETable, data) + uint32(h.BornTimestamp)
	return int32(sum % uint32(max(queues, 1)))
}

// EndSend ends a send that Send has admitted.
func (s *Service) EndSend() { s.sending.RUnlock() }

func (s *Service) sendTask(o Origin, t turn, topic string, id int32, h header.SendMessageRequest, data []byte) *Task {
	keep(&h.ProducerGroup, &h.Properties, &h.NS, &o.User)
	h.Topic = topic
	h.QueueID = id
	h.BName = ""
	return &Task{turn: t, bytes: len(data) + len(h.Properties), run: func(ctx context.Context) (*Answer, error) {
		return s.deliver(ctx, &o, &h, data)
	}}
}

// sentBy is a header that names the producer's user, to whom replies and quotas are bound.
type sentBy struct {
	header.Appender
	user       string
	isRepeated bool
}

// AppendFields implements header.Appender.
func (h sentBy) AppendFields(w *header.Writer) {
	h.Appender.AppendFields(w)
	if h.user != "" {
		w.String(rocketmq.UserField, h.user)
	}
	if h.isRepeated {
		w.Bool(rocketmq.RepeatedField, true)
	}
}

// deliver sends a message to the one group that may store it now.
func (s *Service) deliver(
	ctx context.Context, o *Origin, h *header.SendMessageRequest, data []byte,
) (answer *Answer, err error) {
	h.DefaultTopic = h.Topic // A group that lacks the topic must not create it from a template.
	id := h.QueueID
	passed := o.Hop != ""
	keyed := cmp.Or(o.KeyPrefix, rocketmq.NewKeyPrefix()).Mark(h)
	var doubt remoting.Doubt // Whoever has marked the send has one of its own.
	defer func() { answer, err = verdict(doubt, answer, err) }()
	for a := attempt(0); ; a++ {
		v := s.view(h.Topic)
		if v == nil || id >= v.TotalQueues {
			return nil, s.errNotOwner(h.Topic, id)
		}
		isRepeated := o.Repeated || doubt.MayBeStored()
		req := cluster.Request{Code: code.SendMessage, Header: sentBy{keyed, o.User, isRepeated}, Body: data}
		switch s.destination(v, id) {
		case unknown:
			err = code.New(code.SystemBusy, "queue %d of %s is moving, and that is not confirmed yet", id, h.Topic)
		case owner:
			if passed {
				return nil, s.errNotOwner(h.Topic, id)
			}
			answer, err = s.tryOwner(ctx, a, v, id, req)
		case here:
			s.inheritWindow(v, id)
			if isRepeated {
				if found := s.askFormer(ctx, v, id, req); found != nil {
					return found, nil
				}
			}
			answer, err = s.tryGroup(ctx, a, v, s.self, hopAsked, req)
		case predecessor:
			items := Items(v.HostedQueues[id])
			answer, err = s.tryGroup(ctx, a, v, items[len(items)-2].BrokerName, hopOwner, req)
			if !hasCode(err, code.NotLeaderForQueue) {
				break
			}
			var rival string
			switch rival, err = s.rival(ctx, v, id); {
			case err != nil:
			case rival == "":
				v.fenced.Store(id, true)
				continue
			case passed:
				return nil, s.errNotOwner(h.Topic, id)
			default:
				answer, err = s.tryGroup(ctx, a, v, rival, hopOwner, req)
			}
		}
		if err == nil || !a.repeats(ctx, err) {
			return answer, err
		}
		if unserved, ok := errors.AsType[*unservedError](err); ok {
			doubt.Note(nil, unserved.cause)
		}
	}
}

// verdict applies a doubt to the outcome of the last attempt. A refusal becomes SYSTEM_ERROR, as an
// unservedError does.
func verdict(doubt remoting.Doubt, answer *Answer, err error) (*Answer, error) {
	var rc code.Response
	var remark string
	if err != nil {
		rc, remark = remoting.Verdict(err)
	} else {
		rc = answer.Code
		remark = answer.Remark
	}
	if _, replaced := doubt.Verdict(rc, remark); replaced != remark {
		return nil, code.New(code.SystemError, "%s", replaced)
	}
	return answer, err
}

// rival returns the group to which the predecessor of an undecided item has given the queue instead,
// or "". Two remappings that run at once leave an undecided item on two groups.
func (s *Service) rival(ctx context.Context, v *view, id int32) (string, error) {
	items := Items(v.HostedQueues[id])
	h := &header.GetTopicConfigRequest{Topic: v.Topic, TopicRequest: header.TopicRequest{Lo: header.Some(true)}}
	stored, err := cluster.Body[body.TopicConfigAndQueueMapping](
		s.ask(ctx, v.Topic, items[len(items)-2].BrokerName, cluster.Request{Code: code.GetTopicConfig, Header: h}))
	if err != nil || stored.MappingDetail == nil {
		return "", err
	}
	given := stored.MappingDetail.HostedQueues[id]
	if len(given) == 0 || slices.ContainsFunc(given, func(item Item) bool { return samePlace(item, items.last()) }) {
		return "", nil
	}
	return last(given).BrokerName, nil
}

// tryGroup sends a logical request once to a group, with a value of HopField.
func (s *Service) tryGroup(
	ctx context.Context, a attempt, v *view, group, hop string, req cluster.Request,
) (*Answer, error) {
	req.Header = rocketmq.WithFields(req.Header, HopField, hop)
	reply, err := s.try(ctx, a, v.Topic, group, req)
	switch {
	case err != nil:
		return nil, &unservedError{v.Topic, group, err}
	case code.Response(reply.Code) == code.NotLeaderForQueue:
		return nil, reply.Err()
	}
	return answerOf(reply), nil
}
