package remoting

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// secretKeys writes a file with one secret for each letter.
func (p *pki) secretKeys(file, letters string) conf.TLS {
	p.last++
	text := strings.Repeat("\n", int(p.last)) // The size changes even if the time does not.
	for _, letter := range letters {
		text += strings.Repeat(string(letter), 32) + "\n"
	}
	p.put(file, []byte(text))
	return conf.TLS{TLSServerMode: "permissive", ClusterSecretFile: p.path(file)}
}

func (p *pki) memberKeys(trusted *pki) conf.TLS {
	return conf.TLS{
		TLSServerMode: "permissive", ClusterTrustCertPath: trusted.path("ca.pem"),
		TLSClientCertPath: p.path("member.pem"), TLSClientKeyPath: p.path("member.key"),
	}
}

func permissive(keys conf.TLS) conf.TLS {
	keys.ClusterAuthMode = "permissive"
	return keys
}

// startMember starts a server on which only HEART_BEAT is public.
func startMember(t *testing.T, s *TLS) string {
	describe := func(r *Request) error { return r.OK(nil, fmt.Append(nil, r.FromPeer(), " ", r.Conn.RemoteAddr())) }
	srv, _ := startServer(t, ServerConfig{
		Mode: s.Mode(), TLS: s.Server, Cluster: s, Public: func(c code.Request) bool { return c == code.HeartBeat },
	}, table(Route{Code: code.HeartBeat, Serve: describe}, Route{Code: code.RegisterBroker, Serve: describe}))
	return srv.at()
}

func registerWith(t *testing.T, s *TLS, addr string) string {
	cl := s.NewClient(nil)
	defer cl.Close()
	r, err := cl.Call(t.Context(), addr, code.RegisterBroker, nil, nil)
	switch {
	case err != nil:
		return "no connection"
	case code.Response(r.Code) == code.NoPermission:
		return "refused"
	case bytes.HasPrefix(r.Body, []byte("true")):
		return "member"
	}
	return "anonymous"
}

func TestMembership(t *testing.T) {
	p, other := newPKI(t), newPKI(t)
	p.install("member")
	other.install("member")
	a, b, certified := p.secretKeys("a", "a"), p.secretKeys("b", "b"), p.memberKeys(p)
	none, noTLS, both := conf.TLS{TLSServerMode: "permissive"}, a, certified
	noTLS.TLSServerMode, both.ClusterSecretFile = "disabled", a.ClusterSecretFile
	javaTool := func(q *pki) conf.TLS {
		keys := q.memberKeys(q)
		keys.ClusterTrustCertPath, keys.TLSEnable = "", true
		return keys
	}
	for name, c := range map[string]struct {
		server, client conf.TLS
		want           string
	}{
		"nothing configured":       {none, none, "anonymous"},
		"same secret":              {a, a, "member"},
		"TLS disabled for clients": {noTLS, a, "member"},
		"no secret":                {a, none, "refused"},
		"TLS without a secret":     {a, javaTool(p), "refused"},
		"other secret":             {a, b, "no connection"},
		"unknown client secret":    {a, p.secretKeys("ba", "ba"), "no connection"},
		"unknown server secret":    {p.secretKeys("ba", "ba"), a, "no connection"},
		"fallback gains nothing":   {a, permissive(b), "refused"},
		"server without a secret":  {none, a, "no connection"},
		"permissive client":        {none, permissive(a), "anonymous"},
		"permissive server":        {permissive(a), none, "anonymous"},
		"permissive to enforcing":  {a, permissive(a), "member"},
		"certificates":             {certified, certified, "member"},
		"secret added to server":   {both, certified, "member"},
		"secret added to client":   {certified, both, "member"},
		"foreign client":           {certified, other.memberKeys(p), "no connection"},
		"foreign server":           {other.memberKeys(p), certified, "no connection"},
		"ordinary mutual TLS":      {certified, javaTool(p), "member"},
		"foreign mutual TLS":       {certified, javaTool(other), "refused"},
		"TLS without certificate":  {certified, conf.TLS{TLSEnable: true}, "refused"},
	} {
		if got := registerWith(t, p.load(c.client), startMember(t, p.load(c.server))); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestInboundModeCallsStrangersAndServesNone(t *testing.T) {
	p := newPKI(t)
	keys := p.secretKeys("a", "a")
	keys.ClusterAuthMode = inboundMode
	member := p.load(keys)
	stranger := p.load(conf.TLS{TLSServerMode: "permissive"})
	own := startMember(t, member)
	foreign := startMember(t, stranger)
	check.Equal(t, "an unnamed stranger", registerWith(t, member, foreign), "no connection")
	member.AllowForeign(func(addr string) bool { return addr == foreign })
	got := fmt.Sprintln(registerWith(t, member, own), registerWith(t, member, foreign), registerWith(t, stranger, own))
	if got != "member anonymous refused\n" {
		t.Errorf("got %s", got)
	}
	if _, err := member.DialPeer(t.Context(), foreign, true); err == nil {
		t.Error("a replica follows a stranger")
	}
	cl := stranger.NewClient(nil)
	defer cl.Close()
	before := check.Must(cl.Call(t.Context(), own, code.HeartBeat, nil, nil))
	check.Must(cl.Call(t.Context(), own, code.RegisterBroker, nil, nil))
	check.Eventually(t, "a new connection after the refusal", func() bool {
		r, err := cl.Call(t.Context(), own, code.HeartBeat, nil, nil)
		return err == nil && !bytes.Equal(r.Body, before.Body)
	})
}

func TestSecretRotation(t *testing.T) {
	p := newPKI(t)
	server, client := p.load(p.secretKeys("0", "a")), p.load(p.secretKeys("1", "a"))
	addr := startMember(t, server)
	for _, letters := range []string{"ab", "ba", "b", ""} { // An empty file changes nothing.
		for i, s := range []*TLS{server, client} {
			p.secretKeys(fmt.Sprint(i), letters)
			_ = s.Reload() // The next request shows what is in use.
			if got := registerWith(t, client, addr); got != "member" {
				t.Fatalf("%q on side %d: %s", letters, i, got)
			}
		}
	}
	if got := registerWith(t, p.load(p.secretKeys("old", "ab")), addr); got != "no connection" {
		t.Errorf("the removed secret: %s", got)
	}
}

func TestARemovedSecretEndsItsConnections(t *testing.T) {
	p := newPKI(t)
	server := p.load(p.secretKeys("server", "ba"))
	addr := startMember(t, server)
	connect := func(letters string) *Conn {
		client := p.load(p.secretKeys(letters, letters)).NewClient(nil)
		t.Cleanup(client.Close)
		conn := check.Must(client.Conn(t.Context(), addr))
		check.Must(client.Call(t.Context(), addr, code.RegisterBroker, nil, nil))
		return conn
	}
	older, newer := connect("ab"), connect("ba")
	p.secretKeys("server", "b")
	check.NoError(t, server.Reload())
	check.Eventually(t, "the end of the connection with the removed secret", func() bool { return !older.Alive() })
	check.Equal(t, "the other one is open", newer.Alive(), true)
}

func TestAuthorityRotation(t *testing.T) {
	p, next := newPKI(t), newPKI(t)
	p.install("member")
	next.install("member")
	server := p.load(p.memberKeys(p))
	addr := startMember(t, server)
	first, _ := vfs.OS{}.ReadFile(p.path("ca.pem"))
	second, _ := vfs.OS{}.ReadFile(next.path("ca.pem"))
	p.put("ca.pem", append(first, second...))
	check.NoError(t, server.Reload())
	for _, q := range []*pki{p, next} {
		if got := registerWith(t, p.load(q.memberKeys(p)), addr); got != "member" {
			t.Error(got)
		}
	}
}

func TestBadClusterKeysStopTheStart(t *testing.T) {
	p := newPKI(t)
	for want, keys := range map[string]conf.TLS{
		"no such file":          {ClusterSecretFile: p.path("absent")},
		"holds no secret":       p.secretKeys("empty", ""),
		"needs tls.client":      {ClusterTrustCertPath: p.path("ca.pem")},
		"trustedProxyAddresses": {TrustedProxyAddresses: "10.0.0.*"},
	} {
		if _, err := NewTLS(keys, vfs.OS{}, clock.Real{}, zap.NewNop()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestOnlyMembersForward(t *testing.T) {
	p := newPKI(t)
	s := p.load(p.secretKeys("a", "a"))
	addr, mark := startMember(t, s), forwarded{&Command{}, rocketmq.HopField, "192.0.2.7:1"}
	clients := map[*Client]code.Response{s.NewClient(nil): code.Success, NewClient(nil, nil): code.NoPermission}
	for cl, want := range clients {
		if r, err := cl.Call(t.Context(), addr, code.HeartBeat, mark, nil); err != nil || r.Code != int32(want) {
			t.Errorf("got %v, %v, want %v", r, err, want)
		}
		cl.Close()
	}
	if s.Unproven() != 1 {
		t.Errorf("counted %d", s.Unproven())
	}
}

func TestProxyHeadersNeedTrust(t *testing.T) {
	p := newPKI(t)
	plain := proxyproto.Header{Source: netip.MustParseAddrPort("192.0.2.7:1")}
	relay := proxyproto.Header{Source: plain.Source, Tag: handoff.RelayTag}
	secret, replicas := p.load(p.secretKeys("a", "a")), p.load(conf.TLS{})
	replicas.RestrictProxies()
	replicas.TrustRelays(netip.Addr.IsLoopback)
	secret.TrustRelays(netip.Addr.IsLoopback)
	signed := secret.ProxyPolicy().Sign(relay)
	altered := signed
	altered.Source = netip.MustParseAddrPort("192.0.2.8:1")
	const client, member = "false 192.0.2.7:1", "true 192.0.2.7:1"
	for name, c := range map[string]struct {
		server *TLS
		header proxyproto.Header
		prove  bool
		want   string
	}{
		"nothing configured": {p.load(conf.TLS{}), plain, false, client},
		"listed":             {p.load(conf.TLS{TrustedProxyAddresses: "::1, 127.0.0.0/8"}), plain, false, client},
		"not listed":         {p.load(conf.TLS{TrustedProxyAddresses: "192.0.2.7"}), plain, false, ""},
		"restricted":         {replicas, plain, false, ""},
		"replica's keeper":   {replicas, relay, false, client},
		"unsigned":           {secret, relay, false, ""},
		"signed":             {secret, signed, false, client},
		"altered":            {secret, altered, false, ""},
		"from a member":      {secret, plain, true, member},
		"relayed member":     {secret, signed, true, client},
	} {
		nc := net.Conn(dialRaw(t, startMember(t, c.server)))
		_, err := nc.Write(c.header.Bytes())
		if c.prove {
			nc, err = secret.members().Connect(t.Context(), nc)
		}
		if err != nil {
			t.Fatal(name, err)
		}
		_, _ = nc.Write(request(1, 0))
		if c.want == "" {
			if n, _ := nc.Read(make([]byte, 1)); n > 0 {
				t.Errorf("%s: served", name)
			}
		} else if got := readFrame(t, nc); !bytes.HasSuffix(got, []byte(c.want)) {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestTheClockOfARelayedConnectionSaysSo(t *testing.T) {
	s := newPKI(t).load(conf.TLS{})
	for _, isRelayed := range []bool{false, true} {
		nc := dialRaw(t, startMember(t, s))
		if isRelayed {
			relay := proxyproto.Header{Source: netip.MustParseAddrPort("192.0.2.7:1"), Tag: handoff.RelayTag}
			check.Must(nc.Write(relay.Bytes()))
		}
		check.Must(nc.Write(AppendCommand(nil, &Command{Code: int32(readClockCode)}, nil, nil)))
		check.Equal(t, "the answer is marked", bytes.Contains(readFrame(t, nc), []byte(relayedField)), isRelayed)
	}
}

func TestEncryptedWritesDoNotBlock(t *testing.T) {
	p := newPKI(t)
	s := p.load(p.secretKeys("a", "a"))
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check.NoError(t, err)
	defer func() { _ = ln.Close() }()
	start, received := make(chan struct{}), make(chan []byte, 1)
	go func() {
		defer close(received)
		if tcp, err := ln.AcceptTCP(); err == nil {
			defer func() { _ = tcp.Close() }()
			_ = tcp.SetDeadline(time.Now().Add(time.Minute))
			if nc, err := s.AcceptPeer(t.Context(), tcp, false); err == nil {
				<-start
				all, _ := io.ReadAll(nc)
				received <- all
			}
		}
	}()
	nc, err := s.DialPeer(t.Context(), ln.Addr().String(), false)
	check.NoError(t, err)
	data := make([]byte, 32<<20)
	_, _ = rand.Read(data)
	n, err := nc.(TryWriter).TryWrite(data)
	if close(start); err != nil || n == 0 || n == len(data) {
		t.Errorf("TryWrite to a peer that does not read: %d, %v", n, err)
	}
	_, err = nc.Write(data[n:])
	_ = nc.Close()
	if got := <-received; err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes arrived: %v", len(got), err)
	}
}

func TestProxyNamesItsClientOnlyAsAMember(t *testing.T) {
	p := newPKI(t)
	s := p.load(p.secretKeys("a", "a"))
	addr := startMember(t, s)
	for want, cl := range map[string]*Client{"true 192.0.2.7": s.NewClient(nil), "false 127.": NewClient(nil, nil)} {
		cl.Represent(Origin{Addr: netip.MustParseAddrPort("192.0.2.7:1")})
		r, err := cl.Call(t.Context(), addr, code.HeartBeat, nil, nil)
		if err != nil || !strings.HasPrefix(string(r.Body), want) {
			t.Errorf("got %v, %v, want %s", r, err, want)
		}
		cl.Close()
	}
}

func TestAProxysClientHasOnlyItsShareOfConnections(t *testing.T) {
	const limit = 3
	p := newPKI(t)
	s := p.load(p.secretKeys("a", "a"))
	srv, _ := startServer(t, ServerConfig{
		Mode: s.Mode(), TLS: s.Server, Cluster: s, HandlerIdentifies: true,
		Connections: limits.NewConns(limit, limits.NewRefusals(zap.NewNop())),
	}, table(Route{Code: code.HeartBeat, Serve: func(r *Request) error {
		if err := r.Conn.Identify(string(r.Body), string(r.Body) == "administrator", 0); err != nil {
			return code.New(code.SystemBusy, "%v", err)
		}
		return r.OK(nil, nil)
	}}))
	connect := func(user string, origin Origin) code.Response {
		cl := s.NewClient(nil)
		t.Cleanup(cl.Close)
		cl.Represent(origin)
		return code.Response(check.Must(cl.Call(t.Context(), srv.at(), code.HeartBeat, nil, []byte(user))).Code)
	}
	client := Origin{Addr: netip.MustParseAddrPort("192.0.2.7:1")}

	for range limit {
		check.Equal(t, "within the limit", connect("greedy", client), code.Success)
	}
	check.Equal(t, "beyond it", connect("greedy", client), code.SystemBusy)
	check.Equal(t, "the proxy's own connection", connect("greedy", Origin{}), code.Success)
	check.Equal(t, "another user", connect("modest", client), code.Success)

	// A proxy can sign as an administrator for all its clients.
	check.Equal(t, "a light administrator", connect("administrator", client), code.Success)
	check.Equal(t, "a heavy one", connect("administrator", client), code.SystemBusy)
}
