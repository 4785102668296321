package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// RequestTimeout is the default of Java's producer.
	RequestTimeout = 3 * time.Second
	// pollPause separates the turns of a client that waits for something.
	pollPause = 300 * time.Millisecond
)

// Config describes a workload on one broker group. Its functions are called concurrently.
type Config struct {
	// Client carries the requests. If a flow has transactions, its transport must pass the brokers'
	// checks to Workload.AnswerCheck. If it has name servers, Finish asks for the cluster's status.
	Client     *adminclient.Client
	BrokerName string
	Replicas   []string // They get the heartbeats of a producer of transactions. Without them, Target does.
	// Target returns the address of the replica that gets the next request.
	Target func() string

	Flows    []Flow
	Settings []Setting
	Seed     uint64
	// RetryPause follows a send that has failed and is to be repeated.
	RetryPause time.Duration

	// The following functions may be nil.
	Excuse Excuse
	// Failed is called after a request has failed, so that the run can look for the master.
	Failed func(context.Context, Request)
	// Unanswered is called after a consumer that pops has waited in vain for an answer.
	Unanswered func(Consumer, Span)
	// Sent is called after each attempt to send. It may read only the constant fields of the message.
	Sent func(*Message, Send)
	// Behind reports whether a Lagging consumer goes on waiting, given the position in the log and the
	// age of the last message that it has read. Without it, they wait for Finish.
	Behind func(position int64, age time.Duration) bool
	// BrokerTime converts a time to that of the brokers' clocks.
	BrokerTime func(time.Time) time.Time
}

// Workload runs the clients of a Config and records their history.
type Workload struct {
	cfg Config
	// running ends with Close, and producing with Stop too. Requests use running, so Stop cancels none.
	running, producing   context.Context
	close, stop          context.CancelFunc
	producers, consumers sync.WaitGroup
	rewinds              atomic.Int64
	// keptClients counts the clients of KeptFlow that do not wait for the end of isKeptPaused.
	keptClients     atomic.Int64
	isKeptPaused    atomic.Bool
	hasRewoundASkip atomic.Bool // The slip "skip" has been taken back by a reset to the start.

	mu      sync.Mutex // It is never held during a request.
	rng     *rand.Rand
	history History
}

// New returns a workload that has sent nothing yet. It ends with ctx, and the caller must call Close.
func New(ctx context.Context, cfg Config) *Workload {
	w := &Workload{cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 3))}
	w.running, w.close = context.WithCancel(ctx)
	w.producing, w.stop = context.WithCancel(w.running)
	w.history.Accesses = map[Slot][]Access{}
	for _, f := range cfg.Flows {
		w.history.FlowLogs = append(w.history.FlowLogs, &FlowLog{Flow: f.withDefaults()})
	}
	return w
}

// Create creates the topics, consumer groups and subscriptions at a replica. It can be repeated. The
// topic of the first flow comes last, so that all the rest exists if that does.
func (w *Workload) Create(addr string) error {
	begin := time.Now()
	var topics []*body.TopicConfig
	groups := map[string]map[string]string{Prompt.group(): nil}
	for _, l := range w.history.FlowLogs {
		topics = append(topics, newTopic(l.Topic, l.Queues, l.attributes()))
		for _, c := range l.Consumers {
			groups[c.group()] = c.attributes(l.Topic)
			if c == Retrying {
				topics = append(topics, newTopic(retryTopic, 1, nil))
			}
		}
	}
	for _, s := range w.cfg.Settings {
		if s.topic != nil {
			topics = append(topics, s.topic)
		}
	}
	for name, attributes := range groups {
		if err := w.cfg.Client.PutGroup(w.running, addr, newGroup(name, attributes)); err != nil {
			return fmt.Errorf("create the consumer group %s: %w", name, err)
		}
	}
	for _, t := range slices.Backward(topics) {
		if err := w.cfg.Client.PutTopic(w.running, addr, t); err != nil {
			return fmt.Errorf("create the topic %s: %w", t.TopicName, err)
		}
		if l := w.history.FlowLog(t.TopicName); l != nil && l.Kind == Lite {
			if err := w.subscribe(addr, l); err != nil {
				return fmt.Errorf("subscribe to the lite topics of %s: %w", l.Topic, err)
			}
		}
	}
	w.Inspect(func(h *History) {
		if h.Created.End.IsZero() {
			h.Created = Span{begin, time.Now()}
		}
	})
	return nil
}

func newTopic(name string, queues int32, attributes map[string]string) *body.TopicConfig {
	return &body.TopicConfig{
		TopicName: name, ReadQueueNums: queues, WriteQueueNums: queues, Perm: rocketmq.PermReadWrite,
		Attributes: attributes,
	}
}

// attributes returns those of the consumer's group.
func (c Consumer) attributes(topic string) map[string]string {
	switch {
	case c == Subscribing:
		return map[string]string{"+lite.bind.topic": topic}
	case c.ordersByKey():
		return orderBy("key")
	case c.Broadcasts():
		return map[string]string{"+" + schema.MessageModel: "broadcasting"}
	}
	return nil
}

func newGroup(name string, attributes map[string]string) *body.SubscriptionGroupConfig {
	var group body.SubscriptionGroupConfig
	group.SetDefaults()
	// No message may become a dead letter because replies to its consumer were lost.
	group.GroupName = name
	group.Attributes = attributes
	group.RetryMaxTimes = 1000
	return &group
}

// Start starts the clients, after Create has succeeded.
func (w *Workload) Start() {
	for _, l := range w.history.FlowLogs {
		for _, c := range l.Consumers {
			if c.pops() {
				w.startPoppers(l, c)
				continue
			}
			for _, p := range w.pullers(l, c) {
				w.consumers.Go(p.run)
			}
		}
		if !l.Manual {
			w.producers.Go(func() { w.keepProducing(l) })
		}
	}
	for _, s := range w.cfg.Settings {
		w.producers.Go(func() { w.keepSetting(s) })
	}
	if slices.ContainsFunc(w.cfg.Flows, func(f Flow) bool { return f.Kind == Transaction }) {
		for _, addr := range w.cfg.Replicas {
			w.consumers.Go(func() { w.sendHeartbeats(func() string { return addr }) })
		}
		if len(w.cfg.Replicas) == 0 {
			w.consumers.Go(func() { w.sendHeartbeats(w.cfg.Target) })
		}
	}
}

// Inspect calls f while the clients leave the history alone. f must not call the workload.
func (w *Workload) Inspect(f func(*History)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(&w.history)
}

// Sweep judges the history of a run that goes on. A message that is overdue by more than the timeout
// counts as missed. Such old messages are then forgotten, so only Owed may lag that far.
func (w *Workload) Sweep(timeout time.Duration) *Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	cutoff := time.Now().Add(-timeout)
	defer w.history.forget(cutoff)
	return w.history.Check(cutoff, w.cfg.Excuse)
}

// Rewind sends the consumers that pull back to the start of their queues. An operator must do that
// after a loss, because new messages then get offsets that the consumers have passed.
func (w *Workload) Rewind() { w.rewinds.Add(1) }

// Stop ends the producers, lets the lagging consumers catch up, and waits for the last sends.
func (w *Workload) Stop() {
	w.stop()
	w.Inspect(func(h *History) { h.stopped = true })
	w.producers.Wait()
}

// Finish calls Stop, gives the consumers the timeout to receive all messages, and returns the verdict.
// Each of the audited replicas must also serve all messages and settings by itself.
func (w *Workload) Finish(timeout time.Duration, audited ...string) *Report {
	w.Stop()
	clock.Pause(w.running, time.Until(w.lastDue().Add(pollPause))) // A withdrawn message would arrive by then.
	w.awaitDeliveries(timeout, nil)
	w.awaitDeliveries(timeout, audited)
	unread := w.readSettings(timeout, audited)
	allWell := w.allWell()
	w.Inspect(func(h *History) { h.AllWell = allWell })
	// A timer whose send got no answer can still have arrived meanwhile, for only some consumers.
	report := w.check()
	if report.Count(Delivered) > 0 {
		w.awaitDeliveries(min(timeout, RequestTimeout), audited)
		report = w.check()
	}
	report.Breaches = append(report.Breaches, unread...)
	return report
}

func (w *Workload) lastDue() (last time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.history.FlowLogs {
		for _, m := range l.Messages {
			if m.Due().After(last) {
				last = m.Due()
			}
		}
	}
	return last
}

func (w *Workload) check() *Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.history.Check(time.Now(), w.cfg.Excuse)
}

// awaitDeliveries returns when no message is missing, or when the timeout has run out.
func (w *Workload) awaitDeliveries(timeout time.Duration, audited []string) {
	deadline := time.Now().Add(timeout)
	for pause := pollPause; ; pause += pause / 4 {
		cluster.Parallel(audited, func(_ int, addr string) { w.audit(addr) })
		w.readAccount()
		if w.check().Count(Delivered) == 0 || time.Now().After(deadline) || !clock.Pause(w.running, pause) {
			return
		}
	}
}

func (w *Workload) allWell() bool {
	report, err := status.Read(w.running, w.cfg.Client, status.Options{})
	if err != nil {
		return false
	}
	report.Differences = status.DifferingSettings(w.running, w.cfg.Client, report)
	return report.AllWell()
}

// Close ends all clients and waits for them. It may be called more than once.
func (w *Workload) Close() {
	w.close()
	w.producers.Wait()
	w.consumers.Wait()
}

// record runs an exchange with a replica.
func (w *Workload) record(addr string, exchange func() error) Request {
	begin := time.Now()
	err := exchange()
	r := Request{Span: Span{begin, time.Now()}, Addr: addr, Err: err, Code: cluster.Code(err)}
	if err != nil && !errors.Is(err, errNothingToRead) && w.cfg.Failed != nil && w.running.Err() == nil {
		w.cfg.Failed(w.running, r)
	}
	return r
}

// call sends one request. An answer with one of the benign codes counts as a success.
func (w *Workload) call(addr string, req cluster.Request, benign ...code.Response) (*remoting.Reply, Request) {
	var reply *remoting.Reply
	req.Timeout += RequestTimeout
	r := w.record(addr, func() (err error) {
		reply, err = w.cfg.Client.Call(w.running, addr, req)
		if slices.Contains(benign, cluster.Code(err)) {
			return nil
		}
		return err
	})
	return reply, r
}

// onewayTransport is a cluster.Transport that can send without asking for a reply.
type onewayTransport interface {
	Oneway(ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte) error
}

// tell sends a request that Java's client sends one-way. The workload never learns its outcome.
func (w *Workload) tell(addr string, req cluster.Request) {
	transport, ok := w.cfg.Client.Transport.(onewayTransport)
	if !ok {
		w.call(addr, req)
		return
	}
	ctx, cancel := context.WithTimeout(w.running, RequestTimeout)
	defer cancel()
	_ = transport.Oneway(ctx, addr, req.Code, w.cfg.Client.Credentials.Sign(req.Header, req.Body), req.Body)
}

// draw returns a random number below n.
func (w *Workload) draw(n int64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rng.Int64N(n)
}

// about returns a random time whose mean is d, so that the clients do not fall into step.
func (w *Workload) about(d time.Duration) time.Duration {
	return d/2 + time.Duration(w.draw(int64(d)+1))
}
