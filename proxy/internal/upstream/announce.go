package upstream

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// refusedPause is the time for which a broker that has refused and logged an announcement
// gets no other.
const refusedPause = 5 * time.Minute

// farewellTimeout bounds the announcement of a stop.
const farewellTimeout = time.Second

// Announce keeps the brokers informed of this proxy until ctx ends, so that tools can list it. It
// then announces the stop, without which the status would miss the proxy. Run must outlast it.
func (c *Cluster) Announce(ctx context.Context, describe func() adminext.Proxy) error {
	known := false
	refused := map[string]time.Time{}
	for pause := refreshInterval; clock.Pause(ctx, pause); {
		pause = refreshInterval
		// A request that the stop interrupts may have arrived.
		if c.announce(ctx, describe(), refused) || ctx.Err() != nil {
			pause = adminext.ProxyInterval
			known = true
		}
	}
	if known {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewellTimeout)
		defer cancel()
		last := describe()
		last.Stopped = true
		if !c.announce(ctx, last, refused) {
			c.cfg.Log.Info("cannot tell any broker that this proxy stops; castor status will report it as missing")
		}
	}
	return nil
}

// announce reports whether any broker has heard it. It tells every replica, so that the knowledge
// outlasts a master, and no former master is left with an old announcement. It bypasses the links,
// because a failure must not change where clients' requests go.
func (c *Cluster) announce(ctx context.Context, p adminext.Proxy, refused map[string]time.Time) bool {
	maps.DeleteFunc(refused, func(_ string, at time.Time) bool { return time.Since(at) > refusedPause })
	addrs := slices.DeleteFunc(c.replicas(), func(addr string) bool { return !refused[addr].IsZero() })
	req := cluster.Request{Code: code.AnnounceProxy, Body: fastjson.Marshal(&p)}
	errs := make([]error, len(addrs))
	cluster.Parallel(addrs, func(i int, addr string) { errs[i] = c.names.Load().Do(ctx, addr, req) })
	for i, err := range errs {
		if rc := cluster.Code(err); rc == code.NoPermission || rc == code.RequestCodeNotSupported {
			c.cfg.Log.Info("a broker has refused this proxy's announcement, so castor status may not list the proxy",
				zap.String("broker", addrs[i]), zap.Error(err))
			refused[addrs[i]] = time.Now()
		}
	}
	return slices.Contains(errs, nil)
}

// replicas returns the addresses of all brokers of the groups that Brokers returns.
func (c *Cluster) replicas() (addrs []string) {
	names := c.Brokers()
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, name := range names {
		if g := c.groups[name]; g != nil {
			addrs = append(addrs, g.replicas...)
		}
	}
	return addrs
}
