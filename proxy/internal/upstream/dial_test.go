package upstream_test

import (
	"context"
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

func TestACrowdOfClientsGetsItsConnections(t *testing.T) {
	const clients = 400
	for name, patience := range map[string]time.Duration{"patient": time.Minute, "impatient": 50 * ms} {
		t.Run(name, func(t *testing.T) {
			fake.Run(t, nil, func(w *fake.World) {
				host := &busyHost{Endpoint: w.Proxy}
				certs := fake.TLSOn(w.Proxy, w.Config.TLS)
				certs.UseNetwork(host)
				cluster := upstream.New(upstream.Config{
					NameServers: []string{w.Names.Addr}, ClusterName: w.Config.RocketMQClusterName,
					Access: w.Guard.Access(), MaxFrame: w.Config.MaxFrame(), TLS: certs, Log: w.Logger,
				})
				w.Start(cluster.Run)
				w.Pass(time.Second)
				ask := func(link *upstream.Link, patience time.Duration) bool {
					ctx, cancel := context.WithTimeout(w.Context(), patience)
					defer cancel()
					_, err := link.Do(ctx, "a", upstream.Request{Code: ping})
					return err == nil
				}
				began := time.Now()
				var served atomic.Int64
				var crowd sync.WaitGroup
				for range clients {
					link := cluster.NewLink(remoting.Origin{Addr: netip.MustParseAddrPort(fake.ClientHost + ":7")}, nil)
					w.Cleanup(link.Close)
					crowd.Go(func() {
						for time.Since(began) < 10*time.Second && w.Context().Err() == nil {
							if ask(link, patience) {
								served.Add(1)
								return
							}
						}
					})
				}
				w.Pass(200 * ms)
				check.Equal(w, "the proxy's own request is served", ask(cluster.Shared, time.Second), true)
				crowd.Wait()
				check.Equal(w, "clients that were served", served.Load(), clients)
				check.Equal(w, "dials that timed out", host.timeouts.Load(), 0)
			})
		})
	}
}
