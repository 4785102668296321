package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	requestTimeout = 3 * time.Second  // The default send timeout of official clients.
	queryTimeout   = time.Second      // For the name server and the controllers.
	settleTimeout  = 60 * time.Second // For a cluster to reach an expected state.
)

// request is a remoting request and, optionally, the places for its decoded response.
type request struct {
	code           code.Request
	header         header.Appender
	body           []byte
	responseHeader header.Setter
	responseBody   any
}

// errNoOffset means that a consumer group has no offset for a queue.
var errNoOffset = errors.New("no consumer offset")

func (c *cluster) call(ctx context.Context, addr string, r request) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := c.client.Call(ctx, addr, r.code, r.header, r.body)
	switch {
	case err != nil:
		return err
	case r.code == code.QueryConsumerOffset && code.Response(response.Code) == code.QueryNotFound:
		return errNoOffset
	case response.Err() != nil:
		return response.Err()
	case r.responseHeader != nil:
		return response.Decode(r.responseHeader)
	case r.responseBody != nil:
		return fastjson.Unmarshal(response.Body, r.responseBody)
	}
	return nil
}

func (c *cluster) query(ctx context.Context, addr string, r request) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return c.call(ctx, addr, r)
}

// writeQueues returns the length of the list over which a client would hash ordering keys now.
func (c *cluster) writeQueues(ctx context.Context, topic string) (count int, err error) {
	var route body.TopicRouteData
	err = c.query(ctx, c.namesrv.addr, request{
		code: code.GetRouteInfoByTopic, header: &header.GetRouteInfoRequest{Topic: topic}, responseBody: &route,
	})
	for _, queues := range route.QueueDatas {
		for _, broker := range route.BrokerDatas {
			if broker.BrokerName == queues.BrokerName && broker.BrokerAddrs[0] != "" {
				count += int(queues.WriteQueueNums)
			}
		}
	}
	if err == nil && count == 0 {
		err = fmt.Errorf("the route of %s has no master", topic)
	}
	return count, err
}

// cursor is a position in a queue.
type cursor struct {
	topic  string
	queue  int32
	offset int64
}

// pull visits the next messages of a queue and advances the cursor. The broker holds the request
// for up to wait if there are none. A gap in the queue offsets is an error.
func (c *cluster) pull(
	ctx context.Context, addr string, at *cursor, wait time.Duration, visit func(body []byte),
) error {
	const flagSuspend, flagSubscription = 2, 4
	h := header.PullMessageRequest{
		ConsumerGroup: consumerGroup, Topic: at.topic, QueueID: at.queue, QueueOffset: at.offset,
		MaxMsgNums: 32, SysFlag: flagSubscription, Subscription: "*", ExpressionType: "TAG",
	}
	if wait > 0 {
		h.SysFlag |= flagSuspend
		h.SuspendTimeoutMillis = wait.Milliseconds()
	}
	ctx, cancel := context.WithTimeout(ctx, wait+requestTimeout)
	defer cancel()
	response, err := c.client.Call(ctx, addr, code.PullMessage, &h, nil)
	if err != nil || code.Response(response.Code) == code.PullNotFound {
		return err
	}
	if err := response.Err(); err != nil {
		return err
	}
	var view message.View
	for data := response.Body; len(data) > 0; data = data[view.Size():] {
		if err := view.Parse(data); err != nil {
			return err
		}
		if view.QueueOffset() != at.offset {
			return fmt.Errorf("got the message at offset %d", view.QueueOffset())
		}
		at.offset++
		visit(view.Body())
	}
	return nil
}

// readQueue visits all messages of a queue and returns their number.
func (c *cluster) readQueue(ctx context.Context, addr, topic string, queue int32, visit func([]byte)) (int64, error) {
	at := cursor{topic: topic, queue: queue}
	for {
		before := at.offset
		if err := c.pull(ctx, addr, &at, 0, visit); err != nil {
			return at.offset, fmt.Errorf("read queue %d of %s at offset %d: %w", queue, topic, at.offset, err)
		}
		if at.offset == before {
			return at.offset, nil
		}
	}
}

// retry calls try until it succeeds. It returns the last error after settleTimeout or if ctx ends.
func retry(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for {
		err := try()
		if err == nil {
			return nil
		}
		if clock.Sleep(ctx, clock.Real{}, pollInterval); ctx.Err() != nil {
			return err
		}
	}
}
