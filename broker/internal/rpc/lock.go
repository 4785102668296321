package rpc

import (
	"fmt"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

// LockHandlers serves the queue locks of orderly consumers.
type LockHandlers struct {
	*Adapter
	Locker brokerapi.Locker
}

// Lock serves LOCK_BATCH_MQ.
func (x *LockHandlers) Lock(r *remoting.Request, _ *header.LockBatchMqRequest) error {
	var q body.LockBatchRequestBody
	if err := fastjson.Unmarshal(r.Body, &q); err != nil {
		return fmt.Errorf("decode the body of LOCK_BATCH_MQ: %w", err)
	}
	req := x.lockRequest(r, q.ConsumerGroup, q.ClientID, q.MqSet)
	if task := x.Static.Lock(x.origin(r), &req); task != nil {
		return x.startTask(r, task, nil)
	}
	ticket := r.Park()
	done := brokerapi.CompletionFunc[brokerapi.LockResult](func(result *brokerapi.LockResult, err error) {
		if err != nil {
			ticket.Fail(err)
			return
		}
		answer := fastjson.Marshal(&body.LockBatchResponseBody{LockOKMQSet: result.Granted})
		x.Replies.succeed(ticket, "", nil, remoting.Bytes(answer))
	})
	return x.Finish(r, x.Locker.Lock(x.Call(r), &req, done), nil)
}

// Unlock serves UNLOCK_BATCH_MQ.
func (x *LockHandlers) Unlock(r *remoting.Request, _ *header.UnlockBatchMqRequest) error {
	var q body.UnlockBatchRequestBody
	if err := fastjson.Unmarshal(r.Body, &q); err != nil {
		return fmt.Errorf("decode the body of UNLOCK_BATCH_MQ: %w", err)
	}
	req := x.lockRequest(r, q.ConsumerGroup, q.ClientID, q.MqSet)
	if task := x.Static.Lock(x.origin(r), &req); task != nil {
		return x.startTask(r, task, nil)
	}
	ticket := r.Park()
	done := brokerapi.CompletionFunc[struct{}](func(_ *struct{}, err error) {
		if err != nil {
			ticket.Fail(err)
			return
		}
		x.Replies.succeed(ticket, "", nil, nil)
	})
	return x.Finish(r, x.Locker.Unlock(x.Call(r), &req, done), nil)
}

func (x *LockHandlers) lockRequest(
	r *remoting.Request, group, clientID string, queues []body.MessageQueue,
) brokerapi.LockRequest {
	call := x.ConsumerCall(r)
	owner, isMember := x.Sessions.LockOwner(group, call.Consumer(), clientID)
	return brokerapi.LockRequest{Group: group, ClientID: owner, Queues: queues, IsMember: isMember}
}
