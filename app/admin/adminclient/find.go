package adminclient

import (
	"context"
	"encoding/json"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// FindMessages asks a Castor broker where the messages with a key or an id are.
func (c *Client) FindMessages(ctx context.Context, addr string, q adminext.FindRequest) (*adminext.FindResult, error) {
	data, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	r, err := c.Call(ctx, addr, request{Code: code.FindMessages, Body: data, Timeout: statsTimeout})
	if err != nil {
		return nil, err
	}
	var result adminext.FindResult
	return &result, json.Unmarshal(r.Body, &result)
}
