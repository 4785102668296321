package clock

// Guarded is a Clock that can suspect a step of its wall time to be wrong. Two uses of the time
// cannot be undone: storing it in a record, and deleting data as expired. While a step is suspect,
// these get a more careful answer than NowMs.
type Guarded interface {
	Clock
	// StampMs returns the time to store in a record whose predecessor has the time lastMs.
	StampMs(lastMs int64) int64
	// ExpiryMs returns the time by which stored data may be judged old. It is at most NowMs.
	ExpiryMs() int64
}

// StampMs is Guarded.StampMs for any clock. One that is not guarded never stamps a time before lastMs.
func StampMs(c Clock, lastMs int64) int64 {
	if g, ok := c.(Guarded); ok {
		return g.StampMs(lastMs)
	}
	return max(lastMs, c.NowMs())
}

// ExpiryMs is Guarded.ExpiryMs for any clock.
func ExpiryMs(c Clock) int64 {
	if g, ok := c.(Guarded); ok {
		return g.ExpiryMs()
	}
	return c.NowMs()
}
