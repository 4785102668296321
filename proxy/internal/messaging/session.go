package messaging

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
)

const (
	sweepInterval     = 250 * time.Millisecond
	backgroundTimeout = 10 * time.Second
	// sessionTimeout ends a session without calls. Clients send a heartbeat every 10 s.
	sessionTimeout = 30 * time.Second
	maxSessions    = 100_000
)

// session is the state of one client id. It outlives a reconnection.
type session struct {
	service *Service
	owner   limits.Owner
	id      string
	ctx     context.Context // Ends the client's long polls.
	cancel  context.CancelFunc
	channel atomic.Pointer[channel] // The newest registration, while it lasts.
	lite    liteMember
	called  atomic.Bool // The client has asked for messages.

	mu        sync.Mutex
	calls     int
	nameBytes int // It is the memory of the client's names. See names.go.
	lastSeen  time.Time
	renewals  map[lease]*renewal
	renewAt   time.Time // No renewal is due earlier.
	renewing  bool
	role      role          // That of the newest registration.
	maxWait   time.Duration // The time after lastSeen from which the client is absent.
	askAt     time.Time     // The brokers are not asked about an absent client earlier.
	asking    bool

	caller        *upstream.Caller // That of the newest call.
	subscriptions map[subscription]*joinTime
	keepAt        time.Time // The brokers are next told of the subscriptions then.

	// These fields concern the ordered messages of a push consumer.
	written map[assignment][]*renewal
	pace    pace
	room    chan struct{} // If receives wait for the pace, the next finish closes it.
}

// findSession returns the caller's session, or nil.
func (s *Service) findSession(c *call) *session {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.sessions[c.sessionKey()]
}

// openSession finds or creates the caller's session, which does not expire before release.
func (s *Service) openSession(c *call) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	client := s.sessions[c.sessionKey()]
	if client == nil {
		if !s.Sessions.Take(c.owner, 1) {
			return nil, overLimit(c.owner, limits.Clients)
		}
		client = &session{
			service: s, owner: c.owner, id: c.caller.ClientID,
			renewals: map[lease]*renewal{}, written: map[assignment][]*renewal{},
			subscriptions: map[subscription]*joinTime{}, keepAt: time.Now().Add(s.keepInterval()),
		}
		client.ctx, client.cancel = context.WithCancel(s.ctx)
		if !client.chargeName(len(client.id)) {
			client.end()
			return nil, overLimit(c.owner, limits.Clients)
		}
		s.sessions[c.sessionKey()] = client
	}
	client.mu.Lock()
	defer client.mu.Unlock()
	client.calls++
	client.caller = c.caller
	client.maxWait = heartbeatTimeout
	return client, nil
}

func (s *session) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls--
	s.lastSeen = time.Now()
}

// currentChannel returns the client's registration, or nil. s may be nil.
func (s *session) currentChannel() *channel {
	if s == nil {
		return nil
	}
	return s.channel.Load()
}

// link returns the connections for long polls. Brokers drop a poll when its connection closes.
func (s *session) link() *upstream.Link {
	if ch := s.channel.Load(); ch != nil {
		return ch.link
	}
	return s.service.Cluster.Shared
}

// end cancels the long polls and the renewals, and returns the leases that were being renewed.
// It is called once, when the session has left Service.sessions.
func (s *session) end() []*renewal {
	s.cancel()
	s.service.Sessions.Release(s.owner, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	leases := slices.Collect(maps.Values(s.renewals))
	clear(s.renewals)
	s.releaseNamesLocked()
	s.service.Leases.Release(s.owner, len(leases))
	return leases
}

// sweep starts the periodic work that is due, and ends idle sessions. The leases that these still have
// are left to the brokers, because the client has moved to another proxy.
func (s *Service) sweep(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, client := range s.sessions {
		client.mu.Lock()
		idle := client.calls == 0 && now.Sub(client.lastSeen) > sessionTimeout
		client.checkAbsenceLocked(now)
		client.renewDueLocked(now)
		client.keepDueLocked(now)
		client.mu.Unlock()
		if idle {
			client.end()
			client.channel.Swap(nil).leaveSoon()
			delete(s.sessions, id)
		}
	}
}

// terminate ends a session, and soon makes its unprocessed messages visible to other consumers.
func (s *Service) terminate(c *call, _ *mqv2.NotifyClientTerminationRequest) (response, error) {
	const lastAcksMs = 1000
	s.mu.Lock()
	client := s.sessions[c.sessionKey()]
	delete(s.sessions, c.sessionKey())
	s.mu.Unlock()
	if client != nil {
		leases := client.end()
		if ch := client.channel.Swap(nil); ch != nil {
			ch.goodbye.Store(true)
			ch.leave()
		}
		// Clients close the connection without waiting for the response.
		detached, cancel := background(c.caller)
		defer cancel()
		var leaving panics.Group
		defer leaving.Wait()
		leaving.Go(func() { s.leaveLite(detached, client) })
		leaving.Go(func() { s.leaveBroadcasts(detached, client) })
		inParallel(len(leases), func(i int) { s.returnUnfinished(detached, leases[i], lastAcksMs) })
	}
	return &mqv2.NotifyClientTerminationResponse{Status: statusOK}, nil
}
