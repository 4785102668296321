package messaging

import (
	"strconv"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The brokers keep the positions of a broadcasting group's members. The proxy only names the
// member, and tells each broker group when it joined, so that one which it reaches late owes it the
// same messages.

// joinLookback is how long before its first receive from a topic a connected client counts as a
// member. It covers the start of a push consumer, and the time in which a proxy learns that a group
// broadcasts.
const joinLookback = time.Minute

// joinTime is the earliest time, in ms, at which a client is known to have joined the broadcast of
// a topic.
type joinTime struct {
	mu sync.Mutex
	ms int64
}

// joinOf returns the time of the client's join, or nil if its group does not broadcast. A client of
// a group that broadcasts again later joins anew.
func (s *session) joinOf(p *popRequest, broadcasts bool) *joinTime {
	key := [...]string{p.fields.ConsumerGroup, p.fields.Topic}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !broadcasts {
		delete(s.joins, key)
		return nil
	}
	if s.joins == nil {
		s.joins = map[[2]string]*joinTime{}
	}
	if s.joins[key] == nil {
		s.joins[key] = &joinTime{ms: max(s.openedAt.UnixMilli(), time.Now().Add(-joinLookback).UnixMilli())}
	}
	return s.joins[key]
}

// AppendFields implements header.Appender.
func (j *joinTime) AppendFields(w *header.Writer) {
	j.mu.Lock()
	defer j.mu.Unlock()
	w.String(receipt.JoinedField, strconv.FormatInt(j.ms, 10))
}

// learn adopts the time from a broker that has known the client for longer than this proxy. j and
// reply may be nil.
func (j *joinTime) learn(reply *remoting.Reply) {
	if j == nil || reply == nil {
		return
	}
	text, _ := reply.Ext(receipt.JoinedField)
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.ms = min(j.ms, ms)
	}
}

// leaveBroadcasts lets the brokers forget a client that has shut down. The end of its registration
// cannot say that, because a live client closes its stream too.
func (s *Service) leaveBroadcasts(c *call, client *session) {
	topics := map[string][]string{} // by group
	client.mu.Lock()
	for key := range client.joins {
		topics[key[0]] = append(topics[key[0]], key[1])
	}
	client.mu.Unlock()
	for group, names := range topics {
		h := &header.UnregisterClientRequest{ClientID: c.caller.ClientID, ConsumerGroup: group}
		req := upstream.Request{
			Caller: c.caller, Code: code.UnregisterClient,
			Header: rocketmq.WithFields(h, receipt.MemberField, c.caller.ClientID),
		}
		// A broker that misses this forgets the client later.
		_ = s.Cluster.Shared.Broadcast(s.Cluster.BrokersOf(c.ctx, names...), req, leaveTimeout)
	}
}

// forHandle names the caller in a request about a message that was broadcast to it.
func (c *call) forHandle(h convert.Handle, fields header.Appender) header.Appender {
	if !h.Broadcast() {
		return fields
	}
	return rocketmq.WithFields(fields, receipt.MemberField, c.caller.ClientID)
}
