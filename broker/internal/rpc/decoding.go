package rpc

import (
	"errors"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// chargeBody makes a route reserve the memory that its body may decode to, before anything reads
// that body. The bodies of messages are stored as they are.
func (s *Server) chargeBody(c *conf.Broker, row route, next remoting.Route) remoting.Route {
	if rocketmq.IsSend(row.code) || row.code == code.SendReplyMessage || row.code == code.SendReplyMessageV2 {
		return next
	}
	serve := next.Serve
	charged := s.Adapter.Decoding.Around(serve)
	next.Serve = func(r *remoting.Request) error {
		if r.OnLane() {
			return charged(r)
		}
		if hasLargeBody(r) { // The reader only passes it to a lane.
			return serve(r)
		}
		err := charged(r)
		if row.lane != parsed || !errors.Is(err, remoting.ErrNoDecoding) {
			return err
		}
		// A client's heartbeat, lock or acknowledgement waits for the memory, if the client is known.
		if isGuarded(c) {
			if _, err := s.Guard.identify(r); err != nil {
				return err
			}
		}
		return s.Adapter.Lanes.Deferred.Redo()
	}
	return next
}
