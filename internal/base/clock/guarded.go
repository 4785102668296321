package clock

// Guarded is a Clock that can doubt a step of its wall time. While it does, the two uses of the time
// that cannot be taken back get a more careful answer than NowMs.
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
