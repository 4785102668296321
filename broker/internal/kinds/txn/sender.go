package txn

import (
	"context"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// maxChecksPerProducer bounds one round. The Java client drops checks beyond this backlog.
	maxChecksPerProducer = 2000
	// Checks pause after each burst, so that they do not overflow a connection's send buffer.
	burstBytes = 256 << 10
	burstPause = 10 * time.Millisecond
)

type sendResult int

const (
	postponed sendResult = iota
	sent
	noProducer
)

// checkSender sends the checks of one round to the producers that are connected to this broker.
type checkSender struct {
	service *Service
	groups  map[string]*producerGroup
	bytes   int // sent since the last pause
}

type producerGroup struct {
	members []session.Member
	// sent counts the checks by their owners, and under "" those that any member may get.
	sent map[string]int
}

func (c *checkSender) send(ctx context.Context, x *transaction) (sendResult, error) {
	g := c.group(x.group)
	members, err := c.service.deciders(x, g.members)
	if err != nil {
		return postponed, err
	}
	if len(members) == 0 {
		return noProducer, nil
	}
	// The checks of one user must not use up the backlog of another's producers in the same group.
	backlog := ""
	if len(members) < len(g.members) {
		backlog = x.owner
	}
	if g.sent[backlog] >= maxChecksPerProducer*len(members) {
		return postponed, nil
	}
	event, err := c.event(x)
	if err != nil {
		return postponed, err
	}
	c.bytes += len(event.Body)
	if c.bytes >= burstBytes {
		clock.Sleep(ctx, c.service.deps.Clock, burstPause*time.Duration(c.bytes/burstBytes))
		c.bytes = 0
	}
	for i := range members {
		// Successive checks go to different members, since only one of them may know the outcome.
		m := members[uint64(x.queueOffset+x.checks+int64(i))%uint64(len(members))]
		if m.Session.Alive() && m.Session.Notify(event) == nil {
			g.sent[backlog]++
			c.service.counters.checked(x.topic)
			return sent, nil
		}
	}
	return noProducer, nil
}

func (c *checkSender) group(name string) *producerGroup {
	if c.groups == nil {
		c.groups = map[string]*producerGroup{}
	}
	if c.groups[name] == nil {
		c.groups[name] = &producerGroup{members: c.service.deps.Sessions.Producers(name), sent: map[string]int{}}
	}
	return c.groups[name]
}

func (c *checkSender) event(x *transaction) (brokerapi.Event, error) {
	deps := &c.service.deps
	var v message.View
	if _, err := c.service.read(x, true, nil, &v); err != nil {
		return brokerapi.Event{}, err
	}
	d := copyHalf(&v, v.StoreHost(), x.checks+1)
	d.Topic = x.topic
	d.QueueID = realQueueID(&v)
	if err := d.Prepare(); err != nil {
		return brokerapi.Event{}, err
	}
	return brokerapi.TransactionCheck(&header.CheckTransactionStateRequest{
		Topic: x.topic, TranStateTableOffset: x.queueOffset, CommitLogOffset: x.id,
		MsgID: x.key, TransactionID: x.key, OffsetMsgID: string(message.AppendID(nil, d.StoreHost, x.id)),
		RpcRequest: header.RpcRequest{BName: deps.Config().BrokerName},
	}, d.Encode(nil, x.queueOffset, x.id, v.StoreTimestamp())), nil
}
