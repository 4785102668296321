package remoting

import (
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestAPanicOutsideARouterEndsOnlyItsFrame(t *testing.T) {
	defer panics.Expect()()
	before, wire := panics.Count(), newNarrow(math.MaxInt)
	c := connTo(handlerFunc(func(r *Request) {
		if r.Opaque == 2 {
			panic("in the handler")
		}
		r.Reply(code.Success, "", nil, nil)
	}), wire)
	c.log = zap.NewNop()
	c.Go(code.GetConsumerRunningInfo, nil, nil, func(*Reply, error) { panic("in the callback") })
	stream := AppendCommand(nil, &Command{Flag: flagResponse, Opaque: 1}, nil, nil)
	check.NoError(t, c.onData(append(append(stream, request(2, 0)...), request(3, 0)...)))
	var answers []code.Response
	for _, reply := range parseAll(t, wire.got)[1:] {
		answers = append(answers, code.Response(reply.Code))
	}
	check.Equal(t, "answers", fmt.Sprint(answers), "[SYSTEM_ERROR SUCCESS]")
	check.Equal(t, "count", panics.Count()-before, 2)
}

func TestAPanicAfterADelayFailsItsRequest(t *testing.T) {
	defer panics.Expect()()
	lane := NewLane("delayed", 1, 1, 0)
	server, _ := startServer(t, ServerConfig{}, table(Route{Code: code.HeartBeat, Serve: func(*Request) error {
		return lane.RedoAfter(0, func(*Request) time.Duration { panic("after the delay") })
	}}))
	reply := check.Must(newClient(t, nil).Call(t.Context(), server.at(), code.HeartBeat, nil, nil))
	check.Equal(t, "remark", string(reply.Remark), "HEART_BEAT: internal error: after the delay")
}

func TestAPanicInTheFramingEndsOnlyItsConnection(t *testing.T) {
	defer panics.Expect()()
	c := connTo(refuser{}, newNarrow(math.MaxInt))
	c.log = zap.NewNop()
	c.maxFrame = func() int { panic("in the framing") }
	check.Equal(t, "error", fmt.Sprint(c.onData([]byte{0x7F, 0, 0, 0})), "internal error: in the framing")
}

func TestAPanicAfterABurstEndsItsConnectionInOrder(t *testing.T) {
	defer panics.Expect()()
	before := panics.Count()
	var closed atomic.Bool
	router := table(echoTable...)
	router.OnBurst = func() { panic("after a burst") }
	router.OnClose = func(*Conn) { closed.Store(true) }
	srv, _ := startServer(t, ServerConfig{Loop: "std"}, router)
	check.Must(dialRaw(t, srv.at()).Write(request(1, 0)))
	check.Eventually(t, "the panic is contained", func() bool { return panics.Count() > before })
	check.Equal(t, "the handler is told of the end", closed.Load(), true)
}

func TestAPanicAtTheEndOfAConnectionLetsTheServerGoOnAndStop(t *testing.T) {
	defer panics.Expect()()
	for _, loop := range []string{"std", "netpoll"} {
		before := panics.Count()
		router := table(echoTable...)
		router.OnClose = func(*Conn) { panic("at the end") }
		srv, stop := startServer(t, ServerConfig{Loop: loop}, router)
		for ended := range 2 {
			nc := dialRaw(t, srv.at())
			check.Must(nc.Write(request(1, 0)))
			readFrame(t, nc)
			check.NoError(t, nc.Close())
			check.Eventually(t, "the panic is contained", func() bool { return int(panics.Count()-before) > ended })
		}
		stop()
	}
}
