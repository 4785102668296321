package upstream

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// refusedPause follows a round in which brokers have refused the announcement, since they log that.
const refusedPause = 5 * time.Minute

// farewellTimeout bounds the announcement of a stop.
const farewellTimeout = time.Second

// Announce keeps one broker informed about this proxy until ctx ends, so that tools can list it. It
// then announces the stop, without which the status would miss the proxy. Run must outlast it.
func (c *Cluster) Announce(ctx context.Context, describe func() adminext.Proxy) error {
	known := false
	for pause := refreshInterval; clock.Sleep(ctx, clock.Real{}, pause); {
		switch err := c.announce(ctx, describe()); {
		case err == nil:
			pause, known = adminext.ProxyInterval, true
		case cluster.Code(err) == code.NoPermission, cluster.Code(err) == code.RequestCodeNotSupported:
			c.cfg.Log.Info("the console cannot list this proxy", zap.Error(err))
			pause = refusedPause
		default:
			pause = refreshInterval
		}
	}
	if known {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewellTimeout)
		defer cancel()
		last := describe()
		last.Stopped = true
		if err := c.announce(ctx, last); err != nil {
			c.cfg.Log.Info("no broker has heard that this proxy stops", zap.Error(err))
		}
	}
	return nil
}

// announce bypasses the links, because a failure must not change where clients' requests go.
func (c *Cluster) announce(ctx context.Context, p adminext.Proxy) error {
	err := ErrUnknownBroker
	for _, name := range c.Brokers() {
		if g := c.lookup(name); g != nil {
			req := cluster.Request{Code: code.AnnounceProxy, Body: fastjson.Marshal(&p)}
			if err = c.names.Do(ctx, g.master.Load().addr, req); err == nil {
				break
			}
		}
	}
	return err
}
