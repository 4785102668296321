package rpc

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// The sender of a one-way request never repeats it, so the replica that reads it does. That replica
// asks the master for a reply, and never passes the request back to another server that has sent it.

// maxAwaitedBacklog is the number of waiting requests above which the lane must catch up.
const maxAwaitedBacklog = 8 * forwardWorkers

// leavesToMaster reports whether a request is passed on as one-way, which makes its receiver
// responsible for it. Nothing slows the senders of such requests. Waiting for each reply would overflow
// the lane in a flood, and would occupy all workers while the master refuses messages.
func (f *Forwarder) leavesToMaster(r *remoting.Request) bool {
	if !r.IsOneway() || f.isMaster() || !f.HA.HearsMaster() {
		return false
	}
	hasWaited := r.Age() >= minLifetime && !usesConsumerState(r)
	return hasWaited || f.Lane.Depth() > min(maxAwaitedBacklog, f.Lane.Capacity()/4)
}

// isOnewayForClient reports whether the client that has sent a request waits for no reply.
// Apache's Go client sets no flag in its commits, and drops their replies. It announces a version of RocketMQ 4,
// unlike Castor's own servers and tools.
func isOnewayForClient(r *remoting.Request) bool {
	isGoClient := r.Language == code.Go && r.Version < code.V5_0_0
	isCommitOfGo := isGoClient && code.Request(r.Code) == code.UpdateConsumerOffset
	return r.IsOneway() || isCommitOfGo || auth.Field(&r.Command, rocketmq.OnewayField) != ""
}

// consumerState names the state that a consumer's request reads or overwrites: the offset of one queue,
// or else, for a lock or an unlock, everything of its connection.
type consumerState struct {
	conn                *remoting.Conn
	group, topic, queue string
}

func (a consumerState) overlaps(b consumerState) bool {
	eitherIsAll := a.group == "" || b.group == ""
	sameQueue := a.group == b.group && a.topic == b.topic && a.queue == b.queue
	if eitherIsAll {
		return a.conn == b.conn
	}
	return sameQueue
}

// usesConsumerState reports whether an earlier one-way request that arrives late could undo r, or
// make its answer wrong.
func usesConsumerState(r *remoting.Request) bool {
	switch code.Request(r.Code) {
	case code.UpdateConsumerOffset, code.QueryConsumerOffset, code.LockBatchMQ, code.UnlockBatchMQ:
		return true
	}
	return false
}

// onewayWrites lists the one-way commits and unlocks that may still be repeated. It has at most one
// entry for each worker of the forward lane.
type onewayWrites struct {
	queuedAt atomic.Pointer[time.Time] // When the last of them began to wait for a master.

	mu   sync.Mutex
	list []onewayWrite
}

type onewayWrite struct {
	state consumerState
	done  chan struct{}
	// replaced tells a commit that its sender has committed the same queue again.
	replaced lifecycle.Signal
}

// mayWait reports whether a write can still be waiting for a master, also before it has a worker.
func (w *onewayWrites) mayWait() bool {
	at := w.queuedAt.Load()
	return at != nil && time.Since(*at) < forwardTimeout
}

// enter waits for the earlier writes that r must not overtake, which end by their own deadlines. The
// caller has the turn of r, and calls leave when r has been served or refused.
//
// A one-way commit waits without its turn, and is void if the next one of its queue arrives meanwhile. So
// frequent commits cost one round trip at a time, and delay no other request.
func (w *onewayWrites) enter(r *remoting.Request) (leave func(), void bool) {
	field := func(name string) string { return auth.Field(&r.Command, name) }
	own := onewayWrite{
		state: consumerState{r.Conn, field("consumerGroup"), field("topic"), field("queueId")},
		done:  make(chan struct{}),
	}
	if r.IsOneway() && code.Request(r.Code) == code.UpdateConsumerOffset {
		own.replaced = lifecycle.NewSignal()
	}
	var earlier []chan struct{}
	w.mu.Lock()
	for _, e := range w.list {
		if e.state.overlaps(own.state) {
			earlier = append(earlier, e.done)
		}
		if e.state == own.state && e.replaced != nil && own.replaced != nil {
			e.replaced.Send()
		}
	}
	if r.IsOneway() {
		w.list = append(w.list, own)
	}
	w.mu.Unlock()
	leave = func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.list = slices.DeleteFunc(w.list, func(e onewayWrite) bool { return e.done == own.done })
		close(own.done)
	}
	if own.replaced != nil && len(earlier) > 0 {
		r.GiveTurn()
	}
	for _, done := range earlier {
		select {
		case <-done:
		case <-own.replaced:
			return leave, true
		}
	}
	return leave, false
}
