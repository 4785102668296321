package remoting

import (
	"bytes"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// leaveUnfinished sends a part of a frame on a new connection. It returns when the server keeps that
// part, and its clock has moved on, so that the next part counts as younger.
func leaveUnfinished(t *testing.T, srv *Server, part []byte) net.Conn {
	t.Helper()
	known := srv.Conns()
	nc := dialRaw(t, srv.at())
	_, err := nc.Write(part)
	check.NoError(t, err)
	isKept := func(c *Conn) bool { return !slices.Contains(known, c) && c.keptIn.Load() == int64(len(part)) }
	eventually(t, "the part has arrived", func() bool { return slices.ContainsFunc(srv.Conns(), isKept) })
	arrived := nowMs()
	eventually(t, "the next millisecond", func() bool { return nowMs() > arrived })
	return nc
}

// TestFramesThatArriveDuringShedding: the limit also holds for what arrives while connections are being closed.
func TestFramesThatArriveDuringShedding(t *testing.T) {
	shedding := make(chan struct{}, 1)
	resume := make(chan struct{})
	core, _ := observer.New(zap.WarnLevel)
	log := zap.New(core, zap.Hooks(func(zapcore.Entry) error {
		select {
		case shedding <- struct{}{}:
		default:
		}
		<-resume
		return nil
	}))
	srv := check.Must(NewServer(ServerConfig{Addr: "127.0.0.1:0"}, table(echoTable...), log))
	srv.maxKept = 1 << 20
	run(t, srv)
	release := sync.OnceFunc(func() { close(resume) })
	defer release()
	frame := AppendCommand(nil, &Command{Code: int32(code.HeartBeat)}, nil, make([]byte, 200<<10))
	for i := range 12 {
		leaveUnfinished(t, srv, frame[:len(frame)-1])
		if i == 5 { // The sixth part passes the limit.
			eventually(t, "the first connections are closed", func() bool { return len(shedding) > 0 })
		}
	}
	release()
	eventually(t, "room", func() bool { return srv.kept.Load() <= srv.maxKept })
}

// TestOldestUnfinishedFramesGo: when all peers together have sent too much of frames that do not end, those go that have begun first.
// A frame that is just arriving is served, and so is who sends whole ones.
func TestOldestUnfinishedFramesGo(t *testing.T) {
	onBothLoops(t, func(t *testing.T, loop string) {
		srv, err := NewServer(ServerConfig{Addr: "127.0.0.1:0", Loop: loop}, table(echoTable...), zap.NewNop())
		check.NoError(t, err)
		srv.maxKept = 1 << 20
		run(t, srv)
		frame := AppendCommand(nil, &Command{Code: int32(code.HeartBeat), Opaque: 7}, nil, make([]byte, 200<<10))
		part := frame[:len(frame)-1]
		var peers []net.Conn
		for range 12 {
			peers = append(peers, leaveUnfinished(t, srv, part))
			eventually(t, "room", func() bool { return srv.kept.Load() <= srv.maxKept })
		}
		if got := mustClose(t, peers[0]); len(got) > 0 {
			t.Fatalf("%q", got)
		}
		last := peers[len(peers)-1]
		if _, err := last.Write(frame[len(part):]); err != nil {
			t.Fatal(err)
		}
		var cmd Command
		if err := cmd.Parse(readFrame(t, last)); err != nil || cmd.Opaque != 7 {
			t.Fatal(cmd, err)
		}
		if r, err := newClient(t, nil).Call(t.Context(), srv.at(), code.HeartBeat, nil, nil); err != nil || r.Code != 0 {
			t.Fatal(r, err)
		}
		for _, nc := range peers {
			_ = nc.Close()
		}
		eventually(t, "nothing is kept", func() bool { return srv.kept.Load() == 0 })
	})
}

// TestKeptOutputIsAccountedFor: answers that are not read count, and do not any more when they have been, or their peer has gone.
func TestKeptOutputIsAccountedFor(t *testing.T) {
	onBothLoops(t, func(t *testing.T, loop string) {
		body := make([]byte, 8<<20) // more than the kernel takes
		srv, _ := startServer(t, ServerConfig{Loop: loop}, table(Route{Code: code.HeartBeat, Serve: func(r *Request) error { return r.OK(nil, body) }}))
		ask := bytes.Repeat(request(1, 0), 4)
		deaf, reader := dialRaw(t, srv.at()), dialRaw(t, srv.at())
		for _, nc := range []net.Conn{deaf, reader} {
			if _, err := nc.Write(ask); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, "answers that wait", func() bool { return srv.kept.Load() >= 1<<20 })
		for range 4 {
			readFrame(t, reader)
		}
		_ = deaf.Close()
		eventually(t, "nothing is kept", func() bool { return srv.kept.Load() == 0 })
	})
}

// TestPeerThatOnlyWritesLearnsOfTheEnd: one that sends nonsense and does not read is not left waiting for room.
func TestPeerThatOnlyWritesLearnsOfTheEnd(t *testing.T) {
	onBothLoops(t, func(t *testing.T, loop string) {
		srv, _ := startServer(t, ServerConfig{Loop: loop}, table(echoTable...))
		nc := dialRaw(t, srv.at())
		_ = nc.SetWriteDeadline(time.Now().Add(20 * time.Second))
		_, err := nc.Write(make([]byte, 64<<20)) // the length 0 ends the stream
		if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("written: %v", err)
		}
	})
}
