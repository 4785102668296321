package rpc

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/cold"
)

// OffsetHandlers serves the offsets of consumer groups and of queues.
type OffsetHandlers struct {
	*Adapter
	Offsets brokerapi.Offsets
	// AddServed takes the readings of a follower.
	AddServed func([]offset.Served)
	// MinOffset may block. It fails while the start of the queue is being restored from cold storage.
	MinOffset func(topic string, queueID int32) (int64, error)
}

// Commit serves UPDATE_CONSUMER_OFFSET.
func (x *OffsetHandlers) Commit(r *remoting.Request, h *header.UpdateConsumerOffsetRequest) error {
	if !h.QueueID.Ok || !h.CommitOffset.Ok {
		return code.New(code.InvalidParameter, "queueId and commitOffset are required")
	}
	if x.Static.Translates(h.Topic, h.Lo) {
		origin := x.origin(r)
		origin.Oneway = isOnewayForClient(r)
		if task := x.Static.Commit(origin, h); task != nil {
			return x.startTask(r, task, nil)
		}
	}
	var done brokerapi.Completion[brokerapi.CommitResult]
	if ticket := r.Park(); !r.IsOneway() {
		done = commitReply{ticket, &x.Replies}
	}
	key := brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID.V}
	call := x.ConsumerCall(r)
	call.Oneway = isOnewayForClient(r)
	return x.Finish(r, x.Offsets.CommitOffset(call, key, h.CommitOffset.V, done), nil)
}

// Query serves QUERY_CONSUMER_OFFSET.
func (x *OffsetHandlers) Query(r *remoting.Request, h *header.QueryConsumerOffsetRequest) error {
	shift, task := translate(x.Adapter, r, h, h.Topic, h.Lo, x.Static.Query)
	if task != nil {
		return x.startTask(r, task, nil)
	}
	query := brokerapi.OffsetQuery{
		GroupQueue:    brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID},
		CommittedOnly: !h.SetZeroIfNotFound.Or(true),
		AllowStale:    skipsOnRefusal(r),
	}
	_, query.OrStart = r.Ext(adminext.StartedField)
	return x.Finish(r, x.Offsets.QueryOffset(x.Call(r), query, offsetReply{r.Park(), shift}), x.Lanes.Query)
}

// Max serves GET_MAX_OFFSET.
func (x *OffsetHandlers) Max(r *remoting.Request, h *header.GetMaxOffsetRequest) error {
	shift, task := translate(x.Adapter, r, h, h.Topic, h.Lo, x.Static.Max)
	if task != nil {
		return x.startTask(r, task, nil)
	}
	_, offset := x.Offsets.Bounds(h.Topic, h.QueueID)
	return r.OK(&header.GetMaxOffsetResponse{Offset: shift.Offset(offset)}, nil)
}

// Min serves GET_MIN_OFFSET. It needs a lane.
func (x *OffsetHandlers) Min(r *remoting.Request, h *header.GetMinOffsetRequest) error {
	shift, task := translate(x.Adapter, r, h, h.Topic, h.Lo, x.Static.Min)
	if task != nil {
		return x.startTask(r, task, nil)
	}
	offset, err := x.MinOffset(h.Topic, h.QueueID)
	if cold.IgnoreBadObject(err) != nil {
		return err
	}
	return r.OK(&header.GetMinOffsetResponse{Offset: shift.Offset(offset)}, nil)
}

// Search serves SEARCH_OFFSET_BY_TIMESTAMP. It needs a lane.
func (x *OffsetHandlers) Search(r *remoting.Request, h *header.SearchOffsetRequest) (err error) {
	h.Topic, err = readTopicOf(h.Topic, h.LiteTopic)
	if err != nil {
		return err
	}
	shift, task := translate(x.Adapter, r, h, h.Topic, h.Lo, x.Static.Search)
	if task != nil {
		return x.startTask(r, task, nil)
	}
	offset, err := x.Offsets.SearchOffset(h.Topic, h.QueueID, h.Timestamp, h.Upper())
	if err != nil {
		return err
	}
	return r.OK(&header.SearchOffsetResponse{Offset: shift.Offset(offset)}, nil)
}

// EarliestTime serves GET_EARLIEST_MSG_STORETIME. It needs a lane.
func (x *OffsetHandlers) EarliestTime(r *remoting.Request, h *header.GetEarliestMsgStoretimeRequest) error {
	if x.Static.Translates(h.Topic, h.Lo) {
		if task := x.Static.EarliestTime(x.origin(r), h); task != nil {
			return x.startTask(r, task, nil)
		}
	}
	if _, err := x.MinOffset(h.Topic, h.QueueID); cold.IgnoreBadObject(err) != nil {
		return err
	}
	return r.OK(&header.GetEarliestMsgStoretimeResponse{Timestamp: x.Offsets.EarliestTime(h.Topic, h.QueueID)}, nil)
}

type commitReply struct {
	ticket  remoting.Ticket
	replies *ReplyBatch
}

// Done implements brokerapi.Completion.
func (c commitReply) Done(result *brokerapi.CommitResult, err error) {
	switch {
	case err != nil:
		c.ticket.Fail(err)
	case result.Ignored:
		c.ticket.Reply(code.Success, rocketmq.RemarkCommitIgnored, nil, nil)
	default:
		c.replies.succeed(c.ticket, "", nil, nil)
	}
}

type offsetReply struct {
	ticket remoting.Ticket
	shift  static.Shift
}

// Done implements brokerapi.Completion.
func (o offsetReply) Done(offset *int64, err error) {
	if err != nil {
		o.ticket.Fail(err)
		return
	}
	o.ticket.Reply(code.Success, "", &header.QueryConsumerOffsetResponse{Offset: o.shift.Offset(*offset)}, nil)
}
