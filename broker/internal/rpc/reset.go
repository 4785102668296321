package rpc

import (
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ResetHandlers serves offset resets.
type ResetHandlers struct {
	Offsets  *offset.Service
	Meta     *meta.Catalog
	Sessions *session.Registry
	Config   func() *conf.Broker
	Log      *zap.Logger
	Static   *static.Service
	// LimitedOwner is Guard.LimitedOwner.
	LimitedOwner func(*remoting.Request) *limits.Owner
}

// Reset serves INVOKE_BROKER_TO_RESET_OFFSET. It needs a lane.
func (x *ResetHandlers) Reset(r *remoting.Request, h *header.ResetOffsetRequest) error {
	lite := meta.LiteGroupOf(x.Meta.Group(h.Group)).Parent
	if lite != "" && lite == h.Topic {
		return code.New(code.InvalidParameter, "%s has an offset in each lite topic of %s; reset the topic %s",
			h.Group, lite, rocketmq.LiteQueue(lite, "NAME"))
	}
	if x.Static.Translates(h.Topic, h.Lo) {
		if !x.Config().UseServerSideResetOffset {
			return code.New(code.SystemError,
				"%s is a static topic, whose reset needs useServerSideResetOffset", h.Topic)
		}
		if err := x.Static.ResetOlder(h); err != nil {
			return err
		}
	}
	id, _ := r.Ext(adminext.ResetIDField)
	req := offset.ResetRequest{
		Group: h.Group, Topic: h.Topic, QueueID: h.QueueID.Or(-1), Offset: h.Offset.Or(-1), TimestampMs: h.Timestamp,
		ID: meta.Clip(id), Owner: x.LimitedOwner(r),
	}
	_, req.DeadLettered = r.Ext(adminext.DeadLetteredField)
	if text, leavesOut := r.Ext(adminext.LeaveOutField); leavesOut {
		return x.leaveOut(r, req, text)
	}
	if _, namesTargets := r.Ext(adminext.TargetsField); namesTargets {
		if !x.takesTargets(h.Topic) || req.QueueID >= 0 {
			return code.New(code.InvalidParameter,
				"a reset with its offsets needs useServerSideResetOffset, no queue id, and a topic that is not static")
		}
		if err := decodeBody(r, &req.Targets); err != nil || req.Targets == nil {
			return code.New(code.InvalidParameter, "the body of the reset does not have its offsets")
		}
	}
	if !x.Config().UseServerSideResetOffset && lite == "" {
		return x.resetByClients(r, h, req)
	}
	targets, err := x.Offsets.Reset(req)
	if err != nil {
		return err
	}
	// Tools find a group's brokers by its retry topic, which a group that was never online lacks.
	if group := x.Meta.Group(h.Group); group != nil && x.Meta.Topic(message.RetryPrefix+h.Group) == nil &&
		!x.Meta.IsImpliedGroup(h.Group) {
		if err := x.Meta.EnsureRetryTopic(group, false, false, true); err != nil {
			x.Log.Warn("cannot create a consumer group's retry topic at an offset reset; "+
				"consumerProgress may fail until a consumer connects", zap.String("group", h.Group), zap.Error(err))
		}
	}
	return replyJSON(r, x.Sessions.ResetBody(h.Topic, targets))
}

// takesTargets reports whether the offsets that a tool sees in a topic are this broker's to set.
func (x *ResetHandlers) takesTargets(topic string) bool {
	return x.Config().UseServerSideResetOffset && !x.Static.Translates(topic, header.Opt[bool]{})
}

// leaveOut serves a reset with adminext.LeaveOutField, whose value is text.
func (x *ResetHandlers) leaveOut(r *remoting.Request, req offset.ResetRequest, text string) error {
	at, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return code.New(code.InvalidParameter, "%s is not an offset", adminext.LeaveOutField)
	}
	if !x.Config().UseServerSideResetOffset {
		return code.New(code.InvalidParameter, "skipping one message needs useServerSideResetOffset")
	}
	targets, err := x.Offsets.LeaveOut(req, at)
	if err != nil {
		return err
	}
	return replyJSON(r, x.Sessions.ResetBody(req.Topic, targets))
}

// resetByClients sends the new offsets to the group's members, which commit them.
func (x *ResetHandlers) resetByClients(
	r *remoting.Request, h *header.ResetOffsetRequest, req offset.ResetRequest,
) error {
	targets, err := x.Offsets.PlanClientReset(h.Group, h.Topic, h.Timestamp, h.IsForce)
	if err != nil {
		return err
	}
	// Without members, the tool commits the targets itself. That reset can be undone too.
	if err := x.Offsets.NoteClientReset(req, targets); err != nil {
		return err
	}
	if len(x.Sessions.Consumers(h.Group)) == 0 {
		return code.New(code.ConsumerNotOnline,
			"Consumer not online, so can not reset offset, Group: %.255s Topic: %s Timestamp: %d",
			h.Group, h.Topic, h.Timestamp)
	}
	if err := x.Offsets.RecordClientReset(h.Group, h.Topic, targets); err != nil {
		return err
	}
	push := &header.ResetOffsetRequest{Group: h.Group, Topic: h.Topic, Timestamp: h.Timestamp, IsForce: h.IsForce}
	x.Sessions.SendReset(nil, push, targets)
	return replyJSON(r, x.Sessions.ResetBody(h.Topic, targets))
}
