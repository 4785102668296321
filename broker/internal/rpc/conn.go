package rpc

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// connSession is the brokerapi.Session of a remoting connection. It holds a single pointer, so
// converting it to an interface does not allocate.
type connSession struct{ *remoting.Conn }

// SessionOf returns the session of a connection.
func SessionOf(c *remoting.Conn) brokerapi.Session { return connSession{c} }

// Notify implements brokerapi.Session.
func (s connSession) Notify(e brokerapi.Event) error {
	if err := checkEvent(s.Conn, &e); err != nil {
		return err
	}
	return s.Oneway(e.Code, e.Header, e.Body)
}

// Push implements brokerapi.Session.
func (s connSession) Push(e brokerapi.Event, done func(*brokerapi.EventReply, error)) (cancel func()) {
	if err := checkEvent(s.Conn, &e); err != nil {
		done(nil, err)
		return func() {}
	}
	return s.Go(e.Code, e.Header, e.Body, func(r *remoting.Reply, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(&brokerapi.EventReply{Code: code.Response(r.Code), Remark: string(r.Remark), Body: r.Body}, nil)
	})
}
