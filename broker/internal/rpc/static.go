package rpc

import (
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// origin describes the sender of a request for a static topic.
func (a *Adapter) origin(r *remoting.Request) static.Origin {
	hop, _ := r.Ext(static.HopField)
	return static.Origin{
		Call: a.ConsumerCall(r), Code: code.Request(r.Code), Hop: hop,
		Repeated: r.IsRepeated(), KeyPrefix: r.KeyPrefix(),
	}
}

// startTask parks a request for a static topic, and lets a task answer it. charge may be nil; it gets
// the body of the answer.
func (a *Adapter) startTask(r *remoting.Request, task *static.Task, charge func([]byte)) error {
	ticket := r.Park()
	if task.Polls {
		ticket = r.Hold()
	}
	return a.Finish(r, a.Static.Start(task, a.ownerOf(r), func(answer *static.Answer, err error) {
		if err != nil {
			ticket.Fail(err)
			return
		}
		if charge != nil {
			charge(answer.Body)
		}
		ticket.Reply(answer.Code, answer.Remark, answer.Header, remoting.Bytes(answer.Body))
	}), nil)
}

// translate calls f if a request names a logical queue.
func translate[H any](
	a *Adapter, r *remoting.Request, h *H, topic string, lo header.Opt[bool],
	f func(static.Origin, *H) (static.Shift, *static.Task),
) (static.Shift, *static.Task) {
	if !a.Static.Translates(topic, lo) {
		return static.Shift{}, nil
	}
	return f(a.origin(r), h)
}
