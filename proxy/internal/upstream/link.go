package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// The pause between attempts doubles from minPause to maxPause. An election ends it early.
	minPause = 5 * time.Millisecond
	maxPause = 500 * time.Millisecond
	// maxRefusals bounds the SERVICE_NOT_AVAILABLE replies to a request, to about 0.6 s of pauses.
	// A former master gives that reply briefly, and a master with a full disk keeps giving it.
	maxRefusals = 8
	// rejoinTimeout bounds the attempts to register again after a connection has ended, and the wait for each
	// answer with which a new one begins.
	rejoinTimeout = 30 * time.Second
)

// ErrLinkClosed is returned for requests on a closed Link.
var ErrLinkClosed = errors.New("the request is not forwarded to the broker: the client's session at the " +
	"proxy has ended")

// EventFunc serves a request that a broker sends to a client. It must answer or park the request,
// and must not block.
type EventFunc func(broker string, r *remoting.Request)

// Link is a set of connections, one to the master of each group in use. Brokers identify a client
// by its connection, so each client session has its own Link.
type Link struct {
	cluster *Cluster
	client  *remoting.Client
	ctx     context.Context // It ends with Close.
	cancel  context.CancelFunc
	// isOfOneClient is set if the connections are charged to a client. See Reserve.
	isOfOneClient bool

	mu        sync.Mutex
	attached  map[string]*attachment  // By broker name.
	dials     map[string]*dial        // The latest one, by broker name.
	charged   map[string]limits.Owner // By broker name. It is empty once Close has returned.
	rejoining map[string]bool
	heartbeat *Request
}

// attachment is a connection to one master.
type attachment struct {
	group  *group
	master *master
	conn   *remoting.Conn
	stop   func() bool // Cancels the closing of conn at the master's retirement.
	// isCastor is set unless the master may be Apache's. See adaptTo.
	isCastor bool
	// observesLimits is set once the master is known to reject late writes, and asked once it was asked.
	observesLimits, asked atomic.Bool
	// isUnwelcome is set if the master had no room for the last heartbeat.
	isUnwelcome atomic.Bool
	// beating is full while a heartbeat awaits its answer.
	beating chan struct{}
}

// attachmentOf takes a connection that current or attach has returned.
func attachmentOf(conn *remoting.Conn) *attachment { return conn.Data.Load().(*attachment) }

// NewLink returns a link whose connections appear to come from origin. onEvent may be nil.
func (c *Cluster) NewLink(origin remoting.Origin, onEvent EventFunc) *Link {
	l := &Link{
		cluster: c, isOfOneClient: origin.Addr.IsValid(),
		attached: map[string]*attachment{}, charged: map[string]limits.Owner{}, rejoining: map[string]bool{},
		dials: map[string]*dial{},
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.client = c.cfg.TLS.NewClient(linkHandler{l, onEvent})
	l.client.Represent(origin)
	l.client.LimitFrames(c.maxFrameOf)
	return l
}

// Close ends the connections, which removes the client from its groups.
func (l *Link) Close() {
	l.cancel()
	l.client.Close()
	l.releaseCharges()
}

func (l *Link) isClosed() bool { return l.ctx.Err() != nil }

// Broadcast sends a request to the given brokers and to all that the link has used. It returns at
// the first success, and the other requests continue for up to timeout.
func (l *Link) Broadcast(brokers []string, req Request, timeout time.Duration) (err error) {
	l.mu.Lock()
	brokers = slices.AppendSeq(slices.Clone(brokers), maps.Keys(l.attached))
	l.mu.Unlock()
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	results := make(chan error, len(brokers))
	for _, broker := range brokers {
		l.cluster.Go("broadcast", func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			var err error
			broken := panics.Contain(l.cluster.cfg.Log, func() { _, err = l.Do(ctx, broker, req) })
			results <- cmp.Or(broken, err)
		})
	}
	for range brokers {
		select {
		case err = <-results:
			if err == nil {
				return nil
			}
		case <-l.cluster.ctx.Done():
			return ErrLinkClosed
		}
	}
	return err
}

// Do is Call, and also returns a reply other than SUCCESS as an error.
func (l *Link) Do(ctx context.Context, broker string, req Request) (*remoting.Reply, error) {
	reply, err := l.Call(ctx, broker, req)
	if err != nil {
		return nil, err
	}
	return reply, reply.Err()
}

// Call sends a request to a group's master, and repeats it until a master answers or ctx ends. A send
// that an earlier attempt may have stored fails with SERVICE_NOT_AVAILABLE in place of a refusal.
func (l *Link) Call(ctx context.Context, broker string, req Request) (*remoting.Reply, error) {
	reply, err := l.repeat(ctx, broker, &req)
	if !req.Doubt.MayBeStored() {
		return reply, err
	}
	failure := err
	if failure == nil {
		failure = reply.Err()
	}
	if failure == nil {
		return reply, nil
	}
	last, remark := remoting.Verdict(failure)
	if hasNotLeft(failure) {
		last = code.SystemBusy // It is a refusal of the proxy's own, whatever its code.
	}
	if rc, replaced := req.Doubt.Verdict(last, remark); replaced != remark {
		return nil, code.New(rc, "%s", replaced)
	}
	return reply, err
}

func (l *Link) repeat(ctx context.Context, broker string, req *Request) (*remoting.Reply, error) {
	g, err := l.cluster.group(ctx, broker)
	if err != nil {
		return nil, err
	}
	for pause, refusals := minPause, 0; ; pause = min(2*pause, maxPause) {
		m := g.master.Load()
		reply, err := l.attempt(ctx, g, m, req)
		switch {
		case err == nil && !Unavailable(reply):
			return reply, nil
		case err == nil:
			refusals++
			if refusals == maxRefusals {
				return reply, nil
			}
			err = reply.Err()
		case l.isClosed(), g.ctx.Err() != nil, errors.Is(err, ErrLinkClosed):
			return nil, ErrLinkClosed
		case hasNotLeft(err), errors.Is(ctx.Err(), context.Canceled):
			return nil, err
		default:
			g.probe(m)
		}
		m.markFailed()
		l.cluster.Held.Add(1)
		select {
		case <-m.replaced:
			pause = minPause
			refusals = 0
		case <-time.After(pause):
		case <-ctx.Done():
		}
		l.cluster.Held.Add(-1)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("no master of %s has served the request (%v): %w", broker, err, ctx.Err())
		}
	}
}

// hasNotLeft reports whether the proxy itself has stopped a request, whatever the state of the broker.
func hasNotLeft(err error) bool {
	_, refused := errors.AsType[refusedError](err)
	return refused || remoting.HasNotLeft(err)
}

// Unavailable reports whether a reply asks for the request to be repeated.
func Unavailable(reply *remoting.Reply) bool {
	return code.Response(reply.Code) == code.ServiceNotAvailable && !rocketmq.IsBusyRefusal(reply.Remark)
}

// TryGo sends a request once, without blocking, if the link is connected to the group's master. If
// it returns true, done is called as by remoting.Conn.Go.
func (l *Link) TryGo(broker string, req Request, done func(*remoting.Reply, error)) bool {
	conn := l.current(broker)
	if conn == nil {
		return false
	}
	to := attachmentOf(conn)
	if l.cluster.mustReadMessage(req, to) {
		return false
	}
	switch h, body, err := l.cluster.stamp(req, to); {
	case err != nil:
		done(nil, err)
	case req.Oneway:
		err := conn.Oneway(req.Code, h, body)
		conn.WhenSent(func() { done(&remoting.Reply{}, err) })
	case isOrdered(req):
		conn.Go(req.Code, to.boundAtOnce(l.cluster, h), body, done)
	default:
		conn.Go(req.Code, h, body, done)
	}
	return true
}

// attempt sends a request once. If it gets that far, it notes the result in the request.
func (l *Link) attempt(ctx context.Context, g *group, m *master, req *Request) (_ *remoting.Reply, err error) {
	conn := l.current(g.name)
	if conn == nil {
		if err := l.Reserve(req.Caller, g.name); err != nil {
			return nil, err
		}
		if conn, err = l.attach(ctx, g, m); err != nil {
			return nil, err
		}
	}
	to := attachmentOf(conn)
	if req.Code == code.HeartBeat || req.Code == code.UnregisterClient {
		if err := l.beginHeartbeat(ctx, to, req); err != nil {
			return nil, err
		}
		defer to.endHeartbeat()
	}
	h, body, err := l.cluster.stamp(*req, to)
	if err == nil && l.cluster.mustReadMessage(*req, to) {
		err = l.cluster.checkMessage(ctx, *req, to)
	}
	if err != nil {
		return nil, err
	}
	if isOrdered(*req) {
		if h, err = to.bound(ctx, h); err != nil {
			return nil, err
		}
	}
	reply, err := l.transmit(ctx, conn, req, h, body)
	req.NoteAttempt(reply, err)
	if req.Code == code.HeartBeat {
		to.noteHeartbeat(reply, err)
	}
	return reply, err
}

// transmit sends a request with its final header and body, and waits for the reply.
func (l *Link) transmit(
	ctx context.Context, conn *remoting.Conn, req *Request, h header.Appender, body []byte,
) (*remoting.Reply, error) {
	late := req.Late
	switch {
	case req.Oneway:
		err := conn.Oneway(req.Code, h, body)
		sent := make(chan struct{})
		conn.WhenSent(func() { close(sent) })
		select {
		case <-sent:
		case <-ctx.Done():
		}
		return &remoting.Reply{}, err
	case late == nil:
		return conn.CallBatched(ctx, req.Code, h, body)
	}
	type result struct {
		reply *remoting.Reply
		err   error
	}
	var settled atomic.Bool
	done := make(chan result, 1)
	conn.Go(req.Code, h, body, func(reply *remoting.Reply, err error) {
		if !settled.Swap(true) {
			done <- result{reply, err}
		} else if err == nil {
			l.cluster.Go("late reply", func(context.Context) { late(reply) })
		}
	})
	defer context.AfterFunc(ctx, func() {
		if !settled.Swap(true) {
			done <- result{nil, ctx.Err()}
		}
	})()
	r := <-done
	return r.reply, r.err
}

// current returns the open connection to a group's present master, or nil.
func (l *Link) current(broker string) *remoting.Conn {
	l.mu.Lock()
	a := l.attached[broker]
	l.mu.Unlock()
	if a == nil || a.master != a.group.master.Load() || !a.conn.Alive() {
		return nil
	}
	return a.conn
}

// adopt gives a new connection its attachment, and begins it with the link's heartbeat. If that fails, it closes
// the connection, which nothing else would do.
func (l *Link) adopt(ctx context.Context, g *group, m *master, conn *remoting.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	isCastor, err := adaptTo(ctx, conn)
	if err != nil && conn.Data.Load() == nil { // An earlier dial may have attached it.
		conn.Close()
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if conn.Data.Load() != nil {
		return nil
	}
	a := &attachment{
		group: g, master: m, conn: conn, isCastor: isCastor, stop: context.AfterFunc(m.ctx, conn.Close),
		beating: make(chan struct{}, 1),
	}
	conn.Data.Store(a)
	if !conn.Alive() { // Closed may have run before the attachment was stored.
		a.stop()
		return remoting.ErrClosed
	}
	if m == g.master.Load() {
		l.attached[g.name] = a
	}
	l.greetLocked(a)
	return nil
}

// adaptTo finds out whether the broker on a new connection is Castor's, by whether it observes deadlines.
//
// Apache's brokers get JSON headers, because they read a binary one differently. They take an empty value
// for null, which breaks the signature, and they do not know the codes of POP by their lower 16 bits. They
// also get no forwardedHeader, whose fields they would take for a part of the signature.
//
// The replica behind a port keeper would refuse the requests, and drop the one-way ones. Its connection is not used, so
// that they wait for the next master, as at a closed port.
func adaptTo(ctx context.Context, conn *remoting.Conn) (isCastor bool, _ error) {
	peer, err := conn.DescribePeer(ctx)
	switch {
	case err != nil:
		return false, err
	case peer.IsRelayed:
		return false, remoting.ErrRelayed
	case conn.IsMember(), peer.ObservesDeadlines:
		return true, nil
	}
	conn.UseEncoding(header.JSON)
	return false, nil
}

// rejoinAfterLoss rejoins a group whose master had no room for the client, if that master turns out to be
// lost. Otherwise a new connection would only evict another, and the next heartbeat tries again.
func (l *Link) rejoinAfterLoss(a *attachment) {
	ctx, cancel := context.WithTimeout(a.group.ctx, rejoinTimeout)
	defer cancel()
	closed := time.Now()
	a.group.probe(a.master)
	for ctx.Err() == nil && !l.isClosed() {
		hasFailed := a.master.silent.Load() || a.master.hasFailedWithin(time.Since(closed))
		if hasFailed || a.master != a.group.master.Load() {
			l.startRejoin(a.group)
			return
		}
		clock.Pause(ctx, maxPause)
	}
}

func (l *Link) startRejoin(g *group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.heartbeat != nil && !l.isClosed() && !l.rejoining[g.name] {
		l.rejoining[g.name] = true
		l.cluster.Go("rejoin", func(context.Context) { l.rejoin(g) })
	}
}

// rejoin reconnects to a group's master, so that an idle client stays registered.
func (l *Link) rejoin(g *group) {
	ctx, cancel := context.WithTimeout(g.ctx, rejoinTimeout)
	defer cancel()
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		clock.Pause(ctx, pause)
		l.mu.Lock()
		a := l.attached[g.name]
		connected := a != nil && a.conn.Alive()
		if ctx.Err() != nil || l.isClosed() || l.heartbeat == nil || connected {
			delete(l.rejoining, g.name)
			l.mu.Unlock()
			return
		}
		l.mu.Unlock()
		_, _ = l.attach(ctx, g, g.master.Load()) // The next round checks the outcome.
	}
}

// linkHandler is the remoting.Handler of a link's connections.
type linkHandler struct {
	link    *Link
	onEvent EventFunc
}

func (linkHandler) Opened(*remoting.Conn)    {}
func (linkHandler) BurstEnd()                {}
func (linkHandler) Answered(remoting.Answer) {}

func (h linkHandler) Serve(r *remoting.Request) {
	if a, ok := r.Conn.Data.Load().(*attachment); ok && h.onEvent != nil {
		h.onEvent(a.group.name, r)
		return
	}
	r.Reply(code.RequestCodeNotSupported, "this connection belongs to no client", nil, nil)
}

func (h linkHandler) Closed(conn *remoting.Conn) {
	a, ok := conn.Data.Load().(*attachment)
	if !ok {
		return
	}
	a.stop()
	l := h.link
	if a.isUnwelcome.Load() && a.master == a.group.master.Load() {
		l.cluster.Go("await master", func(context.Context) { l.rejoinAfterLoss(a) })
		return
	}
	l.startRejoin(a.group)
}
