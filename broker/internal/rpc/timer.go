package rpc

import (
	"errors"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// TimerHandlers serves the recall and the administration of timer messages.
type TimerHandlers struct {
	*Adapter
	Config func() *conf.Broker
	Clock  clock.Clock
	Timers *timer.Service
}

// Recall serves RECALL_MESSAGE.
func (x *TimerHandlers) Recall(r *remoting.Request, h *header.RecallMessageRequest) error {
	region := header.SendContext{MsgRegion: x.Config().RegionId}
	key, err := x.Timers.Recall(x.Call(r), &brokerapi.RecallRequest{Topic: h.Topic, Handle: h.RecallHandle})
	switch {
	case err == nil:
		return r.OK(&header.RecallMessageResponse{MsgID: key, SendContext: region}, nil)
	case errors.Is(err, brokerapi.ErrWouldBlock):
		return x.Lanes.Query.Redo()
	case errors.Is(err, brokerapi.ErrNotMaster):
		return err
	}
	rc, remark := responseCode(err)
	r.Reply(rc, remark, &region, nil)
	return nil
}

// Checkpoint serves GET_TIMER_CHECK_POINT.
func (x *TimerHandlers) Checkpoint(r *remoting.Request) error {
	checkpoint, err := x.Timers.JavaCheckpoint()
	if err != nil {
		return err
	}
	return r.OK(nil, checkpoint)
}

// Metrics serves GET_TIMER_METRICS.
func (x *TimerHandlers) Metrics(r *remoting.Request) error {
	report, err := x.Timers.Report()
	if err != nil {
		return err
	}
	answer := body.TimerMetricsSerializeWrapper{TimingCount: map[string]body.Metric{}}
	answer.DataVersion.Timestamp = x.Clock.NowMs()
	for topic, n := range report.Pending {
		answer.TimingCount[topic] = body.Metric{Count: n, TimeStamp: answer.DataVersion.Timestamp}
	}
	return replyJSON(r, &answer)
}

// SwitchEngine serves SWITCH_TIMER_ENGINE as a Java broker without RocksDB does.
func (x *TimerHandlers) SwitchEngine(r *remoting.Request, h *header.SwitchTimerEngineRequest) error {
	switch {
	case !x.Config().TimerWheelEnable:
		return code.New(code.InvalidParameter, "broker timerWheelEnable is false")
	case h.EngineType == "R":
		return code.New(code.InvalidParameter, "timerRocksDBEnable must be configured true when broker start")
	case h.EngineType != "F":
		return code.New(code.InvalidParameter, "the timer engine must be R or F, not %.16q", h.EngineType)
	}
	r.Reply(code.Success, "switch timer engine success", nil, nil)
	return nil
}
