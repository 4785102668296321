// Command shapes loads one broker as applications do: with JSON headers, keys and tags, several topics, and a consumer
// group that keeps a long poll on each queue. It prints one line of JSON. It fails if a request is refused or a
// queue's offsets have a gap.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	queues   = 8 // of each topic
	bodySize = 1024
	// bodyOffset is the place of the body in a record with IPv4 addresses. A body begins with the time of its send.
	bodyOffset = 88
)

// load holds the options and the counts of one run.
type load struct {
	groups                                int
	kind, sql, pids                       string
	addr, prefix                          string
	topics, producers, window, rate, size int
	count                                 int64
	consume, drain, tls, busy, late       bool

	serial, sent, got, refused atomic.Int64
	// end is called with nil when the work is done, or with a failure.
	end func(error)

	mu        sync.Mutex
	sendTimes []time.Duration
	// deliveryTimes has the time from the send to the consumer, for the first message of each pull.
	deliveryTimes []time.Duration
}

// result has the rates in messages a second.
type result struct {
	Sent       float64 `json:"sent"`
	Got        float64 `json:"got"`
	SendP99Ms  float64 `json:"p99_ms"`
	DeliveryMs float64 `json:"delivery_ms"` // The median.
	Refused    int64   `json:"refused"`     // A count, which includes the warm-up.
	Accepted   int64   `json:"accepted"`    // A count, which includes the warm-up.
	CPUMicros  float64 `json:"cpu_us"`      // The servers' processor time for each send, or else for each delivery.
	Seconds    float64 `json:"seconds"`
	Finished   bool    `json:"finished"` // The count of sends or the end of the backlog was reached.
}

func main() {
	var l load
	flag.StringVar(&l.addr, "addr", "", "the broker's address")
	flag.StringVar(&l.prefix, "topic", "t", "the prefix of the topics")
	flag.IntVar(&l.topics, "topics", 1, "topics, of eight queues each")
	flag.IntVar(&l.producers, "producers", 0, "producers, each with a connection")
	flag.IntVar(&l.window, "window", 1, "sends in flight of each producer")
	flag.IntVar(&l.rate, "rate", 0, "sends a second in all, or 0 for a closed loop")
	flag.IntVar(&l.size, "size", bodySize, "bytes of a body, at least the default")
	flag.BoolVar(&l.late, "late", false, "count the sends that wait too long for a turn or a replica, and go on")
	flag.BoolVar(&l.busy, "busy", false, "count the sends that are refused for overload, and go on")
	flag.Int64Var(&l.count, "n", 0, "end after this many sends")
	flag.BoolVar(&l.consume, "consume", false, "consume new messages")
	flag.IntVar(&l.groups, "groups", 1, "consumer groups, each with a connection")
	flag.StringVar(&l.kind, "kind", "", "transaction (committed at once), timer (1 s) or level (1 s)")
	flag.StringVar(&l.sql, "sql", "", "the consumers' SQL92 filter; the tags are g0 to g99")
	flag.StringVar(&l.pids, "pid", "", "the process ids of the servers, with commas")
	flag.BoolVar(&l.drain, "drain", false, "consume from offset 0, and end at the offsets that the queues had at first")
	flag.BoolVar(&l.tls, "tls", false, "use TLS, without checking the certificate")
	warmup := flag.Duration("warmup", 0, "the time before the measurement")
	limit := flag.Duration("for", time.Minute, "the longest measurement")
	flag.Parse()
	r, err := l.run(*warmup, *limit)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(r)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// run leaves its connections to the end of the process.
func (l *load) run(warmup, limit time.Duration) (r result, err error) {
	ended := make(chan error, 1)
	l.end = func(err error) {
		select {
		case ended <- err:
		default:
		}
	}
	if _, known := kinds[l.kind]; !known {
		return r, fmt.Errorf("unknown kind %q", l.kind)
	}
	if err := l.createTopics(); err != nil {
		return r, err
	}
	for group := 0; (l.consume || l.drain) && group < max(l.groups, 1); group++ {
		c, err := l.newConsumer(group)
		if err != nil {
			return r, err
		}
		go func() { l.end(c.run()) }()
	}
	for i := range l.producers {
		go func() { l.end(l.produce(i)) }()
	}
	time.Sleep(warmup)
	l.takeTimes()
	sent, got, began := l.sent.Load(), l.got.Load(), time.Now()
	before, beforeErr := l.serverMicros()
	select {
	case err = <-ended:
		r.Finished = true
	case <-time.After(limit):
	}
	r.Seconds = time.Since(began).Seconds()
	r.Sent, r.Got = float64(l.sent.Load()-sent)/r.Seconds, float64(l.got.Load()-got)/r.Seconds
	after, afterErr := l.serverMicros()
	err = errors.Join(err, beforeErr, afterErr)
	r.CPUMicros = (after - before) / max(cmp.Or(r.Sent, r.Got)*r.Seconds, 1)
	r.Refused = l.refused.Load()
	r.Accepted = l.sent.Load()
	sends, deliveries := l.takeTimes()
	r.SendP99Ms, r.DeliveryMs = percentileMs(sends, 99), percentileMs(deliveries, 50)
	return r, err
}

// serverMicros returns the processor time that the servers have used.
func (l *load) serverMicros() (sum float64, _ error) {
	const microsPerTick = 10_000
	for pid := range strings.FieldsSeq(strings.ReplaceAll(l.pids, ",", " ")) {
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		if err != nil {
			return 0, err
		}
		_, fields, _ := strings.Cut(string(stat), ") ")
		for _, ticks := range strings.Fields(fields)[11:13] {
			sum += microsPerTick * float64(number([]byte(ticks), ""))
		}
	}
	return sum, nil
}

func percentileMs(times []time.Duration, percent int) float64 {
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	return times[(len(times)-1)*percent/100].Seconds() * 1000
}

func (l *load) noteDelivery(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deliveryTimes = append(l.deliveryTimes, took)
}

func (l *load) takeTimes() (sends, deliveries []time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	sends, l.sendTimes = l.sendTimes, nil
	deliveries, l.deliveryTimes = l.deliveryTimes, nil
	return sends, deliveries
}
