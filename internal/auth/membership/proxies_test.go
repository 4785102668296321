package membership

import (
	"net/netip"
	"testing"

	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestSignedHeaderIsAllowedByABrokerThatSkipsIsDirect(t *testing.T) {
	policy := ProxyPolicy{Restricted: true, Keys: [][]byte{[]byte("key")}}
	client := netip.MustParseAddrPort("192.0.2.7:1")
	h := policy.Sign(proxyproto.Header{Source: client, IsDirect: true})
	h.IsDirect = false
	check.Equal(t, "allowed", policy.Allows(client.Addr(), h), true)
}
