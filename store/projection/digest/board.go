package digest

import (
	"maps"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// reportLifetime is how long the master keeps the report of a follower, which repeats it every three
// seconds. An emptied follower returns under a new id, and its former report must not stay a vote.
const reportLifetime = 7 * time.Second

// Board holds the digests of this replica, and on a master those of its followers. The store, replication
// and the master's service that logs marks share it. It is safe for concurrent use.
type Board struct {
	Clock clock.Clock

	mu        sync.Mutex
	own       Report
	took      time.Duration
	followers map[int64]heard // by replica id
	verdict   Verdict         // The last one for which another replica had reported.
}

type heard struct {
	Report
	at time.Time
}

// Post replaces the digests of this replica, and notes how long they took.
func (b *Board) Post(own Report, took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	own.Votes = b.own.Votes
	b.own = own
	b.took = took
}

// Own returns the report of this replica, and how long its digests took.
func (b *Board) Own() (_ Report, took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.own, b.took
}

// Reset forgets the digests of a store that is being replaced.
func (b *Board) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.own = Report{}
	b.verdict = Verdict{}
}

// PostFollower records the report of a follower.
func (b *Board) PostFollower(id int64, r Report) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.followers == nil {
		b.followers = map[int64]heard{}
	}
	b.followers[id] = heard{r, b.Clock.Now()}
}

// Followers returns the recent reports of the followers, except that of one id.
func (b *Board) Followers(except int64) (reports []Report) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.Clock.Now()
	maps.DeleteFunc(b.followers, func(_ int64, h heard) bool { return now.Sub(h.at) > reportLifetime })
	for id, h := range b.followers {
		if id != except {
			reports = append(reports, h.Report)
		}
	}
	return reports
}

// Compare judges this replica. It returns the verdict, and the one before it. Without a report of the
// same mark, the earlier verdict stands.
func (b *Board) Compare(others []Report, replicas int) (now, before Verdict) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before = b.verdict
	if now = Judge(b.own, others, replicas); now.Compared > 0 {
		b.verdict = now
	}
	// Two replicas may be a store and its copy, in a group whose size is not known.
	if len(now.Differs) == 0 && now.Compared >= max(2, replicas-1, len(others)) {
		b.own.Votes = true
	}
	return b.verdict, before
}

// Verdict returns the last verdict.
func (b *Board) Verdict() Verdict {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.verdict
}
