package proxy_test

import (
	"context"
	"net"
	"net/netip"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

// dialAs reconnects as a load balancer does for a client.
func (c *client) dialAs(source string) {
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err == nil {
			_, err = nc.Write(proxyproto.Header{Source: netip.MustParseAddrPort(source)}.Bytes())
		}
		return nc, err
	}
	conn := check.Must(grpc.NewClient("passthrough:///"+c.server.Addr().String(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial)))
	c.conn = conn
	c.Cleanup(func() { _ = conn.Close() })
}

func TestMemberCarriesTheClientAddress(t *testing.T) {
	secret := testcluster.SecretFile(t)
	cluster := startCluster(t, 1, keys{"clusterSecretFile": secret})

	c := start(t, cluster, keys{"clusterSecretFile": secret, "trustedProxyAddresses": "127.0.0.1"})
	c.dialAs("192.0.2.7:1")
	c.expect(mqv2.Code_OK, c.sending("text", &system{}))
	c.contains(c.receive().BornHost, "192.0.2.7")

	c = start(t, cluster, keys{"clusterSecretFile": secret})
	c.dialAs("192.0.2.7:1")
	err := c.conn.Invoke(c.ctx, "/"+mqv2.ServiceName+"/SendMessage",
		c.sending("text", &system{}), new(mqv2.SendMessageResponse))
	check.Equal(t, "an untrusted PROXY header is refused", err != nil, true)
}

func TestInnerUserMakesAProxyAMember(t *testing.T) {
	const inner = `{"accessKey":"inner","secretKey":"pw"}`
	cluster := startCluster(t, 1, keys{innerKey: inner})
	c := start(t, cluster, keys{innerKey: inner, "trustedProxyAddresses": "127.0.0.1"})
	c.dialAs("192.0.2.7:1")
	c.expect(mqv2.Code_OK, c.sending("text", &system{}))
	c.contains(c.receive().BornHost, "192.0.2.7")
}
