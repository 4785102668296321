package adminclient

import (
	"context"
	"strconv"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ColdReads returns a broker's limits on cold reads and their current use.
func (c *Client) ColdReads(ctx context.Context, addr string) (*body.ColdDataFlowCtrInfo, error) {
	return cluster.Body[body.ColdDataFlowCtrInfo](c.Call(ctx, addr, request{Code: code.GetColdDataFlowCtrInfo}))
}

// SetColdReadLimit sets the bytes of cold data that a group may pull in five seconds.
func (c *Client) SetColdReadLimit(ctx context.Context, addr, group string, limit int64) error {
	text := conf.AppendProperty(nil, group, strconv.FormatInt(limit, 10))
	return c.Do(ctx, addr, request{Code: code.UpdateColdDataFlowCtrConfig, Body: text})
}

// RemoveColdReadLimit returns a group to the broker's default limit.
func (c *Client) RemoveColdReadLimit(ctx context.Context, addr, group string) error {
	return c.Do(ctx, addr, request{Code: code.RemoveColdDataFlowCtrConfig, Body: []byte(group)})
}

// SetReadAheadMode selects normal ("0") or random ("1") reads, and returns the broker's remark.
func (c *Client) SetReadAheadMode(ctx context.Context, addr, mode string) (string, error) {
	h := &header.SetCommitLogReadModeRequest{ReadAheadMode: mode}
	return decodeRemark(c.Call(ctx, addr, request{Code: code.SetCommitLogReadMode, Header: h}))
}
