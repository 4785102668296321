package status

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/telemetry/servercert"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (w *watched) Handshake(_ context.Context, addr string) (cluster.Handshake, error) {
	if addr == w.hangsInTLS {
		return cluster.Handshake{}, context.DeadlineExceeded
	}
	return w.shown[addr], nil
}

// shows gives a server a certificate that ends after some days.
func shows(addr, name string, days int, untrusted error) func(*watched) {
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().AddDate(0, 0, days)}
	return func(w *watched) {
		w.shown = map[string]cluster.Handshake{addr: {Chain: []*x509.Certificate{c}, Untrusted: untrusted}}
	}
}

func inDays(n int) string { return time.Now().AddDate(0, 0, n).UTC().Format(time.DateOnly) }

// split answers at the address "other" from another cluster, for a number of requests of one code.
type split struct {
	*watched
	other *watched
	rc    code.Request
	times atomic.Int32
	// lasting means that the first cluster has the fault too.
	lasting bool
}

func (s *split) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if addr == "other" && rc == s.rc && s.times.Add(-1) >= 0 {
		return s.other.Call(ctx, addr, rc, h, data)
	}
	return s.watched.Call(ctx, addr, rc, h, data)
}

// expect checks the beginning of the problems and unchecked items, when the fault lasts and when it is momentary.
func (s *split) expect(t *testing.T, want string, nameServers ...string) {
	synctest.Test(t, func(t *testing.T) {
		findings := func(times int32) string {
			s.times.Store(times)
			st := check.Must(Read(t.Context(), newClient(s, nameServers...), Options{}))
			return strings.Trim(fmt.Sprint(append(st.Problems, st.Unchecked...)), "[]")
		}
		if got := findings(100); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("want %q, got %q", want, got)
		}
		if got := findings(1); got != "" && !s.lasting {
			t.Errorf("a moment of %q gives %q", want, got)
		}
	})
}

func TestEachNameServerMustRouteToEveryReplica(t *testing.T) {
	const lacks = "name server other does not know "
	for _, c := range []struct {
		registered map[int64]string
		change     func(own, other *watched)
		want       string
	}{
		{registered: map[int64]string{0: "b1", 2: "b2", 3: "b3"}},
		{registered: map[int64]string{0: "b1", 2: "b2"}, want: lacks + "the replica b3 of g"},
		{registered: map[int64]string{0: "b2", 1: "b1", 3: "b3"}, want: lacks + "b1 as the master of g"},
		{want: lacks + "the broker group g; check the namesrvAddr of its brokers"},
		{change: func(_, other *watched) { other.health.NotReady = "starting" }},
		{change: func(own, other *watched) { own.health.ID, other.health.ID = "same", "same" }},
		{change: func(own, _ *watched) { own.config += "drainedHost=other\n" }},
		{map[int64]string{0: "b1", 2: "b2"}, func(own, _ *watched) { own.config += "drainedHost=b3\n" }, ""},
		{map[int64]string{0: "b1", 2: "b2"}, func(own, _ *watched) { own.down = []string{"b3"} }, ""},
		{ // Only the controllers know it.
			map[int64]string{0: "b1", 2: "b2"}, func(own, _ *watched) { delete(own.registered, 3) },
			"name server ns does not know the replica b3",
		},
	} {
		for _, given := range []bool{true, false} {
			s := &split{watched: newWatched(), other: newWatched(), rc: code.GetBrokerClusterInfo}
			if s.other.registered = c.registered; c.change != nil {
				c.change(s.watched, s.other)
			}
			s.lasting = len(s.registered) < 3
			if given {
				s.expect(t, c.want, "ns", "other")
			} else {
				s.config += "namesrvAddr=other\n"
				s.expect(t, c.want, "ns")
			}
		}
	}
	w := newWatched()
	w.config, w.down = w.config+"namesrvAddr=ns;replaced\n", []string{"replaced"}
	check.Equal(t, "with a name server that only the brokers' files have", w.status(t).AllWell(), true)
}

func TestANameServerIsDownIfNobodyReachesIt(t *testing.T) {
	for name, c := range map[string]struct{ down, silentFor, config, want string }{
		"down":                 {"other", "b1 b2 b3", "", "ProcessDown other"},
		"with a broker":        {"other b3", "b1 b2", "", "ProcessDown b3; ProcessDown other"},
		"hidden from the tool": {"other", "", "", ""},
		"one broker hears it":  {"other", "b1 b2", "", ""},
		"has just returned":    {"", "b1 b2 b3", "", ""},
		"drained":              {"other", "b1 b2 b3", "drainedHost=other\n", ""},
		"removed":              {"other", "b1 b2 b3", "namesrvAddr=ns\n", ""},
	} {
		w := newWatched()
		w.down, w.config = strings.Fields(c.down), w.config+"namesrvAddr=ns;other\n"+c.config
		for addr := range strings.FieldsSeq(c.silentFor) {
			w.info[addr]["silentNameServers"] = "other"
		}
		check.Equal(t, name, brief(w.status(t)), c.want)
	}
}

func TestGroupAddressMustLeadToTheGroup(t *testing.T) {
	refuses := func(rc code.Response) func(*watched) {
		return func(w *watched) { w.refusals = map[code.Request]code.Response{code.GetBrokerConfig: rc} }
	}
	for want, change := range map[string]func(*watched){
		"": func(*watched) {},
		"nothing answers at the address other of g":              func(w *watched) { w.down = []string{"other"} },
		"the address other of g leads to the broker group h":     func(w *watched) { w.config = "brokerName=h" },
		"the address other of g leads to the broker group  of D": func(w *watched) { w.config = "brokerClusterName=D" },
		"the address other of g leads to a server that is no":    refuses(code.RequestCodeNotSupported),
		"the address other of g: CODE":                           refuses(code.SystemBusy),
	} {
		s := &split{watched: newWatched(), other: newWatched(), rc: code.GetBrokerConfig}
		s.config += "groupAddress=other\n"
		change(s.other)
		s.lasting = strings.Contains(want, "CODE") // What is unchecked is not looked at again.
		s.expect(t, want, "ns")
	}
}

func TestOutsideOnlyTheListenersAddressesAreTried(t *testing.T) {
	b := &brokerReport{registered: true}
	b.Config = map[string]string{
		"groupAddress": "in:1", "namedGroupAddresses": "vpn=v:1;out=o:1", "namesrvAddr": "in:2",
	}
	b.alerts.Processes = []adminext.ProcessReport{{Kind: "proxy", Proxy: &adminext.Proxy{Listen: "in:3"}}}
	for listener, want := range map[string]string{"": "in:1 1 in:3", "out": "o:1 0 ", "plain": " 0 "} {
		s, addr := &survey{brokers: []*brokerReport{b}, nameServers: []NameServerStatus{{Listener: listener}}}, ""
		for _, a := range s.groupAddresses() {
			addr += a.addr
		}
		check.Equal(t, listener, fmt.Sprint(addr, " ", len(s.otherNameServers()), " ", s.knownProxies()[0].Addr), want)
	}
}

func TestProxyIsJudgedByItsReportAndItsAnswer(t *testing.T) {
	for _, c := range []struct {
		ageMs          int64
		down, notReady string
		want           string
	}{
		{4000, "", "", ""},
		{4000, "p:1", "", ""}, // Only this tool cannot reach it.
		{20_000, "", "", ""},
		{20_000, "p:1", "", "ProcessDown proxy name:1"},
		{30 * 24 * 3600_000, "", "", "ProcessDown proxy name:1"},
		{4000, "", "why", "ProcessNotReady proxy name:1|why"},
	} {
		w := newWatched()
		w.down = []string{c.down}
		w.hears("b1", adminext.ProcessReport{
			Kind: "proxy", Instance: "name:1", AgeMs: c.ageMs,
			Proxy: &adminext.Proxy{IP: "p", Listen: ":1", NotReady: c.notReady},
		})
		check.Equal(t, fmt.Sprint(c), brief(w.status(t)), c.want)
	}
	for p, want := range map[adminext.Proxy]string{
		{IP: "127.0.0.1", Listen: ":1"}: "b:1", {IP: "127.0.0.1", Listen: "127.0.0.1:1"}: "",
		{IP: "nat", Listen: "own:1"}: "own:1", {IP: "older"}: "",
	} {
		check.Equal(t, "the address of "+p.Listen, ProxyAddr(&p, "b:2"), want)
	}
}

func TestACertificateAlertsOnceItsRenewalIsOverdue(t *testing.T) {
	lasting := func(life, left int) *x509.Certificate {
		end := time.Now().AddDate(0, 0, left)
		return &x509.Certificate{NotBefore: end.AddDate(0, 0, -life), NotAfter: end}
	}
	for _, c := range []struct {
		life, left, issuerLeft int
		overdue                bool
	}{{30, 8, 99, false}, {30, 7, 99, true}, {90, 29, 99, false}, {365, 29, 99, true}, {1, 1, 29, true}} {
		w := newWatched()
		chain := []*x509.Certificate{lasting(c.life, c.left), lasting(3650, c.issuerLeft)}
		w.shown = map[string]cluster.Handshake{"b1": {Chain: chain}}
		check.Equal(t, fmt.Sprint(c), !w.status(t).AllWell(), c.overdue)
	}
}

func TestCertificatesThatRaiseNothing(t *testing.T) {
	for name, change := range map[string]func(*watched){
		"a long one":        shows("b1", "mq", 31, nil),
		"a generated one":   shows("ns", servercert.GeneratedName, -1, errors.New("unknown")),
		"on a drained host": func(w *watched) { shows("b3", "mq", -1, nil)(w); w.config += "drainedHost=b3\n" },
	} {
		w := newWatched()
		change(w)
		check.Equal(t, name, w.status(t).AllWell(), true)
	}
	w := newWatched()
	w.hangsInTLS = "b2"
	check.Equal(t, "unchecked", fmt.Sprint(w.status(t).Unchecked), "[the certificate of b2: context deadline exceeded]")
}

// keptOut is a cluster in which one server does not accept the tool's connections.
type keptOut struct {
	*watched
	addr string
}

func (k keptOut) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if addr == k.addr {
		return nil, &cluster.AccessError{Err: errors.New("closed"), Advice: "renew it"}
	}
	return k.watched.Call(ctx, addr, rc, h, data)
}

func TestLeaderThatKeepsTheToolOutIsNotReportedAsMissing(t *testing.T) {
	c := adminclient.New(adminclient.Config{NameServers: []string{"ns"}, Transport: keptOut{newWatched(), "c1"}})
	s := check.Must(Read(t.Context(), c, Options{}))
	check.Equal(t, "the first problem", s.Problems[0].Text, "c1 refuses this tool: renew it")
	check.Equal(t, "the alerts", len(s.Alerts), 0)
	check.Equal(t, "the quorum", s.Quorums[0].Error, leaderUnknown)
	check.Equal(t, "the unchecked", fmt.Sprint(s.Unchecked),
		"[the elections: unknown, because this tool cannot ask the controller that may lead]")
}
