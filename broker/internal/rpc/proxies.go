package rpc

import (
	"maps"
	"slices"
	"sync"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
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
		return code.New(code.InvalidParameter, "an announcement may have %d bytes", maxAnnouncementBytes)
	}
	var p adminext.Proxy
	if err := decodeBody(r, &p); err != nil {
		return err
	}
	p.IP, p.SeenMs = peerAddr(r).Addr().String(), x.Clock.NowMs()
	key := adminext.Proxy{IP: p.IP, Host: p.Host, Port: p.Port}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.expireLocked()
	if _, known := x.proxies[key]; !known && len(x.proxies) >= maxProxies {
		return code.New(code.SystemBusy, "the broker lists %d proxies already", maxProxies)
	}
	if x.proxies[key] = p; p.Stopped {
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

func (x *ProxyHandlers) expireLocked() {
	if x.proxies == nil {
		x.proxies = map[adminext.Proxy]adminext.Proxy{}
	}
	oldestMs := x.Clock.NowMs() - proxyLifetime.Milliseconds()
	maps.DeleteFunc(x.proxies, func(_, p adminext.Proxy) bool { return p.SeenMs < oldestMs })
}
