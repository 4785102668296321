package adminclient

import (
	"context"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// UpdateQuotas changes quotas in a broker's replica group.
func (c *Client) UpdateQuotas(ctx context.Context, addr string, list ...adminext.Quota) error {
	return c.Do(ctx, addr, request{Code: code.UpdateQuotas, Body: fastjson.Marshal(list)})
}

// Quotas lists the quotas whose subjects contain filter, with their use on one broker.
func (c *Client) Quotas(ctx context.Context, addr, filter string) ([]adminext.QuotaUse, error) {
	return readList[adminext.QuotaUse](ctx, c, addr, request{Code: code.ListQuotas, Body: []byte(filter)})
}
