package tracing

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// A batch is one message of the trace topic. Its keys must fit into the message's properties.
	maxBatchBytes, maxKeyBytes = 128_000, 30_000
	// maxBatches bounds the queue to about 16 MB.
	maxBatches = 128
	// flushInterval is the longest time that a record waits for others.
	flushInterval = time.Second
	// A batch waits attemptTimeout for one broker group, and writeTimeout for all.
	attemptTimeout, writeTimeout = 5 * time.Second, 30 * time.Second
	// stopTimeout bounds the writes at shutdown.
	stopTimeout = 2 * time.Second
	// warnInterval is the shortest time between two warnings.
	warnInterval  = time.Minute
	producerGroup = "_INNER_TRACE_PRODUCER-proxy"
)

type batch struct {
	body     []byte
	ids      []string // One for each record.
	keyBytes int
}

// Recorder queues records, and writes them in the background. Its methods never wait for a broker. A
// nil Recorder records nothing.
type Recorder struct {
	topic   string
	cluster *upstream.Cluster
	log     *zap.Logger
	queue   chan batch

	written, dropped atomic.Int64

	mu   sync.Mutex
	open batch

	// These fields belong to Run.
	link     *upstream.Link
	turn     int
	warnedAt time.Time
}

// New returns a recorder that writes to a topic, or nil if the name is empty.
func New(topic string, cluster *upstream.Cluster, log *zap.Logger) *Recorder {
	if topic == "" {
		return nil
	}
	return &Recorder{topic: topic, cluster: cluster, log: log, queue: make(chan batch, maxBatches)}
}

// Counts returns the numbers of records that brokers have stored, and that were given up.
func (t *Recorder) Counts() (written, dropped int64) {
	if t == nil {
		return 0, 0
	}
	return t.written.Load(), t.dropped.Load()
}

// add queues the record of a message. It drops one whose id cannot be a key, which no tool would find.
func (t *Recorder) add(id string, r record) {
	if id == "" || len(id) > maxFieldBytes || strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' }) {
		t.dropped.Add(1)
		return
	}
	r[len(r)-1] = recordEnd
	t.mu.Lock()
	defer t.mu.Unlock()
	b := &t.open
	if len(b.body)+len(r) > maxBatchBytes || b.keyBytes+len(id) > maxKeyBytes {
		t.sealLocked()
		b.body = make([]byte, 0, maxBatchBytes) // The next batch is likely to fill too.
	}
	b.body = append(b.body, r...)
	b.ids = append(b.ids, id)
	b.keyBytes += len(id) + 1
}

func (t *Recorder) seal() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sealLocked()
}

// sealLocked moves the open batch to the queue, or drops it if that is full.
func (t *Recorder) sealLocked() {
	if len(t.open.ids) == 0 {
		return
	}
	select {
	case t.queue <- t.open:
	default:
		t.dropped.Add(int64(len(t.open.ids)))
	}
	t.open = batch{}
}

// Run writes until ctx ends, and then takes up to stopTimeout for the rest.
func (t *Recorder) Run(ctx context.Context) error {
	if t == nil {
		<-ctx.Done()
		return nil
	}
	// On connections of their own, batches do not lie in front of clients' requests.
	t.link = t.cluster.NewLink(remoting.Origin{Language: code.Go, Version: code.Current}, nil)
	defer t.link.Close()
	writes, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	context.AfterFunc(ctx, func() { time.AfterFunc(stopTimeout, cancel) })
	for ticks := time.Tick(flushInterval); ctx.Err() == nil; {
		select {
		case b := <-t.queue:
			t.write(writes, b)
		case <-ticks:
			t.seal()
		case <-ctx.Done():
		}
	}
	t.seal()
	for len(t.queue) > 0 {
		t.write(writes, <-t.queue)
	}
	return nil
}

func (t *Recorder) write(ctx context.Context, b batch) {
	var err error
	if broken := panics.Contain(t.log, func() { err = t.store(ctx, b) }); broken != nil {
		err = broken
	}
	if err == nil {
		t.written.Add(int64(len(b.ids)))
		return
	}
	t.dropped.Add(int64(len(b.ids)))
	if time.Since(t.warnedAt) >= warnInterval {
		t.warnedAt = time.Now()
		t.log.Warn("traces are dropped: the topic of grpcTraceTopic must exist, and take the proxy's messages",
			zap.String("topic", t.topic), zap.Error(err))
	}
}

// store sends a batch with the proxy's own account, so it needs no right and uses no quota of a client.
// It gives up when as many groups as the topic has were tried, and the last has refused.
func (t *Recorder) store(ctx context.Context, b batch) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	topic, err := t.cluster.Topic(ctx, t.topic, false)
	if err != nil {
		return err
	}
	shards := slices.DeleteFunc(slices.Clone(topic.Permitted), func(s upstream.Shard) bool { return s.Writable == 0 })
	if len(shards) == 0 {
		return errors.New("the trace topic has no writable queue")
	}
	// Apache's tools would show a record once for each repetition of its key.
	keys := strings.Join(slices.Compact(slices.Sorted(slices.Values(b.ids))), " ")
	props := message.AppendProp(nil, message.PropKeys, keys)
	props = message.AppendProp(props, message.PropUniqueKey, rand.Text())
	for tries := 1; ; tries++ {
		shard := t.next(shards)
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		_, err := t.link.Do(attempt, shard.Broker, upstream.Request{
			Code: code.SendMessageV2, Body: b.body, Header: &header.SendMessageRequestV2{
				ProducerGroup: producerGroup, Topic: t.topic, BName: shard.Broker, Properties: string(props),
				QueueID: int32(t.turn / len(shards) % int(shard.Writable)), BornTimestamp: time.Now().UnixMilli(),
			},
		})
		cancel()
		mayPass := errors.Is(err, context.DeadlineExceeded) || tries < len(shards)
		if err == nil || ctx.Err() != nil || !mayPass {
			return err
		}
	}
}

// next returns the next healthy shard in turn, or else just the next.
func (t *Recorder) next(shards []upstream.Shard) upstream.Shard {
	for range len(shards) + 1 {
		t.turn++
		if t.cluster.Healthy(shards[t.turn%len(shards)].Broker) {
			break
		}
	}
	return shards[t.turn%len(shards)]
}
