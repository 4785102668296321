package chaos

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/clock"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	streamPause  = 25 * time.Millisecond
	longPollWait = 500 * time.Millisecond
)

// stream is a new topic with a producer and a consumer that run during faults. Like official
// clients, the producer hashes keys over the route and the consumer starts from the last offset.
type stream struct {
	load   *load
	topic  string
	queues int
	routed int // The number of write queues in the last route.

	stopProducer, stopConsumer context.CancelFunc
	producer, consumer         sync.WaitGroup

	mu     sync.Mutex
	ledger ledger
}

// startStream starts a stream whose keys and delay are those of the empty ledger.
func startStream(ctx context.Context, l *load, topic string, queues int, empty ledger) (*stream, error) {
	s := &stream{load: l, topic: topic, queues: queues, routed: queues, ledger: empty}
	if err := l.createTopic(ctx, topic, queues); err != nil {
		return nil, err
	}
	cursors := make([]cursor, queues)
	for i := range cursors {
		cursors[i] = cursor{topic: topic, queue: int32(i)}
		if err := retry(ctx, func() error { return s.seekStart(ctx, &cursors[i]) }); err != nil {
			return nil, fmt.Errorf("start a consumer of %s: %w", topic, err)
		}
	}
	var producing, consuming context.Context
	producing, s.stopProducer = context.WithCancel(ctx)
	consuming, s.stopConsumer = context.WithCancel(ctx)
	for _, at := range cursors {
		s.consumer.Go(func() { s.consume(consuming, at) })
	}
	s.producer.Go(func() {
		for ; producing.Err() == nil; clock.Sleep(producing, clock.Real{}, streamPause) {
			s.sendNext(producing)
		}
	})
	return s, nil
}

// seekStart finds the first offset as a new consumer does: the committed one, or else the end of
// the queue. It sends a message between the two requests, which is the worst moment for one.
func (s *stream) seekStart(ctx context.Context, at *cursor) (err error) {
	at.offset, err = s.load.committedOffset(ctx, at.topic, at.queue)
	s.sendNext(ctx)
	if remote.Code(err) != code.QueryNotFound {
		return err
	}
	h := header.GetMaxOffsetRequest{Topic: at.topic, QueueID: at.queue}
	query := request{Code: code.GetMaxOffset, Header: &h}
	end, err := remote.Header[header.GetMaxOffsetResponse](s.load.call(ctx, query))
	at.offset = end.Offset
	return err
}

// sendNext makes one attempt to send the first number that is not acknowledged.
func (s *stream) sendNext(ctx context.Context) {
	s.mu.Lock()
	number := s.ledger.acked
	if number == len(s.ledger.sentAt) {
		s.ledger.sentAt = append(s.ledger.sentAt, time.Now())
	}
	s.mu.Unlock()
	queue := 0
	if s.ledger.keys > 1 {
		// A client may poll at any moment, so each send uses the current route.
		if count, err := s.load.cluster.writeQueues(ctx, s.topic); err == nil {
			s.routed = count
		}
		// With standbyRoute, the extra queue of the route stands for queue 0.
		queue = number % s.ledger.keys % s.routed % s.queues
	}
	if s.load.send(ctx, s.topic, int32(queue), number, s.ledger.delay > 0) == nil {
		s.mu.Lock()
		s.ledger.acked++
		s.mu.Unlock()
	}
}

func (s *stream) consume(ctx context.Context, at cursor) {
	record := func(data []byte) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ledger.deliveries = append(s.ledger.deliveries, delivery{numberOf(data), at.queue, time.Now()})
	}
	for ctx.Err() == nil {
		if s.load.cluster.pull(ctx, *s.load.master.Load(), &at, longPollWait, record) != nil {
			s.load.findMaster(ctx)
			clock.Sleep(ctx, clock.Real{}, streamPause)
		}
	}
}

// finish stops the producer, waits for the consumer to catch up and adds the outcomes to v.
func (s *stream) finish(ctx context.Context, v *verdict) error {
	s.stopProducer()
	s.producer.Wait()
	err := retry(ctx, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		var sofar verdict
		if s.ledger.audit(&sofar, nil); sofar.lost > 0 {
			return fmt.Errorf("%d messages sent to %s after its consumer started did not arrive", sofar.lost, s.topic)
		}
		return nil
	})
	s.stop()
	s.ledger.audit(v, s.load.cluster.clockJumps)
	return err
}

// stop may be called more than once.
func (s *stream) stop() {
	s.stopProducer()
	s.stopConsumer()
	s.producer.Wait()
	s.consumer.Wait()
}
