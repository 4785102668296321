package console

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/admin/status"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	sampleInterval = 2 * time.Second
	// historyLength is the width of the plots. Sampling ends once a session has been idle this long.
	historyLength = 15 * time.Minute
	// maxSampleDistance is the longest time over which a rate is taken.
	maxSampleDistance = 30 * time.Second
)

// series lists the plots with their keys in a broker's runtime table. Rates come from counters,
// because a broker's own average starts at zero when it becomes master.
var series = [...]struct {
	title   label
	key     string
	counter bool // The plot shows the sum of the brokers' rates instead of the masters' maximum.
}{
	{"Messages in per second", "msgPutTotalTodayNow", true},
	{"Messages out per second", "msgGetTotalTodayNow", true},
	{"Store latency, 99th percentile (ms)", "putLatency99", false},
}

// reading is a broker's status, whose figures are unknown if the broker did not answer.
type reading struct {
	adminclient.Broker
	at time.Time
	adminext.BrokerStatus
}

// rateSince returns the growth of a counter per second, or NaN.
func (r reading) rateSince(old reading, key string) float64 {
	growth := r.Table.Float(key) - old.Table.Float(key)
	elapsed := r.at.Sub(old.at)
	if growth < 0 || elapsed <= 0 || elapsed > maxSampleDistance || r.BootMs != old.BootMs {
		return math.NaN()
	}
	return growth / elapsed.Seconds()
}

// sameMasters reports whether every group has the same master in both rounds of readings.
func sameMasters(before, now map[string]reading) bool {
	masters := func(readings map[string]reading) (addrs []string, complete bool) {
		groups := map[string]bool{}
		for addr, r := range readings {
			groups[r.Name] = true
			if r.ID == 0 {
				addrs = append(addrs, addr)
			}
		}
		slices.Sort(addrs)
		return addrs, len(addrs) > 0 && len(addrs) == len(groups)
	}
	old, _ := masters(before)
	current, complete := masters(now)
	return complete && slices.Equal(old, current)
}

// measure derives the values of the series from two rounds of readings by address. A value is NaN
// if the part of a master is unknown.
func measure(before, now map[string]reading) (values [len(series)]float64) {
	known := sameMasters(before, now)
	for i, s := range series {
		for addr, r := range now {
			rate := r.rateSince(before[addr], s.key)
			addsToSum := r.ID == 0 || !math.IsNaN(rate)
			if s.counter && addsToSum {
				values[i] += rate
			} else if r.ID == 0 {
				values[i] = max(values[i], r.Table.Float(s.key))
			}
		}
		isUnmeasured := !s.counter && values[i] == 0 // A broker without sends reports a latency of 0.
		if !known || isUnmeasured {
			values[i] = math.NaN()
		}
	}
	return values
}

type sample struct {
	at     time.Time
	values [len(series)]float64
}

// history holds the samples that were taken with one session's rights.
type history struct {
	wanted atomic.Bool // The session has seen the cluster page, and may read the brokers.

	mu       sync.Mutex
	readings map[string]reading // The last round.
	samples  []sample
}

// sample fills the histories and expires sessions until ctx ends.
func (s *Server) sample(ctx context.Context) {
	for range lifecycle.Ticks(ctx, s.clock, sampleInterval, nil) {
		now := s.clock.Now()
		var wg sync.WaitGroup
		for _, owner := range s.sessions.expire(now) {
			if now.Sub(time.UnixMilli(owner.usedMs.Load())) < historyLength && owner.history.wanted.Load() {
				r := &request{server: s, ctx: ctx, browser: owner.browser}
				r.admin = r.client(owner.credentials, s.cfg.Admin.Transport)
				sample := func() { owner.history.record(r.readBrokers(), now) }
				wg.Go(func() { _ = panics.Contain(s.cfg.Log, sample) }) // The graph gets a gap.
			}
		}
		wg.Wait()
	}
}

// readBrokers takes one round of readings. The cluster page reports failures.
func (r *request) readBrokers() map[string]reading {
	brokers, _ := r.admin.Brokers(r.ctx, r.admin.Cluster)
	readings := map[string]reading{}
	for b, one := range gather(r, adminclient.WithoutStandbys(brokers), func(b adminclient.Broker) (reading, error) {
		info, _ := r.admin.BrokerStatus(r.ctx, b.Addr)
		return reading{b, r.server.clock.Now(), info}, nil
	}) {
		readings[b.Addr] = one
	}
	return readings
}

// recordStatus takes a round of readings from a status, in place of the sampler.
func (h *history) recordStatus(report *status.Status, now time.Time) {
	readings := map[string]reading{}
	for _, g := range report.Groups {
		for _, replica := range g.Replicas {
			b := adminclient.Broker{Name: g.Name}
			if !replica.Master {
				b.ID = max(replica.ID, 1)
			}
			readings[replica.Addr] = reading{b, now, replica.State.BrokerStatus}
		}
	}
	h.record(readings, now)
}

func (h *history) record(readings map[string]reading, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = slices.DeleteFunc(h.samples, func(s sample) bool { return now.Sub(s.at) > historyLength })
	if h.readings != nil {
		h.samples = append(h.samples, sample{now, measure(h.readings, readings)})
	}
	h.readings = readings
}

func (h *history) plots(p *page, marks []mark) (plots []plot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, s := range series {
		times := make([]time.Time, len(h.samples))
		values := make([]float64, len(h.samples))
		for j, sample := range h.samples {
			times[j] = sample.at
			values[j] = sample.values[i]
		}
		plots = append(plots, p.newPlot(s.title, times, values, marks))
	}
	return plots
}
