package broker

import (
	"net/netip"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting"
)

var loopback, inVirtualTime, networkOf = simnet.Loopback, simnet.InVirtualTime, simnet.Of

// newHost returns the IP address and the network of a new server.
func newHost(t testing.TB) (string, netw.Network) {
	n := networkOf(t)
	if n == nil {
		return loopback.String(), nil
	}
	host := n.NewHost()
	return host.String(), n.Endpoint(host)
}

// newClient returns a client on the test's network. It is closed when the test ends.
func newClient(t testing.TB, h remoting.Handler) *remoting.Client { return newClientAt(t, loopback, h) }

// newClientAt is newClient on another host, which only a test in virtual time has.
func newClientAt(t testing.TB, host netip.Addr, h remoting.Handler) (client *remoting.Client) {
	t.Cleanup(func() { client.Close() })
	n := networkOf(t)
	if n == nil {
		return remoting.NewClient(h, nil)
	}
	tls := check.Must(remoting.NewTLS(conf.TLS{TLSServerMode: "disabled"}, vfs.OS{}, clock.Real{}, zap.NewNop()))
	tls.UseNetwork(n.Endpoint(host))
	return tls.NewClient(h)
}

// cutOff cuts the links to the servers at some addresses until heal is called or the test ends.
func (b *testBroker) cutOff(addrs ...string) (heal func()) {
	eachLink := func(change func(from, to netip.Addr)) {
		for _, addr := range addrs {
			own, other := netip.MustParseAddrPort(b.Addr()).Addr(), netip.MustParseAddrPort(addr).Addr()
			change(own, other)
			change(other, own)
		}
	}
	eachLink(networkOf(b.t).Cut)
	heal = sync.OnceFunc(func() { eachLink(networkOf(b.t).Restore) })
	b.t.Cleanup(heal)
	return heal
}
