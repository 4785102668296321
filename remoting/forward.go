package remoting

import (
	"context"
	"errors"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// forwarded are the ext fields of a command, to be written as the header of another one.
type forwarded struct {
	*Command
	also, value string // a field more; none if also is empty
}

// AppendFields implements header.Appender.
func (f forwarded) AppendFields(w *header.Writer) {
	f.EachExt(func(key, val []byte) bool {
		w.Bytes(string(key), val)
		return true
	})
	if f.also != "" {
		w.String(f.also, f.value)
	}
}

// ErrPassedOn is returned by Forward when the other server has not served the request, because it would have to forward it, too.
var ErrPassedOn = errors.New("the forwarded request was not served: the broker that received it is not the " +
	"master either, and does not forward it again")

// PassOn answers a request that was forwarded with mark: this server does not serve it either.
func (r *Request) PassOn(mark string) error {
	r.Reply(code.ServiceNotAvailable, ErrPassedOn.Error(), forwarded{Command: &Command{}, also: mark, value: "true"}, nil)
	return nil
}

// ForwardWith sends a request to another server, and answers with what comes back. h replaces its header, and must
// contain the field mark. It blocks. An error means that the request has not been answered: ErrPassedOn, a *code.Error
// if the other server does not take it now (SERVICE_NOT_AVAILABLE, SYSTEM_BUSY), or another one, and then whether the
// other server has carried it out is unknown.
func (cl *Client) ForwardWith(ctx context.Context, addr string, r *Request, mark string, h header.Appender) error {
	if !r.IsOneway() {
		return cl.ForwardAndWait(ctx, addr, r, mark, h, nil)
	}
	c, err := cl.Conn(ctx, addr)
	if err == nil {
		err = c.Oneway(code.Request(r.Code), h, r.Body)
	}
	if err == nil {
		r.state = replied
		ticket := r.ticket()
		ticket.charge = r.charge
		r.charge = 0
		c.WhenSent(ticket.Settle)
	}
	return err
}

// Acknowledge answers SUCCESS now, and makes r a one-way request that is still to be served.
func (r *Request) Acknowledge() {
	if !r.IsOneway() {
		r.ticket().Reply(code.Success, "", nil, nil)
		r.Flag |= flagOneway
	}
}

// ForwardAndWait is ForwardWith, but asks for a reply to a one-way request too, and so can report
// that it was not served. It keeps the Doubt of a send, which marks the later copies and applies to
// the answer that the client gets. Unless hold is nil, that answer waits for it to return.
func (cl *Client) ForwardAndWait(
	ctx context.Context, addr string, r *Request, mark string, h header.Appender, hold func(*Request, *Reply),
) error {
	c, err := cl.Conn(ctx, addr)
	if err != nil {
		return err
	}
	cmd := Command{Code: r.Code}
	isSend := rocketmq.IsSend(code.Request(r.Code))
	if isSend {
		cmd.Enc = header.Binary // It is cheaper on both servers.
		if r.doubt == (Doubt{}) {
			r.doubt = DoubtOf(&r.Command)
		}
		h = r.doubt.Mark(h)
	}
	reply, err := c.callBatched(ctx, &cmd, h, r.Body, r.GiveTurn)
	if err == nil {
		if _, passed := reply.Ext(mark); passed {
			return ErrPassedOn
		}
	}
	if isSend {
		r.doubt.Note(reply, err)
	}
	if err != nil {
		return err
	}
	rc := code.Response(reply.Code)
	if rc == code.ServiceNotAvailable || rc == code.SystemBusy {
		if !rocketmq.IsQuotaRefusal(reply.Remark) {
			return reply.Err()
		}
		rc = rocketmq.QuotaCode(r.Version) // The other server has seen this one's version.
	}
	if hold != nil {
		hold(r, reply)
	}
	r.Reply(rc, string(reply.Remark), forwarded{Command: &reply.Command}, reply.Body)
	return nil
}
