package ha

import (
	"net"
	"net/netip"
	"testing"

	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

func TestWhichAddressesAHostHas(t *testing.T) {
	n, host := simnet.New(1, 0, 0), netip.MustParseAddr("127.0.0.2")
	n.Float(netip.MustParseAddr("192.0.2.1"), host)
	n.Float(netip.MustParseAddr("2001:db8::1"), host)
	for address, want := range map[string]Address{
		"192.0.2.1:1": {true, true}, "[2001:db8::1]:1": {true, true}, "192.0.2.2:1": {Known: true},
		"": {}, "lb.example:1": {}, "127.0.0.2:1": {}, "[::1]:1": {}, "0.0.0.0:1": {},
	} {
		check.Equal(t, address, check.Must(findAddress(n.Endpoint(host), address)), want)
	}
	withoutInterfaces := struct{ netw.Network }{n.Endpoint(host)}
	check.Equal(t, "in another simulation", check.Must(findAddress(withoutInterfaces, "192.0.2.1:1")), Address{})
}

func TestTheMachinesOwnAddressesAreFound(t *testing.T) {
	for _, a := range check.Must(net.InterfaceAddrs()) {
		ip := a.(*net.IPNet).IP
		found := check.Must(findAddress(nil, net.JoinHostPort(ip.String(), "1")))
		check.Equal(t, ip.String(), found.Here, !ip.IsLoopback())
	}
}
