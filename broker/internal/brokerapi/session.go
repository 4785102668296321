package brokerapi

import (
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Session is a client's connection, through which the broker can also call the client. Sessions are
// used as map keys: values for the same connection must compare equal. No method blocks.
type Session interface {
	// Alive reports whether the connection is open.
	Alive() bool
	// RemoteAddr returns the peer's address as ip:port.
	RemoteAddr() string
	// Close closes the connection.
	Close()
	// Notify sends an event that needs no reply.
	Notify(Event) error
	// Push sends an event and calls done once, with the reply or a transport error. After cancel,
	// done is not called unless it has been already.
	Push(e Event, done func(*EventReply, error)) (cancel func())
}

// Event is a request from the broker to a client. Header is the struct from package header that
// belongs to Code; a transport other than remoting translates it by its type.
type Event struct {
	Code   code.Request
	Header header.Appender
	Body   []byte
	// RequestTopic is set for the reply to a request message. The client must be allowed to send to it.
	RequestTopic string
}

// EventReply is a client's reply to an Event.
type EventReply struct {
	Code   code.Response
	Remark string
	Body   []byte
}

// Err returns the reply's code as an error, or nil for SUCCESS.
func (r *EventReply) Err() error {
	if r.Code == code.Success {
		return nil
	}
	return code.New(r.Code, "%s", r.Remark)
}

// Sessions tracks the membership of clients in producer and consumer groups.
type Sessions interface {
	// Heartbeat joins or refreshes the groups in data, of which it takes ownership. It reports
	// whether the client must include its subscriptions in the next heartbeat.
	Heartbeat(call Call, data *body.HeartbeatData) (resend bool, err error)
	// NoteDeparture precedes Unregister. goodbye means that the consumer itself has asked to leave its
	// group. Otherwise its proxy has lost it.
	NoteDeparture(s Session, consumerGroup string, goodbye bool)
	// Unregister removes a session from the named groups. Either name may be empty.
	Unregister(s Session, producerGroup, consumerGroup string)
	// Disconnect removes a closed session from all groups.
	Disconnect(s Session)
}
