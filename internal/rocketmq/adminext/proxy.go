package adminext

import (
	"cmp"
	"net"
	"strconv"
	"time"
)

// ProxyInterval is the time between two ANNOUNCE_PROXY requests of a proxy.
const ProxyInterval = 5 * time.Second

// Proxy is the body of ANNOUNCE_PROXY. The response to LIST_PROXIES is an array of these.
type Proxy struct {
	Host                string `json:"host"` // Its proxyName, by default the name of its machine.
	Port                int    `json:"port"` // Of gRPC.
	Version             string `json:"version"`
	StartedMs           int64  `json:"startedMs"`
	GRPCClients         int64  `json:"grpcClients"`
	RemotingConnections int64  `json:"remotingConnections"`
	HeldRequests        int64  `json:"heldRequests"`      // They wait for a master.
	Stopped             bool   `json:"stopped,omitempty"` // It is the last announcement of an orderly stop.
	// Listen is the address of Port. Its host is empty if that is open on all addresses.
	Listen string `json:"listen,omitempty"`
	// NotReady is why the proxy cannot serve new clients.
	NotReady string `json:"notReady,omitempty"`
	// Transient marks a proxy whose successor has another name, so that it is missed only for a while.
	Transient bool `json:"transient,omitempty"`
	// UnknownKeys is as in conf.Leftovers.
	UnknownKeys string `json:"unknownKeys,omitempty"`
	// Pod is an encoded pod.Pod.
	Pod string `json:"pod,omitempty"`

	// These are as in conf.ProxyLimits. MaxMessageSize is 0 if the proxy or the broker is of an earlier release.
	MaxMessageSize int64  `json:"maxMessageSize,omitempty"`
	MaxDelayMs     int64  `json:"maxDelayMs,omitempty"`
	SizeKey        string `json:"sizeKey,omitempty"`
	DelayKey       string `json:"delayKey,omitempty"`
	TraceTopic     string `json:"traceTopic,omitempty"`

	// The broker sets these.
	IP     string `json:"ip"`
	SeenMs int64  `json:"seenMs"`
}

// Name returns the name under which the status lists the proxy.
func (p *Proxy) Name() string { return net.JoinHostPort(cmp.Or(p.Host, p.IP), strconv.Itoa(p.Port)) }

// ProxyGroup is the consumer group that Apache's proxies join. RocketMQ Studio takes its members for the proxies.
const ProxyGroup = "CID_DefaultHeartBeatSyncerTopic"
