package adminclient

import (
	"context"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// SwitchTimerEngine selects a broker's timer engine: "F" for files or "R" for RocksDB.
func (c *Client) SwitchTimerEngine(ctx context.Context, addr, engine string) error {
	h := &header.SwitchTimerEngineRequest{EngineType: engine}
	return c.Do(ctx, addr, request{Code: code.SwitchTimerEngine, Header: h})
}
