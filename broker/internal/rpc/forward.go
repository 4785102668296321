package rpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/readiness"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// forwardTimeout bounds the wait for a master. Clients wait for three seconds.
	forwardTimeout = 2500 * time.Millisecond
	// readForwardTimeout bounds the wait for a master before a read is served locally.
	readForwardTimeout = 500 * time.Millisecond
	// masterProbeTimeout bounds a request to a master from which this replica receives no log.
	masterProbeTimeout = 300 * time.Millisecond
	// connectGrace is the time that a replica gets to open its link to a new master.
	connectGrace = time.Second
	// masterlessLimit is how long a group may lack a master before requests stop waiting for one,
	// which leaves producers time to try other groups.
	masterlessLimit = 5 * time.Second
	// The pause between attempts doubles from minForwardPause to maxForwardPause.
	minForwardPause = 5 * time.Millisecond
	maxForwardPause = 40 * time.Millisecond

	forwardWorkers = 64
)

// ServeFunc handles one request.
type ServeFunc = func(*remoting.Request) error

// Forwarder passes requests to the master, for clients whose route still names this broker.
type Forwarder struct {
	Adapter    *Adapter
	HA         ha.Mode
	Readiness  *readiness.Monitor
	Journal    *journal.Journal
	Client     *remoting.Client
	Lane       *remoting.Lane // See NewForwardLane.
	BrokerName string
	Config     func() *conf.Broker
	// Joining reports whether the local log is still behind the snapshot installed with it.
	Joining func() bool
	// Level returns the format level of the store.
	Level func() format.Level
	// ServedBeforeCommit and Bounds are those of offset.Service.
	ServedBeforeCommit func(offset.Key) []offset.Served
	Bounds             func(topic string, queueID int32) (minOffset, maxOffset int64)

	writes onewayWrites
}

// NewForwardLane returns the lane in which requests wait for a master.
func NewForwardLane(c *conf.Broker) *remoting.Lane {
	l := remoting.NewLane("master", forwardWorkers, int(c.SendThreadPoolQueueCapacity), 0)
	l.SetMaxWait(forwardTimeout)
	l.InOrder()
	return l
}

// LimitFrames keeps a client from sending a frame that this broker would refuse. A broker with a lower
// limit refuses that request alone.
func LimitFrames(client *remoting.Client, config func() *conf.Broker) {
	client.LimitFrames(func(*remoting.Conn) int { return config().MaxFrame() })
}

// Busy reports whether any request is waiting for a master or for its answer.
func (f *Forwarder) Busy() bool { return f.Lane.Busy() > 0 }

// sparesWorkers reports whether the lane has workers for what can do without them. Half are left to sends.
func sparesWorkers(busy int) bool { return busy < forwardWorkers/2 }

// MasterOnly wraps a handler that must run on the master.
func (f *Forwarder) MasterOnly(serve ServeFunc) ServeFunc {
	return f.LocalOr(serve, func(r *remoting.Request) error { return f.forward(r, serve, forwardTimeout) })
}

// MasterUnlessAway wraps a consumer's request, which a slave serves while its master is away.
func (f *Forwarder) MasterUnlessAway(serve ServeFunc) ServeFunc {
	return f.LocalOr(serve, func(r *remoting.Request) error {
		f.reportBeforeCommit(r)
		err := f.forward(r, serve, forwardTimeout)
		if err == nil {
			return nil
		}
		slaveMayServe := f.HA.Role().MasterAway || skipsOnRefusal(r)
		if slaveMayServe && !f.Joining() && !isExpired(r) {
			return serve(r)
		}
		return err
	})
}

// skipsOnRefusal reports whether r is the offset query of a 4.x Java client, which takes a refusal
// for a missing offset and starts at the end of the queue. A stale offset only repeats messages.
func skipsOnRefusal(r *remoting.Request) bool {
	return code.Request(r.Code) == code.QueryConsumerOffset && r.Language == code.Java && r.Version < code.V5_0_0
}

// PreferMaster wraps a read that should see every acknowledged change. If no master answers soon,
// the read is served locally.
func (f *Forwarder) PreferMaster(serve ServeFunc) ServeFunc {
	return f.LocalOr(serve, func(r *remoting.Request) error {
		err := f.forward(r, serve, readForwardTimeout)
		if err != nil && !f.Joining() {
			return serve(r)
		}
		return err
	})
}

// LocalUnlessJoining wraps a read that any replica with complete queues can serve.
func (f *Forwarder) LocalUnlessJoining(serve ServeFunc) ServeFunc {
	onMaster := f.MasterOnly(serve)
	return func(r *remoting.Request) error {
		if f.Joining() {
			return onMaster(r)
		}
		return serve(r)
	}
}

// LocalOr serves a request at once on the master, and otherwise runs fallback in the lane.
func (f *Forwarder) LocalOr(serve, fallback ServeFunc) ServeFunc {
	return func(r *remoting.Request) error {
		if usesConsumerState(r) {
			if r.In(f.Lane) {
				r.AwaitTurn(forwardTimeout - r.Age())
				leave, void := f.writes.enter(r)
				defer leave()
				if void {
					return r.OK(nil, nil)
				}
			} else if !r.OnLane() && f.writes.mayWait() && f.isMaster() && f.Busy() {
				return f.Lane.Redo() // A new master serves the earlier requests first.
			}
		}
		if err := f.serveAsMaster(r, serve); !errors.Is(err, brokerapi.ErrNotMaster) {
			return err
		}
		if !r.In(f.Lane) {
			if r.IsOneway() && usesConsumerState(r) {
				f.writes.queuedAt.Store(new(time.Now()))
			}
			return f.Lane.Redo()
		}
		return fallback(r)
	}
}

// isMaster reports whether this broker serves the requests that need a master.
func (f *Forwarder) isMaster() bool { return f.Journal.Accepting() != nil && !f.Readiness.Bypassed() }

func (f *Forwarder) serveAsMaster(r *remoting.Request, serve ServeFunc) error {
	if !f.isMaster() {
		return brokerapi.ErrNotMaster
	}
	if err := f.checkTimely(r); err != nil {
		return err
	}
	return serve(r)
}

// forward retries until a master, which may be this broker, serves the request. It gives up early
// if the master is unreachable, also by a detour, or has long been missing.
func (f *Forwarder) forward(r *remoting.Request, serve ServeFunc, timeout time.Duration) error {
	deadline := time.Now().Add(timeout - r.Age())
	if r.IsOneway() && !usesConsumerState(r) { // A send may have waited for a quota, and its client has no timeout.
		deadline = time.Now().Add(timeout)
	}
	r.AwaitTurn(time.Until(deadline))
	_, forwarded := r.Ext(rocketmq.HopField)
	if _, bound := r.Ext(rocketmq.EpochField); bound { // A proxy repeats it at the next master itself.
		forwarded = true
	}
	var last error
	for pause := minForwardPause; ; pause = min(2*pause, maxForwardPause) {
		role := f.HA.Role()
		if err := f.serveAsMaster(r, serve); !errors.Is(err, brokerapi.ErrNotMaster) {
			return err
		}
		if isExpired(r) {
			return errLate
		}
		if role.MasterAway {
			return code.New(code.ServiceNotAvailable, "the master of %s is away, and this is a slave", f.BrokerName)
		}
		unreachable := !role.IsMaster && role.Master == 0 && time.Since(role.Since) > masterlessLimit
		hasMaster := !role.IsMaster && role.Master != 0
		via := f.Readiness.Detour()
		hasNextHop := hasMaster || via != ""
		switch {
		case forwarded && hasNextHop && !r.IsOneway():
			return f.continueDetour(r, role, time.Until(deadline))
		case via != "":
			unreachable = false
			if last = f.takeDetour(r, via, time.Until(deadline)); last == nil {
				return nil
			}
		case hasMaster:
			if unreachable, last = f.attempt(r, role, time.Until(deadline)); last == nil {
				return nil
			}
			unreachable = unreachable && f.Readiness.Detour() == ""
		}
		if unreachable || time.Until(deadline) <= 0 || errors.Is(last, remoting.ErrTooLarge) {
			return f.refusal(last)
		}
		select {
		case <-role.Context().Done():
		case <-time.After(min(pause, time.Until(deadline))):
		}
	}
}

// attempt forwards the request once. The election of another master cancels it.
func (f *Forwarder) attempt(r *remoting.Request, role *ha.Role, timeout time.Duration) (unreachable bool, err error) {
	ctx, cancel := context.WithTimeout(role.Context(), timeout)
	defer cancel()
	// A master that has just been elected is alive, although this replica may still be connecting to it.
	maxWait := max(masterProbeTimeout, connectGrace-time.Since(role.Since))
	return probe(ctx, maxWait, f.HA.HearsMaster, func(ctx context.Context) error {
		return f.forwardOnce(ctx, role.MasterAddr, r, hop{epoch: role.Epoch})
	})
}

var errSilentMaster = fmt.Errorf("this replica gets no response from the master: %w", context.DeadlineExceeded)

// probe runs call. It gives up after maxWait if the master is heard neither before nor
// then. A master that is heard by then may be storing the request, which a second attempt would repeat.
func probe(
	ctx context.Context, maxWait time.Duration, hears func() bool, call func(context.Context) error,
) (unreachable bool, _ error) {
	if hears() {
		return false, call(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(maxWait, func() {
		if !hears() {
			cancel(errSilentMaster)
		}
	})
	defer timer.Stop()
	err := call(ctx)
	if errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), errSilentMaster) {
		return true, errSilentMaster
	}
	return errors.Is(err, context.DeadlineExceeded) && !hears(), err
}

// refusal explains why no master served a request. last is the error of the last attempt, if any.
func (f *Forwarder) refusal(last error) error {
	if errors.Is(last, remoting.ErrTooLarge) {
		return fmt.Errorf("the request is too large to forward: %w", last)
	}
	if err := f.HA.CheckSend(); err != nil { // This broker is elected but cannot confirm its log.
		return err
	}
	if refused, ok := errors.AsType[*code.Error](last); ok {
		return refused
	}
	if last == nil {
		last = errors.New("an election is pending; check the controllers if this lasts")
	}
	return code.New(code.ServiceNotAvailable, "no master of %s takes requests now: %v", f.BrokerName, last)
}
