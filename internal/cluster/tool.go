package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting"
)

// Tool is the client of a command-line tool, and owns its connections.
type Tool struct {
	*Client
	Conns *remoting.Client // The connections of the client's Transport. Its own methods do not sign.
	tls   *remoting.TLS
}

// Connect returns an unsigned tool with the given settings. It reads their files once, unless
// FollowFiles is called.
func Connect(keys conf.TLS) (*Tool, error) {
	t, err := remoting.NewTLS(keys, vfs.OS{}, clock.Real{}, zap.NewNop())
	if err != nil {
		return nil, err
	}
	t.AllowForeign(func(string) bool { return true })
	transport := &toolTransport{conns: t.NewClient(nil), keys: keys}
	transport.ordinary = func() (*tls.Config, error) {
		if keys.TLSEnable {
			return t.Client(), nil
		}
		keys := keys
		keys.TLSEnable = true
		encrypting, err := remoting.NewTLS(keys, vfs.OS{}, clock.Real{}, zap.NewNop())
		if err != nil {
			return nil, err
		}
		return encrypting.Client(), nil
	}
	return &Tool{New(Config{Transport: transport}), transport.conns, t}, nil
}

// OpenTool returns a tool with the settings of ToolKeys. It signs with the broker's inner
// credentials, if there are any, and otherwise with auth.ToolCredentials. broker may be nil.
func OpenTool(getenv func(string) string, broker *conf.Broker, nameServers ...string) (*Tool, error) {
	keys, err := ToolKeys(getenv, broker)
	var credentials auth.Credentials
	if err == nil && broker != nil {
		credentials, err = auth.ParseCredentials(broker.InnerClientAuthenticationCredentials)
	}
	if err == nil && credentials.AccessKey == "" {
		credentials, err = auth.ToolCredentials(getenv)
	}
	if err != nil {
		return nil, err
	}
	t, err := Connect(keys)
	if err == nil {
		t.Credentials = credentials
		t.NameServers = nameServers
	}
	return t, err
}

// FollowFiles makes a tool that runs for long use renewed certificates, authorities and secrets,
// until stop is called.
func (t *Tool) FollowFiles() (stop func()) {
	g := lifecycle.New(context.Background())
	g.Go("certificates", t.tls.Run)
	return func() { _ = g.Stop() } // Run does not fail.
}

// UseNetwork makes the tool use n in place of the machine's TCP. It serves simulations; nil changes
// nothing. Call it before the first request.
func (t *Tool) UseNetwork(n netw.Network) {
	if n == nil {
		return
	}
	t.tls.UseNetwork(n)
	t.Transport = t.Conns // Such a network has no TLS, so there are no handshakes to examine.
}

// Dial opens a connection with the tool's settings, for a caller that writes its own frames.
func (t *Tool) Dial(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(t.Timeout, DefaultTimeout))
	defer cancel()
	return t.tls.DialPeer(ctx, addr, false)
}

// Close ends the connections, except those of Dial.
func (t *Tool) Close() { t.Conns.Close() }
