package adminclient

import (
	"context"
	"time"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const containerTimeout = 20 * time.Second

// AddBroker makes a container start the broker of a file on its host.
func (c *Client) AddBroker(ctx context.Context, addr, file string) error {
	h := &header.AddBrokerRequest{ConfigPath: file}
	return c.Do(ctx, addr, request{Code: code.AddBroker, Header: h, Timeout: containerTimeout})
}

// RemoveBroker makes a container stop a broker. The store is kept.
func (c *Client) RemoveBroker(ctx context.Context, addr string, b Broker) error {
	h := &header.RemoveBrokerRequest{BrokerClusterName: b.Cluster, BrokerName: b.Name, BrokerID: b.ID}
	return c.Do(ctx, addr, request{Code: code.RemoveBroker, Header: h, Timeout: containerTimeout})
}
