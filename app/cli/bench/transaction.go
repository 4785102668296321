package bench

import (
	"context"
	"flag"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const transactionGroup = "bench-transactions"

func transactionFlags(f *flag.FlagSet, o *options) {
	warmupFlag(f, o)
	f.IntVar(&o.queues, "queues", 8, "queues of the topic, used in turn")
	f.IntVar(&o.inFlight, "inflight", 64, "transactions in flight")
}

// benchTransactions counts a transaction when its commit is answered, so a broker cannot gain by
// queueing commits. It then checks that the topic has grown by one message for each.
func benchTransactions(ctx context.Context, t *target, o *options) (outcome, error) {
	if err := t.createTopic(ctx, o.topic, int32(o.queues)); err != nil {
		return nil, err
	}
	want, err := readableMessages(ctx, t, o, 0)
	if err != nil {
		return nil, err
	}
	conn, err := t.connect(ctx)
	if err != nil {
		return nil, err
	}
	times := newTimetable(duration(o.warmup), duration(o.seconds))
	sending, cancel := context.WithDeadline(ctx, times.end.Add(drainTime))
	defer cancel()
	var g errgroup.Group
	workers := make([]transactionWorker, o.inFlight)
	for i := range workers {
		workers[i] = transactionWorker{id: i, conn: conn, options: o, times: times, tally: newTally()}
		g.Go(func() error { return workers[i].run(sending) })
	}
	stop, meterErr := times.meter(ctx, o.pids)
	if err := g.Wait(); err != nil {
		return nil, err
	}
	if meterErr != nil {
		return nil, meterErr
	}
	took, spent, err := stop()
	if err != nil {
		return nil, err
	}
	total := newTally()
	for i := range workers {
		total.add(&workers[i].tally)
		want += workers[i].committed
	}
	got, err := readableMessages(ctx, t, o, want)
	if got != want {
		total.violate("the topic holds %d messages, want %d", got, want)
	}
	return total.result(took, spent), err
}

// readableMessages waits until the topic holds at least atLeast messages, and counts them.
func readableMessages(ctx context.Context, t *target, o *options, atLeast int64) (n int64, _ error) {
	queues, err := t.waitReadable(ctx, o.topic, int32(o.queues), atLeast)
	for _, q := range queues {
		n += q.next - q.first
	}
	return n, err
}

// transactionWorker runs one transaction at a time.
type transactionWorker struct {
	id        int
	conn      signedConn
	options   *options
	times     *timetable
	tally     tally
	committed int64 // including the warm-up
}

func (w *transactionWorker) run(ctx context.Context) error {
	body := make([]byte, w.options.size)
	for n, began := 0, time.Now(); !w.times.over(began); n++ {
		reply, err := w.transact(ctx, n, began, body)
		if err != nil {
			return err
		}
		now := time.Now()
		if reply.Err() != nil {
			w.tally.fail(code.Response(reply.Code))
		} else {
			w.committed++
			if w.times.measures(now) {
				w.tally.count(now.Sub(began), now)
			}
		}
		began = now
	}
	return nil
}

// transact returns the reply to the commit, or the refusal of the half message.
func (w *transactionWorker) transact(ctx context.Context, n int, now time.Time, body []byte) (*remoting.Reply, error) {
	key := fmt.Sprintf("%016X%06X%010X", w.times.start.UnixNano(), w.id, n)
	props := message.AppendProp(make([]byte, 0, 128), message.PropTransaction, "true")
	props = message.AppendProp(props, message.PropProducerGroup, transactionGroup)
	props = message.AppendProp(props, message.PropUniqueKey, key)
	reply, err := w.conn.Call(ctx, code.SendMessageV2, &header.SendMessageRequestV2{
		ProducerGroup: transactionGroup, Topic: w.options.topic, DefaultTopic: rocketmq.AutoCreateTopic,
		QueueID: int32((w.id + n) % w.options.queues), SysFlag: message.FlagPrepared,
		BornTimestamp: now.UnixMilli(), Properties: string(props),
	}, body)
	if err != nil || reply.Err() != nil {
		return reply, err
	}
	var half header.SendMessageResponse
	if err := reply.Decode(&half); err != nil {
		return nil, err
	}
	_, offset, err := message.ParseID(half.MsgID)
	if err != nil {
		return nil, err
	}
	return w.conn.Call(ctx, code.EndTransaction, &header.EndTransactionRequest{
		Topic: w.options.topic, ProducerGroup: transactionGroup, MsgID: key, TransactionID: key,
		TranStateTableOffset: half.QueueOffset, CommitLogOffset: offset, CommitOrRollback: message.FlagCommit,
	}, nil)
}
