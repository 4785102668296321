package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// A server that does not accept a tool's kind of connection just closes it, which looks like a crash. So a
// tool whose first request to a server fails tries the other kinds, without credentials, to name the cause.

// probeTimeout bounds the connections that look for the cause of one failure.
const probeTimeout = 3 * time.Second

// The texts name a setting of the tool that keeps it from a running server, and the remedy.
const (
	useProfile = ": set CASTOR_PROFILE to the cluster's profile, or "
	needsTLS   = "the server requires TLS (tls.server.mode=enforcing)" + useProfile + "ROCKETMQ_TLS_ENABLE=true"
	refusesTLS = "the server does not accept TLS (tls.server.mode=disabled)" + useProfile +
		"ROCKETMQ_TLS_ENABLE=false"
	needsCertificate = "the server requires a TLS client certificate that it trusts" + useProfile +
		"tls.client.certPath and tls.client.keyPath in the file TLS_CONFIG_FILE"
	untrusted = "the TLS certificate of the server is expired or not trusted: renew it, or give its authority as " +
		"tls.client.trustCertPath in the profile CASTOR_PROFILE or the file TLS_CONFIG_FILE"
	refusesSecret = "the server does not share the cluster secret or member certificate of this tool" + useProfile +
		"correct or unset " + SecretVariable
	needsCredentials = "the server requires credentials" + useProfile + "ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY"
)

// AccessError means that a server runs, but the tool's settings keep it out.
type AccessError struct {
	Err    error
	Advice string // The cause and the remedy. It is the same for all servers with that cause.
}

func (e *AccessError) Error() string { return e.Err.Error() + "; " + e.Advice }

func (e *AccessError) Unwrap() error { return e.Err }

// Advice returns that of the AccessError in err's chain, or "" if there is none.
func Advice(err error) string {
	if e, ok := errors.AsType[*AccessError](err); ok {
		return e.Advice
	}
	return ""
}

// toolTransport is the Transport of a Tool.
type toolTransport struct {
	conns *remoting.Client
	keys  conf.TLS
	// ordinary is the configuration of a client that uses TLS and is no member, even if the tool is otherwise.
	ordinary func() (*tls.Config, error)

	answered   sync.Map // The addresses that have answered. Their later failures have other causes.
	probes     singleflight.Group
	handshakes sync.Map // A recentHandshake by address.
}

func (t *toolTransport) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	r, err := t.conns.Call(ctx, addr, rc, h, data)
	if _, known := t.answered.Load(addr); known {
		return r, err
	}
	if err == nil {
		t.answered.Store(addr, true)
		return r, nil
	}
	dial, ok := errors.AsType[*net.OpError](err)
	dialFailed := ok && dial.Op == "dial"
	if dialFailed || ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	advice, _, _ := t.probes.Do(addr, func() (any, error) { return t.findCause(ctx, addr, err), nil })
	if advice != "" {
		err = &AccessError{err, advice.(string)}
	}
	return nil, err
}

// findCause returns the advice for a connection that a server has ended, or "" if no setting explains it.
func (t *toolTransport) findCause(ctx context.Context, addr string, err error) string {
	callsOthers := t.keys.ClusterAuthMode == "permissive" || t.keys.ClusterAuthMode == "inbound"
	member := t.keys.ClusterSecretFile+t.keys.ClusterTrustCertPath != "" && !callsOthers
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && !member {
		return untrusted
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	shown, _ := t.shakeHands(ctx, addr)
	speaksTLS := len(shown.Chain) > 0
	speaksPlain := false
	toolUsesTLS := member || t.keys.TLSEnable
	if !speaksTLS && toolUsesTLS {
		plain := remoting.NewClient(nil, nil)
		defer plain.Close()
		speaksPlain = answers(ctx, plain, addr)
	}
	switch {
	// The tool's own kind of connection comes last, so a server that has restarted meanwhile is not blamed.
	case !speaksTLS && !speaksPlain, answers(ctx, t.conns, addr), ctx.Err() != nil:
		return ""
	case member:
		return refusesSecret
	case speaksPlain:
		return refusesTLS
	case !t.keys.TLSEnable:
		return needsTLS
	case shown.AsksForCertificate:
		return needsCertificate
	}
	return ""
}

// answers reports whether a server responds to a request that changes nothing. A refusal is a response.
func answers(ctx context.Context, t Transport, addr string) bool {
	_, err := t.Call(ctx, addr, code.GetBrokerClusterInfo, nil, nil)
	return err == nil
}

// Answers reports why nothing that speaks the remoting protocol runs at addr, or returns nil.
func (c *Client) Answers(ctx context.Context, addr string) error {
	if err := c.Do(ctx, addr, Request{Code: code.GetBrokerClusterInfo}); Code(err) == 0 && Advice(err) == "" {
		return err
	}
	return nil
}
