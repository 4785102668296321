// Command fleet acts as a company's applications, for company.py. The consumer group gN reads the topic tN.
// Each line of input is a command, which is answered with a line of JSON when it is done:
//
//	at PORT             turns all clients to a broker, as a new route does
//	fill MESSAGES       sends that many to each queue
//	register FIRST END  announces these consumer groups, whose clients then leave
//	consume OFFSET      starts the consumer groups with even numbers
//	rate SENDS          sends that many in a second, to random queues
//	report              waits for the sends under way, and describes those since the last report
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

type fleet struct {
	topics             int
	port, rate, serial atomic.Int64

	mu     sync.Mutex
	period *period
}

// period has the sends that have begun between two reports. The fleet's mutex guards its figures.
type period struct {
	sends sync.WaitGroup
	times []time.Duration

	P99Ms   float64 `json:"p99_ms"`
	MaxMs   float64 `json:"max_ms"`
	Failed  int     `json:"failed"`
	Failure string  `json:"failure"` // The last one.
	Pulls   int     `json:"pulls"`   // Those that have brought messages.
}

func main() {
	topics, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil {
		log.Fatal("usage: fleet TOPICS")
	}
	f := &fleet{topics: topics, period: &period{}}
	f.serial.Store(time.Now().UnixMicro()) // The store has the keys of an earlier run.
	go f.produce()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		must(json.NewEncoder(os.Stdout).Encode(f.obey(in.Text())))
	}
}

func (f *fleet) obey(line string) any {
	var verb string
	var n, end int
	_, _ = fmt.Sscan(line, &verb, &n, &end) // Most commands have fewer operands.
	switch verb {
	case "at":
		f.port.Store(int64(n))
	case "fill":
		f.fill(n)
	case "register":
		f.register(n, end)
	case "consume":
		f.consume(int64(n))
	case "rate":
		f.rate.Store(int64(n))
	case "report":
		return f.report()
	default:
		log.Fatalf("unknown command %q", line)
	}
	return struct{}{}
}

func (f *fleet) report() *period {
	f.mu.Lock()
	p := f.period
	f.period = &period{}
	f.mu.Unlock()
	p.sends.Wait()
	if last := len(p.times) - 1; last >= 0 {
		slices.Sort(p.times)
		p.P99Ms, p.MaxMs = p.times[last*99/100].Seconds()*1000, p.times[last].Seconds()*1000
	}
	return p
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
