package retire

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/commitlog"
)

// Receive stores those messages of another group's shipment that this group does not have yet, and
// answers once they are confirmed. disowned is the request's shipment.LastField, or "".
func (s *Service) Receive(data []byte, disowned string) (r shipment.Receipt, _ error) {
	sent, err := shipment.Parse(data)
	if err != nil {
		return r, code.New(code.InvalidParameter, "%v", err)
	}
	t := s.Journal.Accepting()
	err = s.decide(t, func() (err error) {
		if len(sent.Messages) == 0 || sent.Messages[0].QueueID < rocketmq.MaxStaticQueues {
			r.Below, err = s.takeRetired(t, sent)
		} else if r = s.recognize(sent, disowned); r.Below == 0 {
			r.Below, err = s.takeDue(t, sent)
		}
		return err
	})
	if err != nil {
		return shipment.Receipt{}, err
	}
	return r, s.Replication.CheckAck()
}

// takeRetired takes the timers and dead letters of a retiring group.
func (s *Service) takeRetired(t *journal.Term, sent shipment.Shipment) (below int64, _ error) {
	if err := s.admit(); err != nil {
		return 0, err
	}
	if !s.AdmitsTimers() {
		return 0, code.New(code.ServiceNotAvailable, "pending timer messages take a third of the disk of a replica")
	}
	below = s.State.takenBelow(sent.Stream)
	for i := range sent.Messages {
		m := &sent.Messages[i]
		if m.Number < below {
			continue
		}
		d, err := draftTaken(m, s.Journal.StoreHost(), sent.Stream)
		if err != nil {
			return 0, code.New(code.InvalidParameter, "message %d: %v", m.Number, err)
		}
		topic, _ := destination(&m.Record)
		if err := s.store(t, topic, &d); err != nil {
			return 0, err
		}
		below = m.Number + 1
	}
	return below, nil
}

// recognize returns the answer to a repeated shipment of a static topic, or the zero value. It precedes
// the admission, because after NO_PERMISSION the sender picks another receiver, which would duplicate
// the messages that are stored here.
//
// The numbers are used again after the topic is deleted or the sender is restored, so the messages are
// known by their origin. A shipment that precedes the last message has been overtaken, or comes from a
// restored log whose clock is behind. Only its sender can tell which.
func (s *Service) recognize(sent shipment.Shipment, disowned string) shipment.Receipt {
	last := s.State.lastDue(sent.Stream)
	nowMs := s.Clock.NowMs()
	for i := range slices.Backward(sent.Messages) {
		switch m := &sent.Messages[i]; {
		case originOf(&m.Record) == last:
			return shipment.Receipt{Below: m.Number + 1}
		case last.covers(originOf(&m.Record), nowMs) && last.String() != disowned:
			return shipment.Receipt{Below: m.Number + 1, Last: last.String()}
		}
	}
	return shipment.Receipt{}
}

// takeDue takes messages that became due after their queue of a static topic had left the sender.
func (s *Service) takeDue(t *journal.Term, sent shipment.Shipment) (below int64, _ error) {
	if err := s.admit(); err != nil {
		return 0, err
	}
	for i := range sent.Messages {
		m := &sent.Messages[i]
		topic := string(m.Record.Topic())
		if !s.Static.HasOutbox(topic, m.QueueID) {
			return 0, code.New(code.NoPermission, "there is no static topic %q with that queue", topic)
		}
		d := rocketmq.Handover.Draft(&m.Record, s.Journal.StoreHost(), nil)
		d.Topic = topic
		d.QueueID = m.QueueID // The journal changes it on the owner of the logical queue.
		from := originOf(&m.Record)
		kept := len(d.Properties)
		d.Properties = message.AppendProp(d.Properties, rocketmq.PropHandover,
			duePrefix+sent.Stream+":"+strconv.FormatInt(from.TimeMs, 10))
		if rocketmq.Fit(&d, s.Journal.SegmentSize()) != nil { // It is stored too, but a repeat is not recognized.
			d.Properties = d.Properties[:kept]
		}
		rocketmq.MarkHandover.Set(&d, from.Offset)
		if err := s.store(t, topic, &d); err != nil {
			return 0, err
		}
		below = m.Number + 1
	}
	return below, nil
}

// origin is the place of a due message in its sender's log.
type origin struct {
	Offset int64 `json:"offset"`
	TimeMs int64 `json:"timeMs"`
}

func originOf(v *message.View) origin { return origin{v.PhyOffset(), v.StoreTimestamp()} }

func (o origin) String() string { return fmt.Sprintf("%d:%d", o.Offset, o.TimeMs) }

// covers reports whether a message is that at o, or precedes it. Neither field falls within a log, and
// a restored log goes on at a later time, unless a wrong clock has put o into the future.
func (o origin) covers(other origin, nowMs int64) bool {
	precedes := other.Offset < o.Offset && other.TimeMs <= o.TimeMs && o.TimeMs <= nowMs+maxSkewMs
	return other == o || precedes
}

func (s *Service) admit() error {
	if err := s.CheckSend(); err != nil {
		return err
	}
	return s.Replication.CheckSend()
}

// store appends a message that belongs to the given topic.
func (s *Service) store(t *journal.Term, topic string, d *message.Draft) error {
	switch err := meta.ValidateTopic(topic); {
	case err != nil:
		return err
	case rocketmq.TopicIs(topic, rocketmq.NoSends):
		return code.New(code.NoPermission, "Sending message to topic[%s] is forbidden.", topic)
	case rocketmq.IsGroupTopic(topic):
		if _, err := s.Meta.EnsureTopic(topic, 1, true); err != nil {
			return err
		}
	case s.Meta.Topic(topic) == nil:
		return meta.UnknownTopic(topic)
	}
	return s.Journal.ClientError(s.appendDraft(d,
		func(entries []commitlog.Entry) error { return t.Append(entries, nil) }))
}
