package bench

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli"
)

// options are the flags of all loads; each load registers those that it has.
type options struct {
	namesrv, broker, topic string
	group                  string
	liteTopics             int64
	wildcard               bool
	ack, latencyLog        string
	allowRepeats           bool
	queues, batch          int
	size, conns, inFlight  int
	sendBatch              int
	coalesce, json, bare   bool
	rate                   float64
	messages, fill         int64
	seconds, warmup        float64
	delay                  time.Duration
	pids                   []int
	elections              electionOptions
}

// addPids takes a list of process ids with commas.
func (o *options) addPids(text string) error {
	for _, part := range strings.Split(text, ",") {
		pid, err := strconv.Atoi(part)
		if err != nil || pid <= 0 {
			return fmt.Errorf("%q is not a process id", part)
		}
		o.pids = append(o.pids, pid)
	}
	return nil
}

// outcome is the result of a load.
type outcome interface {
	failed() bool
	print(w io.Writer, title string)
}

// load is a subcommand of castor bench.
type load struct {
	name  string
	brief string
	flags func(f *flag.FlagSet, o *options)
	run   runFunc
	title string // Of a result that has one part.
}

type runFunc func(ctx context.Context, t *target, o *options) (outcome, error)

func loads() []load {
	return []load{
		{"send", "producers, in a closed loop (--inflight) or an open loop (--rate)",
			plainSendFlags, benchSend, "send"},
		{"pull", "a consumer of messages in memory; fills the topic first",
			pullFlags, benchPull, "pull"},
		{"read", "a consumer that reads the messages in TOPIC once, from the oldest",
			readFlags, benchRead, "read"},
		{"txn", "transactions: a half message and its commit",
			transactionFlags, benchTransactions, "transactions"},
		{"pop", "POP consumers that acknowledge their messages; fills the topic first",
			popFlags, benchPop, "pop"},
		{"lite-send", "producers that spread their messages over the lite topics of TOPIC",
			liteSendFlags, benchLiteSend, "lite send"},
		{"lite-pop", "consumers that receive and acknowledge what lite-send has sent",
			litePopFlags, benchLitePop, "lite pop"},
		{"latency", "time from producer to long-polling consumer",
			latencyFlags, benchLatency, "delivery"},
		{"timer", "producers of timer messages",
			timerFlags, timed(benchSend), "timer send"},
		{"lateness", "time from when a timer message is due to long-polling consumer",
			latenessFlags, timed(benchLatency), "lateness"},
		{"catchup", "latency of a producer alone and beside a consumer of old messages in TOPIC",
			catchupFlags, benchCatchup, ""},
		{"elections", "simulated groups on new controllers and a new name server lose a third of their masters",
			electionFlags, benchElections, ""},
	}
}

// Command describes castor bench. Its exit code is 1 for a failure, or 2 for a usage error.
func Command(env cli.Env) cli.Command {
	const details = `It prints rates, latencies and processor time. No other producer may use the topic meanwhile.
The exit code is 1 if an answer was wrong or nothing was acknowledged.`
	bench := cli.Command{Name: "bench", Brief: "load a broker and check every answer", Details: details}
	bench.Details += "\n\n  castor bench COMMAND [-n NAMESRV|-b BROKER] -t TOPIC [FLAGS]"
	all := loads()
	bench.Sub = make([]cli.Command, 0, len(all))
	for i := range all {
		l := &all[i]
		c := cli.Command{
			Name: l.name, Brief: l.brief, Details: details,
			Example: "castor bench " + l.name + " -n 127.0.0.1:9876 -t Bench",
			Run:     func(ctx context.Context, args []string) error { return l.main(ctx, args, &env) },
		}
		if l.name == "elections" {
			c.Example = "castor bench elections -n 127.0.0.1:9876 -controllers 127.0.0.1:9878 -groups 300"
		}
		bench.Sub = append(bench.Sub, c)
	}
	return bench
}

func (l *load) main(ctx context.Context, args []string, env *cli.Env) error {
	var o options
	f := flag.NewFlagSet("castor bench "+l.name, flag.ContinueOnError)
	commonFlags(f, &o)
	l.flags(f, &o)
	if err := cli.Parse(f, args); err != nil {
		return &cli.Exit{Code: 2, Err: err}
	}
	out, err := l.start(ctx, &o, env)
	if err != nil {
		return fmt.Errorf("%s: %w", l.name, err)
	}
	if o.json {
		_ = json.NewEncoder(env.Stdout).Encode(out) // The exit code does not depend on the output.
	} else {
		out.print(env.Stdout, l.title)
	}
	if out.failed() {
		return &cli.Exit{Code: 1}
	}
	return nil
}

func (l *load) start(ctx context.Context, o *options, env *cli.Env) (outcome, error) {
	needsBroker := l.name != "elections" // That load has neither a broker nor a topic.
	if needsBroker {
		if err := o.sendLoad(1).check(); err != nil {
			return nil, err
		}
	}
	if o.broker == "" || !needsBroker {
		addrs, err := env.NameServers(o.namesrv)
		if err != nil {
			return nil, err
		}
		o.namesrv = strings.Join(addrs, ";")
	}
	if !needsBroker {
		return l.run(ctx, nil, o)
	}
	t, err := newTarget(ctx, o.namesrv, o.broker)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	return l.run(ctx, t, o)
}

func commonFlags(f *flag.FlagSet, o *options) {
	f.StringVar(&o.namesrv, "n", "",
		"name server `addresses`, with semicolons; their first master is the broker (default $NAMESRV_ADDR)")
	f.StringVar(&o.broker, "b", "", "`address` of the broker")
	cli.Long(f, "b", "address")
	f.StringVar(&o.topic, "t", "", "`topic`")
	cli.Long(f, "t", "topic")
	cli.ListFlag(f, "pid", "broker `processes`, with commas, whose processor time is measured (Linux)", o.addPids)
	f.BoolVar(&o.json, "json", false, "print JSON")
	f.Float64Var(&o.seconds, "seconds", 10, "how long to measure; with --messages: at most")
	f.IntVar(&o.size, "size", 1024, "`bytes` of a body")
	o.queues, o.conns, o.inFlight, o.batch = 1, 1, 1, 32
}

func warmupFlag(f *flag.FlagSet, o *options) {
	f.Float64Var(&o.warmup, "warmup", 0, "`seconds` of load before measuring")
}

func sendFlags(f *flag.FlagSet, o *options) {
	warmupFlag(f, o)
	f.IntVar(&o.queues, "queues", 8, "queues of the topic, used in turn")
	f.IntVar(&o.conns, "conns", 1, "connections")
	f.IntVar(&o.inFlight, "inflight", 64, "requests in flight on each connection")
	f.BoolVar(&o.coalesce, "coalesce", false, "one write for all requests that may be sent, instead of one each")
	f.Float64Var(&o.rate, "rate", 0, "open loop: send `messages per second`, latency counts from when each was due")
	f.Int64Var(&o.messages, "messages", 0, "stop after `count` messages")
}

func plainSendFlags(f *flag.FlagSet, o *options) {
	loggedSendFlags(f, o)
	f.IntVar(&o.sendBatch, "batch", 0, "send batches of `count` messages; --messages is rounded up to whole batches")
	f.BoolVar(&o.bare, "bare", false, "the server only acknowledges: create no topic, and expect no offsets")
}

func pullFlags(f *flag.FlagSet, o *options) {
	warmupFlag(f, o)
	readFlags(f, o)
	f.IntVar(&o.batch, "batch", 32, "messages per request")
	f.Int64Var(&o.fill, "fill", 200_000, "fill the topic with `count` messages first")
}

func latencyFlags(f *flag.FlagSet, o *options) {
	warmupFlag(f, o)
	f.Float64Var(&o.rate, "rate", 500, "`messages per second`")
}

func catchupFlags(f *flag.FlagSet, o *options) {
	warmupFlag(f, o)
	f.IntVar(&o.queues, "queues", 8, "queues of the old topic")
	f.IntVar(&o.conns, "conns", 1, "connections of the consumer")
	f.Float64Var(&o.rate, "rate", 2000, "`messages per second` of the producer")
}

// sendLoad builds a send load with at least inFlight slots per connection.
func (o *options) sendLoad(inFlight int) *sendLoad {
	return &sendLoad{
		Topic: o.topic, Queues: int32(min(o.queues, maxQueues)), Size: o.size, Conns: o.conns,
		InFlight: max(o.inFlight, inFlight), Coalesce: o.coalesce, Rate: o.rate, Messages: o.messages,
		Warmup: duration(o.warmup), Duration: duration(o.seconds), Pids: o.pids, Delay: o.delay,
		Batch: o.sendBatch, Bare: o.bare, LiteTopics: o.liteTopics,
	}
}

// duration converts seconds to a Duration of at most one hour.
func duration(seconds float64) time.Duration {
	return time.Duration(min(seconds, 3600) * float64(time.Second))
}

func benchSend(ctx context.Context, t *target, o *options) (outcome, error) {
	if !o.bare {
		if err := t.createTopic(ctx, o.topic, int32(o.queues)); err != nil {
			return nil, err
		}
	}
	if o.latencyLog != "" {
		return runLoggedSend(ctx, t, o.sendLoad(1), o.latencyLog)
	}
	return runSend(ctx, t, o.sendLoad(1))
}

// fillTopic sends the messages that a consumer is to read. Without bounds, the result of the sends or
// the error tells what went wrong.
func fillTopic(ctx context.Context, t *target, o *options) (bounds []queueBounds, filled *Result, err error) {
	if err := t.createTopic(ctx, o.topic, int32(o.queues)); err != nil {
		return nil, nil, err
	}
	filled, err = runSend(ctx, t, &sendLoad{
		Topic: o.topic, Queues: int32(o.queues), Size: o.size, Conns: 1, InFlight: 256, Coalesce: true,
		Messages: o.fill, Duration: time.Hour,
	})
	if err == nil && !filled.failed() {
		bounds, err = t.waitReadable(ctx, o.topic, int32(o.queues), filled.Messages)
	}
	return bounds, filled, err
}

func benchPull(ctx context.Context, t *target, o *options) (outcome, error) {
	if o.batch < 1 || o.batch > 1024 || o.fill < int64(o.queues) {
		return nil, errors.New("--batch is from 1 to 1024, and --fill is at least one message for each queue")
	}
	bounds, filled, err := fillTopic(ctx, t, o)
	if bounds == nil {
		return filled, err
	}
	l := &pullLoad{Topic: o.topic, Queues: bounds, Conns: o.conns, Batch: int32(o.batch), Repeat: true}
	return runPull(ctx, t, l, duration(o.warmup), duration(o.seconds), o.pids)
}

// openLoopSlots limits an open loop's requests in flight. It allows for a short stall of the
// broker.
const openLoopSlots = 4096

func benchLatency(ctx context.Context, t *target, o *options) (outcome, error) {
	if err := t.createTopic(ctx, o.topic, 1); err != nil {
		return nil, err
	}
	return runLatency(ctx, t, o.sendLoad(openLoopSlots))
}

func benchCatchup(ctx context.Context, t *target, o *options) (outcome, error) {
	l := o.sendLoad(openLoopSlots)
	l.Topic, l.Conns = o.topic+"-live", 1
	if err := t.createTopic(ctx, l.Topic, l.Queues); err != nil {
		return nil, err
	}
	return runCatchup(ctx, t, l, o.topic, l.Queues, o.conns)
}

func (r *CatchupResult) print(w io.Writer, _ string) {
	r.Alone.print(w, "producer alone")
	r.Together.print(w, "producer beside the consumer")
	r.Consumer.print(w, "consumer of old messages")
}
