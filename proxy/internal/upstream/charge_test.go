package upstream_test

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func TestAClientsConnectionsToBrokersAreCharged(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		budget := &w.Cluster.ClientLinks
		budget.Limit = 2
		caller := &upstream.Caller{Addr: netip.MustParseAddrPort(fake.ClientHost + ":7")}
		open := func() *upstream.Link {
			link := w.Cluster.NewLink(remoting.Origin{Addr: caller.Addr}, nil)
			w.Cleanup(link.Close)
			return link
		}
		ask := func(link *upstream.Link, broker string) error {
			_, err := link.Do(w.Within(time.Minute), broker, upstream.Request{Caller: caller, Code: ping})
			return err
		}
		first, second := open(), open()
		for _, broker := range []string{"a", "b", "a"} {
			check.NoError(w, ask(first, broker))
		}
		check.Equal(w, "one for each broker group", budget.Used(), 2)

		w.Takes(0, func() { check.Equal(w, "refused", upstream.HasCode(ask(second, "a"), code.SystemBusy), true) })
		check.NoError(w, ask(w.Cluster.Shared, "a"))

		w.A.Stop()
		w.SetBroker("a", w.B.Addr)
		check.NoError(w, ask(first, "a"))
		check.Equal(w, "after a failover", budget.Used(), 2)

		first.Close()
		check.Equal(w, "a closed link", errors.Is(ask(first, "b"), upstream.ErrLinkClosed), true)
		check.Equal(w, "after the end of a link", budget.Used(), 0)
		check.NoError(w, ask(second, "a"))
	})
}

func TestMaxConnectionsHoldsForTheConnectionsToBrokers(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		refusals := limits.NewRefusals(w.Logger)
		refusals.Memory = limits.NewLedger(limits.ProxyWeight, w.Logger)
		refusals.Memory.Resize(1)
		cluster := upstream.New(upstream.Config{
			NameServers: []string{w.Names.Addr}, ClusterName: w.Config.RocketMQClusterName, Access: w.Guard.Access(),
			TLS: w.TLS, Refusals: refusals, MaxConnections: 5, Log: w.Logger,
		})
		w.Start(cluster.Run)
		w.Pass(2 * time.Second)
		check.Equal(w, "the limit for both protocols", cluster.ClientLinks.Memory.Limit(limits.NoCeiling),
			int64(2*5*len(cluster.Brokers())))
		check.Equal(w, "a warning", w.Logged("more than fits"), 1)
	})
}
