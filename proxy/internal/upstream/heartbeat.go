package upstream

import (
	"context"
	"sync"
	"time"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// A broker keeps the heartbeat that it has finished last, and one that creates a consumer group takes
// longer than the next. So a connection carries one heartbeat at a time, and a departure waits for its
// turn among them.

// SetHeartbeat sets the request with which every new connection begins. While there is one, the
// link follows each of its groups to the next master.
func (l *Link) SetHeartbeat(req *Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heartbeat = req
}

func (l *Link) currentHeartbeat() *Request {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.heartbeat
}

// Register is Broadcast for the link's heartbeat. Each broker gets the one that is set when its turn
// comes, so the newest is the last.
func (l *Link) Register(brokers []string, timeout time.Duration) error {
	beat := l.currentHeartbeat()
	if beat == nil {
		return ErrLinkClosed
	}
	req := *beat
	req.isOfLink = true
	return l.Broadcast(brokers, req, timeout)
}

// beginHeartbeat waits for the turn of a request. Unless it fails, the caller must call endHeartbeat.
func (l *Link) beginHeartbeat(ctx context.Context, to *attachment, req *Request) error {
	select {
	case to.beating <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	if !req.isOfLink {
		return nil
	}
	beat := l.currentHeartbeat()
	if beat == nil {
		to.endHeartbeat()
		return ErrLinkClosed
	}
	*req = *beat
	req.isOfLink = true
	return nil
}

func (a *attachment) endHeartbeat() { <-a.beating }

// greetLocked sends the link's heartbeat on a new connection, which no other request can use yet.
func (l *Link) greetLocked(a *attachment) {
	beat := l.heartbeat
	if beat == nil {
		return
	}
	h, body, err := l.cluster.stamp(*beat, a)
	if err != nil { // The heartbeat has been refused to its client, and must not fail another request.
		return
	}
	a.beating <- struct{}{}
	end := sync.OnceFunc(a.endHeartbeat)
	unanswered := time.AfterFunc(rejoinTimeout, end)
	a.conn.Go(beat.Code, h, body, func(reply *remoting.Reply, err error) {
		a.noteHeartbeat(reply, err)
		unanswered.Stop()
		end()
	})
}

func (a *attachment) noteHeartbeat(reply *remoting.Reply, err error) {
	if err == nil {
		a.isUnwelcome.Store(code.Response(reply.Code) == code.SystemBusy)
	}
}
