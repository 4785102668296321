package watchdog

import "time"

const (
	// beat is the time between two bytes, and between two looks of the child.
	beat = 200 * time.Millisecond
	// most is what one look adds to the silence at most. A look that comes later than that was held up, and so may the process have been:
	// a machine that stands still, or is slow, is no process that hangs.
	most = 250 * time.Millisecond
	// shortest is the smallest timeout: more than a beat, a late byte and a machine that stands still make together.
	shortest = 700 * time.Millisecond
	// crowdedTimeout is the smallest timeout of a process that clients overload. The controllers bear
	// its silence for as long.
	crowdedTimeout = 5 * time.Second
)

// These bytes allow the kill; any other forbids it.
const (
	mayKill      = 1
	mayKillLater = 2 // The timeout is at least crowdedTimeout.
)

// Process is what the watched process knows of itself. It is asked once a beat, and counts as hanging
// while it does not answer.
type Process interface {
	// Replaceable reports whether others would do its work.
	Replaceable() bool
	// Crowded reports whether clients overload it, so that a short silence does not mean that it hangs.
	Crowded() bool
}

// permission returns the byte of a beat. A process that hangs cannot change its last one, so an
// overload may only postpone the kill.
func permission(p Process) byte {
	switch {
	case !p.Replaceable():
		return 0
	case p.Crowded():
		return mayKillLater
	}
	return mayKill
}

// Watch decides whether a process hangs. Times are the child's monotonic clock, from any zero.
type Watch struct {
	timeout time.Duration
	silence time.Duration // since the last byte, as far as the child was awake
	looked  time.Duration
	last    byte
}

// NewWatch begins at now. Until it hears something nothing is allowed.
func NewWatch(timeout, now time.Duration) *Watch {
	return &Watch{timeout: max(timeout, shortest), looked: now}
}

// Heard takes what the process has written since the last time: the last byte counts.
func (w *Watch) Heard(bytes []byte, now time.Duration) {
	if len(bytes) > 0 {
		w.silence, w.looked, w.last = 0, now, bytes[len(bytes)-1]
	}
}

// Look tells whether the process is to be killed. It is called once a beat, after Heard.
func (w *Watch) Look(now time.Duration) (kill bool) {
	w.silence += min(now-w.looked, most)
	w.looked = now
	if w.last == mayKillLater {
		return w.silence >= max(w.timeout, crowdedTimeout)
	}
	return w.last == mayKill && w.silence >= w.timeout
}

// Silence is how long nothing has been heard, without the time in which the child was held up.
func (w *Watch) Silence() time.Duration { return w.silence }
