package rpc

import (
	"context"
	"encoding/json"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ReportReadings tells the master what this replica has served to consumers, until ctx ends.
func ReportReadings(ctx context.Context, offsets *offset.Service, mode ha.Mode, t cluster.Transport) error {
	master := func() string {
		if role := mode.Role(); !role.IsMaster && mode.HearsMaster() {
			return role.MasterAddr
		}
		return ""
	}
	return offsets.ReportServed(ctx, master, func(ctx context.Context, addr string, list []offset.Served) error {
		return sendReadings(ctx, t, addr, list)
	})
}

func sendReadings(ctx context.Context, t cluster.Transport, addr string, list []offset.Served) error {
	text, _ := json.Marshal(list) // It holds only texts and numbers.
	_, err := cluster.Via(t, forwardTimeout).Call(ctx, addr, cluster.Request{Code: code.ReportReadings, Body: text})
	if cluster.Code(err) == code.RequestCodeNotSupported { // The master is Apache's.
		return nil
	}
	return err
}

// reportBeforeCommit tells the master of the pulls that explain a commit, which would otherwise overtake their report.
func (f *Forwarder) reportBeforeCommit(r *remoting.Request) {
	var h header.UpdateConsumerOffsetRequest
	if code.Request(r.Code) != code.UpdateConsumerOffset || r.Decode(&h) != nil || !f.HA.HearsMaster() {
		return
	}
	list := f.ServedBeforeCommit(offset.Key{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID.V})
	if role := f.HA.Role(); list != nil {
		ctx, cancel := context.WithTimeout(role.Context(), readForwardTimeout)
		defer cancel()
		_ = sendReadings(ctx, f.Client, role.MasterAddr, list) // The commit then counts with the next report.
	}
}

// TakeReadings serves REPORT_READINGS.
func (x *OffsetHandlers) TakeReadings(r *remoting.Request) error {
	var list []offset.Served
	if err := fastjson.UnmarshalStandard(r.Body, &list); err != nil {
		return code.New(code.InvalidParameter, "malformed readings: %v", err)
	}
	x.AddServed(list)
	return r.OK(nil, nil)
}
