package rpc

import (
	"encoding/json"
	"fmt"

	"github.com/castor-mq/castor/broker/internal/consume/coldread"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The modes of SET_COMMITLOG_READ_MODE.
const (
	readModeNormal = "0"
	readModeRandom = "1"
)

// ColdReadHandlers serves the requests that control reads of old messages.
type ColdReadHandlers struct {
	ColdReads    *coldread.Service
	Config       func() *conf.Broker
	UpdateConfig func(properties []byte) (conf.Outcome, error)
}

// SetLimits serves UPDATE_COLD_DATA_FLOW_CTR_CONFIG.
func (x *ColdReadHandlers) SetLimits(r *remoting.Request) error {
	return replyEmpty(r, x.ColdReads.SetLimits(r.Body))
}

// RemoveLimit serves REMOVE_COLD_DATA_FLOW_CTR_CONFIG.
func (x *ColdReadHandlers) RemoveLimit(r *remoting.Request) error {
	return replyEmpty(r, x.ColdReads.RemoveLimit(string(r.Body)))
}

// Info serves GET_COLD_DATA_FLOW_CTR_INFO.
func (x *ColdReadHandlers) Info(r *remoting.Request) error {
	text, _ := json.Marshal(x.ColdReads.Info()) // Package fastjson would sort the fields.
	return r.OK(nil, text)
}

// SetReadMode serves SET_COMMITLOG_READ_MODE by updating the key dataReadAheadEnable.
func (x *ColdReadHandlers) SetReadMode(r *remoting.Request, h *header.SetCommitLogReadModeRequest) error {
	readAhead := h.ReadAheadMode == readModeNormal
	if !readAhead && h.ReadAheadMode != readModeRandom {
		return code.New(code.InvalidParameter,
			"set commitlog readahead mode param value error: want 0 or 1, not %.40q", h.ReadAheadMode)
	}
	if readAhead != x.Config().DataReadAheadEnable {
		if _, err := x.UpdateConfig(fmt.Appendf(nil, "dataReadAheadEnable=%t", readAhead)); err != nil {
			return err
		}
	}
	r.Reply(code.Success, "set commitlog readahead mode success, mode: "+h.ReadAheadMode, nil, nil)
	return nil
}
