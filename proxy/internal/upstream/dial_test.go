package upstream_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// busyHost is a host whose dials share one processor. Each needs 10 ms of it.
type busyHost struct {
	*simnet.Endpoint
	dials, timeouts atomic.Int64
}

func (h *busyHost) Dial(ctx context.Context, addr string) (net.Conn, error) {
	h.dials.Add(1)
	defer h.dials.Add(-1)
	for range 10 {
		if !clock.Pause(ctx, time.Duration(h.dials.Load())*ms) {
			h.timeouts.Add(1)
			return nil, ctx.Err()
		}
	}
	return h.Endpoint.Dial(ctx, addr)
}

// crowd is a proxy on a busyHost, whose clients need four seconds for their dials.
type crowd struct {
	*fake.World
	host    *busyHost
	cluster *upstream.Cluster
}

const crowdSize = 400

func runCrowd(t *testing.T, test func(crowd)) {
	fake.Run(t, nil, func(w *fake.World) {
		c := crowd{World: w, host: &busyHost{Endpoint: w.Proxy}}
		certs := fake.TLSOn(w.Proxy, w.Config.TLS)
		certs.UseNetwork(c.host)
		c.cluster = upstream.New(upstream.Config{
			NameServers: []string{w.Names.Addr}, ClusterName: w.Config.RocketMQClusterName,
			Access: w.Guard.Access(), MaxFrame: w.Config.MaxFrame(), TLS: certs, Log: w.Logger,
		})
		w.Start(c.cluster.Run)
		w.Pass(time.Second)
		test(c)
	})
}

// client is a session of the proxy. Its host is its owner.
type client struct {
	link   *upstream.Link
	caller *upstream.Caller
}

func (c crowd) newClient(host string) client {
	caller := &upstream.Caller{Addr: netip.MustParseAddrPort(host + ":7")}
	link := c.cluster.NewLink(remoting.Origin{Addr: caller.Addr}, nil)
	c.Cleanup(link.Close)
	return client{link, caller}
}

func (c client) ask(patience time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := c.link.Do(ctx, "a", upstream.Request{Caller: c.caller, Code: ping})
	return err
}

// arrive has each client of the crowd begin a request, and returns them when their dials are under way.
func (c crowd) arrive(hostOf func(i int) string) (clients []client) {
	for i := range crowdSize {
		clients = append(clients, c.newClient(hostOf(i)))
	}
	var asked sync.WaitGroup
	for _, client := range clients {
		asked.Go(func() { _ = client.ask(5 * ms) })
	}
	asked.Wait()
	return clients
}

func oneHost(int) string     { return fake.ClientHost }
func manyHosts(i int) string { return fmt.Sprintf("10.0.%d.%d", i/200, i%200+1) }

func TestACrowdOfClientsGetsItsConnections(t *testing.T) {
	runCrowd(t, func(c crowd) {
		clients := c.arrive(manyHosts)
		check.NoError(c, client{link: c.cluster.Shared}.ask(time.Second))
		c.Pass(5 * time.Second)
		check.Equal(c, "dials that timed out", c.host.timeouts.Load(), 0)
		c.arrive(manyHosts) // The connections are open, so they need no further turn.
		for _, client := range clients {
			check.NoError(c, client.ask(5*ms))
		}
	})
}

func TestAClientDoesNotWaitForTheCrowdOfAnotherOwner(t *testing.T) {
	runCrowd(t, func(c crowd) {
		c.arrive(oneHost)
		check.NoError(c, c.newClient("10.1.0.1").ask(2*time.Second))
	})
}

func TestTheRequestsOfAClientShareOneTurn(t *testing.T) {
	runCrowd(t, func(c crowd) {
		check.NoError(c, client{link: c.cluster.Shared}.ask(time.Second)) // The proxy opens its own connection.
		busy := c.newClient(fake.ClientHost)
		var asked sync.WaitGroup
		for range crowdSize {
			asked.Go(func() { _ = busy.ask(time.Second) })
		}
		c.Pass(ms / 2)
		asked.Go(func() { _ = c.newClient(fake.ClientHost).ask(time.Second) })
		c.Pass(ms / 4)
		dials := c.host.dials.Load()
		asked.Wait()
		check.Equal(c, "dials", dials, 2)
	})
}

func TestAClosedLinkGivesUpItsTurn(t *testing.T) {
	runCrowd(t, func(c crowd) {
		c.arrive(oneHost)
		last := c.newClient(fake.ClientHost)
		time.AfterFunc(ms, last.link.Close)
		c.Takes(ms, func() { check.Equal(c, "closed", errors.Is(last.ask(time.Minute), upstream.ErrLinkClosed), true) })
	})
}

func TestAClientThatHasGivenUpIsRegisteredWhenItsTurnComes(t *testing.T) {
	runCrowd(t, func(c crowd) {
		c.arrive(oneHost)
		last := c.newClient(fake.ClientHost)
		last.link.SetHeartbeat(&upstream.Request{Caller: last.caller, Code: code.HeartBeat})
		check.Equal(c, "timed out", errors.Is(last.ask(5*ms), context.DeadlineExceeded), true)
		c.Pass(5 * time.Second)
		c.A.One(code.HeartBeat)
	})
}

func TestAConnectionThatNeverAnswersIsReplaced(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		var ignoresNext, hasEnded atomic.Bool
		addr := listen(w, func(conn net.Conn) {
			if ignoresNext.Swap(false) {
				_, _ = io.Copy(io.Discard, conn)
				hasEnded.Store(true)
			}
			answerAll(conn, "")
		})
		w.SetBroker("mute", addr)
		w.Pass(time.Minute)
		check.NoError(w, do(w, newLink(w, nil), "mute")) // The proxy opens its own connections.
		w.Pass(time.Minute)
		ignoresNext.Store(true)
		_, err := newLink(w, nil).Do(w.Within(time.Minute), "mute", upstream.Request{Code: ping})
		check.NoError(w, err)
		check.Equal(w, "the first connection has ended", hasEnded.Load(), true)
	})
}
