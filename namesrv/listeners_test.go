package namesrv

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/routewalk"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// routes returns the table of listenPort.
func (s *Server) routes() []remoting.Route { return (&listener{Server: s}).routes() }

// outside returns a fixture that talks to the first named listener.
func (f *fixture) outside() *fixture {
	other := *f
	other.addr = f.listeners[1].remote.Addr().String()
	return &other
}

func (f *fixture) registerNamed(name, named string) *remoting.Reply {
	h := with{registerHeader(name, 0, "in-"+name+":1"), routeext.NamedAddresses, named}
	return f.call(code.RegisterBroker, h, registerBody("T1", "T2"))
}

func TestEachListenerAnswersWithItsAddresses(t *testing.T) {
	f := start(t, func(c *conf.Namesrv) {
		c.NamedListeners, c.MetricsExporterType, c.MetricsPromExporterPort = "Out=0;vpn=127.0.0.1:0", "PROM", 0
	})
	names, _ := f.registerNamed("a", "out=out-a:1;other=x:1").Ext(routeext.ListenerNames)
	check.Equal(t, "the names that the broker learns", names, "out;vpn")
	for rc, h := range map[code.Request]header.Appender{
		code.GetRouteInfoByTopic:      &header.GetRouteInfoRequest{Topic: "T1"},
		code.GetBrokerMemberGroup:     &header.GetBrokerMemberGroupRequest{ClusterName: "C", BrokerName: "a"},
		code.GetBrokerClusterInfo:     nil,
		code.GetSystemTopicListFromNS: nil,
	} {
		main, out := string(f.ok(rc, h, nil).Body), string(f.outside().ok(rc, h, nil).Body)
		if !strings.Contains(main, "in-a:1") || out != strings.ReplaceAll(main, "in-a:1", "out-a:1") {
			t.Errorf("%v: %s inside, %s outside", rc, main, out)
		}
	}
	_, told := f.outside().ok(code.GetBrokerClusterInfo, nil, nil).Ext(routeext.ListenersField)
	check.Equal(t, "a client that does not ask is told the main addresses", told, false)
	const problems = "[clients of the listener vpn cannot reach a at in-a:1: its namedAddresses lacks that name]"
	for addr, want := range map[string]string{f.addr: " map[] ", f.outside().addr: "out map[in-a:1:out-a:1] "} {
		_, report, err := remote.Via(f.client, check.Timeout, addr).Listeners(t.Context())
		check.NoError(t, err)
		check.Equal(t, "the report", fmt.Sprint(report.Asked, " ", report.Addrs, " ", report.Problems), want+problems)
	}
	response := check.Must(http.Get("http://" + f.MetricsAddr().String() + "/metrics"))
	defer response.Body.Close()
	text := string(check.Must(io.ReadAll(response.Body)))
	for _, want := range []string{`{listener="out"} 0`, `{listener="vpn"} 1`} {
		if !strings.Contains(text, "rocketmq_namesrv_unreachable_brokers"+want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

func TestRefusedNamedRegistrations(t *testing.T) {
	f := start(t, func(c *conf.Namesrv) { c.NamedListeners = "out=0" })
	bad := with{registerHeader("a", 0, "a:1"), routeext.NamedGroupAddresses, "out=h\n:1"}
	for want, r := range map[string]*remoting.Reply{
		"listener out is for clients": f.outside().registerNamed("a", "out=h:1"),
		"field namedAddresses":        f.registerNamed("a", "out=h"),
		"field namedGroupAddresses":   f.call(code.RegisterBroker, bad, registerBody("T1", "T2")),
	} {
		if r.Err() == nil || !strings.Contains(string(r.Remark), want) {
			t.Errorf("got %v, want %s", r.Err(), want)
		}
	}
	check.Equal(t, "topics", len(f.topics()), 0)
}

func TestNamedListenerIsGuardedLikeTheMainOne(t *testing.T) {
	f := startOn(t, Options{FS: routewalk.Files(t)}, func(c *conf.Namesrv) {
		c.NamedListeners, c.ClusterSecretFile = "out=0", routewalk.SecretFile
	})
	var public []code.Request
	for _, r := range f.routes() {
		if isPublic(r.Code) {
			public = append(public, r.Code)
		}
	}
	routewalk.Check(t, f.outside().addr, f.tls, f.routes(), public...)

	f = start(t, func(c *conf.Namesrv) {
		c.NamedListeners, c.TLSServerMode, c.TLSTestModeEnable, c.TLSEnable = "out=0", "enforcing", true, true
	}).outside()
	if _, err := f.client.Call(t.Context(), f.addr, code.GetBrokerClusterInfo, nil, nil); err == nil {
		t.Error("plain text was answered")
	}
	secure := f.tls.NewClient(nil)
	defer secure.Close()
	check.NoError(t, f.callBy(secure, code.GetBrokerClusterInfo, nil, nil).Err())
}

func TestTakenPortOfAListenerStopsTheStart(t *testing.T) {
	taken := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer taken.Close()
	cfg := testConf(func(c *conf.Namesrv) { c.NamedListeners = "out=" + taken.Addr().String() })
	_, err := New(cfg, Options{Log: zap.NewNop(), Clock: clock.Real{}, FS: vfs.NewMem(clock.Real{})})
	if err == nil || !strings.Contains(err.Error(), "namedListeners: out: ") {
		t.Error(err)
	}
}
