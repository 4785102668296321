// Package past reads the last hour of a cluster, or of a consumer group, from the samples that brokers keep.
//
// The replicas of a broker group measure the same log, so one fills the gaps of another. The figures of different
// broker groups are added up. A sum that would lack a part is unknown, unless that part did not exist yet.
package past

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// timeout bounds the wait for a replica, which answers from its memory.
const timeout = 2 * time.Second

// Hour holds figures at ascending times, from the first that is known up to the present. NaN is unknown.
type Hour struct {
	Times []time.Time
	// These are as in adminext.Sample. LatencyMs is the highest of any broker group.
	Lag, In, Out, LatencyMs []float64

	// The figures leave out these broker groups. Their release keeps no samples, they lack the memory for this
	// consumer group, they refuse this user, or no replica has answered.
	Unsupported, Full, Denied, Silent []string
	// IsUnanswered means that no replica has answered.
	IsUnanswered bool
}

// answer is what one replica has said.
type answer struct {
	adminclient.Broker
	adminext.Samples
	err error
}

// Read asks replicas for the samples of a consumer group, or for all if group is empty. Masters have the ID 0.
func Read(ctx context.Context, c *adminclient.Client, replicas []adminclient.Broker, group string) *Hour {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	now := c.Clock.Now()
	answers := make([]answer, len(replicas))
	cluster.Parallel(replicas, func(i int, b adminclient.Broker) {
		answers[i].Broker = b
		answers[i].Samples, answers[i].err = c.Samples(ctx, b.Addr, group)
	})
	return merge(answers, now)
}

func merge(answers []answer, now time.Time) *Hour {
	slices.SortStableFunc(answers, func(a, b answer) int { return cmp.Compare(a.ID, b.ID) })
	byName := map[string][]answer{}
	for _, a := range answers {
		byName[a.Name] = append(byName[a.Name], a)
	}
	h := &Hour{IsUnanswered: !slices.ContainsFunc(answers, func(a answer) bool { return a.err == nil })}
	var sampled [][]answer
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if h.admit(name, byName[name]) {
			sampled = append(sampled, byName[name])
		}
	}
	if len(sampled) == 0 {
		return h
	}
	for agoMs := int64(adminext.CoarseSpanMs); agoMs >= 0; agoMs -= stepAt(agoMs) {
		var sum adminext.Sample
		exists := false
		for _, replicas := range sampled {
			if wasAbsent(replicas, agoMs) {
				continue
			}
			exists = true
			sum.Lag += figureAt(replicas, agoMs, func(s adminext.Sample) float64 { return s.Lag })
			sum.In += figureAt(replicas, agoMs, func(s adminext.Sample) float64 { return s.In })
			sum.Out += figureAt(replicas, agoMs, func(s adminext.Sample) float64 { return s.Out })
			latencyMs := figureAt(replicas, agoMs, func(s adminext.Sample) float64 { return s.LatencyMs })
			sum.LatencyMs = max(sum.LatencyMs, latencyMs)
		}
		isKnown := exists && !math.IsNaN(sum.Lag)
		if len(h.Times) > 0 || isKnown {
			h.add(now.Add(-time.Duration(agoMs)*time.Millisecond), sum)
		}
	}
	return h
}

// wasAbsent reports whether a replica knows that the subject of its samples did not exist at a time.
func wasAbsent(replicas []answer, agoMs int64) bool {
	return slices.ContainsFunc(replicas, func(a answer) bool { return 0 < a.AbsentAgoMs && a.AbsentAgoMs <= agoMs })
}

// stepAt returns the time from a point of an Hour to the next.
func stepAt(agoMs int64) int64 {
	if agoMs > adminext.FineSpanMs {
		return adminext.CoarseStepMs
	}
	return adminext.FineStepMs
}

func (h *Hour) add(at time.Time, s adminext.Sample) {
	h.Times = append(h.Times, at)
	h.Lag = append(h.Lag, s.Lag)
	h.In = append(h.In, s.In)
	h.Out = append(h.Out, s.Out)
	h.LatencyMs = append(h.LatencyMs, s.LatencyMs)
}

// admit reports whether a broker group has samples, and otherwise notes why not. One that has not met the consumer
// group has nothing to add.
func (h *Hour) admit(name string, replicas []answer) bool {
	some := func(holds func(answer) bool) bool { return slices.ContainsFunc(replicas, holds) }
	refuses := func(c code.Response) bool {
		return some(func(a answer) bool { return adminclient.Code(a.err) == c })
	}
	switch {
	case some(func(a answer) bool { return len(a.Series) > 0 }):
		return true
	case some(func(a answer) bool { return a.LeftOut }):
		h.Full = append(h.Full, name)
	case some(func(a answer) bool { return a.err == nil }):
	case refuses(code.RequestCodeNotSupported):
		h.Unsupported = append(h.Unsupported, name)
	case refuses(code.NoPermission):
		h.Denied = append(h.Denied, name)
	default:
		h.Silent = append(h.Silent, name)
	}
	return false
}

// figureAt returns a figure of the last sample that was taken by a time, or NaN. It comes from the first replica and
// the finest series that know it.
func figureAt(replicas []answer, agoMs int64, figure func(adminext.Sample) float64) float64 {
	for _, a := range replicas {
		for _, s := range a.Series {
			// The newest sample also stands for the time since, until the next one is overdue.
			isOverdue := agoMs < s.AgeMs && s.AgeMs > adminext.MaxSampleGapMs
			if s.StepMs <= 0 || isOverdue {
				continue
			}
			i := (max(agoMs-s.AgeMs, 0) + s.StepMs - 1) / s.StepMs
			if i < int64(len(s.Samples)) && figure(s.Samples[i]) >= 0 {
				return figure(s.Samples[i])
			}
		}
	}
	return math.NaN()
}
