// Package relay serves remoting clients that use a proxy as their name server. Routes name the
// proxy as every broker, and each request goes unchanged to the master of the group that it names.
// Administrative requests are not relayed.
package relay

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/guard"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// holdTimeout bounds the wait for a master. Clients wait for three seconds.
	holdTimeout = 2800 * time.Millisecond
	// pollTimeout bounds a long poll, and eventTimeout a client's answer to a broker.
	pollTimeout  = time.Minute
	eventTimeout = 15 * time.Second
	// requestSize is the memory of a request in progress, besides its header and body.
	requestSize = 2 << 10
)

// brokerRequests belong to one particular broker.
var brokerRequests = []code.Request{
	code.SendMessage, code.SendMessageV2, code.SendBatchMessage, code.SendReplyMessage, code.SendReplyMessageV2,
	code.ConsumerSendMsgBack, code.EndTransaction, code.RecallMessage, code.PullMessage, code.LitePullMessage,
	code.PopMessage, code.AckMessage, code.BatchAckMessage, code.ChangeMessageInvisibleTime, code.Notification,
	code.UpdateConsumerOffset, code.QueryConsumerOffset, code.GetMaxOffset, code.GetMinOffset,
	code.SearchOffsetByTimestamp, code.GetEarliestMsgStoreTime, code.LockBatchMQ, code.UnlockBatchMQ,
}

// clusterRequests get the same answer from every broker that receives the client's heartbeats.
var clusterRequests = []code.Request{
	code.GetConsumerListByGroup, code.GetConsumerConnectionList, code.CheckClientConfig, code.QueryAssignment,
}

// Relay handles the remoting connections of a proxy.
type Relay struct {
	Cluster *upstream.Cluster
	Guard   *guard.Guard
	// AccessAddr is the key remotingAccessAddr.
	AccessAddr string
	// Requests limits the bytes of requests in progress.
	Requests *limits.Budget
	// Active counts the requests in progress, other than long polls.
	Active atomic.Int64

	log *zap.Logger // It is that of Router.
}

// client is the state of one connection.
type client struct {
	conn   *remoting.Conn
	caller *upstream.Caller
	link   *upstream.Link
	watch  *auth.Watch
	// language is that of the first request.
	language code.Language
	misses   routeext.Misses
	// oneways counts the one-way requests that have not left for their broker.
	oneways atomic.Int64
	// hasLinkReserved is set once reserveLink has admitted the client.
	hasLinkReserved atomic.Bool
}

// closeLink first waits for the one-way requests, which nobody would repeat. Each has a timeout.
func (c *client) closeLink(ctx context.Context) {
	const interval = 5 * time.Millisecond
	for c.oneways.Load() > 0 && ctx.Err() == nil {
		clock.Pause(ctx, interval)
	}
	c.link.Close()
}

// exchange is a request in progress. It owns its memory.
type exchange struct {
	*client
	relay   *Relay
	request upstream.Request
	fields  fields
	ticket  remoting.Ticket
	since   time.Time
	size    int
	charged limits.Owner
	send    upstream.SendWatch
	// finished is set by the first finish. A second one can follow only a panic.
	finished atomic.Bool
}

// Router returns the handler of the remoting server.
func (x *Relay) Router(log *zap.Logger) *remoting.Router {
	x.log = log
	table := []remoting.Route{
		x.route(code.GetRouteInfoByTopic, func(e *exchange) { e.spawn("route", e.topicRoute) }),
		x.route(code.HeartBeat, (*exchange).heartbeat),
		x.route(code.UnregisterClient, (*exchange).unregister),
	}
	for _, rc := range slices.Concat(brokerRequests, clusterRequests) {
		table = append(table, x.route(rc, (*exchange).forward))
	}
	router := remoting.NewRouter(log, table)
	router.OnClose = func(conn *remoting.Conn) {
		if c, ok := conn.Data.Load().(*client); ok {
			x.Guard.Watches.Close(c.watch)
			x.Cluster.Go("close link", c.closeLink)
		}
	}
	return router
}

// route admits and copies a request. serve must not block, and must lead to one call of finish.
func (x *Relay) route(rc code.Request, serve func(*exchange)) remoting.Route {
	return remoting.Route{Code: rc, Serve: func(r *remoting.Request) error {
		list := fieldsOf(&r.Command)
		for _, f := range list {
			if strings.HasPrefix(f.key, rocketmq.HopField) { // Only servers add these fields.
				return code.New(code.NoPermission, "a client may not set %.64s", f.key)
			}
		}
		e := &exchange{client: x.clientOf(r), relay: x, fields: list, since: time.Now()}
		version := x.Guard.Version()
		caller, refusal := e.authenticate(&r.Command)
		e.size = requestSize + e.fields.size() + len(r.Body)
		e.charged = limits.OwnerOf(caller.Identity(), e.caller.Addr.Addr())
		if !x.Requests.Take(e.charged, e.size) {
			return code.New(code.SystemBusy, "%s has its share of the proxy's limit %s", e.charged, limits.RequestBytes)
		}
		e.ticket = r.Park()
		e.request = upstream.Request{
			Caller: e.caller, Code: rc, Header: e.fields, Body: bytes.Clone(r.Body), Oneway: r.IsOneway(),
		}
		if rocketmq.IsSend(rc) {
			e.request.Doubt = remoting.DoubtOf(&r.Command)
		}
		if !e.isPoll() {
			x.Active.Add(1)
		}
		if e.request.Oneway {
			e.oneways.Add(1)
		} else if rocketmq.IsSend(rc) {
			e.send.Begin(x.Cluster, e.fields.get("bname", "n"), len(r.Body), e.ticket.Settle)
		}
		e.contain(func() { e.admit(&r.Command, version, caller, refusal, serve) })
		return nil
	}}
}

func (x *Relay) clientOf(r *remoting.Request) *client {
	c, ok := r.Conn.Data.Load().(*client)
	if !ok {
		addr := message.Unmapped(r.Conn.Peer().(*net.TCPAddr).AddrPort())
		c = &client{conn: r.Conn, caller: &upstream.Caller{Addr: addr}, watch: x.Guard.Watches.Open(r.Conn.Close)}
		c.language = r.Language
		c.link = x.Cluster.NewLink(remoting.Origin{Addr: addr, Language: r.Language, Version: r.Version},
			x.filterEvents(c))
		r.Conn.Data.Store(c)
	}
	return c
}

// onEvent passes a broker's request to the client.
func (c *client) onEvent(broker string, r *remoting.Request) {
	rc := code.Request(r.Code)
	h := fieldsOf(&r.Command)
	ticket := r.Park()
	if rc == code.CheckTransactionState && h.get("bname") == "" { // The client's answer repeats it.
		h = append(h, field{"bname", broker})
	}
	if r.IsOneway() {
		_ = c.conn.Oneway(rc, h, r.Body) // A closed connection also closes the link.
		return
	}
	time.AfterFunc(eventTimeout, c.conn.Go(rc, h, r.Body, func(reply *remoting.Reply, err error) {
		if err != nil {
			ticket.Fail(err)
			return
		}
		ticket.Reply(code.Response(reply.Code), string(reply.Remark),
			fieldsOf(&reply.Command), remoting.Bytes(reply.Body))
	}))
}

// spawn continues the exchange in the background.
func (e *exchange) spawn(name string, step func(context.Context)) {
	e.relay.Cluster.Go(name, func(ctx context.Context) {
		growStack(0)
		e.contain(func() { step(ctx) })
	})
}

// growStack gives a new goroutine the stack that a call to a broker needs. The runtime would otherwise double it
// twice, and deep within that call, where each frame has to be adjusted.
//
//go:noinline
func growStack(index int) byte {
	var frame [6 << 10]byte
	return frame[index]
}

// contain runs a step of the exchange, and finishes the exchange if that panics.
func (e *exchange) contain(step func()) {
	if err := panics.Contain(e.relay.log, step); err != nil {
		e.finish(code.SystemError, err.Error(), nil, nil)
	}
}

func (e *exchange) finish(rc code.Response, remark string, h header.Appender, data []byte) {
	if e.finished.Swap(true) {
		return
	}
	e.send.End(rc == code.Success)
	e.ticket.Reply(rc, remark, h, remoting.Bytes(data))
	e.relay.Requests.Release(e.charged, e.size)
	if e.request.Oneway {
		e.oneways.Add(-1)
	}
	if !e.isPoll() {
		e.relay.Active.Add(-1)
	}
}

// conclude finishes with SUCCESS, with a refusal, or else with a code that clients retry.
func (e *exchange) conclude(data []byte, err error) {
	switch refusal, refused := errors.AsType[*code.Error](err); {
	case refused:
		e.finish(refusal.Code, refusal.Remark, nil, nil)
	case errors.Is(err, remoting.ErrTooLarge):
		rc, remark := remoting.Verdict(err)
		e.finish(rc, remark, nil, nil)
	case err != nil:
		e.finish(code.ServiceNotAvailable, err.Error(), nil, nil)
	default:
		e.finish(code.Success, "", nil, data)
	}
}

// fields is a copy of a command's ext fields.
type fields []field

type field struct{ key, value string }

func fieldsOf(c *remoting.Command) fields {
	var count, size int
	c.EachExt(func(key, value []byte) bool {
		count++
		size += len(key) + len(value)
		return true
	})
	var all strings.Builder // All names and values share one allocation.
	all.Grow(size)
	keep := func(text []byte) string {
		all.Write(text)
		return all.String()[all.Len()-len(text):]
	}
	list := make(fields, 0, count)
	c.EachExt(func(key, value []byte) bool {
		list = append(list, field{keep(key), keep(value)})
		return true
	})
	return list
}

// get returns the last value under any of the keys, as a broker would read it.
func (f fields) get(keys ...string) string {
	for _, entry := range slices.Backward(f) {
		if slices.Contains(keys, entry.key) {
			return entry.value
		}
	}
	return ""
}

func (f fields) size() (n int) {
	for _, entry := range f {
		n += 32 + len(entry.key) + len(entry.value)
	}
	return n
}

func (f fields) AppendFields(w *header.Writer) {
	for _, entry := range f {
		w.String(entry.key, entry.value)
	}
}
