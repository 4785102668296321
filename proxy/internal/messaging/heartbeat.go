package messaging

import (
	"context"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

// role is what a heartbeat says of a client.
type role struct {
	kind  mqv2.ClientType
	group string // It is empty for a producer.
}

// heartbeat registers a consumer that has no telemetry stream, because some clients take minutes to open
// another. A producer is not registered, since it would be sent checks of transactions that cannot reach it.
func (s *Service) heartbeat(c *call, req *mqv2.HeartbeatRequest) (response, error) {
	client, err := s.openSession(c)
	if err != nil {
		return nil, err
	}
	defer client.release()
	answer := &mqv2.HeartbeatResponse{Status: statusOK}
	old := client.currentChannel()
	if old != nil && !old.streamless {
		return answer, nil
	}
	named := role{req.ClientType, req.Group.GetName()}
	client.mu.Lock()
	known := client.role
	client.mu.Unlock()
	if named == (role{}) { // That is the Go client's first heartbeat after a reconnection.
		named = known
	}
	switch {
	case named == role{}:
		return nil, mqv2.Code_UNRECOGNIZED_CLIENT_TYPE.Errorf("cannot find client settings for this client")
	case named.kind == mqv2.ClientType_PRODUCER,
		old != nil && named == known && hasSameUser(old.call, c):
		return answer, nil
	}
	return answer, client.registerWithoutStream(c, named, old)
}

// registerWithoutStream replaces the channel old, which may be nil, with one that has no stream.
func (s *session) registerWithoutStream(c *call, r role, old *channel) error {
	p, err := newProfile(&mqv2.Settings{ClientType: &r.kind, PubSub: &mqv2.Settings_Subscription{
		Subscription: &mqv2.Subscription{Group: &mqv2.Resource{Name: r.group}},
	}}, nil)
	if err != nil {
		return err
	}
	lasting := *c
	lasting.ctx = context.WithoutCancel(c.ctx)
	lasting.stream = nil
	lasting.request = nil
	ch := s.service.newChannel(&lasting)
	ch.streamless = true
	ch.profile = p
	ch.ended.Store(true)
	ch.connect()
	ch.timer = time.AfterFunc(registerInterval, ch.registerSoon)
	if err := ch.link.Reserve(c.caller, s.service.Cluster.Brokers()...); err != nil {
		ch.leave()
		return err
	}

	s.mu.Lock() // The session cannot end meanwhile.
	replaced := s.ctx.Err() == nil && s.channel.CompareAndSwap(old, ch)
	if replaced {
		s.setRoleLocked(r)
	}
	s.mu.Unlock()
	if !replaced {
		ch.leave()
		return nil
	}
	old.leaveSoon()
	ch.registerSoon()
	return nil
}

// leaveWithoutStreams unregisters the clients whose registration does not end with a call.
func (s *Service) leaveWithoutStreams() {
	var leaving sync.WaitGroup
	defer leaving.Wait()
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, client := range s.sessions {
		if ch := client.channel.Swap(nil); ch != nil {
			leaving.Go(func() { _ = panics.Contain(s.Log, ch.leave) }) // Its registration then expires.
		}
	}
}
