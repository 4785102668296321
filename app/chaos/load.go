package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// load connects workloads to the master of a cluster.
type load struct {
	cluster *cluster
	master  atomic.Pointer[string]
}

// clients is a workload with connections of its own.
type clients struct {
	*workload.Workload
	transport *remoting.Client
}

func (c *clients) close() {
	c.Close()
	c.transport.Close()
}

func newLoad(ctx context.Context, c *cluster) *load {
	l := &load{cluster: c}
	first := c.brokers[0].addr
	l.master.Store(&first)
	l.findMaster(ctx)
	return l
}

func (l *load) target() string { return *l.master.Load() }

// findMaster directs further requests to the master that the controllers name.
func (l *load) findMaster(ctx context.Context) {
	if group, err := l.cluster.groupState(ctx); err == nil && group.MasterAddress != "" {
		l.master.Store(&group.MasterAddress)
	}
}

// atMaster repeats a request at the master until it succeeds.
func (l *load) atMaster(ctx context.Context, try func(addr string) error) error {
	return retry(ctx, func() error {
		err := try(l.target())
		if err != nil {
			l.findMaster(ctx)
		}
		return err
	})
}

// create completes a configuration, and returns clients whose topics exist. The caller starts them.
func (l *load) create(ctx context.Context, cfg workload.Config) (*clients, error) {
	c, line := &clients{}, &l.cluster.timeline
	c.transport = remoting.NewClient(remoting.NewRouter(zap.NewNop(), []remoting.Route{{
		Code: code.CheckTransactionState, Serve: func(r *remoting.Request) error { return c.AnswerCheck(r) },
	}}), nil)
	cfg.Client = adminclient.New(adminclient.Config{
		Transport: c.transport, Timeout: requestTimeout, NameServers: []string{l.cluster.namesrv.addr},
	})
	cfg.BrokerName, cfg.Target, cfg.Seed = groupName, l.target, rand.Uint64()
	if cfg.Excuse == nil {
		cfg.Excuse = line.excuse
	}
	if l.cluster.kind == keptTopics {
		for i, f := range cfg.Flows {
			cfg.Flows[i].Kept = len(f.Consumers) > 0
		}
	}
	sent, failed := cfg.Sent, cfg.Failed
	cfg.Sent = func(m *workload.Message, s workload.Send) {
		// Some other kinds are refused, or are answered with the id that a former master gave.
		if m.Flow.Kind == workload.Plain {
			line.sawSend(s)
		}
		if sent != nil {
			sent(m, s)
		}
	}
	cfg.Failed = func(ctx context.Context, r workload.Request) {
		if failed != nil {
			failed(ctx, r)
		}
		l.findMaster(ctx)
	}
	c.Workload = workload.New(ctx, cfg)
	if err := l.atMaster(ctx, c.Create); err != nil {
		c.close()
		return nil, fmt.Errorf("prepare the load: %w", err)
	}
	return c, nil
}
