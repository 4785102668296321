package static

import (
	"context"
	"slices"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// A queue can move between two attempts at a send. So the owner of a moved queue lets the group of the item
// before look for the first attempt. That item is closed, and what it lacks now it will never get.

// mustAskFormer reports whether a send has to wait for askFormer before it is stored here.
func (s *Service) mustAskFormer(o *Origin, v *view, id int32) bool {
	return o.Repeated && o.Hop != hopAsked && len(s.owned(v, id)) > 1 && s.destination(v, id) == here
}

// askFormer returns the answer to a repeated send if the former owner of its queue has stored it, and otherwise
// nil. Sends do not depend on that group, so it gets one attempt.
func (s *Service) askFormer(ctx context.Context, v *view, id int32, req cluster.Request) *Answer {
	items := s.owned(v, id)
	if len(items) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, windowTimeout)
	defer cancel()
	answer, err := s.tryGroup(ctx, 1, v, items[len(items)-2].BrokerName, hopFormer, req)
	if err != nil {
		return nil
	}
	switch answer.Code {
	case code.Success, code.FlushDiskTimeout, code.FlushSlaveTimeout:
		return answer
	}
	return nil
}

// findInFormerItem is Send for the request of askFormer. The caller holds s.sending for reading.
func (s *Service) findInFormerItem(v *view, id int32, h *header.SendMessageRequest) (Shift, *Task) {
	items := v.HostedQueues[id]
	for _, item := range slices.Backward(items[:max(len(items)-1, 0)]) {
		if item.BrokerName == s.self {
			h.QueueID = item.QueueID
			isHeld := !h.Batch.Or(false) && s.deps.IsDiverted(message.Props(h.Properties))
			return Shift{active: true, onlyFinds: true, keepOffset: isHeld, queueID: id, item: item}, nil
		}
	}
	s.sending.RUnlock()
	return Shift{}, &Task{run: func(context.Context) (*Answer, error) { return nil, s.errNotOwner(v.Topic, id) }}
}

// OnlyFinds reports whether a send must store nothing. See brokerapi.SendRequest.OnlyFind.
func (s *Shift) OnlyFinds() bool { return s.onlyFinds }
