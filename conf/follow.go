package conf

import (
	"cmp"
)

// ProxyLimits are the limits that a proxy and its brokers have together.
type ProxyLimits struct {
	// MaxMessageSize and MaxDelayMs are the most that a gRPC client can send.
	MaxMessageSize int32
	MaxDelayMs     int64
	// SizeKey and DelayKey name the proxy's key that keeps it from following the brokers, if one does.
	SizeKey, DelayKey string
	// Config has the limits that the proxy checks. They never fall below its own: the brokers refuse
	// what exceeds a lower limit, and messages that they have stored must stay readable.
	Config *Proxy
}

// Following returns the limits of a proxy whose brokers have the given ones. 0 stands for one that is
// unknown.
func (p *Proxy) Following(maxMessageSize int32, maxDelayMs int64) ProxyLimits {
	usual := Default[Proxy]() // A program may have assigned the fields.
	l := ProxyLimits{
		MaxMessageSize: cmp.Or(maxMessageSize, p.MaxMessageSize), MaxDelayMs: cmp.Or(maxDelayMs, p.MaxDelayMs),
		Config: new(*p),
	}
	bound := func(key string, size int64) {
		if size < int64(l.MaxMessageSize) {
			l.MaxMessageSize = int32(size)
			l.SizeKey = key
		}
	}
	own := int64(p.MaxMessageSize)
	setsSize := p.sizeGiven || p.MaxMessageSize != usual.MaxMessageSize
	if setsSize && !p.FollowBrokerMessageSize {
		l.MaxMessageSize = p.MaxMessageSize
		l.SizeKey = "maxMessageSize"
	}
	bound("proxyBufferBytes", max(own, p.BufferBytes/2-frameHeadroom))
	if int(p.MaxRequestSize) == frameFor(javaFrame, p.MaxMessageSize) { // completeSizes has chosen it.
		l.Config.MaxRequestSize = int32(frameFor(p.MaxRequestSize, l.MaxMessageSize))
	} else {
		bound("grpcMaxInboundMessageSize", max(own, int64(p.MaxRequestSize)-frameHeadroom))
	}
	l.Config.MaxMessageSize = max(p.MaxMessageSize, l.MaxMessageSize)

	switch {
	case p.MaxDelayMs <= 0: // The proxy checks no delay.
	case p.delayGiven || p.MaxDelayMs != usual.MaxDelayMs:
		l.MaxDelayMs = p.MaxDelayMs
		l.DelayKey = "maxDelayTimeMills"
	default:
		l.Config.MaxDelayMs = max(p.MaxDelayMs, l.MaxDelayMs)
	}
	return l
}

func (p *Proxy) noteGiven(key string) {
	p.sizeGiven = p.sizeGiven || key == "maxMessageSize"
	p.delayGiven = p.delayGiven || key == "maxDelayTimeMills"
}
