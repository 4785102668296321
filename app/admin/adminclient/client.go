package adminclient

import (
	"context"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
)

// statsTimeout bounds a request that collects much or waits for a client, as in Java's tool.
const statsTimeout = 3 * cluster.DefaultTimeout

// These types of package cluster are part of the client's interface.
type (
	Config        = cluster.Config
	Transport     = cluster.Transport
	ResponseError = cluster.ResponseError
	request       = cluster.Request
)

// Client administers a cluster. It is safe for concurrent use and cheap to create.
type Client struct {
	*cluster.Client
	// Cluster is the one that a command means unless it names one. It may be empty.
	Cluster string
	Clock   clock.Clock
	// PageRows limits the rows in one page of a table. Zero means as many as the server sends.
	PageRows int
}

// New returns a client with the real clock. It opens no connection.
func New(cfg Config) *Client { return &Client{Client: cluster.New(cfg), Clock: clock.Real{}} }

// ForEachNameServer calls f with the address of every name server, as ForEach does.
func (c *Client) ForEachNameServer(f func(addr string) error) error {
	if len(c.NameServers) == 0 {
		return cluster.ErrNoNameServer
	}
	return ForEach(c.NameServers, f)
}

// broadcast sends a request to every name server.
func (c *Client) broadcast(ctx context.Context, req request) error {
	return c.ForEachNameServer(func(addr string) error {
		_, err := c.CallNameServer(ctx, addr, req)
		return err
	})
}

// decodeRemark returns the remark of a successful response.
func decodeRemark(r *remoting.Reply, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return string(r.Remark), nil
}
