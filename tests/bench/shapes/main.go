// Command shapes loads one broker as applications do: with JSON headers, keys and tags, several topics, and a consumer
// group that keeps a long poll on each queue. It prints one line of JSON. It fails if a request is refused or a
// queue's offsets have a gap.
package main

import (
	"encoding/json"
	"flag"
	"log"
	"os"
	"slices"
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
	addr, prefix                          string
	topics, producers, window, rate, size int
	count                                 int64
	consume, drain, tls, busy             bool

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
	flag.BoolVar(&l.busy, "busy", false, "count the sends that are refused for overload, and go on")
	flag.Int64Var(&l.count, "n", 0, "end after this many sends")
	flag.BoolVar(&l.consume, "consume", false, "consume new messages")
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
	if err := l.createTopics(); err != nil {
		return r, err
	}
	if l.consume || l.drain {
		c, err := l.newConsumer()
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
	select {
	case err = <-ended:
		r.Finished = true
	case <-time.After(limit):
	}
	r.Seconds = time.Since(began).Seconds()
	r.Sent, r.Got = float64(l.sent.Load()-sent)/r.Seconds, float64(l.got.Load()-got)/r.Seconds
	r.Refused = l.refused.Load()
	sends, deliveries := l.takeTimes()
	r.SendP99Ms, r.DeliveryMs = percentileMs(sends, 99), percentileMs(deliveries, 50)
	return r, err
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
