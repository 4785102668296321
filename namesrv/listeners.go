package namesrv

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/netw/named"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// listener is a port of the name server. Its methods serve the requests whose answers hold the
// addresses of brokers.
type listener struct {
	*Server
	index  int    // 0 for listenPort. The named listeners follow in the order of their key.
	name   string // Empty for listenPort.
	remote *remoting.Server
}

// listen binds listenPort and the named listeners. They share one budget of connections.
func (s *Server) listen(cfg *conf.Namesrv, further []named.Addr) error {
	refusals := limits.NewRefusals(s.log)
	connections := limits.NewConns(remoting.DefaultMaxConns(), refusals)
	for i, a := range append([]named.Addr{{Addr: ":" + strconv.Itoa(int(cfg.ListenPort))}}, further...) {
		l := &listener{Server: s, index: i, name: a.Name}
		router := remoting.NewRouter(s.log, s.gate.Protect(l.routes()))
		router.OnClose = s.disconnected
		router.Refusals = refusals
		host, port, err := net.SplitHostPort(a.Addr)
		if err == nil {
			l.remote, err = remoting.NewServer(remoting.ServerConfig{
				Addr: net.JoinHostPort(cmp.Or(host, cfg.BindAddress), port), Mode: s.tls.Mode(), TLS: s.tls.Server,
				Cluster: s.tls, Public: s.admits, Connections: connections,
				SendBuffer: int(cfg.ServerSocketSndBufSize), ReceiveBuffer: int(cfg.ServerSocketRcvBufSize),
				IdleTimeout: time.Duration(cfg.ServerChannelMaxIdleTimeSeconds) * time.Second,
			}, router, s.log)
		}
		if err != nil {
			s.closeListeners()
			if l.name != "" {
				err = fmt.Errorf("open a port of namedListeners: %s: %w", l.name, err)
			}
			return err
		}
		s.listeners = append(s.listeners, l)
		if l.name != "" {
			s.log.Info("serving a named listener", zap.String("name", l.name), zap.Stringer("address", l.remote.Addr()))
		}
	}
	return nil
}

// closeListeners frees the ports of a server that is never run.
func (s *Server) closeListeners() {
	for _, l := range s.listeners {
		l.remote.Close()
	}
}

// world returns the present world with the listener's addresses.
func (l *listener) world() *world { return l.view.world.Load().at(l.index) }

// registerBroker refuses a broker at a named listener, where it would learn the wrong addresses of
// its replicas.
func (l *listener) registerBroker(r *remoting.Request, h *header.RegisterBrokerRequest) error {
	if l.name != "" {
		l.metrics.registrations.WithLabelValues("refused").Inc()
		return code.New(code.InvalidParameter,
			"the listener %s is for clients: a broker's namesrvAddr must lead to the name server's listenPort", l.name)
	}
	return l.Server.registerBroker(r, h)
}

func readNamedAddrs(r *remoting.Request) (addrs namedAddrs, err error) {
	for field, list := range map[string]*[]named.Addr{
		routeext.NamedAddresses: &addrs.own, routeext.NamedGroupAddresses: &addrs.group,
	} {
		text, _ := r.Ext(field)
		*list, err = named.Addrs(strings.Clone(text))
		if err != nil {
			return addrs, code.New(code.InvalidParameter, "field %s: %v", field, err)
		}
	}
	return addrs, nil
}

// withListenerNames completes the response to a registration.
func (s *Server) withListenerNames(h header.Appender) header.Appender {
	if len(s.table.listeners) == 0 {
		return h
	}
	return rocketmq.WithFields(h, routeext.ListenerNames, strings.Join(s.table.listeners, ";"))
}

func (l *listener) getClusterInfo(r *remoting.Request) error {
	health, err := l.healthIfAsked(r)
	if err != nil {
		return err
	}
	health = l.roster.mark(l.withOwnerIfAsked(health, r))
	main := l.view.world.Load()
	w := main.at(l.index)
	if _, asked := r.Ext(routeext.ListenersField); !asked || len(l.table.listeners) == 0 {
		return r.OK(health, w.clusterInfo())
	}
	report := routeext.Listeners{Asked: l.name, Problems: main.addressProblems(l.table.listeners)}
	if l.name != "" {
		report.Addrs = map[string]string{}
		for name, b := range main.brokers {
			for id, addr := range b.BrokerAddrs {
				if !isStandby(main.brokers, name) {
					report.Addrs[addr] = w.brokers[name].BrokerAddrs[id]
				}
			}
		}
	}
	text, err := json.Marshal(report)
	if err != nil {
		return err
	}
	return r.OK(rocketmq.WithFields(health, routeext.ListenersField, string(text)), w.clusterInfo())
}

// collectUnreachable counts the address problems of each named listener.
func collectUnreachable(s scrape) {
	names := s.server.table.listeners
	counts := map[string]float64{}
	for _, p := range s.server.view.world.Load().addressProblems(names) {
		counts[p.Listener]++
	}
	for _, name := range names {
		s.Add(counts[name], name)
	}
}
