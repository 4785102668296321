package session

import (
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// MaxPendingCalls bounds the unanswered calls to one session. Each can carry a whole message,
	// so more could overflow the send buffer of a slow client and cost it the connection.
	MaxPendingCalls = 8
	// statusTimeout bounds calls for a client's subscriptions or offsets.
	statusTimeout = 2500 * time.Millisecond
)

// Errors that Call passes to its callback.
var (
	ErrCallTimeout  = code.New(code.ConsumeMsgTimeout, "the client does not answer")
	ErrTooManyCalls = code.New(code.SystemBusy,
		"the client has not answered %d earlier requests of the broker; try again later", MaxPendingCalls)
)

// Call sends an event to a client. It calls done exactly once, which must not block.
func (r *Registry) Call(
	s brokerapi.Session, e brokerapi.Event, timeout time.Duration, done func(*brokerapi.EventReply, error),
) {
	if !r.calls.acquire(s) {
		done(nil, ErrTooManyCalls)
		return
	}
	r.CallUnlimited(s, e, timeout, func(reply *brokerapi.EventReply, err error) {
		r.calls.release(s)
		done(reply, err)
	})
}

// CallUnlimited is like Call, but exempt from MaxPendingCalls. It is meant for events that the
// client itself has requested.
func (r *Registry) CallUnlimited(
	s brokerapi.Session, e brokerapi.Event, timeout time.Duration, done func(*brokerapi.EventReply, error),
) {
	var finished atomic.Bool
	var timer atomic.Pointer[clock.Timer]
	cancel := s.Push(e, func(reply *brokerapi.EventReply, err error) {
		if finished.Swap(true) {
			return
		}
		if t := timer.Load(); t != nil {
			t.Stop()
		}
		done(reply, err)
	})
	timer.Store(r.deps.Clock.AfterFunc(timeout, func() {
		cancel()
		if !finished.Swap(true) {
			done(nil, ErrCallTimeout)
		}
	}))
	if finished.Load() { // The reply arrived before the timer was stored.
		timer.Load().Stop()
	}
}

// ClientOffsets holds the offsets that consumers report, by client id.
type ClientOffsets = map[string]map[body.MessageQueue]int64

// CollectOffsets asks a group's members, or only clientID if it is set, for their offsets in a
// topic. Unless it returns an error, it calls done once with the replies that arrived in time.
func (r *Registry) CollectOffsets(group, topic, clientID string, done func(ClientOffsets)) error {
	var members []Member
	for _, m := range r.Consumers(group) {
		if m.Version < code.V3_0_7Snapshot {
			return code.New(code.SystemError, "The Client does not support this feature, version=%s", m.Version)
		}
		if clientID == "" || clientID == m.ClientID {
			members = append(members, m)
		}
	}
	if len(members) == 0 {
		return code.New(code.SystemError, "No Any Consumer online in the consumer group: [%s]", meta.Clip(group))
	}
	event := brokerapi.Event{
		Code:   code.GetConsumerStatusFromClient,
		Header: &header.GetConsumerStatusRequest{Topic: topic, Group: group},
	}
	var mu sync.Mutex
	offsets := ClientOffsets{}
	remaining := len(members)
	var releases []func()
	for _, m := range members {
		r.Call(m.Session, event, statusTimeout, func(reply *brokerapi.EventReply, err error) {
			var status body.GetConsumerStatusBody
			release := func() {}
			if err == nil {
				release, err = r.DecodeReply(m.owner, reply, &status)
			}
			if err != nil {
				r.deps.Log.Warn("a consumer did not report its offsets, and is left out of the consumer status",
					zap.String("client", m.ClientID), zap.Error(err))
			}
			mu.Lock()
			if status.MessageQueueTable != nil {
				offsets[m.ClientID] = status.MessageQueueTable
			}
			releases = append(releases, release)
			remaining--
			last := remaining == 0
			mu.Unlock()
			if last {
				done(offsets)
				for _, release := range releases {
					release()
				}
			}
		})
	}
	return nil
}

var errTooManyReplies = code.New(code.SystemBusy, "too many large replies of clients are in memory")

// DecodeReply reads the JSON body of a client's reply into v, if the client's owner has the memory
// for it. The caller calls release once it has dropped v, also after an error.
func (r *Registry) DecodeReply(o limits.Owner, reply *brokerapi.EventReply, v any) (release func(), _ error) {
	if err := reply.Err(); err != nil {
		return func() {}, err
	}
	bytes := fastjson.Bound(len(reply.Body)) - fastjson.Bound(0) // Thousands of members may answer.
	if !r.replies.Take(o, bytes) {
		return func() {}, errTooManyReplies
	}
	return func() { r.replies.Release(o, bytes) }, fastjson.Unmarshal(reply.Body, v)
}

// callLimiter caps the outstanding broker-to-client calls per session.
type callLimiter struct {
	mu      sync.Mutex
	pending map[brokerapi.Session]int
}

func (l *callLimiter) acquire(s brokerapi.Session) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending[s] >= MaxPendingCalls {
		return false
	}
	l.pending[s]++
	return true
}

func (l *callLimiter) release(s brokerapi.Session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending[s]--
	if l.pending[s] == 0 {
		delete(l.pending, s)
	}
}
