package adminclient

import (
	"context"

	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// SetRequestMode switches a group between pulling and popping a topic on a broker.
func (c *Client) SetRequestMode(ctx context.Context, addr string, mode *body.SetMessageRequestModeRequestBody) error {
	return c.Do(ctx, addr, request{Code: code.SetMessageRequestMode, Body: fastjson.Marshal(mode)})
}

// ExportPopRecords makes a Java broker move its POP state from RocksDB into its CommitLog.
func (c *Client) ExportPopRecords(ctx context.Context, addr string) error {
	return c.Do(ctx, addr, request{Code: code.PopRollback})
}
