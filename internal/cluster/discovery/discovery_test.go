package discovery

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// zone maps each host to its addresses, which spaces separate.
type zone map[string]string

func (z zone) LookupNetIP(_ context.Context, _, host string) (ips []netip.Addr, _ error) {
	text, ok := z[host]
	if !ok {
		return nil, errors.New("no such host")
	}
	for ip := range strings.FieldsSeq(text) {
		ips = append(ips, netip.MustParseAddr(ip))
	}
	return ips, nil
}

func TestDNSYieldsEveryAddressAndKeepsTheLastGoodOnes(t *testing.T) {
	c := &conf.Broker{}
	c.NamesrvAddr = "names:1"
	c.ControllerAddr = "voters:2;late:2"
	z := zone{"names": "127.0.0.3 ::1 ::ffff:127.0.0.2", "voters": "::1"}
	b := &Broker{Configured: func() *conf.Broker { return c }, Resolver: z, Log: zap.NewNop()}
	expect := func(what, want string, pause time.Duration) {
		t.Helper()
		check.Equal(t, what+": pause", b.Refresh(t.Context()), pause)
		check.Equal(t, what, b.Config().NamesrvAddr+" "+b.Config().ControllerAddr, want)
	}
	expect("turned off", "names:1 voters:2;late:2", Interval)
	c.FetchNameSrvAddrByDnsLookup = true
	expect("name servers", "127.0.0.2:1;127.0.0.3:1 voters:2;late:2", Interval)
	c.FetchControllerAddrByDnsLookup = true
	expect("controllers", "127.0.0.2:1;127.0.0.3:1 [::1]:2;late:2", time.Second)
	delete(z, "names")
	z["voters"] = ""
	z["late"] = "127.0.0.4"
	expect("failed and empty", "127.0.0.2:1;127.0.0.3:1 127.0.0.4:2;[::1]:2", Interval)
	z["names"] = "127.0.0.5"
	expect("changed", "127.0.0.5:1 127.0.0.4:2;[::1]:2", Interval)
	c.FetchNamesrvAddrInterval = 30_000
	expect("fetchNamesrvAddrInterval", "127.0.0.5:1 127.0.0.4:2;[::1]:2", 30*time.Second)
	check.Equal(t, "the configured key", c.NamesrvAddr, "names:1")

	c = new(*c)
	c.NamesrvAddr = "other:1"
	check.Equal(t, "changed at run time", b.Config().NamesrvAddr, "other:1")
}

func TestABadAnswerOfTheAddressServerKeepsTheLastGoodList(t *testing.T) {
	type answer struct {
		status int
		text   string
	}
	var next atomic.Pointer[answer]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		check.Equal(t, "path", r.URL.Path, "/rocketmq/shop")
		w.WriteHeader(next.Load().status)
		_, _ = io.WriteString(w, next.Load().text)
	}))
	defer server.Close()
	c := &conf.Broker{Discovery: conf.Discovery{
		FetchNamesrvAddrByAddressServer: true,
		RmqAddressServerDomain:          server.Listener.Addr().String(),
		RmqAddressServerSubGroup:        "shop",
	}}
	core, warnings := observer.New(zap.WarnLevel)
	b := &Broker{Configured: func() *conf.Broker { return c }, Log: zap.New(core)}
	fetch := func(status int, text string) string {
		next.Store(&answer{status, text})
		b.Refresh(t.Context())
		return b.Config().NamesrvAddr
	}
	check.Equal(t, "good", fetch(http.StatusOK, "\uFEFF b:1;a:1\r\nignored"), "a:1;b:1")
	check.Equal(t, "status", fetch(http.StatusNotFound, "c:1"), "a:1;b:1")
	for _, text := range []string{"", "\n", "<html>", "<b>c:1", "c:1;d", "c:1" + strings.Repeat(" ", maxAnswerBytes)} {
		check.Equal(t, text[:min(len(text), 9)], fetch(http.StatusOK, text), "a:1;b:1")
	}
	check.Equal(t, "warnings", warnings.Len(), 1)
	check.Equal(t, "changed", fetch(http.StatusOK, "c:1"), "c:1")
	c.NamesrvAddr = "given:1"
	check.Equal(t, "namesrvAddr", fetch(http.StatusOK, "c:1"), "given:1")
}

func TestURLHasApachesDefaults(t *testing.T) {
	check.Equal(t, "URL", URL("localhost", ""), "http://localhost:8080/rocketmq/nsaddr")
}

// onlyIPv6 is a resolver whose question for IPv4 addresses fails.
type onlyIPv6 net.DNSError

func (failure *onlyIPv6) LookupNetIP(_ context.Context, network, _ string) ([]netip.Addr, error) {
	if network == "ip4" {
		return nil, (*net.DNSError)(failure)
	}
	return []netip.Addr{netip.IPv6Loopback()}, nil
}

func TestHalfAnAnswerOfDNSIsNoNewList(t *testing.T) {
	if addrs, err := Resolve(t.Context(), &onlyIPv6{IsTimeout: true}, "ns:1"); err == nil {
		t.Errorf("after a timeout: %v", addrs)
	}
	if addrs, err := Resolve(t.Context(), &onlyIPv6{IsNotFound: true}, "ns:1"); len(addrs) != 1 {
		t.Errorf("without IPv4: %v, %v", addrs, err)
	}
}
