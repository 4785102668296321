package remoting

import (
	"context"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// userConn is a connection whose requests run in l for the user that their body names.
func userConn(l *Lane, serve func(*Request)) (*Conn, *narrow) {
	out := newNarrow(1 << 30)
	return connTo(NewRouter(zap.NewNop(), []Route{{Code: 1, Serve: func(r *Request) error {
		if !r.OnLane() {
			r.User = string(r.Body)
			return l.Redo()
		}
		serve(r)
		return r.OK(nil, nil)
	}}}), out), out
}

func TestManyConnectionsGiveAUserNoMoreOfALane(t *testing.T) {
	l, served := NewLane("test", 1, 6, 0), make(chan string, 10)
	serve := func(r *Request) { served <- r.User }
	for range 6 {
		c, _ := userConn(l, serve)
		ask(t, c, 1, "a")
	}
	c, _ := userConn(l, serve)
	ask(t, c, 1, "b")
	ask(t, c, 2, "b")
	var order []string
	for task, owner := l.pop(); owner != nil; task, owner = l.pop() {
		order = append(order, task.r.User)
		l.finish(owner)
	}
	check.Equal(t, "turns", strings.Join(order, ""), "ababaa")
	check.Equal(t, "owners that are left", len(l.owners), 0)
}

func TestAUserThatOccupiesAllWorkersLeavesOneForAnother(t *testing.T) {
	l, release := NewLane("test", 4, 100, 0), make(chan struct{})
	serve := func(r *Request) {
		if r.User == "a" {
			<-release
		}
	}
	g := lifecycle.New(context.Background())
	l.Run(g)
	a, aOut := userConn(l, serve)
	for i := range int32(10) {
		ask(t, a, i, "a")
	}
	check.Eventually(t, "a has the workers", func() bool { return l.Depth() == 6 })
	b, bOut := userConn(l, serve)
	ask(t, b, 1, "b")
	bOut.await(t, 1)
	check.Equal(t, "waiting requests of a", l.Depth(), 6)
	close(release)
	aOut.await(t, 10)
	check.NoError(t, g.Stop())
}

func TestLargeRequestsDisplaceAsManyBytesAsTheyBring(t *testing.T) {
	l, large := NewLane("test", 1, 1<<20, 0), strings.Repeat("x", 1<<20)
	l.bytes = laneBytes - 5<<20 // This makes the lane small.
	first, _ := userConn(l, nil)
	for i := range int32(6000) {
		ask(t, first, i, large[:1000])
	}
	for i := range 3 {
		c, _ := userConn(l, nil)
		ask(t, c, 1, large[i:])
	}
	check.Equal(t, "owners", len(l.owners), 4)
	check.Equal(t, "bytes beyond the limit", max(l.bytes-laneBytes, 0), 0)
}
