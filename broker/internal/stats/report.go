package stats

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/remoting/body"
)

// Histogram is a snapshot in the form that Prometheus takes.
type Histogram struct {
	Count   uint64
	Sum     float64
	Buckets map[float64]uint64 // cumulative counts by upper bound
}

// newHistogram accumulates counts, whose last element lies above every bound. It overwrites buckets.
func newHistogram[N int | int64](bounds []N, counts []atomic.Int64, sum int64, buckets map[float64]uint64) Histogram {
	h := Histogram{Sum: float64(sum), Buckets: buckets}
	for i := range counts {
		h.Count += uint64(counts[i].Load())
		if i < len(bounds) {
			h.Buckets[float64(bounds[i])] = h.Count
		}
	}
	return h
}

// EachTopic calls f with the sizes in bytes of the messages stored, by topic and kind. The buckets
// are valid only during the call.
func (s *Recorder) EachTopic(f func(topic string, kind Kind, sizes Histogram)) {
	buckets := map[float64]uint64{}
	for topic, row := range s.topics.snapshot() {
		for kind := range numKinds {
			if k := &row.kinds[kind]; k.bytes.Load() > 0 {
				f(topic, kind, newHistogram(sizeBounds[:], k.sizes[:], k.bytes.Load(), buckets))
			}
		}
	}
}

// Consumption totals the deliveries of one topic to one group.
type Consumption struct {
	Group, Topic                 string
	Messages, Bytes, DeadLetters int64
	SentBack, FilterFailures     int64
	FirstFailures, Rejected      int64
	LiteAcks                     int64
}

// EachGroup calls f for each pair of group and topic that has been counted.
func (s *Recorder) EachGroup(f func(Consumption)) {
	for k, row := range s.groups.snapshot() {
		c := row.pulled.count()
		f(Consumption{
			Group: k.group, Topic: k.topic, Messages: c.messages, Bytes: c.bytes, DeadLetters: row.deadLetters.Load(),
			SentBack: row.sentBack.messages.Load(), FilterFailures: row.filterFailures.Load(),
			FirstFailures: row.firstFailures.Load(), Rejected: row.rejected.Load(), LiteAcks: row.liteAcks.Load(),
		})
	}
}

// EachCall calls f with the latencies in ms of each class of request.
func (s *Recorder) EachCall(f func(CallClass, Histogram)) {
	for class, row := range s.calls.snapshot() {
		f(class, newHistogram(callBounds[:], row.buckets[:], row.sum.Load(), map[float64]uint64{}))
	}
}

// Dropped returns the number of events that were not itemized because a table was full.
func (s *Recorder) Dropped() int64 {
	return s.topics.dropped.Load() + s.groups.dropped.Load() + s.calls.dropped.Load()
}

// putBounds are the buckets of PutLatency, in ms.
var putBounds = []int64{1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000}

// PutLatency returns the times from append to acknowledgement, in seconds.
func (s *Recorder) PutLatency() Histogram {
	h := Histogram{Sum: float64(s.putTimes.sum.Load()) / 1000, Buckets: map[float64]uint64{}}
	i := 0
	for _, bound := range putBounds {
		for ; i < latencyBuckets && latencyFloor(i) < bound; i++ {
			h.Count += uint64(s.putTimes.buckets[i].Load())
		}
		h.Buckets[float64(bound)/1000] = h.Count
	}
	for ; i < latencyBuckets; i++ {
		h.Count += uint64(s.putTimes.buckets[i].Load())
	}
	return h
}

// SendTimes returns the number of stored sends, and the sum of their times from append to acknowledgement.
func (s *Recorder) SendTimes() (sends int64, waited time.Duration) {
	return s.in.calls.Load(), time.Duration(s.putTimes.sum.Load()) * time.Millisecond
}

// Summary holds the broker-wide figures of GET_BROKER_RUNTIME_INFO.
type Summary struct {
	// Now, Today and Yesterday are the totals at present and at the last two midnights.
	Now, Today, Yesterday Totals
	PutBytes              int64
	PutMaxMs              int64
	// The quantiles and the distribution cover the last one to two minutes.
	PutP99Ms, PutP999Ms float64
	PutDistribution     string
	// The rates are per second, averaged over 10, 60 and 600 seconds.
	PutRate, FoundRate, MissRate, PullRate, TransferRate [3]float64
}

// Summary returns the current broker-wide figures.
func (s *Recorder) Summary() Summary {
	recent := s.putTimes.recent()
	s.mu.Lock()
	defer s.mu.Unlock()
	return Summary{
		Now: s.totals(), Today: s.days.today, Yesterday: s.days.yesterday,
		PutBytes: s.in.bytes.Load(), PutMaxMs: s.putTimes.max.Load(),
		PutP99Ms: quantile(&recent, 0.99), PutP999Ms: quantile(&recent, 0.999),
		PutDistribution: distribution(&recent),
		PutRate:         s.rates.perSecond(func(r *rateSample) int64 { return r.put }),
		FoundRate:       s.rates.perSecond(func(r *rateSample) int64 { return r.found }),
		MissRate:        s.rates.perSecond(func(r *rateSample) int64 { return r.missed }),
		PullRate:        s.rates.perSecond(func(r *rateSample) int64 { return r.found + r.missed }),
		TransferRate:    s.rates.perSecond(func(r *rateSample) int64 { return r.messagesSent }),
	}
}

// Item returns a statistic by its name in VIEW_BROKER_STATS_DATA, and reports whether it exists.
// The key is a topic, topic@group, or for broker totals the name of the cluster.
func (s *Recorder) Item(name, key, cluster string) (body.BrokerStatsData, bool) {
	past, now := s.series(name, key, cluster)
	if now == (count{}) {
		return body.BrokerStatsData{}, false
	}
	value := messagesOf
	if strings.HasSuffix(name, "_SIZE") {
		value = bytesOf
	}
	g := past.growth(s.clock.NowMs(), now, value)
	return body.BrokerStatsData{StatsMinute: g[0], StatsHour: g[1], StatsDay: g[2]}, true
}

func (s *Recorder) series(name, key, cluster string) (*history, count) {
	topic, group, _ := strings.Cut(key, "@")
	t := s.topics.get(key)
	g := s.groups.get(groupTopic{group, topic})
	asksForPuts := name == "TOPIC_PUT_NUMS" || name == "TOPIC_PUT_SIZE"
	asksForGets := name == "GROUP_GET_NUMS" || name == "GROUP_GET_SIZE"
	switch {
	case t != nil && asksForPuts:
		return &t.history, t.count()
	case g != nil && asksForGets:
		return &g.pulledHistory, g.pulled.count()
	case g != nil && name == "SNDBCK_PUT_NUMS":
		return &g.sentBackHistory, g.sentBack.count()
	case key == cluster && name == "BROKER_PUT_NUMS":
		return &s.rates.in, s.in.count()
	case key == cluster && name == "BROKER_GET_NUMS":
		return &s.rates.out, s.out.count()
	}
	return nil, count{}
}

// PutTPS returns the messages per second stored in a topic during the last minute.
func (s *Recorder) PutTPS(topic string) float64 {
	item, _ := s.Item("TOPIC_PUT_NUMS", topic, "")
	return item.StatsMinute.Tps
}

// PutTPSSince is PutTPS for a broker that has taken over at sinceMs. It leaves out the time before, in which another
// broker has counted the messages.
func (s *Recorder) PutTPSSince(topic string, sinceMs int64) float64 {
	t := s.topics.get(topic)
	if t == nil {
		return 0
	}
	return t.history.rateSince(sinceMs, s.clock.NowMs(), t.count())
}

// GetTPS returns the messages per second that a group pulled from a topic during the last minute.
func (s *Recorder) GetTPS(group, topic string) float64 {
	item, _ := s.Item("GROUP_GET_NUMS", topic+"@"+group, "")
	return item.StatsMinute.Tps
}
