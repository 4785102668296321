package portkeeper

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	minReadSize = 4 << 10
	// idleBufferSize is the largest buffer that a connection keeps between frames.
	idleBufferSize = 64 << 10
	// maxBuffered limits the incomplete frames and saved requests of all connections together.
	maxBuffered     = 256 << 20
	clientCloseWait = 500 * time.Millisecond
	responseFlag    = 1
)

var (
	buffered    atomic.Int64
	errOverload = errors.New("the port keeper holds too much data")
)

// eachFrame calls visit for the complete frames at the start of p and returns their total size.
func eachFrame(p []byte, visit func(cmd *remoting.Command, frame []byte)) (n int, err error) {
	var cmd remoting.Command
	for len(p)-n >= 4 {
		size := 4 + int64(binary.BigEndian.Uint32(p[n:]))
		if size < 8 || size > remoting.LargestFrame {
			return n, remoting.ErrFrame
		}
		if int64(len(p)-n) < size {
			break
		}
		frame := p[n : n+int(size)]
		if err := cmd.Parse(frame[4:]); err != nil {
			return n, err
		}
		visit(&cmd, frame)
		n += len(frame)
	}
	return n, nil
}

// pump passes buf and the bytes of src to consume, which returns how many it has used. It returns
// the unused bytes with the first error.
func pump(src io.Reader, buf []byte, consume func([]byte) (int, error)) ([]byte, error) {
	for {
		n, err := consume(buf)
		if err != nil {
			return nil, err
		}
		if n > 0 {
			buf = buf[:copy(buf, buf[n:])]
		}
		if len(buf) == 0 && cap(buf) > idleBufferSize {
			buf = nil
		}
		buf = slices.Grow(buf, max(minReadSize, min(n, idleBufferSize/2)))
		excess := int64(max(0, cap(buf)-idleBufferSize))
		n = 0
		err = errOverload
		if buffered.Add(excess) <= maxBuffered || excess == 0 {
			n, err = src.Read(buf[len(buf):cap(buf)])
		}
		buffered.Add(-excess)
		if buf = buf[:len(buf)+n]; err != nil {
			return buf, err
		}
	}
}

// isLongPoll reports whether a request may wait long for its reply and is safe to repeat.
func isLongPoll(cmd *remoting.Command) bool {
	c := code.Request(cmd.Code)
	if cmd.Enc == header.Binary {
		c = code.FromBinary(int16(cmd.Code))
	}
	switch c {
	case code.PullMessage, code.LitePullMessage, code.PopMessage, code.PopLiteMessage, code.Notification:
		return !cmd.IsResponse()
	}
	return false
}

// pollsIn returns the opaques of the long polls in p, up to the first incomplete or invalid frame.
func pollsIn(p []byte) (opaques []int32) {
	_, _ = eachFrame(p, func(cmd *remoting.Command, _ []byte) {
		if isLongPoll(cmd) {
			opaques = append(opaques, cmd.Opaque)
		}
	})
	return opaques
}

// failPolls answers long polls with an error, because some clients would wait for them after the
// close.
func failPolls(c *net.TCPConn, opaques []int32) {
	reply := remoting.Command{Code: int32(code.ServiceNotAvailable), Flag: responseFlag, Enc: header.JSON,
		Remark: []byte("the broker is down")}
	var out []byte
	for _, reply.Opaque = range opaques {
		out = remoting.AppendCommand(out, &reply, nil, nil)
	}
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout))
	_, _ = c.Write(out)
}

// makeClientClose sends an empty frame, on which the Java client closes the connection and retries
// its outstanding requests. If the server closes first, a concurrent send can replace the client's
// channel before it handles the close, and the outstanding requests then time out.
//
// Under TLS the same bytes are an invalid record, if they fill its header. Unlike a reset, they pass a
// load balancer.
func makeClientClose(c *net.TCPConn) {
	_ = c.SetDeadline(time.Now().Add(clientCloseWait))
	const tlsHeaderSize = 5
	_, _ = c.Write(make([]byte, tlsHeaderSize))
	if _, err := io.Copy(io.Discard, c); err != nil {
		_ = c.SetLinger(0) // The bytes may have fallen into a record that the broker had begun.
	}
}
