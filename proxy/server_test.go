package proxy

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// alone returns the configuration of a proxy that has no name servers.
func alone(keys fake.Keys) *conf.Proxy {
	cfg := fake.Config(keys)
	cfg.BindAddress, cfg.GrpcServerPort, cfg.RemotingListenPort = "127.0.0.1", 0, -1
	return cfg
}

func TestNewNamesWhatIsWrong(t *testing.T) {
	taken := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { check.NoError(t, taken.Close()) }()
	port := int32(taken.Addr().(*net.TCPAddr).Port)
	for want, change := range map[string]func(*conf.Proxy){
		"names:x":                              func(p *conf.Proxy) { p.NamesrvAddr = "names:x" },
		"controller:x":                         func(p *conf.Proxy) { p.ControllerAddr = "controller:x" },
		"trustedProxyAddresses":                func(p *conf.Proxy) { p.TrustedProxyAddresses = "x" },
		"innerClientAuthenticationCredentials": func(p *conf.Proxy) { p.AuthenticationEnabled = true },
		"remotingListenPort":                   func(p *conf.Proxy) { p.RemotingListenPort = port },
		taken.Addr().String(): func(p *conf.Proxy) {
			p.Metrics = fake.Config(fake.Keys{
				"metricsExporterType": "PROM", "metricsPromExporterPort": fmt.Sprint(port),
			}).Metrics
		},
	} {
		cfg := alone(nil)
		change(cfg)
		_, err := New(cfg, Options{})
		check.Equal(t, fmt.Sprint(want, " in ", err), strings.Contains(fmt.Sprint(err), want), true)
	}
}

func TestListenAddrs(t *testing.T) {
	for ports, want := range map[[2]int32]string{{1, 2}: "[:1 :2]", {1, 1}: "[:1]", {0, -1}: "[:0]"} {
		cfg := &conf.Proxy{ProxyServer: conf.ProxyServer{GrpcServerPort: ports[0], RemotingListenPort: ports[1]}}
		check.Equal(t, "addresses", fmt.Sprint(listenAddrs(cfg)), want)
	}
}

func TestAccessControlDistrustsPROXYHeaders(t *testing.T) {
	for guarded, keys := range map[bool]fake.Keys{false: nil, true: fake.Guarded(nil)} {
		s := check.Must(New(alone(keys), Options{}))
		s.ports.Close()
		check.Equal(t, "restricted", s.certs.ProxyPolicy().Restricted, guarded)
	}
}

func TestRunWaitsForRelayedRequestsAndBackgroundWork(t *testing.T) {
	const busyFor = 300 * time.Millisecond
	s := check.Must(New(alone(nil), Options{}))
	start, ended := time.Now(), make(chan time.Duration, 1)
	s.relay.Active.Add(1)
	time.AfterFunc(busyFor, func() { s.relay.Active.Add(-1) })
	s.cluster.Go("test", func(ctx context.Context) {
		<-ctx.Done()
		ended <- time.Since(start)
	})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	check.NoError(t, s.Run(ctx))
	check.Equal(t, "finished goroutines", len(ended), 1)
	check.Equal(t, "the cluster has outlasted the request", <-ended >= busyFor, true)
}

func TestStoppingProxySendsItsProducersElsewhere(t *testing.T) {
	// A stall of the machine can hide the short time of the answer, so the stop is tried again.
	check.Eventually(t, "GO_AWAY", func() bool {
		s := check.Must(New(alone(nil), Options{}))
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- s.Run(ctx) }()
		defer func() { check.NoError(t, <-ended) }()
		defer stop()
		client := remoting.NewClient(nil, nil)
		defer client.Close()
		client.Represent(remoting.Origin{Language: code.Java, Version: code.V5_3_1 + 1})
		conn := check.Must(client.Conn(t.Context(), s.Addr().String()))
		for {
			reply, err := conn.Call(t.Context(), code.SendMessage, nil, nil)
			if err != nil || code.Response(reply.Code) == code.GoAway {
				return err == nil
			}
			stop()
		}
	})
}
