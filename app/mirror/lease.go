package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

var (
	errStandby      = errors.New("another instance of the mirror holds the lock")
	errLeaseExpired = errors.New("the mirror's lock at the source has not been renewed in time")
)

// queueLock is the lock that orderly consumers use. Brokers keep it for 60 s.
type queueLock struct {
	queue         remoteQueue
	group, client string
}

func (l queueLock) request(ctx context.Context, rc code.Request, response any) error {
	q := l.queue
	return q.on.onMaster(q.broker, func(addr string) error {
		return q.on.callJSON(ctx, addr, rc, nil, &body.LockBatchRequestBody{
			ClientID: l.client, ConsumerGroup: l.group,
			MqSet: []body.MessageQueue{{Topic: q.topic, BrokerName: q.broker, QueueID: q.id}},
		}, response)
	})
}

func (l queueLock) acquire(ctx context.Context) (bool, error) {
	var response body.LockBatchResponseBody
	err := l.request(ctx, code.LockBatchMQ, &response)
	return len(response.LockOKMQSet) > 0, err
}

func (l queueLock) release(ctx context.Context) error { return l.request(ctx, code.UnlockBatchMQ, nil) }

// lease is the right to copy a shard. Its holder starts sends only for a short time after each
// renewal of the lock. Another instance may therefore break the lock, provided that it then waits
// for that time. It does so when the holder's connection is gone, instead of waiting 60 s.
type lease struct {
	queueLock
	store    shardStore
	duration time.Duration
	renewed  atomic.Pointer[time.Time]
}

func (l *lease) valid() bool {
	at := l.renewed.Load()
	return at != nil && time.Since(*at) < l.duration
}

func (l *lease) state(ctx context.Context) (statePart, error) {
	return l.store.load(ctx, l.group)
}

// lock registers the instance's connection and requests the lock.
func (l *lease) lock(ctx context.Context) error {
	source := l.queue.on
	err := source.onMaster(l.queue.broker, func(addr string) error {
		return source.callJSON(ctx, addr, code.HeartBeat, nil, &body.HeartbeatData{
			ClientID: l.client, ProducerDataSet: []body.ProducerData{{GroupName: identityGroup}},
		}, nil)
	})
	if err != nil {
		return err
	}
	if granted, err := l.acquire(ctx); granted || err != nil {
		return err
	}
	// Castor also refuses the lock of a deleted topic.
	if _, err := source.topicConfig(ctx, l.queue.broker, l.queue.topic); err != nil {
		return err
	}
	return errStandby
}

// take obtains the lock, and breaks that of a disconnected owner.
func (l *lease) take(ctx context.Context) error {
	if err := l.lock(ctx); !errors.Is(err, errStandby) {
		return err
	}
	state, err := l.state(ctx)
	if err != nil {
		return err
	}
	connected, err := l.queue.on.isConnected(ctx, l.queue.broker, state.Owner)
	if err != nil {
		return err
	}
	if connected || state.Owner == "" {
		return fmt.Errorf("%w: %q", errStandby, state.Owner)
	}
	if err := (queueLock{l.queue, l.group, state.Owner}).release(ctx); err != nil {
		return err
	}
	return l.lock(ctx)
}

// renew extends the lease. After a lapse it also checks that no other instance has run meanwhile.
func (l *lease) renew(ctx context.Context) error {
	began := time.Now()
	if err := l.lock(ctx); err != nil {
		return err
	}
	if !l.valid() {
		state, err := l.state(ctx)
		if err != nil {
			return err
		}
		// The state is empty on an Apache slave that was promoted before it had fetched the group.
		isEmpty := state.Owner == "" && len(state.Queues) == 0
		if state.Owner != l.client && !isEmpty {
			return errStandby
		}
	}
	l.renewed.Store(&began)
	return nil
}

// isConnected reports whether a mirror instance has a connection to a group's master.
func (c *cluster) isConnected(ctx context.Context, broker, client string) (connected bool, _ error) {
	err := c.onMaster(broker, func(addr string) error {
		list, err := c.admin.Producers(ctx, []adminclient.Broker{{Addr: addr}}, identityGroup)
		connected = slices.ContainsFunc(list, func(c body.Connection) bool { return c.ClientID == client })
		return ignoring(err, code.SystemError) // The response for a group without members.
	})
	return connected, err
}
