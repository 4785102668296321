package rpc

import (
	"context"
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// pollSlice limits how long the master holds a forwarded poll.
	// The master cannot see the client's connection, so the replica asks
	// again and again, and stops when the connection closes.
	pollSlice = time.Second
	// pullSlice limits how long the master holds a forwarded pull, which occupies a worker of the
	// replica. The consumer then pulls again, and the replica usually holds that pull itself.
	pullSlice = 100 * time.Millisecond
	// holdField holds that limit, in milliseconds.
	holdField = rocketmq.HopField + "Hold"
	// maxForwardedPolls bounds the long polls that a replica is forwarding.
	maxForwardedPolls = 40_000
	// pollHeaderBytes is the size of a header that counts as one poll. A larger one counts as several, because it is
	// sent again in each slice, on the connection that all clients share.
	pollHeaderBytes = 2048
)

// holdLimit returns pullSlice for a pull, and otherwise 0.
func holdLimit(r *remoting.Request) time.Duration {
	if rc := code.Request(r.Code); rc == code.PullMessage || rc == code.LitePullMessage {
		return pullSlice
	}
	return 0
}

// ForwardsStrangers reports whether a replica with some busy workers passes on the pulls of consumers that it
// does not know. A Java master would apply any member's filter.
func ForwardsStrangers(followsJava bool, busy int) bool {
	return !followsJava && sparesWorkers(busy)
}

// isFromStranger reports whether a replica has passed on a pull whose consumer it does not know.
func isFromStranger(r *remoting.Request) bool {
	if _, isFromReplica := r.Ext(holdField); !isFromReplica {
		return false
	}
	_, isNamed := r.Ext(rocketmq.ConsumerField)
	return !isNamed
}

// holdTime returns how long a pull may wait for a message.
func holdTime(r *remoting.Request, askedMs int64) time.Duration {
	if text, limited := r.Ext(holdField); limited {
		limitMs, _ := strconv.ParseInt(text, 10, 32) // A malformed limit allows no wait.
		askedMs = min(askedMs, limitMs)
	}
	return time.Duration(min(max(askedMs, 0), math.MaxInt32)) * time.Millisecond
}

// MasterPoll is MasterOnly for a long poll, which must not occupy a worker of the forward lane.
func (f *Forwarder) MasterPoll(serve ServeFunc) ServeFunc {
	return f.LocalOr(serve, func(r *remoting.Request) error {
		asked, _ := r.Ext("pollTime")
		askedMs, _ := strconv.ParseInt(asked, 10, 64)
		remaining := pollTime(r, askedMs)
		if _, forwarded := r.Ext(rocketmq.HopField); forwarded || remaining <= 0 {
			return f.forward(r, serve, forwardTimeout)
		}
		fields := fieldsOf(&r.Command)
		owner := f.Adapter.ownerOf(r)
		units := 1 + fields.size()/pollHeaderBytes
		running := &f.Adapter.ForwardedPolls
		if !running.Take(owner, units) {
			return code.New(code.PollingFull, "%s has its share of the limit %s", owner, limits.ForwardedPolls)
		}
		p := &forwardedPoll{
			forwarder: f, ticket: r.Hold(), code: code.Request(r.Code), fields: fields,
			began: time.Now(), deadline: time.Now().Add(remaining),
		}
		p.hasLeft = f.Adapter.departure(r, p.fields["consumerGroup"])
		go func() { // It ends within one slice of the consumer's departure.
			defer running.Release(owner, units)
			if err := panics.Contain(nil, p.run); err != nil {
				p.ticket.Fail(err)
			}
		}()
		return nil
	})
}

// forwardedPoll is a pop or a notification that a replica relays to the master.
type forwardedPoll struct {
	forwarder *Forwarder
	ticket    remoting.Ticket
	code      code.Request
	fields    extFields
	began     time.Time
	deadline  time.Time
	hasLeft   func() bool
}

// run polls the master until it has something. If this replica becomes master, the poll ends empty
// and the client asks again.
func (p *forwardedPoll) run() {
	f := p.forwarder
	answered := time.Now()
	for !p.hasLeft() && !f.isMaster() {
		asked := time.Now()
		reply, err := p.ask(f.HA.Role(), minLifetime+asked.Sub(answered))
		switch {
		case reply != nil && !isEmptyPoll(reply):
			rc := code.Response(reply.Code)
			p.ticket.Reply(rc, string(reply.Remark), fieldsOf(&reply.Command), remoting.Bytes(reply.Body))
			return
		case reply != nil:
			answered = time.Now()
		case time.Since(answered) > masterlessLimit, errors.Is(err, remoting.ErrTooLarge):
			p.ticket.Fail(f.refusal(err))
			return
		}
		if time.Until(p.deadline) <= 0 {
			break
		}
		time.Sleep(maxForwardPause - time.Since(asked))
	}
	switch p.code {
	case code.Notification:
		p.ticket.Reply(code.Success, "", &header.NotificationResponse{}, nil)
	case code.PopLiteMessage:
		p.ticket.Reply(code.PollingTimeout, "NO_MESSAGE_IN_QUEUE", &header.PopLiteMessageResponse{}, nil)
	default:
		p.ticket.Reply(code.PollingTimeout, "NO_MESSAGE_IN_QUEUE", &header.PopMessageResponse{}, nil)
	}
}

// ask forwards one slice of the poll, which the master must begin within lifetime. It returns no reply
// if no master has served it.
func (p *forwardedPoll) ask(role *ha.Role, lifetime time.Duration) (*remoting.Reply, error) {
	if role.IsMaster || role.Master == 0 {
		return nil, nil
	}
	slice := max(0, min(pollSlice, time.Until(p.deadline)))
	p.fields[rocketmq.PollSliceField] = strconv.FormatInt(slice.Milliseconds(), 10)
	p.fields[rocketmq.HopWaitedField] = strconv.FormatInt(time.Since(p.began).Milliseconds(), 10)
	ctx, cancel := context.WithTimeout(role.Context(), slice+forwardTimeout)
	defer cancel()
	f := p.forwarder
	h := hop{request: p.fields, client: p.ticket.Conn.RemoteAddr(), epoch: role.Epoch}
	h.consumer = f.Adapter.Sessions.Name(SessionOf(p.ticket.Conn))
	conn, err := f.Client.Conn(ctx, role.MasterAddr)
	if err == nil {
		h.deadline, err = conn.Deadline(ctx, lifetime)
	}
	if err != nil {
		return nil, err
	}
	reply, err := conn.Call(ctx, p.code, h, nil) // Client.Call would sign it as this broker's own.
	if !isSettled(err) {
		f.awaitSettled(h)
	} else if err == nil && code.Response(reply.Code) == code.ServiceNotAvailable {
		return nil, reply.Err()
	}
	return reply, err
}

func isEmptyPoll(reply *remoting.Reply) bool {
	hasMessage, _ := reply.Ext("hasMsg")
	full, _ := reply.Ext("pollingFull")
	isEmptyNotification := hasMessage == "false" && full != "true"
	return code.Response(reply.Code) == code.PollingTimeout || isEmptyNotification
}

// extFields is a copy of the header of a command.
type extFields map[string]string

func fieldsOf(c *remoting.Command) extFields {
	fields := extFields{}
	c.EachExt(func(key, value []byte) bool {
		fields[string(key)] = string(value)
		return true
	})
	return fields
}

// size returns the memory of the fields.
func (f extFields) size() (bytes int) {
	const entryBytes = 32
	for key, value := range f {
		bytes += entryBytes + len(key) + len(value)
	}
	return bytes
}

// AppendFields implements header.Appender.
func (f extFields) AppendFields(w *header.Writer) {
	for key, value := range f {
		w.String(key, value)
	}
}

// EachExt is remoting.Command.EachExt.
func (f extFields) EachExt(yield func(key, value []byte) bool) {
	for key, value := range f {
		if !yield([]byte(key), []byte(value)) {
			return
		}
	}
}
