package portkeeper

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/healthcheck"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	tlsHandshakeByte = 0x16
	// drainTimeout limits the wait for outstanding replies at the end of a relay.
	drainTimeout = 3 * time.Second
	drainPoll    = time.Millisecond
	// requestCost approximates the memory of one entry in frameRelay.outstanding.
	requestCost = 64
)

var errWrite = errors.New("a write failed between a stopped broker's client and a live replica, so their relay ends")

// relay connects a client to a replica until ctx or either side ends. It reports whether the
// connection is intact, so that another process could continue it from c.State. The client is
// dismissed when ending is closed.
func relay(ctx context.Context, c *handoff.Conn, replicas *replicas, ending <-chan struct{}) (intact bool) {
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = c.SetReadDeadline(time.Now())
		close(interrupted)
	})
	defer stop()
	if !c.Started {
		in := bufio.NewReader(c)
		if _, err := in.Peek(1); err != nil {
			return ctx.Err() != nil
		}
		if !readPreamble(c, in, replicas.proxies) {
			return false
		}
		if c.Pending[0] == tlsHandshakeByte {
			if !stop() {
				<-interrupted
				_ = c.SetReadDeadline(time.Time{})
			}
			relayTLS(ctx, c, replicas, ending)
			return false
		}
	}
	replica, err := replicas.dial(ctx, &c.State, surveyMaxAge)
	if err != nil {
		return true
	}
	defer func() { _ = replica.Close() }()
	r := &frameRelay{client: c, replica: replica, outstanding: map[int32]request{}}
	relaying, cancel := context.WithCancel(ctx)
	var dismissal sync.WaitGroup
	defer dismissal.Wait()
	defer cancel()
	dismissal.Go(func() { r.awaitDismissal(relaying, ending) })
	return r.run(ctx)
}

// readPreamble fills in the state of a new connection and reports whether to relay it.
func readPreamble(c *handoff.Conn, in *bufio.Reader, proxies membership.ProxyPolicy) bool {
	c.Started = true
	c.IsDirect = true
	c.Peer = c.RemoteAddr().(*net.TCPAddr).AddrPort()
	if first, _ := in.Peek(1); proxyproto.Starts(first[0]) {
		h, err := proxyproto.Read(in)
		c.IsDirect = h.Tag != proxyproto.AdvisoryTag
		switch {
		case err != nil || h.Tag == handoff.RelayTag || h.Tag == handoff.DismissTag:
			return false
		case !proxies.Allows(c.Peer.Addr(), h):
			if h.Tag != proxyproto.AdvisoryTag {
				return false
			}
		case h.Tag == handoff.ProbeTag:
			_, _ = c.Write([]byte{handoff.BrokerDown})
			return false
		case h.Source.IsValid():
			c.Peer = h.Source
		}
	}
	first, err := in.Peek(1)
	if err == nil && healthcheck.Starts(first[0]) {
		healthcheck.Answer(in, c, false)
		return false
	}
	c.Pending, _ = in.Peek(in.Buffered())
	return err == nil
}

// request is a request that the replica has not answered.
type request struct {
	poll     []byte // the frame, if it is a long poll
	replayed bool   // the client has had a reply already
}

// frameRelay relays an unencrypted connection in whole frames and tracks its outstanding requests.
type frameRelay struct {
	client  *handoff.Conn
	replica net.Conn
	java    bool // the client's language

	mu          sync.Mutex
	outstanding map[int32]request
	lastRequest time.Time
	dismissal   dismissal
}

func (r *frameRelay) run(ctx context.Context) (intact bool) {
	c := r.client
	defer context.AfterFunc(ctx, func() {
		deadline := time.Now().Add(drainTimeout)
		_, _ = r.replica.SetDeadline(deadline), c.SetWriteDeadline(deadline)
	})()
	r.replayHeartbeat()
	var replyErr error
	replying, repliesEnded := context.WithCancel(context.Background())
	go func() {
		defer repliesEnded()
		if err := panics.Contain(nil, func() { _, replyErr = pump(r.replica, nil, r.sendReplies) }); err != nil {
			replyErr = err
		}
		_, _ = r.replica.Close(), c.SetReadDeadline(time.Now())
	}()
	unsent, err := pump(c, c.Pending, r.sendRequests)
	interrupted := errors.Is(err, os.ErrDeadlineExceeded)
	for interrupted && replying.Err() == nil && !r.drained() {
		clock.Pause(replying, drainPoll)
	}
	_, _ = r.replica.Close(), c.SetWriteDeadline(time.Now().Add(writeTimeout))
	<-replying.Done()

	intact = interrupted && r.drained()
	c.Pending = append(r.takePolls(), unsent...)
	if errors.Is(replyErr, errWrite) { // The client's input may end in the middle of a frame.
		return false
	}
	if !intact && r.java {
		makeClientClose(c.TCPConn)
	} else if !intact {
		failPolls(c.TCPConn, pollsIn(c.Pending))
	}
	return intact
}

// replayHeartbeat makes the client a member of its groups on the replica.
func (r *frameRelay) replayHeartbeat() {
	var cmd remoting.Command
	heartbeat := r.client.Heartbeat
	if len(heartbeat) == 0 || cmd.Parse(heartbeat) != nil {
		return
	}
	if !cmd.IsOneway() {
		r.put(cmd.Opaque, request{replayed: true})
	}
	// If this fails, so does the next read.
	_, _ = r.replica.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(heartbeat))), heartbeat...))
}

func (r *frameRelay) sendRequests(p []byte) (int, error) {
	var refusals []byte
	kept := p[:0]
	overloaded := false
	isDismissed := r.noteRequests()
	n, err := eachFrame(p, func(cmd *remoting.Command, frame []byte) {
		r.java = cmd.Language == code.Java
		if refused := false; isDismissed {
			if refusals, refused = turnAway(refusals, cmd); refused {
				return
			}
		}
		overloaded = !r.track(cmd, frame) || overloaded
		kept = append(kept, frame...)
	})
	if overloaded {
		return n, errOverload
	}
	err = errors.Join(err, write(r.replica, kept), write(r.client, refusals))
	if len(refusals) > 0 {
		r.endIfDue()
	}
	return n, err
}

// track records a frame of the client, and reports whether the keeper is within its memory limit.
func (r *frameRelay) track(cmd *remoting.Command, frame []byte) bool {
	var req request
	switch {
	case cmd.IsResponse():
		return true
	case code.Request(cmd.Code) == code.HeartBeat && len(frame) <= handoff.MaxHeartbeat:
		r.client.Heartbeat = slices.Clone(frame[4:])
	case code.Request(cmd.Code) == code.HeartBeat, code.Request(cmd.Code) == code.UnregisterClient:
		r.client.Heartbeat = nil
	case isLongPoll(cmd):
		req.poll = slices.Clone(frame)
	}
	return cmd.IsOneway() || r.put(cmd.Opaque, req)
}

func (r *frameRelay) sendReplies(p []byte) (int, error) {
	kept := p[:0]
	n, err := eachFrame(p, func(cmd *remoting.Command, frame []byte) {
		if !cmd.IsResponse() || !r.take(cmd.Opaque).replayed {
			kept = append(kept, frame...)
		}
	})
	err = errors.Join(err, write(r.client, kept))
	if len(kept) > 0 {
		r.endIfDue()
	}
	return n, err
}

func write(w io.Writer, p []byte) error {
	if len(p) > 0 {
		if _, err := w.Write(p); err != nil {
			return errWrite
		}
	}
	return nil
}

// put records a request and reports whether the keeper is within its memory limit.
func (r *frameRelay) put(opaque int32, req request) bool {
	r.take(opaque)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outstanding[opaque] = req
	return buffered.Add(int64(requestCost+len(req.poll))) <= maxBuffered
}

func (r *frameRelay) take(opaque int32) request {
	r.mu.Lock()
	defer r.mu.Unlock()
	req, ok := r.outstanding[opaque]
	if ok {
		delete(r.outstanding, opaque)
		buffered.Add(-int64(requestCost + len(req.poll)))
	}
	return req
}

// takePolls forgets the outstanding requests, and returns the frames of the long polls among them.
func (r *frameRelay) takePolls() (frames []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, req := range r.outstanding {
		frames = append(frames, req.poll...)
		buffered.Add(-int64(requestCost + len(req.poll)))
	}
	clear(r.outstanding)
	return frames
}

// drained reports whether the client waits only for long polls.
func (r *frameRelay) drained() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, req := range r.outstanding {
		if req.poll == nil && !req.replayed {
			return false
		}
	}
	return true
}
