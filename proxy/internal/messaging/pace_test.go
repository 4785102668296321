package messaging

import (
	"testing"
	"time"
)

// drain plays a client with a backlog for 30 times its work. One message in failing never ends, and
// takes no thread. It returns the percentage of the time that the threads have worked, and the
// longest queue.
func drain(threads int, work time.Duration, failing int) (busy, queued int) {
	const steps, rounds = 20, 30
	var p pace
	var queue []ticket
	ends := map[int][]ticket{}
	running := 0
	for step := range steps * rounds {
		now := time.Unix(0, 0).Add(time.Duration(step) * work / steps)
		for _, t := range ends[step] {
			p.finish(t, now)
			running--
		}
		for len(queue) < 1024 && p.wait(now) == 0 {
			if t := p.deliver(now); failing == 0 || t.number%failing != 0 {
				queue = append(queue, t)
			}
		}
		n := min(len(queue), threads-running, threads/steps+1) // The threads are spread over time.
		ends[step+steps], queue = queue[:n], queue[n:]
		running += n
		busy += running
		queued = max(queued, len(queue))
	}
	return 100 * busy / (steps * rounds * threads), queued
}

func TestAPaceKeepsTheThreadsBusyAndTheQueueShort(t *testing.T) {
	for _, c := range []struct {
		threads         int
		work            time.Duration
		failing, queued int
	}{
		{20, 3 * time.Second, 0, 130}, {1, 3 * time.Second, 0, 100}, {20, 3 * time.Second, 2, 130},
		{20, 10 * ms, 0, 1024}, {256, time.Second, 0, 1024}, {200, time.Minute, 0, 1024}, {3000, time.Second, 0, 1024},
	} {
		least := 94
		if c.threads > 1000 {
			least = 80
		}
		if busy, queued := drain(c.threads, c.work, c.failing); busy < least || queued > c.queued {
			t.Errorf("%+v: %d%% busy, and %d queued", c, busy, queued)
		}
	}
}
