package remoting

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// stalling is parking, but holds up its poller with each request that has a body.
type stalling struct {
	parking
	stalled, resume chan struct{}
}

func (s *stalling) Serve(r *Request) {
	if r.Body != nil {
		s.stalled <- struct{}{}
		<-s.resume
	}
	s.parking.Serve(r)
}

func TestABusyPollerDoesNotHoldUpTheBurstsOfAnother(t *testing.T) {
	if !netw.UsesNetpoll() {
		t.Skip("there are no pollers")
	}
	if runtime.GOMAXPROCS(0) != 4 { // A process keeps the number of its pollers.
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GOMAXPROCS=4")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	h := &stalling{stalled: make(chan struct{}), resume: make(chan struct{})}
	srv, _ := startServer(t, ServerConfig{ShareBursts: true}, h)
	call := func(cl *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), sendTimeout)
		defer cancel()
		_, err := cl.Call(ctx, srv.at(), code.HeartBeat, nil, nil)
		check.NoError(t, err)
	}
	var clients [2][]*Client // by poller, since those get connections in turn
	for i := range 4 * crowd {
		cl := newClient(t, nil)
		call(cl)
		clients[i%2] = append(clients[i%2], cl)
	}
	for busy := range clients {
		go func() { _, _ = clients[busy][0].Call(t.Context(), srv.at(), code.HeartBeat, nil, []byte("stall")) }()
		<-h.stalled
		func() {
			defer func() { h.resume <- struct{}{} }()
			for range 2 {
				for _, cl := range clients[1-busy] {
					call(cl)
				}
			}
		}()
	}
}
