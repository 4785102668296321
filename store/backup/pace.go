package backup

import "time"

const (
	// stepSize is the usual size of a frame that a broker reads in one go. A send's sync may wait for that read.
	stepSize = chunkSize / 8
	// busyTime is for how long a broker counts as busy after its log has grown.
	busyTime = time.Second
	// longestPause follows a step that has waited for a stalled disk.
	longestPause = 20 * time.Millisecond
)

// pace decides how much of the disk and the processors a backup leaves to clients.
type pace struct {
	logEnd  int64     // The end of the log after the previous step.
	grownAt time.Time // When that had last moved.
}

// pauseAfter returns the pause after a step. It is as long as the step, so a backup works half of the time at most.
// There is none on an idle broker, nor where the backup would then be slower than the producers.
func (p *pace) pauseAfter(began, now time.Time, logEnd int64) time.Duration {
	grown := logEnd - p.logEnd
	p.logEnd = logEnd
	if grown != 0 {
		p.grownAt = now
	}
	if now.Sub(p.grownAt) > busyTime || grown > stepSize/2 {
		return 0
	}
	return min(now.Sub(began), longestPause)
}
