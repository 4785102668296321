package rpc

import (
	"time"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// queueEndInterval is the time between two looks at a queue that is shorter than the master's.
const queueEndInterval = time.Millisecond

// awaitQueueEnd holds back the master's answer to GET_MAX_OFFSET until the local queue is as long. The client's next
// pull is served here, and would otherwise find nothing before the end that it was told.
func (f *Forwarder) awaitQueueEnd(r *remoting.Request, reply *remoting.Reply) {
	if code.Request(r.Code) != code.GetMaxOffset {
		return
	}
	var queue header.GetMaxOffsetRequest
	var end header.GetMaxOffsetResponse
	if r.Decode(&queue) != nil || reply.Decode(&end) != nil {
		return
	}
	if f.Adapter.Static.Translates(queue.Topic, queue.Lo) { // The offset is not one of a local queue.
		return
	}
	awaitWithSpareWorker(f.Lane.Busy, r.Age(), func() bool {
		_, local := f.Bounds(queue.Topic, queue.QueueID)
		return local >= end.Offset || !f.HA.HearsMaster()
	})
}

// awaitWithSpareWorker waits for a condition. The wait occupies a worker that sends need too, so it ends after
// readForwardTimeout, or when few workers are left. It also ends when the request's age reaches forwardTimeout.
func awaitWithSpareWorker(busy func() int, age time.Duration, holds func() bool) {
	deadline := time.Now().Add(min(readForwardTimeout, forwardTimeout-age))
	for !holds() && sparesWorkers(busy()) && time.Now().Before(deadline) {
		time.Sleep(queueEndInterval)
	}
}
