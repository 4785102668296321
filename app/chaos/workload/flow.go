package workload

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

// Kind says how the messages of a flow are sent.
type Kind int

// The kinds from DelayLevel on are held by the broker, which copies them to their queue later.
const (
	Plain        Kind = iota
	Batch             // Several messages share a request.
	Deduplicated      // Each message is sent again after some later ones.
	Sharded           // Each message has a sharding key.
	Lite              // The messages go to the lite topics of a parent.
	Invalid           // The broker must refuse each message.
	DelayLevel        // The delay must be one of the default levels up to a minute.
	Timer
	TimerAt     // The message states a time of day instead of a delay.
	Recall      // Every other timer is recalled.
	Transaction // It is decided after the delay, and one in three rolls back.
)

// Held reports whether a message of this kind reaches its queue later than its acknowledgement.
func (k Kind) Held() bool { return k >= DelayLevel }

// Consumer is the name of a consumer group, which also says how the group behaves.
type Consumer string

// The consumer groups. Only one flow of a workload may have Retrying, and only one Subscribing.
const (
	Prompt      Consumer = "prompt"      // It is a push consumer that restarts now and then.
	Lagging     Consumer = "lagging"     // It is a push consumer that Config.Behind holds back.
	Owed        Consumer = "owed"        // It is a push consumer that stays behind by Flow.Lag.
	Retrying    Consumer = "retrying"    // It is a push consumer that sends some messages back.
	ThroughLMQ  Consumer = "through-lmq" // It pulls a light message queue that each message names.
	Popping     Consumer = "popping"     // It lets some leases expire, and extends others.
	Orderly     Consumer = "orderly"     // It pops in order, and fails on some messages.
	Subscribing Consumer = "subscribing" // It is Orderly for lite topics, and subscribes only once.
	Keyed       Consumer = "keyed"       // Its two members pop with order.by=key, and fail on some messages.
	Switching   Consumer = "switching"   // It is Keyed, but its order changes between key and queue.
)

// The members of the broadcasting consumer group. Only one flow of a workload may have them.
const (
	OrderlyMember Consumer = "orderly" + memberOf + broadcastGroup // It behaves as Orderly does.
	MovingMember  Consumer = "moving" + memberOf + broadcastGroup  // Its proxy restarts now and then.
	LateMember    Consumer = "late" + memberOf + broadcastGroup    // It joins during the run.
)

// auditOf separates the two parts in the name of a consumer that audits a replica.
const auditOf = " audit of "

// Auditing returns the consumer that reads the replica at addr in place of c.
func (c Consumer) Auditing(addr string) Consumer { return c + auditOf + Consumer(addr) }

// Audits returns the address of the replica that the consumer reads for Finish, or "".
func (c Consumer) Audits() string {
	_, addr, _ := strings.Cut(string(c), auditOf)
	return addr
}

func (c Consumer) pops() bool { return c == Popping || c.popsInOrder() || c.Broadcasts() }

func (c Consumer) popsInOrder() bool {
	return c == Orderly || c == Subscribing || c == OrderlyMember || c.ordersByKey()
}

// Flow is a producer of one kind of message, with its topic and its consumer groups.
type Flow struct {
	Name      string
	Topic     string // It is Name if empty. Flows that share a topic can have no consumers.
	Kind      Kind
	Consumers []Consumer
	// Queues is the number of queues, or of lite topics. Message n goes to queue n%Queues. 0 means 1.
	Queues int32
	Size   int // It is the number of bytes that follow the name in a body. 0 means 64.
	Delay  time.Duration
	// Repeat makes the producer send each message until it is acknowledged, before the next one.
	Repeat bool
	// Kept gives the topic of a Plain flow keep.unread. Retention then excuses no missing message.
	Kept bool
	Lag  time.Duration // Owed stays this far behind until the producers stop.

	Pause  time.Duration // It is the mean time from an answer to the next message.
	For    time.Duration // If it is not 0, the producer stops after this time.
	Manual bool          // The flow has no producer, and the run calls Produce or SendTo.
}

// Flows returns a flow for each kind of message and each way to consume, or only the named ones.
// Recall needs recallMessageEnable, and Transaction a short transactionCheckInterval.
func Flows(names ...string) []Flow {
	const delay = 2 * time.Second
	pulled := []Consumer{Prompt, Lagging}
	withLMQ := []Consumer{Prompt, Lagging, ThroughLMQ}
	flows := []Flow{
		{Name: "plain", Consumers: pulled},
		{Name: "ordered", Consumers: pulled, Repeat: true, Queues: 2},
		{Name: "batch", Kind: Batch, Consumers: pulled, Repeat: true},
		{Name: "deduplicated", Kind: Deduplicated, Consumers: pulled, Repeat: true},
		{Name: "invalid", Kind: Invalid, Consumers: []Consumer{Lagging}},
		{Name: "retried", Consumers: []Consumer{Retrying}},
		{Name: "delay-level", Kind: DelayLevel, Consumers: pulled, Delay: time.Second},
		{Name: "timer", Kind: Timer, Consumers: pulled, Delay: delay},
		{Name: "timer-at", Kind: TimerAt, Consumers: pulled, Delay: delay},
		{Name: "recall", Kind: Recall, Consumers: pulled, Delay: delay},
		{Name: "transaction", Kind: Transaction, Consumers: pulled},
		{Name: "transaction-slow", Kind: Transaction, Consumers: pulled, Delay: delay, Repeat: true},
		{Name: "pop", Consumers: []Consumer{Popping}, Queues: 2},
		{Name: "pop-ordered", Consumers: []Consumer{Orderly}, Repeat: true},
		{Name: "lmq", Consumers: withLMQ, Repeat: true, Queues: 2},
		{Name: "lmq-timer", Kind: Timer, Consumers: withLMQ, Delay: delay},
		{Name: "lmq-transaction", Kind: Transaction, Consumers: withLMQ},
		{Name: "lite", Kind: Lite, Consumers: []Consumer{Subscribing}, Queues: 3},
	}
	for i := range flows {
		flows[i].Pause = 400 * time.Millisecond
	}
	return named(flows, names, func(f Flow) string { return f.Name })
}

// Level5Flows returns the flows whose consumers need format level 5. Below it, a broker orders by
// queue, which is not enough for "keyed", and lets the members of "broadcast" wait.
func Level5Flows() []Flow {
	flows := []Flow{
		{Name: "keyed", Consumers: []Consumer{Keyed}},
		{Name: "keyed-switching", Consumers: []Consumer{Switching}},
		{Name: "broadcast", Consumers: []Consumer{OrderlyMember, MovingMember, LateMember}},
	}
	for i := range flows {
		flows[i].Kind = Sharded
		flows[i].Queues = 2
		flows[i].Repeat = true
		flows[i].Pause = 200 * time.Millisecond
	}
	return flows
}

// named returns the items with those names, or all if there are no names.
func named[T any](all []T, names []string, nameOf func(T) string) (found []T) {
	if len(names) == 0 {
		return all
	}
	for _, name := range names {
		i := slices.IndexFunc(all, func(item T) bool { return nameOf(item) == name })
		if i < 0 {
			panic("workload: there is no flow, setting or slip " + name)
		}
		found = append(found, all[i])
	}
	return found
}

func (f Flow) withDefaults() Flow {
	f.Topic = cmp.Or(f.Topic, f.Name)
	f.Queues = max(f.Queues, 1)
	f.Size = cmp.Or(f.Size, 64)
	return f
}

func (f *Flow) attributes() map[string]string {
	if f.Kept {
		return map[string]string{"+" + schema.KeepUnread: "true"}
	}
	switch f.Kind {
	case Batch:
		return map[string]string{"+queue.type": "BatchCQ"}
	case Deduplicated: // The window outlasts two of the soak run's clock steps.
		return map[string]string{"+dedup.window.seconds": "5400"}
	case Lite:
		return map[string]string{"+message.type": "LITE"}
	}
	return nil
}

func (f *Flow) lmq() string { return rocketmq.LMQPrefix + f.Topic }
