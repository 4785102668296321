package rpc

import (
	"cmp"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/produce/dedup"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/broker/internal/transfer/retire"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// RetirementHandlers serves `castor group retire`, and the groups that it retires.
type RetirementHandlers struct {
	Retirement *retire.Service
	LMQs       interface {
		Page(from uint32) *adminext.LightQueues
	}
	Dedup *dedup.Service
}

// Set serves SET_RETIREMENT.
func (x *RetirementHandlers) Set(r *remoting.Request, want *adminext.Retirement) error {
	return replyEmpty(r, x.Retirement.Set(*want))
}

// Get serves GET_RETIREMENT.
func (x *RetirementHandlers) Get(r *remoting.Request) error {
	var proposal *adminext.Retirement
	if len(r.Body) > 0 {
		proposal = new(adminext.Retirement)
		if err := decodeBody(r, proposal); err != nil {
			return err
		}
	}
	report, err := x.Retirement.Preview(proposal)
	if err != nil {
		return err
	}
	return replyJSON(r, report)
}

// ListLightQueues serves LIST_LIGHT_QUEUES.
func (x *RetirementHandlers) ListLightQueues(r *remoting.Request) error {
	from, err := strconv.ParseUint(cmp.Or(string(r.Body), "0"), 10, 31)
	if err != nil {
		return code.New(code.InvalidParameter, "%.32q is not a valid page position in the list of LMQs", r.Body)
	}
	return replyJSON(r, x.LMQs.Page(uint32(from)))
}

// FetchWindow serves FETCH_DEDUP_WINDOW.
func (x *RetirementHandlers) FetchWindow(r *remoting.Request, q *adminext.DedupQuery) error {
	return replyJSON(r, x.Dedup.Export(*q))
}

// Take serves TAKE_HANDOVER.
func (x *RetirementHandlers) Take(r *remoting.Request) error {
	disowned, _ := r.Ext(shipment.LastField)
	receipt, err := x.Retirement.Receive(r.Body, disowned)
	if err != nil {
		return err
	}
	var h header.Appender
	if receipt.Last != "" {
		h = rocketmq.WithFields(nil, shipment.LastField, receipt.Last)
	}
	return r.OK(h, strconv.AppendInt(nil, receipt.Below, 10))
}

// Leave serves LEAVE_CLUSTER.
func (x *RetirementHandlers) Leave(r *remoting.Request) error {
	return replyEmpty(r, x.Retirement.Leave())
}
