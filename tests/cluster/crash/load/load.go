package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

const timeout = time.Minute

// pipelines holds the size of the bodies of each flow that has a pipeline.
var pipelines = map[string]int{"tiny": 1, "small": 500, "medium": 1200}

type load struct {
	*workload.Workload
	replicas []string
	addr     atomic.Pointer[string] // It names the master.
	round    workload.Span          // It is the period whose keys verify has last looked up.
	senders  sync.WaitGroup
	killed   chan time.Time // It tells verify when the senders have lost their connections.
	// outage is locked from send to verify. A client whose request gets no answer waits for it, so that
	// the last settings before a kill are read before they are replaced.
	outage sync.RWMutex
	// held is locked from hold to verify. A follower might answer a query with an older value.
	held sync.RWMutex
}

func flows() []workload.Flow {
	const pause = 20 * time.Millisecond // A broker lives for half a second on average.
	lagging := []workload.Consumer{workload.Lagging}
	all := workload.Flows()
	for i, f := range all {
		if slices.Contains(f.Consumers, workload.Lagging) { // The consumers that pop would not keep up.
			all[i].Pause, all[i].Delay = pause, min(f.Delay, time.Second)
		}
	}
	for name, size := range pipelines {
		all = append(all, workload.Flow{Name: name, Consumers: lagging, Queues: 3, Size: size, Manual: true})
	}
	return append(all,
		workload.Flow{Name: "large", Consumers: lagging, Size: 100 << 10, Repeat: true, Pause: pause},
		workload.Flow{Name: "new-queues", Consumers: lagging, Queues: 64, Pause: 5 * pause})
}

func newLoad(ctx context.Context, name string, replicas []string, seed uint64) *load {
	l := &load{replicas: replicas, killed: make(chan time.Time)}
	l.addr.Store(&replicas[0])
	router := remoting.NewRouter(zap.NewNop(), []remoting.Route{{
		Code: code.CheckTransactionState, Serve: func(r *remoting.Request) error { return l.AnswerCheck(r) },
	}})
	client := adminclient.New(adminclient.Config{Transport: remoting.NewClient(router, nil), Timeout: timeout})
	l.Workload = workload.New(ctx, workload.Config{
		Client: client, BrokerName: name, Replicas: replicas, Target: l.master,
		Flows: flows(), Settings: settings(ctx, client), Seed: seed,
		RetryPause: 10 * time.Millisecond, Failed: l.awaitRestart,
	})
	return l
}

func (l *load) master() string {
	l.held.RLock()
	defer l.held.RUnlock()
	return *l.addr.Load()
}

func (l *load) awaitRestart(_ context.Context, r workload.Request) {
	if r.Code == 0 {
		l.outage.RLock()
		defer l.outage.RUnlock()
	}
}

// send returns when each pipeline has had an acknowledgement.
func (l *load) send(ctx context.Context) error {
	l.outage.Lock()
	for flow := range pipelines {
		if err := l.startPipeline(ctx, flow); err != nil {
			return fmt.Errorf("start the flow %s: %w", flow, err)
		}
	}
	go func() {
		l.senders.Wait()
		l.killed <- time.Now()
	}()
	return nil
}

func (l *load) hold(context.Context) error {
	l.held.Lock()
	return nil
}

func (l *load) verify(context.Context) error {
	l.held.Unlock()
	l.outage.Unlock()
	l.round = workload.Span{Begin: l.round.End, End: <-l.killed}
	_, err := l.LookUp(l.master(), l.round)
	l.Inspect(func(h *workload.History) { err = errors.Join(err, h.Check(time.Time{}, nil).Err()) })
	return err
}

func (l *load) finish(context.Context) error {
	report := l.Finish(timeout, l.replicas...)
	_, err := l.LookUp(l.master(), workload.Span{End: time.Now()})
	l.Inspect(func(h *workload.History) {
		err = errors.Join(report.Err(), err, h.Unserved())
		for flow := range pipelines {
			err = errors.Join(err, checkPipeline(h.FlowLog(flow).Messages))
		}
	})
	return err
}

func (l *load) totals() string {
	var sent, acked int
	l.Inspect(func(h *workload.History) {
		for _, flowLog := range h.FlowLogs {
			sent += flowLog.Totals.Sent
			acked += flowLog.Totals.Acknowledged
		}
	})
	return fmt.Sprintf("%d messages sent to this store, %d acknowledged", sent, acked)
}
