package replica

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/election"
)

// Limits of a master's patience.
const (
	// rejoin is how long a member of the set may be without a connection before it leaves the set: as long as a replica needs to
	// find a new master.
	rejoin = time.Second
	// lost is the same for a member that was connected to this master.
	lost = 30 * time.Millisecond
	// blocked is how long a member may hold up the confirm offset without acknowledging anything.
	blocked = 500 * time.Millisecond
	// indispensable replaces blocked for members without which nothing is confirmed. Dropping them would
	// gain nothing, and would fail the sends that a stall of shared storage only delays. With hopeless, a refusal
	// still comes within the three seconds of a client.
	indispensable = 2200 * time.Millisecond
	// entering is how long a proposed member may take to reach the end of the log.
	entering = 2 * time.Second
	// settle is how long a request that was not answered may still be under way to the controllers.
	settle = 5 * time.Second
	// hopeless is how long what comes is taken although too few members are there to confirm it, and stuck the same while a member
	// is there no more and the controllers do not say that they can do without it.
	hopeless = 300 * time.Millisecond
	// The controllers' leader may share that member's disk, and raft needs up to a second to replace it. With
	// blocked, a refusal still comes within the three seconds of a client.
	stuck = 2 * time.Second
	// near is how far behind the end a replica may be to be proposed, in bytes, and recent how long ago it must have had the whole log: what comes
	// then waits for it.
	near   = 4 << 20
	recent = 200 * time.Millisecond
)

// Unknown is the watermark while nothing may be confirmed.
const Unknown = int64(-1)

// Leader is what a master of one epoch knows of the other replicas. It is pure: times and the end of the log are told to it.
type Leader struct {
	Self      int64
	Epoch     int32
	MinInSync int           // the smallest set with which anything is confirmed
	MaxLag    time.Duration // haMaxTimeSlaveNotCatchup
	// Copies is how many replicas of the set, this one included, must have what is confirmed; 0 means all. Below format
	// level 3, an election can lose what fewer than all have.
	Copies int

	set      []int64 // committed, sorted, with self
	setEpoch int32
	newest   int32   // epoch of a set that somebody knows: while ours is older nothing is confirmed
	proposed []int64 // nil if nothing is
	sent     bool    // the proposal is with the controllers: it may be committed
	unsure   time.Time
	barrier  int64 // before that, newcomers must have the log up to here,
	since    time.Time

	// rule is committed with set, and is zero in a group that elects by heartbeats. A record is confirmed only if it
	// satisfies both set under rule and proposed under proposedRule, because the controllers may
	// hold either. A proposal changes the set or the rule, never both.
	rule, proposedRule election.Rule
	wanted             election.Rule // The rule that the keys ask for.
	holders            []int64       // Scratch of reach.

	// synced is how far this master's own log was as durable as its flushDiskType asks, at the last tick.
	synced int64
	disk   disk

	hurt  time.Time // since when members of the set are not there; zero if all are
	fewer bool      // and without them it is too small

	window window

	peers map[int64]*peer
	start time.Time
	// ticked is the time of the last Tick.
	ticked time.Time

	quorum *quorum // Replaces the set if roles are fixed.

	zones    ZoneRule
	minZones int // The number of zones below which nothing is confirmed.
}

// peer is one other replica.
type peer struct {
	session uint64 // of the connection that counts; 0: none
	acked   int64  // Unknown until it has said
	written int64  // The end of its log, which is not behind acked, and may not be synced yet.
	arrived int64  // The end of its log when it connected.
	life    int64  // that it had when it connected; 0: it does not say
	learner bool
	skipped int64     // See holdBack.
	leaving bool      // it has said that it stops
	unread  bool      // See excuse.
	gone    time.Time // since when there is no connection
	moved   time.Time // when acked grew last, or had nothing to grow to
	caught  time.Time // the last time whose end of the log it is known to have reached
	mark    int64     // the end of the log at the time marked: caught will be that when acked is this
	marked  time.Time
	refused time.Time // when the controllers last refused to have it in the set
	// returned is when it first connected since it was last in the set. Further connections keep it.
	returned time.Time
	crowd    crowd
	disk     disk
	slowness
}

// NewLeader begins an epoch with the set that the controllers have committed.
func NewLeader(self int64, epoch int32, set []int64, setEpoch int32, minInSync int, maxLag time.Duration, now time.Time) *Leader {
	l := &Leader{Self: self, Epoch: epoch, MinInSync: minInSync, MaxLag: maxLag, peers: map[int64]*peer{}, start: now}
	l.ticked = now
	l.synced = math.MaxInt64
	l.Committed(set, setEpoch)
	return l
}

func (l *Leader) peer(id int64) *peer {
	p := l.peers[id]
	if p == nil {
		p = &peer{acked: Unknown, written: Unknown, gone: l.start}
		l.peers[id] = p
	}
	return p
}

// Set is the committed set and its epoch.
func (l *Leader) Set() ([]int64, int32) { return l.set, l.setEpoch }

// Committed takes a set that the controllers have committed. An older one is ignored.
func (l *Leader) Committed(set []int64, setEpoch int32) {
	if l.set != nil && setEpoch <= l.setEpoch {
		return
	}
	l.set, l.setEpoch = slices.Sorted(slices.Values(set)), setEpoch
	l.proposed, l.sent, l.unsure = nil, false, time.Time{}
}

// Newer tells that somebody knows a set of that epoch. The controllers have taken somebody out: who has started again and may have lost what he
// had acknowledged, or whom an operator has removed. Newer reports whether that is news.
func (l *Leader) Newer(setEpoch int32) bool {
	if setEpoch <= max(l.setEpoch, l.newest) {
		return false
	}
	l.newest = setEpoch
	return true
}

// Unanswered tells that nobody knows what has become of the proposal. It may still be committed, so it counts.
func (l *Leader) Unanswered(now time.Time) {
	l.unsure = now.Add(settle)
}

// Refused tells that the controllers have not taken the proposal. One that was sent before, and not answered, may still arrive.
func (l *Leader) Refused(now time.Time) {
	for _, id := range l.proposed {
		if !slices.Contains(l.set, id) {
			l.peer(id).refused = now
		}
	}
	if now.After(l.unsure) {
		l.proposed, l.sent = nil, false
	}
}

// Attach starts a connection of a replica, in a life of it, whose log ends at end, the same as ours below. Earlier connections of it do not count any more.
func (l *Leader) Attach(id int64, session uint64, end, life int64, learner bool, now time.Time) {
	p := l.peer(id)
	if life != p.life { // A restart may have removed the cause.
		p.slowness, p.disk = slowness{}, disk{}
	}
	*p = peer{
		session: session, acked: end, written: end, arrived: end, life: life, learner: learner,
		moved: now, mark: math.MaxInt64,
		caught: p.caught, refused: p.refused, returned: p.returned, slowness: p.slowness, crowd: p.crowd, disk: p.disk,
	}
	if p.caught.IsZero() {
		p.caught = now
	}
}

// Detach ends a connection. Who was about to join the set is not waited for.
func (l *Leader) Detach(id int64, session uint64, now time.Time) {
	p := l.peer(id)
	if p.session != session {
		return
	}
	p.session, p.acked, p.written, p.gone = 0, Unknown, Unknown, now
	if l.joins(id) {
		l.proposed = nil
	}
}

// joins tells whether a replica is proposed, and the controllers do not know of it.
func (l *Leader) joins(id int64) bool {
	return !l.sent && slices.Contains(l.proposed, id) && !slices.Contains(l.set, id)
}

// Ack takes an acknowledgement. It reports whether it can be true: nobody has more than we have, or less than he had.
func (l *Leader) Ack(id int64, session uint64, acked, end int64, now time.Time) bool {
	p := l.peer(id)
	if p.session != session {
		return true // of a former connection
	}
	if acked > end || acked < p.acked {
		return false
	}
	if acked > p.acked {
		p.moved = now
	}
	if acked > p.written { // It has not reported the write apart, so its sync was quick.
		p.written, p.disk.syncTook = acked, 0
	}
	if p.acked = acked; acked >= p.mark {
		p.caught, p.mark, p.latency = p.marked, math.MaxInt64, now.Sub(p.marked)
		if p.fastest == 0 || p.latency < p.fastest {
			p.fastest = max(p.latency, 1)
		}
	}
	return true
}

// Written takes the end of a replica's log that is not synced yet, and the time of its last sync. It
// reports whether that can be true, as Ack does.
func (l *Leader) Written(id int64, session uint64, written, end int64, syncTook time.Duration) bool {
	p := l.peer(id)
	if p.session != session {
		return true
	}
	if written > end || written < p.written {
		return false
	}
	p.written, p.disk.syncTook = written, syncTook
	return true
}

// Synced takes how far this master's own log is as durable as its flushDiskType asks, and the time of its
// last sync. It precedes Tick.
func (l *Leader) Synced(offset int64, syncTook time.Duration) {
	l.synced, l.disk.syncTook = offset, syncTook
}

// Leave notes that a replica is about to stop. Until it has left the set it counts as before.
func (l *Leader) Leave(id int64, session uint64) {
	if p := l.peer(id); p.session == session {
		p.leaving = true
	}
}

// Watermark is what every other replica that must have it has: Unknown while nothing may be confirmed, MaxInt64 when nobody
// else must have anything.
func (l *Leader) Watermark() int64 { return l.watermarks().withOwnDisk }

// watermarks returns how far records may be confirmed.
func (l *Leader) watermarks() watermarks {
	if l.quorum != nil {
		return watermarks{l.quorum.watermark(l.peers), Unknown}
	}
	if !l.Enough() {
		return watermarks{Unknown, Unknown}
	}
	w := l.watermarksOf(l.set, l.Copies, l.rule)
	if l.proposed != nil {
		other := l.watermarksOf(l.proposed, l.proposedCopies(), l.proposedRule)
		w = watermarks{min(w.withOwnDisk, other.withOwnDisk), min(w.withoutOwnDisk, other.withoutOwnDisk)}
	}
	if invariant.Enabled {
		l.checkWatermark(w.withOwnDisk, math.MaxInt64)
		l.checkWatermark(w.withoutOwnDisk, Unknown)
	}
	return w
}

// Enough tells whether the set is as large as it must be, and not known to be out of date.
func (l *Leader) Enough() bool {
	return l.setEpoch >= l.newest && len(l.set) >= l.MinInSync && l.spans(l.set, l.minZones)
}

// Able tells whether what comes now can be expected to be confirmed soon, as of the last Tick.
func (l *Leader) Able(now time.Time) bool {
	switch {
	case !l.Enough():
		return false
	case l.hurt.IsZero():
		return true
	case l.fewer:
		return now.Sub(l.hurt) <= hopeless
	}
	return l.Copies > 0 || now.Sub(l.hurt) <= stuck
}

// Tick looks at the time, and returns the set that the controllers shall be asked for, nil if none. It is asked for again at each
// tick until Committed or Refused is told.
func (l *Leader) Tick(end int64, now time.Time) []int64 {
	l.trackProgress(end, now)
	keep := l.keep(end, now)
	l.fewer = l.tooFew(keep)
	if len(keep) == len(l.set) {
		l.hurt = time.Time{}
	} else if l.hurt.IsZero() {
		l.hurt = now
	}
	l.trackDisks(end, now)
	l.trackSlowness(keep, end, now)
	if l.sent {
		return l.proposed
	}
	keep = l.withoutSlow(keep)
	switch {
	case len(keep) < len(l.set):
		if !slices.Equal(l.proposed, keep) {
			l.propose(keep, l.rule, end, now)
		}
	case l.proposed == nil && l.wanted != l.rule:
		l.propose(l.set, l.wanted, end, now)
	case l.proposed == nil:
		l.invite(end, now)
		return nil
	case len(l.proposed) < len(l.set): // The member that was to leave is back.
		l.proposed = nil
		return nil
	}
	if l.sent = l.proven(); l.sent {
		return l.proposed
	}
	stalled := func(id int64) bool { return l.joins(id) && l.left(l.peer(id), end, now, blocked) }
	if now.Sub(l.since) > entering || slices.ContainsFunc(l.proposed, stalled) {
		l.proposed = nil
	}
	return nil
}

// propose begins a proposal. From now on, a record must satisfy it too.
func (l *Leader) propose(set []int64, rule election.Rule, end int64, now time.Time) {
	l.proposed, l.proposedRule, l.barrier, l.since = set, rule, end, now
}

// trackProgress notes when each replica last had the whole log.
func (l *Leader) trackProgress(end int64, now time.Time) {
	for id, p := range l.peers {
		if slices.Contains(l.set, id) {
			p.returned = time.Time{}
		} else if p.session != 0 && p.returned.IsZero() {
			p.returned = now
		}
		switch {
		case p.session != 0 && p.acked >= end:
			p.moved, p.caught, p.mark = now, now, math.MaxInt64
			p.latency = max(0, p.latency-now.Sub(l.ticked)/repayment) // An old delay must not excuse the others'.
		case p.mark == math.MaxInt64:
			p.mark, p.marked = end, now
		}
	}
}

// Calm tells whether everybody is in the set, connected, and has the whole log: then nothing can happen before something is told.
func (l *Leader) Calm(end int64) bool {
	for id, p := range l.peers {
		if p.leaving || p.session == 0 || p.acked < end || !p.learner && !slices.Contains(l.set, id) {
			return false
		}
		if p.debt > 0 {
			return false
		}
	}
	return l.proposed == nil && len(l.peers) >= len(l.set)-1
}

// keep is the set without those that have been left behind.
func (l *Leader) keep(end int64, now time.Time) (keep []int64) {
	for _, patience := range []time.Duration{blocked, indispensable} {
		keep = slices.DeleteFunc(slices.Clone(l.set), func(id int64) bool {
			return id != l.Self && l.left(l.peer(id), end, now, patience)
		})
		if !l.tooFew(keep) {
			break
		}
	}
	return keep
}

// tooFew reports whether a set of these replicas would confirm nothing.
func (l *Leader) tooFew(ids []int64) bool { return len(ids) < l.MinInSync || !l.spans(ids, l.minZones) }

// left reports whether a replica is left behind. It may stand still at least as long as patience says.
func (l *Leader) left(p *peer, end int64, now time.Time, patience time.Duration) bool {
	switch {
	case p.leaving:
		return true
	case p.session == 0 && p.gone == l.start:
		return now.Sub(p.gone) > rejoin
	case p.session == 0:
		return now.Sub(p.gone) > lost
	case p.acked < end && now.Sub(p.moved) > max(patience, l.maxStill(p, now)):
		return true
	}
	return now.Sub(p.caught) > l.maxLag(p, now)
}

// invite proposes a replica that is about as far as the log: of several the one that was not refused, or longest ago.
func (l *Leader) invite(end int64, now time.Time) {
	var best int64
	for id, p := range l.peers {
		if p.session == 0 || p.learner || slices.Contains(l.set, id) {
			continue
		}
		// Its first append may have to save an epoch, and every send would wait for that.
		untried := p.acked == p.arrived && p.acked < end
		if untried || end-p.acked > near || !l.fit(id, now) || l.left(p, end, now, blocked) {
			continue
		}
		if best == 0 || cmp.Or(p.refused.Compare(l.peers[best].refused), cmp.Compare(id, best)) < 0 {
			best = id
		}
	}
	if best != 0 {
		l.propose(slices.Sorted(slices.Values(append(slices.Clone(l.set), best))), l.rule, end, now)
	}
}

// Lives says in which lives the replicas of a set have acknowledged what counts. The controllers must know the same of who is to join it: a connection
// outlives the power of the other side, and so do acknowledgements of what that has lost (KIP-903).
func (l *Leader) Lives(set []int64) map[int64]int64 {
	lives := map[int64]int64{}
	for _, id := range set {
		if p := l.peers[id]; p != nil && p.session != 0 && p.life != 0 {
			lives[id] = p.life
		}
	}
	return lives
}

// Behind is how long ago each connected replica is known to have had the whole log.
func (l *Leader) Behind(end int64, now time.Time) map[int64]time.Duration {
	all := map[int64]time.Duration{}
	for id, p := range l.peers {
		switch {
		case p.session == 0:
		case p.acked >= end:
			all[id] = 0
		default:
			all[id] = now.Sub(p.caught)
		}
	}
	return all
}

// Acked is how far a replica is, Unknown if it is not connected.
func (l *Leader) Acked(id int64) int64 { return l.peer(id).acked }
