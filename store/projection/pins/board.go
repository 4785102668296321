// Package pins coordinates the freeing of log segments that hold records which services still need.
//
// A service pins the log from its oldest needed record on. Retention deletes the segments before
// the lowest pin, and posts a Room that says whether it waits for that pin. Followers send their
// Room to the master. The master copies the pinned records of one segment to the end of the log,
// which lifts the pin, and wakes retention. The next segment is asked for only when that one is
// deleted, so freeing any amount of space needs about one segment of room on each replica.
//
// A follower that is behind learns of a lifted pin only when it reaches the copy, which it may
// lack the room for. The master's answer to a Room therefore carries the master's floor.
package pins

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/lifecycle"
)

const (
	// ReportInterval is the longest time between two reports of a follower.
	ReportInterval = 3 * time.Second
	// ReportPause is the shortest such time.
	ReportPause = 10 * time.Millisecond
	// reportLifetime is how long the master keeps a report.
	reportLifetime = 2*ReportInterval + time.Second
)

// Pin is the lowest log offset that a service needs.
type Pin struct {
	Service string
	Offset  int64
}

// AwaitedPin is a pin that retention waits for.
type AwaitedPin struct {
	Pin
	For time.Duration
}

// Grace describes a changed setting that waits before it deletes the log below an offset. It is zero if none does.
type Grace struct {
	Below int64
	Until time.Time
}

type report struct {
	Room
	member bool // Only a member of the SyncStateSet limits what the master accepts and delivers.
	at     time.Time
}

// Board is the state that retention, replication and the master's services share. It is safe for
// concurrent use, and calls nothing but the clock while it holds its lock.
type Board struct {
	// Retention asks for a pass, Relocation for copies, and Report for a report to the master.
	Retention, Relocation, Report lifecycle.Signal
	// Expiry asks the master to look at Aged and LowestStart.
	Expiry lifecycle.Signal
	// Shortage asks the master to raise Spare.
	Shortage lifecycle.Signal

	// Floor is an offset below which this store needs no record, even after a power loss.
	//
	// Invariant: the store has synced its log up to Floor.
	Floor atomic.Int64
	// MasterFloor is the Floor of the master that this replica follows, or 0. The records that lifted
	// the pins below it are confirmed, so a master that lacks them has lost confirmed records anyway.
	MasterFloor atomic.Int64
	// Spare is the offset below which the master finds no message owed to a consumer group, or 0. It follows
	// the highest Room.Short, and can fall.
	Spare atomic.Int64
	// Waiver is the confirm offset of that master while it needs a further follower to confirm copies,
	// or 0. A follower whose log ends before it may delete pinned records, which makes it Incomplete.
	Waiver atomic.Int64
	// Incomplete means that this store has deleted records which are still pinned. It must not be
	// master until their copies have arrived.
	Incomplete atomic.Bool
	// MasterEnd is the offset that this replica must dispatch to catch up with the master that it is
	// connected to, or 0 without one.
	MasterEnd atomic.Int64
	// Lacking is the number of bytes before the start of this replica's log that have not expired in
	// its group. Among equally healthy candidates, an election prefers the one that lacks least.
	Lacking atomic.Int64
	// Aged is the offset below which the policy of this master makes the log due by age, or 0.
	Aged atomic.Int64
	// Unread is the size of the messages that this master keeps for topics with keep.unread. Released is
	// that of the messages which it keeps only for the grace of a command.
	Unread, Released atomic.Int64
	// OnlyOwed is the size of the messages that this master spares for consumer groups, and that neither of those
	// two counts. It is 0 while the log is too small for them to be measured.
	OnlyOwed atomic.Int64
	// HasUnread reports whether a deletion of the log below an offset would take unread messages. While it
	// is nil, a changed setting has no Grace.
	HasUnread atomic.Pointer[func(below int64) bool]
	// Skipped is the offset below which syncFromLastFile has left the log out. That part is not lacking.
	Skipped atomic.Int64
	// FollowsJava means that the last master was a Java broker, which logs no expiry.
	FollowsJava atomic.Bool
	// AskColdStart asks the master where its cold storage begins. It is nil unless this replica's
	// log is aligned with a master's.
	AskColdStart atomic.Pointer[func(context.Context) (start int64, answered bool)]

	clock clock.Clock
	// These are lower bounds of what the reports allow. A request beyond them reads the reports.
	//
	// Invariant: capacity <= local.Capacity.
	// Invariant: local.Below == 0 implies limit <= local.Limit and stop <= local.Stop.
	//
	// A report with Below > 0 is exempt, because it is ignored while its copies are futile.
	capacity, limit, stop atomic.Int64
	// stoppedAt is the end of the log when MayProgress first found sends refused, or 0.
	stoppedAt atomic.Int64

	mu    sync.Mutex
	local Room
	// Invariant: pins is sorted by offset.
	// Invariant: local.Below > 0 implies pins[0].Offset < local.Below.
	pins        []Pin
	held        Pin // Its Service is empty unless local.Below > 0.
	heldSince   time.Time
	followers   map[int64]report // by replica id
	lastHeard   map[int64]report // It is like followers, but keeps a report for AbsenceLimit.
	needed      int              // The followers without which nothing is confirmed.
	pinnedBytes int64
}

// NewBoard returns a board without limits.
func NewBoard(clk clock.Clock) *Board {
	return &Board{
		Retention: lifecycle.NewSignal(), Relocation: lifecycle.NewSignal(), Report: lifecycle.NewSignal(),
		Expiry: lifecycle.NewSignal(), Shortage: lifecycle.NewSignal(), clock: clk, lastHeard: map[int64]report{},
		local: Room{Capacity: Unlimited, Limit: Unlimited, Stop: Unlimited}, followers: map[int64]report{},
	}
}

// Post records the outcome of a pass of retention. pins is sorted by offset, and is not empty if
// room.Below is set. Post reports whether retention has begun to wait for another pin.
func (b *Board) Post(room Room, pins []Pin) (newAwaitedPin bool) {
	b.mu.Lock()
	defer b.checkAndUnlock()
	var held Pin
	if room.Below > 0 {
		held = pins[0]
	}
	if room.Below > 0 || b.Kept() > 0 {
		b.Relocation.Send()
	}
	if newAwaitedPin = room.Below > 0 && room.Below != b.local.Below; newAwaitedPin {
		b.heldSince = b.clock.Now()
	}
	b.noteShort(b.local, room)
	if room != b.local {
		b.Report.Send()
	}
	b.local = room
	b.pins = pins
	b.held = held
	b.lowerLocked(room)
	return newAwaitedPin
}

// PostFollower records the report of a follower. member says that it is in the SyncStateSet, which
// must have at least needed followers.
func (b *Board) PostFollower(id int64, room Room, member bool, needed int) {
	b.mu.Lock()
	defer b.checkAndUnlock()
	b.expireLocked()
	b.noteShort(b.followers[id].Room, room)
	b.followers[id] = report{room, member, b.clock.Now()}
	b.needed = needed
	b.lastHeard[id] = b.followers[id]
	b.Expiry.Send()
	b.lowerLocked(Room{}) // Another follower may decide them now.
	if room.Below > b.Floor.Load() || b.Kept() > 0 {
		b.Relocation.Send()
	}
}

// noteShort wakes the master if a replica needs more than it has been granted, and has not said so before.
func (b *Board) noteShort(last, next Room) {
	isNews := next.Short != last.Short || next.Start != last.Start
	if next.Short > b.Spare.Load() && isNews {
		b.Shortage.Send()
	}
}

// Rooms returns the latest Room of each replica that reports.
func (b *Board) Rooms() (rooms []Room) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, r := range b.reportsLocked() {
		rooms = append(rooms, r.Room)
	}
	return rooms
}

// IsShort reports whether one of the replicas that suffice is short of space.
func (b *Board) IsShort() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sufficientLocked(func(r Room) int64 { return -r.Short }) < 0
}

// Kept returns the sum of Unread and Released.
func (b *Board) Kept() int64 { return b.Unread.Load() + b.Released.Load() }

// KeptOrOwed returns the size of all unread messages that must be copied to free their segments.
func (b *Board) KeptOrOwed() int64 { return b.Kept() + b.OnlyOwed.Load() }

// Holder returns the lowest id of the followers whose logs begin at or below an offset.
func (b *Board) Holder(offset int64) (id int64, found bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expireLocked()
	for _, id := range slices.Sorted(maps.Keys(b.followers)) {
		if b.followers[id].Start <= offset {
			return id, true
		}
	}
	return 0, false
}

// Local returns the latest Room of this replica.
func (b *Board) Local() Room {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.local
}

// Starts returns where the logs of the followers begin, by replica id.
func (b *Board) Starts() map[int64]int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	starts := map[int64]int64{}
	for id, r := range b.followers {
		starts[id] = r.Start
	}
	return starts
}

// Pins returns the pins as of the latest pass, and the one that retention waits for, if any.
func (b *Board) Pins() (pins []Pin, hold AwaitedPin) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.held.Service != "" {
		hold = AwaitedPin{b.held, b.clock.Now().Sub(b.heldSince)}
	}
	return b.pins, hold
}

// Wanted returns the offset below which some replica waits for the pins to be lifted, or 0. end is
// the end of the log, and pinnedBytes the space that all pinned records take.
func (b *Board) Wanted(end, pinnedBytes int64) (below int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pinnedBytes = pinnedBytes
	for _, r := range b.reportsLocked() {
		if !r.futile(end, pinnedBytes) {
			below = max(below, r.Below)
		}
	}
	return below
}

// Awaited reports whether some replica waits for pins that Floor has not passed.
func (b *Board) Awaited() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.reportsLocked(), func(r report) bool { return r.Below > b.Floor.Load() })
}

// Overdue reports whether a replica that has no headroom left waits for the segment of an offset.
func (b *Board) Overdue(offset, end int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.reportsLocked(), func(r report) bool { return offset < r.Below && r.Limit <= end })
}

// Stuck is Overdue for a replica whose log is so pinned that nothing is copied for it.
func (b *Board) Stuck(offset, end int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.reportsLocked(), func(r report) bool {
		return offset < r.Below && r.Limit <= end && r.futile(end, b.pinnedBytes)
	})
}

// Fits reports whether this many bytes are within the part of Capacity that is shared out among timers,
// transactions and delayed messages. They fill three quarters of it, so each Unread byte takes four thirds.
func (b *Board) Fits(bytes int64) bool {
	unread := b.Unread.Load() / 3 * 4
	if bytes <= b.capacity.Load()-unread {
		return true
	}
	capacity := b.Capacity()
	return bytes <= capacity-min(unread, capacity/2)
}

// sufficientLocked returns the highest figure that this replica and enough members for an acknowledgement all
// reach. So a follower that is full, small or slow costs no more than one that is down.
func (b *Board) sufficientLocked(figure func(Room) int64) int64 {
	b.expireLocked()
	figures := make([]int64, 0, 8)
	for _, r := range b.followers {
		if r.member {
			figures = append(figures, figure(r.Room))
		}
	}
	if b.needed <= 0 || b.needed > len(figures) {
		return figure(b.local)
	}
	slices.Sort(figures)
	return min(figure(b.local), figures[len(figures)-b.needed])
}

// Capacity returns the Capacity of the replicas that suffice.
func (b *Board) Capacity() int64 {
	b.mu.Lock()
	defer b.checkAndUnlock()
	b.capacity.Store(b.sufficientLocked(func(r Room) int64 { return r.Capacity }))
	return b.capacity.Load()
}

// Start returns the offset from which the replicas that suffice have the log.
func (b *Board) Start() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return -b.sufficientLocked(func(r Room) int64 { return -r.Start })
}

// unlessFutileLocked returns a limit of a replica, or none if it waits for copies that are not made.
func (b *Board) unlessFutileLocked(r Room, end, limit int64) int64 {
	if r.futile(end, b.pinnedBytes) {
		return Unlimited
	}
	return limit
}

// MayDeliver reports whether due messages may be copied to a log that ends at end. They wait while
// retention is making room for them, so that a large batch does not get sends refused.
func (b *Board) MayDeliver(end int64) bool {
	if end < b.limit.Load() {
		return true
	}
	b.mu.Lock()
	defer b.checkAndUnlock()
	limit := b.sufficientLocked(func(r Room) int64 { return b.unlessFutileLocked(r, end, r.Limit) })
	b.limit.Store(limit)
	if end >= b.local.Limit {
		b.Retention.Send()
	}
	return end < limit
}

// MaySend reports whether this replica and enough followers have room for a log that ends at end. If
// they ran full, they could not store the copies that they wait for, and would stay full.
func (b *Board) MaySend(end int64) bool {
	if end < b.stop.Load() {
		return true
	}
	b.mu.Lock()
	defer b.checkAndUnlock()
	stop := b.sufficientLocked(func(r Room) int64 { return b.unlessFutileLocked(r, end, r.Stop) })
	b.stop.Store(stop)
	if end >= b.local.Stop {
		b.Retention.Send()
	} else if end < stop {
		b.stoppedAt.Store(0)
	}
	return end < stop
}

// MayProgress is MaySend for the offsets, locks and leases of consumers. They may add a quarter of a
// segment after sends have stopped, wherever that was. They have no limit while only they can free a disk.
func (b *Board) MayProgress(end, segmentSize int64) bool {
	if b.MaySend(end) {
		return true
	}
	b.stoppedAt.CompareAndSwap(0, end)
	return end < b.stoppedAt.Load()+segmentSize/progressShare || b.awaitsConsumers()
}

// awaitsConsumers reports whether a replica is short of space, and may not delete its oldest segment because
// that has messages which are owed.
func (b *Board) awaitsConsumers() bool {
	return slices.ContainsFunc(b.Rooms(), func(r Room) bool { return r.Short > 0 && b.Spare.Load() <= r.Start })
}

func (b *Board) lowerLocked(room Room) {
	b.capacity.Store(min(b.capacity.Load(), room.Capacity))
	b.limit.Store(min(b.limit.Load(), room.Limit))
	b.stop.Store(min(b.stop.Load(), room.Stop))
}

// reportsLocked returns the current reports, with that of this replica.
func (b *Board) reportsLocked() []report {
	b.expireLocked()
	return slices.AppendSeq([]report{{Room: b.local, member: true}}, maps.Values(b.followers))
}

func (b *Board) expireLocked() {
	now := b.clock.Now()
	maps.DeleteFunc(b.followers, func(_ int64, r report) bool { return now.Sub(r.at) > reportLifetime })
}

// checkAndUnlock ends a change of the reports or the bounds, and asserts the invariants.
func (b *Board) checkAndUnlock() {
	defer b.mu.Unlock()
	if !invariant.Enabled {
		return
	}
	if !slices.IsSortedFunc(b.pins, func(x, y Pin) int { return cmp.Compare(x.Offset, y.Offset) }) {
		invariant.Check(false, "the pins %v are not sorted", b.pins)
	}
	if below := b.local.Below; below > 0 && b.pins[0].Offset >= below {
		invariant.Check(false, "retention waits for a pin below %d, but the pins are %v", below, b.pins)
	}
	if stop := b.stop.Load(); b.local.Below == 0 && stop > b.local.Stop {
		invariant.Check(false, "stop %d exceeds the room %+v", stop, b.local)
	}
	r := b.local
	if capacity := b.capacity.Load(); capacity > r.Capacity {
		invariant.Check(false, "capacity %d exceeds the room %+v", capacity, r)
	}
	if limit := b.limit.Load(); r.Below == 0 && limit > r.Limit {
		invariant.Check(false, "limit %d exceeds the room %+v", limit, r)
	}
}
