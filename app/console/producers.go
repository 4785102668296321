package console

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// isInnerProducer reports whether a Java client has joined a group by itself, for retries or traces.
func isInnerProducer(group string) bool {
	return group == "CLIENT_INNER_PRODUCER" || strings.HasPrefix(group, "_INNER_TRACE_PRODUCER")
}

func showProducers(r *request) error {
	r.Title = r.T("Producers and proxies")
	r.RefreshSeconds = 10
	brokers, err := r.masters()
	if err != nil {
		return err
	}
	r.addProducers(brokers)
	r.addProxies(brokers)
	return nil
}

// producer is a member of a producer group, as its latest heartbeat describes it.
type producer struct {
	body.ProducerInfo
	group   string
	brokers []string
}

func (r *request) addProducers(brokers []adminclient.Broker) {
	byID := map[[2]string]*producer{}
	for b, all := range askEach(r, brokers, r.admin.AllProducers) {
		for group, members := range all.Data {
			for _, m := range members {
				matches := r.matches(group) || r.matches(m.ClientID)
				if isInnerProducer(group) || !matches {
					continue
				}
				key := [2]string{group, m.ClientID}
				p := cmp.Or(byID[key], &producer{group: group})
				if m.LastUpdateTimestamp >= p.LastUpdateTimestamp {
					p.ProducerInfo = m
				}
				byID[key] = p
				p.brokers = append(p.brokers, b.Name)
			}
		}
	}
	t := newTable("Producer group", "Client", "Address", "Language", "Broker groups", "Last heartbeat")
	t.Empty = "No producer is connected."
	for _, p := range paged(r, t, "page", slices.SortedFunc(maps.Values(byID), func(a, b *producer) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.ClientID, b.ClientID))
	})) {
		version := strings.ReplaceAll(strings.TrimPrefix(code.Version(p.Version).String(), "V"), "_", ".")
		t.add(abbreviate(p.group), abbreviate(p.ClientID), strings.TrimPrefix(p.RemoteIP, "/"), p.Language+" "+version,
			strings.Join(slices.Compact(p.brokers), ", "), timeCell(p.LastUpdateTimestamp))
	}
	r.add(block{
		Heading: r.T("Producers"), Table: t, Form: getForm("Filter", r.textField("Name contains", "q")),
		Note: "A producer is listed from its first heartbeat, which can take 30 s.",
	})
}

func (r *request) addProxies(brokers []adminclient.Broker) {
	latest := map[[2]string]listedProxy{}
	var isApache atomic.Bool
	for b, list := range gather(r, brokers, func(b adminclient.Broker) ([]adminext.Proxy, error) {
		list, err := r.admin.Proxies(r.ctx, b.Addr)
		isApache.CompareAndSwap(false, adminclient.Code(err) == code.RequestCodeNotSupported)
		return list, err
	}) {
		for _, announced := range list {
			p := listProxy(announced, b.Addr)
			if key := [2]string{p.Host, p.addr}; p.SeenMs >= latest[key].SeenMs {
				latest[key] = p
			}
		}
	}
	r.Paused = isApache.Load()
	t := newTable("Address", "Host", "Version", "Clients (gRPC)", "Connections (remoting)", "Held requests", "Started")
	t.Empty = "No proxy has reported in the last 15 s."
	for _, p := range paged(r, t, "proxies", slices.SortedFunc(maps.Values(latest), func(a, b listedProxy) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.addr, b.addr))
	})) {
		t.add(p.addr, clipped(toCell(p.Host)), clipped(toCell(p.Version)), p.GRPCClients, p.RemotingConnections,
			p.HeldRequests, timeCell(p.StartedMs))
	}
	r.add(block{Heading: r.T("Proxies"), Table: t, Note: "Apache's proxies and earlier releases do not report."})
}

// listedProxy is an announcement with the address at which clients find the proxy.
type listedProxy struct {
	adminext.Proxy
	addr string
}

// listProxy does not take the address from which a broker has heard the proxy. That is a loopback address if they
// share a host.
func listProxy(p adminext.Proxy, broker string) listedProxy {
	return listedProxy{p, cmp.Or(status.ProxyAddr(&p, broker), p.Listen, net.JoinHostPort(p.IP, strconv.Itoa(p.Port)))}
}
