package planner

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// FollowedSettings are the settings of brokers that proxies follow.
var FollowedSettings = []string{"maxMessageSize", "timerMaxDelaySec"}

// ProxyOverrides returns the overrides of one of the FollowedSettings, of which value is the
// largest on the brokers. pending means that a proxy is expected to follow soon.
func ProxyOverrides(proxies []adminext.Proxy, setting string, value int64) (list []Sentence, pending bool) {
	for _, p := range proxies {
		limit := p.MaxMessageSize
		key := p.SizeKey
		ownKey := "maxMessageSize"
		if setting == "timerMaxDelaySec" {
			limit = p.MaxDelayMs / time.Second.Milliseconds()
			key = p.DelayKey
			ownKey = "maxDelayTimeMills"
		}
		switch {
		case p.MaxMessageSize == 0:
			list = append(list, say("the limits of the proxy %s are unknown; its own %s may apply to gRPC clients",
				p.Name(), ownKey))
		case limit >= value:
		case key == "":
			pending = true
			list = append(list, say("the proxy %s has not taken %s over yet, "+
				"and limits gRPC clients to %d; see its log",
				p.Name(), setting, limit))
		case key == ownKey:
			list = append(list, say("%s is only %d for the gRPC clients of the proxy %s; "+
				"remove %s from its file, and restart it", setting, limit, p.Name(), key))
		default:
			list = append(list, say("%s is only %d for the gRPC clients of the proxy %s; "+
				"raise %s in its file, and restart it", setting, limit, p.Name(), key))
		}
	}
	return list, pending
}
