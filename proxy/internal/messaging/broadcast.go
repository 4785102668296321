package messaging

import (
	"strconv"
	"sync"
	"sync/atomic"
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

// modelDelay bounds the time in which a proxy learns that a group has begun to broadcast.
const modelDelay = 30 * time.Second

// joinTime is the earliest time, in ms, at which a client is known to have joined the broadcast of
// a topic.
type joinTime struct {
	broadcasts atomic.Bool

	mu sync.Mutex
	ms int64
}

// noteModel moves the join along while the group does not broadcast. If it does so later, an old
// client is not owed all messages since its subscription.
func (j *joinTime) noteModel(broadcasts bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.broadcasts.Store(broadcasts)
	if !broadcasts {
		j.ms = max(j.ms, time.Now().Add(-modelDelay).UnixMilli())
	}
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
	for sub, joined := range client.subscriptions {
		if joined.broadcasts.Load() {
			topics[sub.group] = append(topics[sub.group], sub.topic)
		}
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
