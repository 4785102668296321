package console

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Transport connects a console to a cluster. Brokers grant everything to a member of the cluster,
// so it proves membership only in the requests to name servers and controllers that need it.
type Transport struct {
	user, member *cluster.Tool
	stops        []func()
}

// NewTransport returns a transport with the TLS settings and the cluster secret of a tool. It
// follows their files.
func NewTransport(getenv func(string) string) (*Transport, error) {
	keys, err := cluster.ToolKeys(getenv, nil)
	if err != nil {
		return nil, err
	}
	member, err := cluster.Connect(keys)
	if err != nil {
		return nil, err
	}
	if keys.ClusterTrustCertPath != "" { // The certificate is a proof of membership.
		keys.TLSClientCertPath = ""
		keys.TLSClientKeyPath = ""
	}
	keys.ClusterSecretFile = ""
	keys.ClusterTrustCertPath = ""
	keys.ClusterAuthMode = ""
	user, err := cluster.Connect(keys)
	if err != nil {
		member.Close()
		return nil, err
	}
	return &Transport{user, member, []func(){user.FollowFiles(), member.FollowFiles()}}, nil
}

// Call implements adminclient.Transport.
func (t *Transport) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	switch rc {
	case code.ControllerElectMaster, code.DeleteTopicInNamesrv, code.DeleteKVConfig:
		// Each of these follows a request in which a broker has checked the user's rights.
		return t.member.Transport.Call(ctx, addr, rc, h, data)
	}
	return t.user.Transport.Call(ctx, addr, rc, h, data)
}

// Handshake implements cluster.Handshaker.
func (t *Transport) Handshake(ctx context.Context, addr string) (cluster.Handshake, error) {
	return cluster.HandshakeOver(ctx, t.user.Transport, addr)
}

// Close closes all connections.
func (t *Transport) Close() {
	for _, stop := range t.stops {
		stop()
	}
	t.user.Close()
	t.member.Close()
}

// failFastTransport remembers unreachable servers, so that each costs a page only one timeout.
type failFastTransport struct {
	next   adminclient.Transport
	failed sync.Map // Errors by address.
	// refused is set once a server has answered NO_PERMISSION.
	refused atomic.Bool
}

func (t *failFastTransport) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if err, ok := t.failed.Load(addr); ok {
		return nil, err.(error)
	}
	reply, err := t.next.Call(ctx, addr, rc, h, data)
	if reply != nil && code.Response(reply.Code) == code.NoPermission {
		t.refused.Store(true)
	}
	// These requests wait for a client or for replicas.
	waits := rc == code.GetConsumerRunningInfo || rc == code.SendMessageV2
	// A server that has only closed the connection costs no timeout, and may answer on the next.
	if err != nil && !waits && !errors.Is(err, remoting.ErrClosed) {
		t.failed.Store(addr, err)
	}
	return reply, err
}

func (t *failFastTransport) Handshake(ctx context.Context, addr string) (cluster.Handshake, error) {
	return cluster.HandshakeOver(ctx, t.next, addr)
}
