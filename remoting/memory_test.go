package remoting

import (
	"bytes"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/castor-mq/castor/remoting/code"
)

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
		eventually(t, "answers that wait", func() bool { return srv.room.Usage().Bytes >= 1<<20 })
		for range 4 {
			readFrame(t, reader)
		}
		_ = deaf.Close()
		eventually(t, "nothing is kept", func() bool { return srv.room.Usage().Bytes == 0 })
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
