package messaging

import (
	"slices"
	"time"
)

const (
	// minAhead is how many messages any client may have ahead. The SDKs have 20 threads by default.
	minAhead = 64
	// maxFinishes bounds the memory of a pace. A client that finishes as many in time is not limited.
	maxFinishes = 2048
	// aheadTime is the work that a client may have ahead, unless its messages take over half of that.
	aheadTime = 10 * time.Second
	// doublingTime is the time without a finished message after which the limit doubles.
	doublingTime = 5 * time.Second
	// fewAhead is the number of messages ahead below which a further one is taken to begin at once.
	fewAhead = 16
)

// pace decides whether a push consumer gets the message of a further key. Left alone, an SDK queues
// a thousand, which other consumers could process meanwhile. It does no I/O and reads no clock.
//
// An SDK begins its messages in the order of their arrival. So only those after the newest finished
// one can be in its queue, and only they count as ahead: keys that keep failing take no room. The
// number of threads is unknown, so the limit follows what the client has recently finished. While
// it finishes nothing, it may have idle threads, and the limit grows.
type pace struct {
	delivered, newestFinished int
	finishes                  []time.Time   // The recent ones, in ascending order.
	progressAt                time.Time     // The last finish, or the delivery to an idle client.
	work                      time.Duration // The mean time for a message that has not waited.
}

// ticket describes one delivery to a pace.
type ticket struct {
	number int
	at     time.Time
	waits  bool
}

func (p *pace) ahead() int { return p.delivered - p.newestFinished }

func (p *pace) deliver(now time.Time) ticket {
	if p.ahead() == 0 {
		p.progressAt = now
	}
	p.delivered++
	return ticket{number: p.delivered, at: now, waits: p.ahead() > fewAhead}
}

func (p *pace) finish(t ticket, now time.Time) {
	took := now.Sub(t.at)
	if !t.waits {
		p.work += (took - p.work) / 4
	}
	p.newestFinished = max(p.newestFinished, t.number)
	p.progressAt = now
	p.finishes = append(p.finishes, now)
	old, _ := slices.BinarySearchFunc(p.finishes, now.Add(-max(aheadTime, 2*p.work)), time.Time.Compare)
	p.finishes = p.finishes[max(old, len(p.finishes)-maxFinishes):]
}

// wait returns 0 if the client may have a further message. Otherwise it returns the time after which
// the limit grows without a finish.
func (p *pace) wait(now time.Time) time.Duration {
	silence := max(now.Sub(p.progressAt), 0)
	if len(p.finishes) == maxFinishes || p.ahead()>>(silence/doublingTime) < minAhead+len(p.finishes) {
		return 0
	}
	return doublingTime - silence%doublingTime
}
