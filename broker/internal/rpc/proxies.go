package rpc

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	maxProxies           = 1024
	maxAnnouncementBytes = 1024
	// proxyLifetime is how long a proxy is listed after its last announcement.
	proxyLifetime = 3 * adminext.ProxyInterval
)

// ProxyHandlers keeps what proxies say about themselves, since nothing else lists them.
type ProxyHandlers struct {
	Clock clock.Clock
	// Heard lets the alerts miss a proxy for longer than it is listed.
	Heard func(adminext.Proxy)

	mu      sync.Mutex
	proxies map[adminext.Proxy]adminext.Proxy // By the members that identify a process.
}

// Announce serves ANNOUNCE_PROXY.
func (x *ProxyHandlers) Announce(r *remoting.Request) error {
	if len(r.Body) > maxAnnouncementBytes {
		return code.New(code.InvalidParameter, "a proxy's announcement may have at most %d bytes", maxAnnouncementBytes)
	}
	var p adminext.Proxy
	if err := decodeBody(r, &p); err != nil {
		return err
	}
	p.IP = peerAddr(r).Addr().String()
	p.SeenMs = x.Clock.NowMs()
	key := adminext.Proxy{IP: p.IP, Host: p.Host, Port: p.Port}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.expireLocked()
	if _, known := x.proxies[key]; !known && len(x.proxies) >= maxProxies {
		return code.New(code.SystemBusy, "the broker has reached its limit of %d listed proxies", maxProxies)
	}
	x.proxies[key] = p
	if p.Stopped {
		delete(x.proxies, key)
	}
	x.Heard(p)
	return r.OK(nil, nil)
}

// List serves LIST_PROXIES.
func (x *ProxyHandlers) List(r *remoting.Request) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.expireLocked()
	return replyJSON(r, slices.AppendSeq([]adminext.Proxy{}, maps.Values(x.proxies)))
}

// addMembers adds the proxies to the members of adminext.ProxyGroup, which may be nil. It leaves out
// those at a loopback address if the asker is elsewhere, and so would reach its own host there.
func (x *ProxyHandlers) addMembers(list *body.ConsumerConnection, asker netip.Addr) *body.ConsumerConnection {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.expireLocked()
	for _, p := range x.proxies {
		if ip, _ := netip.ParseAddr(p.IP); ip.IsLoopback() && !asker.IsLoopback() {
			continue
		}
		if list == nil {
			list = &body.ConsumerConnection{ConsumeType: "CONSUME_PASSIVELY", MessageModel: "BROADCASTING"}
		}
		addr := net.JoinHostPort(p.IP, strconv.Itoa(p.Port))
		member := body.Connection{
			ClientAddr: addr, ClientID: addr + "@" + p.Host, Language: code.Go.String(), Version: int32(code.Current),
		}
		if !slices.Contains(list.ConnectionSet, member) { // Another replica may have listed it.
			list.ConnectionSet = append(list.ConnectionSet, member)
		}
	}
	return list
}

func (x *ProxyHandlers) expireLocked() {
	if x.proxies == nil {
		x.proxies = map[adminext.Proxy]adminext.Proxy{}
	}
	oldestMs := x.Clock.NowMs() - proxyLifetime.Milliseconds()
	maps.DeleteFunc(x.proxies, func(_, p adminext.Proxy) bool { return p.SeenMs < oldestMs })
}
