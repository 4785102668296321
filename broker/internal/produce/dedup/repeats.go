package dedup

import (
	"hash/maphash"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/message"
)

// The first attempt at a send has no mark, and can arrive after its repetition. So the master remembers the
// repetitions that it has seen, and treats every send that looks like one of them as a repetition too.

// A generation of repetitions is complete at this age or at this size. Two generations are remembered.
const generationAge, generationSize = time.Hour, 1 << 16

// sendID stands for the attempts at one send. Different sends may share it.
type sendID struct {
	bornMs  int64
	keyHash uint64
}

var keySeed = maphash.MakeSeed()

// idOf takes the first message of a send.
func idOf(d *message.Draft) sendID {
	return sendID{d.BornTimestamp, maphash.Bytes(keySeed, uniqueKeyOf(d))}
}

// uniqueKeyOf returns nil if the client has set no unique key.
func uniqueKeyOf(d *message.Draft) []byte {
	return message.Props(d.Properties).Lookup(message.PropUniqueKey)
}

type generation struct {
	ids      map[sendID]bool
	newestMs int64 // the latest born time
}

func newGeneration() generation { return generation{map[sendID]bool{}, math.MinInt64} }

// summary lets the sends that were born after all repetitions pass without a lock.
type summary struct {
	newestMs int64
	// isOutdated is set once another repetition is known.
	isOutdated atomic.Bool
}

// repeats remembers recent repetitions. It is safe for concurrent use.
type repeats struct {
	clock   clock.Clock
	summary atomic.Pointer[summary] // It is replaced under mu.

	mu            sync.Mutex
	recent, older generation
	recentSince   time.Time
}

func newRepeats(clk clock.Clock) *repeats {
	r := &repeats{clock: clk, recent: newGeneration(), older: newGeneration(), recentSince: clk.Now()}
	r.summary.Store(&summary{newestMs: math.MinInt64})
	return r
}

// add remembers a repetition. A send that check has let pass is then either in the log or will be refused.
func (r *repeats) add(first *message.Draft) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ageLocked()
	r.recent.ids[idOf(first)] = true
	r.recent.newestMs = max(r.recent.newestMs, first.BornTimestamp)
	r.publishLocked()
}

// check reports whether a send looks like a repetition. If not, that holds until isOutdated is set.
func (r *repeats) check(first *message.Draft) (isKnown bool, isOutdated *atomic.Bool) {
	if s := r.summary.Load(); first.BornTimestamp > s.newestMs {
		return false, &s.isOutdated
	}
	id := idOf(first)
	r.mu.Lock()
	defer r.mu.Unlock()
	isKnown = r.recent.ids[id] || r.older.ids[id]
	if r.ageLocked() {
		r.publishLocked()
	}
	if isKnown {
		return true, nil
	}
	return false, &r.summary.Load().isOutdated
}

// ageLocked begins a new generation if the recent one is complete.
func (r *repeats) ageLocked() (hasAged bool) {
	now := r.clock.Now()
	if len(r.recent.ids) < generationSize && now.Sub(r.recentSince) < generationAge {
		return false
	}
	r.older = r.recent
	r.recent = newGeneration()
	r.recentSince = now
	return true
}

func (r *repeats) publishLocked() {
	former := r.summary.Swap(&summary{newestMs: max(r.recent.newestMs, r.older.newestMs)})
	former.isOutdated.Store(true)
}
