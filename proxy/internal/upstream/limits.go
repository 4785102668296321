package upstream

import (
	"cmp"
	"context"
	"math"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// limitsTimeout bounds the delay that a hung server adds to a proxy's start and announcements.
const limitsTimeout = time.Second

// brokerLimits is what a broker group has last told of its limits. It is immutable.
type brokerLimits struct {
	size    int32
	delayMs int64
	// frame is the size of the largest frame that the broker reads, or 0 if that is unknown.
	frame int
	// authorizes is set if the broker refuses every request that the rules of its user do not allow.
	authorizes bool
	// hasACLFiles is set if the broker also reads the ACL files of RocketMQ 4.
	hasACLFiles bool
	// A broker that refuses the request is asked ever more rarely, because it logs each refusal.
	pause time.Duration
	askAt time.Time
}

// ReadLimits returns the largest maxMessageSize and timerMaxDelaySec of the broker groups, or 0. A
// group that does not answer counts with its last values, so a failover changes nothing.
func (c *Cluster) ReadLimits(ctx context.Context) (size int32, delayMs int64) {
	ctx, cancel := context.WithTimeout(ctx, limitsTimeout)
	defer cancel()
	if c.Ready() != nil {
		_ = c.refresh(ctx) // Run reports a failure.
	}
	names := c.Brokers()
	all := make([]brokerLimits, len(names))
	cluster.Parallel(names, func(i int, name string) {
		if g := c.lookup(name); g != nil {
			all[i] = g.readLimits(ctx)
		}
	})
	for _, l := range all {
		size = max(size, l.size)
		delayMs = max(delayMs, l.delayMs)
	}
	return size, delayMs
}

// maxFrameOf returns the size of the largest frame that the broker on a link's connection reads.
func (c *Cluster) maxFrameOf(conn *remoting.Conn) int {
	if known := attachmentOf(conn).group.limits.Load(); known != nil && known.frame > 0 {
		return known.frame
	}
	return c.cfg.MaxFrame
}

// readLimits bypasses the links, because a failure must not change where clients' requests go.
func (g *group) readLimits(ctx context.Context) brokerLimits {
	l := *cmp.Or(g.limits.Load(), &brokerLimits{})
	if time.Now().Before(l.askAt) {
		return l
	}
	req := cluster.Request{Code: code.GetBrokerConfig}
	keys, err := cluster.Properties(g.cluster.names.Load().Call(ctx, g.master.Load().addr, req))
	number := func(key string) int64 { return min(max(adminext.StatusTable(keys).Int(key).V, 0), math.MaxInt32) }
	switch {
	case err == nil:
		l = brokerLimits{size: int32(number("maxMessageSize")), delayMs: 1000 * number("timerMaxDelaySec")}
		var sizes conf.Broker
		sizes.FrameMaxLength = int32(number("frameMaxLength"))
		sizes.MaxMessageSize = l.size
		l.frame = sizes.MaxFrame()
		checks := keys["authenticationEnabled"] == "true" && keys["authorizationEnabled"] == "true"
		exempts := keys["authLogOnly"] == "true" || keys["authorizationWhitelist"] != ""
		l.authorizes = checks && !exempts
		l.hasACLFiles = keys["aclEnable"] == "true"
	case cluster.Code(err) == code.NoPermission:
		if l.pause == 0 {
			g.cluster.cfg.Log.Info("a broker does not show its settings to this proxy, which cannot follow its limits",
				zap.String("broker", g.name), zap.Error(err))
		}
		l.pause = min(4*l.pause+adminext.ProxyInterval, refusedPause)
		l.askAt = time.Now().Add(l.pause)
	default:
		return l
	}
	g.limits.Store(&l)
	return l
}
