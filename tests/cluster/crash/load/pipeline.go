package main

import (
	"context"
	"fmt"
	"sync"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const inFlight = 64

// pipeline is a transport that writes concurrent sends to one connection in the order of their numbers.
type pipeline struct {
	conn *remoting.Conn
	turn sync.Mutex // A sender locks it before its message gets a number, and Call unlocks it.
}

// Call waits for the answer without a limit, because the kill ends the connection.
func (p *pipeline) Call(
	_ context.Context, _ string, rc code.Request, h header.Appender, data []byte,
) (reply *remoting.Reply, err error) {
	done := make(chan struct{})
	p.conn.Go(rc, h, data, func(r *remoting.Reply, failure error) {
		reply, err = r, failure
		close(done)
	})
	p.turn.Unlock()
	<-done
	return reply, err
}

// startPipeline sends one message, and then keeps inFlight sends under way until the connection ends.
func (l *load) startPipeline(ctx context.Context, flow string) error {
	addr := l.master()
	conn, err := remoting.NewClient(nil, nil).Conn(ctx, addr)
	if err != nil {
		return err
	}
	p := &pipeline{conn: conn}
	via := cluster.Via(p, cluster.NoTimeout)
	send := func() workload.Send {
		p.turn.Lock()
		_, sent := l.SendTo(via, addr, flow)
		return sent
	}
	if err := send().Err; err != nil {
		return err
	}
	for range inFlight {
		l.senders.Go(func() {
			for {
				if sent := send(); sent.Err != nil && sent.Code == 0 {
					return
				}
			}
		})
	}
	return nil
}

// checkPipeline requires the messages that were stored to fill each queue in the order of their numbers.
func checkPipeline(messages []*workload.Message) error {
	next := map[int32]int64{}
	for _, m := range messages {
		for _, d := range m.Deliveries {
			if d.Offset != next[m.Queue()] {
				return fmt.Errorf("the order of its connection puts this message at offset %d: %v", next[m.Queue()], m)
			}
		}
		if len(m.Deliveries) > 0 {
			next[m.Queue()]++
		}
	}
	return nil
}
