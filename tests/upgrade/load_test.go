package upgrade

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	topic  = "Upgrade"
	queues = 4
)

// load runs one ordered producer and one consumer per queue. A producer sends consecutive numbers
// and repeats each at the next replica until it is acknowledged.
type load struct {
	*cluster
	stop     func()
	acked    [queues]atomic.Int64
	consumed [queues][]int64
}

func (c *cluster) createTopic(name string, queues int32) {
	eventually(c.T, name+" is created", func() bool {
		_, err := c.call(c.awaitInSync(), code.UpdateAndCreateTopic, testcluster.NewTopic(name, queues), nil)
		return err == nil
	})
}

func startLoad(c *cluster) *load {
	c.createTopic(topic, queues)
	ctx, cancel := context.WithCancel(c.T.Context())
	var clients sync.WaitGroup
	l := &load{cluster: c, stop: func() { cancel(); clients.Wait() }}
	c.T.Cleanup(l.stop)
	for q := range int32(queues) {
		clients.Go(func() { l.produce(ctx, q) })
		clients.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				l.consumed[q] = l.pull(c.brokers[i%len(c.brokers)], q, l.consumed[q])
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	l.awaitProgress()
	return l
}

func (l *load) produce(ctx context.Context, q int32) {
	h := testcluster.Send(topic, q, message.PropTags, "t")
	for target := int(q); ctx.Err() == nil; time.Sleep(4 * time.Millisecond) {
		number := strconv.AppendInt(nil, l.acked[q].Load(), 10)
		if _, err := l.call(l.brokers[target%len(l.brokers)], code.SendMessage, h, number); err != nil {
			target++
			continue
		}
		l.acked[q].Add(1)
	}
}

// pull appends the numbers that a broker serves after the given ones.
func (l *load) pull(p *process, q int32, numbers []int64) []int64 {
	for {
		r, err := l.call(p, code.PullMessage, testcluster.Pull("c", topic, q, int64(len(numbers))), nil)
		if err != nil {
			return numbers
		}
		var v message.View
		for rest := r.Body; len(rest) > 0; rest = rest[v.Size():] {
			var n int64
			if err = v.Parse(rest); err == nil {
				n, err = strconv.ParseInt(string(v.Body()), 10, 64)
			}
			if err != nil {
				l.T.Errorf("%s serves a damaged message: %v", p.Name, err)
				return numbers
			}
			numbers = append(numbers, n)
		}
	}
}

// awaitProgress waits until every producer has had more messages acknowledged.
func (l *load) awaitProgress() {
	l.T.Helper()
	for q := range l.acked {
		goal := l.acked[q].Load() + 10
		eventually(l.T, "sends are acknowledged", func() bool { return l.acked[q].Load() >= goal })
	}
}

// verify ends the load and checks that every replica holds every acknowledged message in order.
func (l *load) verify() {
	l.T.Helper()
	l.stop()
	total := int64(0)
	for q := range int32(queues) {
		acked, consumed := l.acked[q].Load(), l.consumed[q]
		total += acked
		for _, p := range l.brokers {
			var stored []int64
			eventually(l.T, p.Name+" serves the last acknowledged message", func() bool {
				stored = l.pull(p, q, stored)
				return slices.Contains(stored, acked-1) && len(stored) >= len(consumed)
			})
			if len(consumed) == 0 || !slices.Equal(stored[:len(consumed)], consumed) {
				l.T.Errorf("%s, queue %d: the consumer's %d messages are not a prefix", p.Name, q, len(consumed))
			}
			for i, n := range slices.Compact(stored) { // A repeated send may be stored twice.
				if n != int64(i) {
					l.T.Fatalf("%s, queue %d: message %d stands in place of %d", p.Name, q, n, i)
				}
			}
		}
	}
	l.T.Logf("%d acknowledged messages are on every replica, in order", total)
}
