package rpc

import (
	"net/netip"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAProxyIsAMemberOnceAndOnlyWhereItsAddressIsValid(t *testing.T) {
	x := ProxyHandlers{Clock: clock.Real{}}
	p := adminext.Proxy{IP: "127.0.0.1", Port: 1, SeenMs: x.Clock.NowMs()}
	x.proxies = map[adminext.Proxy]adminext.Proxy{p: p}
	check.Equal(t, "hidden from another host", x.addMembers(nil, netip.MustParseAddr("192.0.2.1")) == nil, true)
	local := netip.MustParseAddr(p.IP)
	check.Equal(t, "members", len(x.addMembers(x.addMembers(nil, local), local).ConnectionSet), 1)
}
