package mirror

import (
	"context"
	"sync"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// lateSend lets the first send time out. It delivers that send just before or just after the next one.
type lateSend struct {
	adminclient.Transport
	t       *testing.T
	isAfter bool

	mu      sync.Mutex
	sends   int
	deliver func()
}

func (l *lateSend) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if !rocketmq.IsSend(rc) {
		return l.Transport.Call(ctx, addr, rc, h, data)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sends++
	switch {
	case l.sends == 1:
		l.deliver = func() {
			if reply, err := l.Transport.Call(l.t.Context(), addr, rc, h, data); err != nil || reply.Err() != nil {
				l.t.Errorf("the late send has failed: %v", err)
			}
		}
		return nil, context.DeadlineExceeded
	case l.sends == 2 && l.isAfter:
		defer l.deliver()
	case l.sends == 2:
		l.deliver()
	}
	return l.Transport.Call(ctx, addr, rc, h, data)
}

func TestSendThatArrivesAfterItsTimeoutIsStoredOnce(t *testing.T) {
	for name, isAfter := range map[string]bool{"before its repetition": false, "after its repetition": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := startSite(t, nil, "a")
			target := startSite(t, nil, "a")
			source.putTopic(shape{"a": 1}, nil)
			target.putTopic(shape{"a": 1}, nil)
			target.wrap = func(inner adminclient.Transport) adminclient.Transport {
				return &lateSend{Transport: inner, t: t, isAfter: isAfter}
			}
			source.fill(3)
			source.mirrorTo(target)
			source.awaitLagZero(target)
			equal(t, source.contents(3), target.contents(3))
		})
	}
}
