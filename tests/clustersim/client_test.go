package clustersim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/netw"
	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// requestTimeout is the Java producer's default.
	requestTimeout = 3 * time.Second

	producerGroup = "producers"
	consumerGroup = "consumers"
)

// client speaks the remoting protocol from one host.
type client struct {
	*remoting.Client
	admin *adminclient.Client
}

// newClient returns a client. onCheck, which may be nil, serves the brokers' transaction checks.
func newClient(n netw.Network, onCheck func(*remoting.Request) error) *client {
	tls, err := remoting.NewTLS(conf.TLS{TLSServerMode: "disabled"}, vfs.OS{}, clock.Real{}, zap.NewNop())
	must(err)
	tls.UseNetwork(n)
	var handler remoting.Handler
	if onCheck != nil {
		handler = remoting.NewRouter(zap.NewNop(), []remoting.Route{{Code: code.CheckTransactionState, Serve: onCheck}})
	}
	c := &client{Client: tls.NewClient(handler)}
	c.UseEncoding(header.Binary)
	c.admin = adminclient.New(adminclient.Config{NameServers: []string{namesrvAddr}, Transport: c.Client})
	return c
}

// call returns the response, whatever its code. Like Java's client, it closes the connection after
// a timeout.
func (c *client) call(addr string, rc code.Request, h header.Appender, body []byte) (*remoting.Reply, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	reply, err := c.Call(ctx, addr, rc, h, body)
	if errors.Is(err, context.DeadlineExceeded) {
		c.Drop(addr)
	}
	return reply, err
}

// do is call for a request that must succeed.
func (c *client) do(addr string, rc code.Request, h header.Appender, body []byte) (*remoting.Reply, error) {
	reply, err := c.call(addr, rc, h, body)
	if err != nil {
		return nil, err
	}
	return reply, reply.Err()
}

// pull returns records of queue 0 from an offset on, and the offset at which to continue. It waits
// up to hold for the first record.
func (c *client) pull(addr, topic string, offset int64, hold time.Duration) ([]message.View, int64, error) {
	const flagSuspend, flagSubscription = 2, 4
	h := &header.PullMessageRequest{
		ConsumerGroup: consumerGroup, Topic: topic, QueueOffset: offset, MaxMsgNums: 32, SysFlag: flagSubscription,
		Subscription: "*", ExpressionType: "TAG", SuspendTimeoutMillis: hold.Milliseconds(),
	}
	if hold > 0 {
		h.SysFlag |= flagSuspend
	}
	reply, err := c.call(addr, code.PullMessage, h, nil)
	if err != nil {
		return nil, offset, err
	}
	switch code.Response(reply.Code) {
	case code.Success, code.PullNotFound, code.PullOffsetMoved, code.PullRetryImmediately:
		var answer header.PullMessageResponse
		must(reply.Decode(&answer))
		return parseRecords(reply.Body), answer.NextBeginOffset, nil
	}
	return nil, offset, reply.Err()
}

// readQueue returns all that a replica serves of queue 0.
func (c *client) readQueue(addr, topic string) (bodies []string, _ error) {
	for {
		records, _, err := c.pull(addr, topic, int64(len(bodies)), 0)
		if len(records) == 0 {
			return bodies, err
		}
		for _, r := range records {
			if r.QueueOffset() != int64(len(bodies)) {
				return nil, fmt.Errorf("offset %d of %s leads to %s, of offset %d, at %d in the log",
					len(bodies), topic, r.Body(), r.QueueOffset(), r.PhyOffset())
			}
			bodies = append(bodies, string(r.Body()))
		}
	}
}

func parseRecords(data []byte) (records []message.View) {
	for len(data) > 0 && !message.IsBlank(data) {
		var r message.View
		must(r.Parse(data))
		records, data = append(records, r), data[r.Size():]
	}
	return records
}
