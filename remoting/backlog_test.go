package remoting

import (
	"bytes"
	"math"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestAFullReadEndsWithOneCallOfOnBacklog(t *testing.T) {
	frame := AppendCommand(nil, &Command{Code: 1, Flag: flagOneway}, nil, make([]byte, 1000))
	stream := bytes.Repeat(frame, readChunk/len(frame)+1)
	for _, test := range []struct {
		read             int
		hook             bool
		bursts, backlogs int
	}{
		{read: readChunk, hook: true, backlogs: 1},
		{read: readChunk - 1, hook: true, bursts: 2},
		{read: readChunk, bursts: 2},
	} {
		bursts, backlogs := 0, 0
		router := NewRouter(zap.NewNop(), nil)
		router.OnBurst = func() { bursts++ }
		if test.hook {
			router.OnBacklog = func() { backlogs++ }
		}
		c := connTo(router, newNarrow(1<<20))
		c.maxBurst.Store(readChunk * 2 / 3)
		check.NoError(t, c.onData(stream[:test.read]))
		check.Equal(t, "bursts and backlogs", [2]int{bursts, backlogs}, [2]int{test.bursts, test.backlogs})
	}
}

func TestBusyPollerLeavesABurstOfLargeRepliesToAGoroutine(t *testing.T) {
	const requests = 6
	type run struct {
		opaque   int32
		onPoller bool
	}
	large, runs := make([]byte, highWater), make(chan run, requests)
	srv, _ := startServer(t, ServerConfig{}, table(echoTable[0], Route{Code: 1, Serve: func(r *Request) error {
		var stack [8192]byte
		runs <- run{r.Opaque, bytes.Contains(stack[:runtime.Stack(stack[:], false)], []byte("onReadable"))}
		return r.OK(nil, large)
	}}))
	consumer, other := newClient(t, nil), newClient(t, nil)
	c := check.Must(consumer.Conn(t.Context(), srv.at()))
	for _, client := range []*Client{consumer, other, consumer} {
		check.Must(client.Call(t.Context(), srv.at(), code.HeartBeat, nil, nil))
	}
	var frames []byte
	for i := range int32(requests) {
		frames = AppendCommand(frames, &Command{Code: 1, Opaque: 100 + i}, nil, nil)
	}
	check.NoError(t, c.tr.send(frames, time.Now().Add(time.Minute)))
	for i := range int32(requests) {
		check.Equal(t, "the next request", <-runs, run{100 + i, i == 0})
	}
}

// busyPolled returns a connection of a busy poller whose peer takes every reply at once. Requests with the code 1 have
// large replies, and those with the code 2 are counted. The test stands in for serveAside, which never gets a
// processor.
func busyPolled(t *testing.T) (c *Conn, counted *int) {
	sink := check.Must(os.OpenFile(os.DevNull, os.O_WRONLY, 0))
	t.Cleanup(func() { _ = sink.Close() })
	large, counted := make([]byte, highWater), new(int)
	c = connTo(table(
		Route{Code: 1, Serve: func(r *Request) error { return r.OK(nil, large) }},
		Route{Code: 2, Serve: func(r *Request) error { *counted++; return r.OK(nil, nil) }},
	), &polled{fd: int(sink.Fd())})
	c.room = budgetOf(64 << 20)
	c.aside, c.sharedUntil = true, math.MaxInt64
	return c, counted
}

func TestOnewayRequestBehindLargeRepliesSurvivesTheClose(t *testing.T) {
	c, counted := busyPolled(t)
	frames := bytes.Repeat(AppendCommand(nil, &Command{Code: 1}, nil, nil), 3)
	check.NoError(t, c.onData(AppendCommand(frames, &Command{Code: 2, Flag: flagOneway}, nil, nil)))
	c.onClosed()
	check.Equal(t, "oneway requests that were served", *counted, 1)
}

func TestLargeSendsBehindManyPullsAreNoFlood(t *testing.T) {
	const pulls, sends = 100, 6
	c, counted := busyPolled(t)
	check.NoError(t, c.onData(bytes.Repeat(AppendCommand(nil, &Command{Code: 1}, nil, nil), pulls)))
	frames := bytes.Repeat(AppendCommand(nil, &Command{Code: 2}, nil, make([]byte, 4<<20)), sends)
	for chunk := range slices.Chunk(frames, readChunk) {
		check.NoError(t, c.onData(chunk))
		for c.stopped.Load() {
			check.NoError(t, c.resume())
		}
	}
	check.Equal(t, "sends that were served", *counted, sends)
}
