package samples

import (
	"math"
	"math/bits"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// packed is a count in 16 bits: a mantissa, shifted left by an exponent. Counts below 2,048 are exact, and larger
// ones are off by less than 0.05%. Whole numbers would take four times the memory.
type packed uint16

const (
	mantissaBits = 11
	maxExponent  = 30
	// unknown has an exponent that no count has.
	unknown packed = math.MaxUint16
)

// pack returns unknown for a negative count.
func pack(n int64) packed {
	if n < 0 {
		return unknown
	}
	n = min(n, (1<<mantissaBits-1)<<maxExponent)
	exponent := max(bits.Len64(uint64(n))-mantissaBits, 0)
	mantissa := min((n+1<<exponent/2)>>exponent, 1<<mantissaBits-1)
	return packed(exponent)<<mantissaBits | packed(mantissa)
}

// over returns the count divided by a unit, or adminext.UnknownFigure.
func (p packed) over(unit float64) float64 {
	if p == unknown {
		return adminext.UnknownFigure
	}
	return float64(int64(p&(1<<mantissaBits-1))<<(p>>mantissaBits)) / unit
}

// rateSeconds is the time over which a point counts messages, so that one message in a step is not rounded away.
const rateSeconds = 600

// point is a packed adminext.Sample.
type point struct{ lag, in, out packed }

// track holds the samples of one subject. It has no pointers, so the collector does not read it. Its size is part
// of the cost of limits.SampleKind.
type track struct {
	seenMs       int64 // The time of the last round.
	absentMs     int64 // The subject did not exist up to this time.
	fine, coarse ring
	finePoints   [adminext.FineSpanMs / adminext.FineStepMs]point
	coarsePoints [adminext.CoarseSpanMs / adminext.CoarseStepMs]point
}

// ring describes the points of one resolution. The point of a step lies at the step's number, modulo their length.
type ring struct {
	// atMs and last are the round that has written the newest point, or else the first round.
	atMs int64
	last Figures
	// length counts the points that have been written and not overwritten.
	length int32
	begun  bool
}

func (t *track) add(nowMs int64, f Figures) {
	t.seenMs = nowMs
	t.fine.add(t.finePoints[:], adminext.FineStepMs, nowMs, f)
	t.coarse.add(t.coarsePoints[:], adminext.CoarseStepMs, nowMs, f)
}

// add writes the points of the steps that have begun since the newest one. They share their rates, and their lags
// lie on a line. After a long pause only the last lag is known, and a count that has fallen gives no rate.
func (r *ring) add(points []point, stepMs, nowMs int64, f Figures) {
	if !r.begun {
		*r = ring{atMs: nowMs, last: f, begun: true}
		return
	}
	step := nowMs / stepMs
	steps := step - r.atMs/stepMs
	if steps <= 0 {
		return
	}
	elapsedMs := nowMs - r.atMs
	isContinuous := elapsedMs <= adminext.MaxSampleGapMs
	p := point{pack(f.Lag), unknown, unknown}
	if isContinuous {
		p.in = packRate(f.In-r.last.In, elapsedMs)
		p.out = packRate(f.Out-r.last.Out, elapsedMs)
	}
	size := int64(len(points))
	for back := range min(steps, size) {
		points[(step-back)%size] = p
		p.lag = unknown
		if isContinuous && min(f.Lag, r.last.Lag) >= 0 {
			p.lag = pack(f.Lag + (r.last.Lag-f.Lag)*(back+1)/steps)
		}
	}
	*r = ring{atMs: nowMs, last: f, length: int32(min(int64(r.length)+steps, size)), begun: true}
}

func packRate(messages, elapsedMs int64) packed {
	if messages < 0 {
		return unknown
	}
	return pack(int64(math.Round(float64(messages) * rateSeconds * 1000 / float64(elapsedMs))))
}

// samples returns no series before the first round.
func (t *track) samples(nowMs int64) adminext.Samples {
	if !t.fine.begun {
		return adminext.Samples{}
	}
	return adminext.Samples{AbsentAgoMs: max(nowMs-t.absentMs, 1), Series: []adminext.SampleSeries{
		t.fine.series(t.finePoints[:], adminext.FineStepMs, nowMs),
		t.coarse.series(t.coarsePoints[:], adminext.CoarseStepMs, nowMs),
	}}
}

func (r *ring) series(points []point, stepMs, nowMs int64) adminext.SampleSeries {
	s := adminext.SampleSeries{StepMs: stepMs, AgeMs: nowMs - r.atMs}
	for back := range int64(r.length) {
		p := points[(r.atMs/stepMs-back)%int64(len(points))]
		s.Samples = append(s.Samples, adminext.Sample{
			Lag: p.lag.over(1), In: p.in.over(rateSeconds), Out: p.out.over(rateSeconds),
			LatencyMs: adminext.UnknownFigure,
		})
	}
	return s
}
