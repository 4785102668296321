package routeext

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// NoQueues returns a fixed list without a queue. While it is the OrderTopicConf of a route, producers use no queue.
// It must name a group of the route, or Apache's proxy keeps its old route (TopicRouteWrapper).
func NoQueues(group string) string { return group + ":0" }

// IsNoQueues reports whether NoQueues has made a list.
func IsNoQueues(list string) bool {
	return strings.HasSuffix(list, ":0") && !strings.Contains(list, ";")
}

// fallbackWindow is the time in which a producer that has learned of a missing topic asks for the template. Java's
// waits up to 3 s for its turn to ask.
const fallbackWindow = 5 * time.Second

// Misses remembers when a connection was last told that a topic has no route. It is safe for concurrent use.
//
// A producer without a route takes that of the template TBW102, with at most four queues, so that its send creates
// the topic. Java's also does so if its lookup has failed, or has waited 3 s behind another, as when a name server's
// host is lost. It would then hash the keys of an existing topic over other queues for 30 s, and lose their order.
type Misses struct {
	last atomic.Pointer[time.Time]
}

// Note records that a topic has no route.
func (m *Misses) Note(now time.Time) { m.last.Store(&now) }

// IsBlindFallback reports whether Java asks for the template although it has not just learned of a missing topic.
// Other clients may have learned that at another name server.
func (m *Misses) IsBlindFallback(topic string, language code.Language, now time.Time) bool {
	if topic != rocketmq.AutoCreateTopic || language != code.Java {
		return false
	}
	last := m.last.Load()
	return last == nil || now.Sub(*last) > fallbackWindow
}

// WithholdQueues makes the answer to a blind fallback. That send fails, and each later one looks its topic up again.
// The producer never returns to the template, so it cannot create that topic if it is really missing. A refusal would
// avoid that, but tools and createTopic ask in the same way, and need the rest of the route.
func WithholdQueues(route *body.TopicRouteData) {
	if len(route.BrokerDatas) > 0 {
		route.OrderTopicConf = NoQueues(route.BrokerDatas[0].BrokerName)
	}
}
