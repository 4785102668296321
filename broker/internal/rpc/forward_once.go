package rpc

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// A replica refuses or repeats a request only when no master can begin an earlier copy of it. Each
// copy states a deadline and the master's epoch, and a master rejects it once either is over. A copy
// is therefore settled by its answer, by its deadline or by an election. What the master of an older
// epoch has stored is either lost or precedes all records of the newer one. A settled copy of a send may
// have been stored, so the later ones are marked (remoting.Doubt).

// minLifetime is the time within which the master must begin the first copy of a request. It is short,
// because a detour waits for it. Later copies get the request's age on top.
const minLifetime = masterProbeTimeout

var errLate = code.New(code.ServiceNotAvailable,
	"the forwarded request has arrived too late, after its deadline or a new election")

// isExpired reports whether a request has a deadline that has passed. No replica may serve it then.
func isExpired(r *remoting.Request) bool {
	remaining, limited := r.Remaining()
	return limited && remaining <= 0
}

// checkTimely returns errLate if the sender of a request may have given up on it.
func (f *Forwarder) checkTimely(r *remoting.Request) error {
	if isExpired(r) {
		return errLate
	}
	// Nobody would repeat a one-way request for a master that has been elected again.
	if text, _ := r.Ext(rocketmq.EpochField); text != "" && !r.IsOneway() {
		epoch, _ := strconv.ParseInt(text, 10, 32) // A malformed epoch is over.
		if int64(f.HA.Role().Epoch) > epoch {
			return errLate
		}
	}
	return nil
}

// hop is the header of one copy of a forwarded request.
type hop struct {
	request interface {
		EachExt(func(key, value []byte) bool)
	}
	client   string        // It is the address from which the request came.
	consumer string        // It is the session.Registry.Name of that connection.
	detour   bool          // The receiver may forward the request once more.
	oneway   bool          // The client waits for no reply.
	holdFor  time.Duration // Unless it is 0, it limits how long the receiver holds a pull.
	epoch    int32         // It is 0 unless the receiver is the elected master.
	deadline remoting.Deadline
}

// AppendFields implements header.Appender.
func (h hop) AppendFields(w *header.Writer) {
	consumer := h.consumer
	h.request.EachExt(func(key, value []byte) bool {
		switch string(key) {
		case rocketmq.HopField, detourField, rocketmq.OnewayField, holdField,
			rocketmq.EpochField, rocketmq.DeadlineField, rocketmq.TurnField:
			// Each hop states its own.
		case rocketmq.ConsumerField:
			consumer = cmp.Or(consumer, string(value))
		default:
			w.Bytes(string(key), value)
		}
		return true
	})
	w.String(rocketmq.HopField, h.client)
	if consumer != "" {
		w.String(rocketmq.ConsumerField, consumer)
	}
	if !h.deadline.At.IsZero() {
		w.Bool(rocketmq.TurnField, true)
	}
	if h.detour {
		w.Bool(detourField, true)
	}
	if h.oneway {
		w.Bool(rocketmq.OnewayField, true)
	}
	if h.holdFor > 0 {
		w.Int(holdField, h.holdFor.Milliseconds())
	}
	if h.epoch != 0 {
		w.Int(rocketmq.EpochField, int64(h.epoch))
	}
	h.deadline.AppendFields(w)
}

// forwardOnce sends one copy of a request and passes the answer on. It returns an error only when
// that copy is settled, which can be after ctx was cancelled, but not after its deadline.
func (f *Forwarder) forwardOnce(ctx context.Context, addr string, r *remoting.Request, h hop) error {
	h.request = r
	h.client = f.Adapter.clientAddr(r).String() // The receiver believes this replica, so a forged mark ends here.
	h.consumer = f.Adapter.Sessions.Name(SessionOf(r.Conn))
	limited := ctx
	if remaining, ok := r.Remaining(); ok { // The previous hop relies on its own deadline.
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, remaining)
		defer cancel()
	}
	conn, err := f.Client.Conn(limited, addr)
	if err == nil && !f.leavesToMaster(r) {
		h.deadline, err = conn.Deadline(limited, minLifetime+r.Age())
	}
	if err != nil {
		return err
	}
	if h.deadline.At.IsZero() {
		// Apache's brokers and early releases observe no deadline. They leave some requests unanswered.
		err = f.Client.ForwardWith(ctx, addr, r, rocketmq.HopField, h)
	} else {
		h.oneway = isOnewayForClient(r)
		h.holdFor = holdLimit(r)
		err = f.Client.ForwardAndWait(ctx, addr, r, rocketmq.HopField, h, f.awaitQueueEnd)
	}
	if !isSettled(err) {
		f.awaitSettled(h)
	}
	return err
}

// isSettled reports whether the outcome of sending a copy shows that no master will begin it later.
// The copy has then been answered, or has not left.
func isSettled(err error) bool {
	_, refused := errors.AsType[*code.Error](err)
	answered := err == nil || refused || errors.Is(err, remoting.ErrPassedOn)
	return answered || remoting.HasNotLeft(err)
}

// awaitSettled waits until no master can begin a copy that got no answer.
func (f *Forwarder) awaitSettled(h hop) {
	epochIsOver := func() bool { return h.epoch != 0 && f.HA.Role().Epoch > h.epoch }
	for time.Until(h.deadline.At) > 0 && !epochIsOver() {
		time.Sleep(min(time.Until(h.deadline.At), minForwardPause))
	}
}
