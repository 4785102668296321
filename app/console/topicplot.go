package console

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/topicinfo"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
)

// A topic's plot comes from the offsets of its queues at past times, so it needs no samples. A topic
// with many queues gets fewer steps.
const (
	minPlotSteps   = 4
	maxPlotSteps   = 60
	maxPlotQueries = 2000
	plotTimeout    = 3 * time.Second
)

var plotRanges = []struct {
	value  string
	name   label
	length time.Duration
}{
	{"5m", "Last 5 minutes", 5 * time.Minute},
	{"", "Last hour", time.Hour},
	{"24h", "Last 24 hours", 24 * time.Hour},
}

// addTopicPlot shows at which rate the topic's stored messages have arrived.
func (r *request) addTopicPlot(parts []topicinfo.Part, complete bool) {
	b := block{Heading: r.T("Traffic"), Note: "Messages that have expired are not counted."}
	if !complete {
		b.Note = "The broker groups that do not answer are not counted."
	}
	var length time.Duration
	for _, choice := range plotRanges {
		isChosen := choice.value == r.text("range")
		target := href("/topic", "topic", r.text("topic"), "range", choice.value)
		b.Tabs = append(b.Tabs, menuItem{choice.name, target, isChosen})
		if isChosen {
			length = choice.length
		}
	}
	if length == 0 {
		r.warn(r.errorf("%s is not a choice for %s, and is ignored.", abbreviate(r.text("range")), "range"))
		length = time.Hour
	}
	times, rates := r.topicRates(parts, length)
	b.Plots = []plot{r.newPlot("Messages in per minute", times, rates, nil)}
	r.add(b)
}

// topicRates returns the end of each step, and the messages per minute during it.
func (r *request) topicRates(parts []topicinfo.Part, length time.Duration) (ends []time.Time, rates []float64) {
	var queues []adminclient.Queue
	var bounds []body.TopicOffset
	for _, p := range parts {
		for mq, o := range p.Stats.OffsetTable {
			if o.MinOffset < o.MaxOffset {
				queues = append(queues, adminclient.Queue{MessageQueue: mq, Addr: p.Addr})
				bounds = append(bounds, o)
			}
		}
	}
	steps := max(minPlotSteps, min(maxPlotSteps, maxPlotQueries/max(len(queues), 1)))
	step := length / time.Duration(steps)
	begin := r.server.clock.Now().Add(-length)
	timeOf := func(i int) time.Time { return begin.Add(time.Duration(i) * step) }

	ctx, cancel := context.WithTimeout(r.ctx, plotTimeout)
	defer cancel()
	client := r.bulkClient() // The page's own client would take this timeout for a failure of the server.
	counts := make([][]float64, len(queues))
	errs := make([]error, len(queues))
	cluster.Parallel(queues, func(i int, q adminclient.Queue) {
		counts[i], errs[i] = countArrivals(bounds[i], steps, func(step int) (int64, error) {
			ms := timeOf(step).UnixMilli()
			if last := bounds[i].LastUpdateTimestamp; last > 0 && last < ms {
				return bounds[i].MaxOffset, nil
			}
			return client.OffsetAt(ctx, q, ms)
		})
	})
	r.warn(cmp.Or(errs...))
	rates = make([]float64, steps)
	for i := range rates {
		ends = append(ends, timeOf(i+1))
		for _, ofQueue := range counts {
			rates[i] += ofQueue[i] / step.Minutes()
		}
	}
	return ends, rates
}

// countArrivals returns the messages of a queue in each step. It asks for the offsets at which the
// steps begin, the newest first. After a failure the remaining counts are NaN.
func countArrivals(
	o body.TopicOffset, steps int, offsetAt func(step int) (int64, error),
) (counts []float64, _ error) {
	counts = make([]float64, steps)
	end := o.MaxOffset
	for i := steps - 1; i >= 0 && end > o.MinOffset; i-- {
		begin, err := offsetAt(i)
		if err != nil {
			copy(counts, slices.Repeat([]float64{math.NaN()}, i+1))
			return counts, err
		}
		begin = min(max(begin, o.MinOffset), end)
		counts[i] = float64(end - begin)
		end = begin
	}
	return counts, nil
}
