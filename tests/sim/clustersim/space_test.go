package clustersim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
)

// This file holds the checks of a run on small disks.

const (
	// rejoinTime is how long after a fault a replica may be out of sync, or have a full disk.
	rejoinTime = 15 * time.Second
	// overflowTime is how long a disk may be too full. Open segments take space after deletion.
	overflowTime = time.Second
)

// disturb notes that a fault lasts for d.
func (s *sim) disturb(d time.Duration) {
	s.disturbedUntil.Store(max(s.disturbedUntil.Load(), time.Now().Add(d).UnixNano()))
}

// calm reports whether no fault has disturbed the cluster during the last d.
func (s *sim) calm(d time.Duration) bool {
	return time.Since(time.Unix(0, s.disturbedUntil.Load())) > d
}

// watchDisksLocked requires all replicas to be in sync and to have room, unless a fault is recent.
func (s *sim) watchDisksLocked() {
	s.judgeFlipsLocked()
	for _, b := range s.brokers {
		used := b.disk.percentUsed()
		if used <= fullPercent {
			b.hadRoom = time.Now()
		}
		// A full share is measured by the larger disks, so it can fill a follower that is not needed.
		isSmallest := b != s.view.lastMaster && b.disk.size < slices.Max(s.retention.disks) &&
			b.disk.size == slices.Min(s.retention.disks)
		isOutgrown := isSmallest && s.retention.crowded
		if !s.load.filled.Load() || !s.calm(rejoinTime) || s.ended || isOutgrown || s.retention.spares {
			continue
		}
		s.expectLocked(retentionGoesOn, time.Since(b.hadRoom) < overflowTime,
			"the disk of %s is %d %% full at %s", b, used, stamp(time.Now()))
		// The delivery of timers waits only for the room of the larger disks, so it can outrun that follower.
		sinceDue := time.Since(s.load.due)
		isDelivering := sinceDue > 0 && sinceDue < s.retention.dueWithin+rejoinTime
		if isSmallest && isDelivering && s.retention.timersOutrun(b.disk.size) {
			continue
		}
		inSync := slices.Contains(s.view.set, b)
		if !b.lastCopy && (!inSync || b.disk.size < slices.Max(s.retention.disks)) {
			s.expectLocked(smallReplicaFollows, inSync,
				"%s is out of sync at %s with a disk that is %d %% full", b, stamp(time.Now()), used)
		}
	}
}

// timersOutrun reports whether the timers that fall due in one second exceed the room that a disk keeps free.
func (r *retention) timersOutrun(diskSize int64) bool {
	timerBytes := slices.Max(r.disks) * r.timerPercent / 100
	if r.deleteTopic {
		timerBytes /= survivingShare
	}
	seconds := max(1, int64(r.dueWithin/time.Second))
	return timerBytes/seconds > diskSize*(100-cleanPercent)/100
}

// checkRoomLocked checks the answer to a send. Only an outage of the bucket may fill the disks. Sends
// also leave the last room to copies that wait for a repair, or for followers that are out of reach.
func (s *sim) checkRoomLocked(m *sent) {
	// A full disk shares its response code with other causes, so only the end of the remark tells them
	// apart. It is the text of the store's error, to which the store adds a reason if it keeps the last room.
	remark := fmt.Sprint(m.Err)
	if strings.HasPrefix(m.name, workload.NeighborTopic) {
		isRefused := strings.Contains(remark, rocketmq.QuotaMarker)
		s.expectLocked(loadIsNotRefused, !isRefused, "%s is refused %v", m.name, m.Request)
	}
	names := func(cause error) bool { return strings.Contains(remark, cause.Error()) }
	full := slices.ContainsFunc([]error{store.ErrDiskFull, commitlog.ErrFull, syscall.ENOSPC}, names)
	keepsRoom := strings.Contains(remark, store.ErrDiskFull.Error()+": ")
	held := keepsRoom && (len(s.flips) > 0 || !s.calm(0))
	for _, f := range s.flips { // The oldest segment stays for a while if nobody can repair its record.
		start := f.replica.disk.start()
		held = held || f.mayBeLost && f.replica == s.view.lastMaster && f.position-f.position%segmentSize == start
	}
	if full && s.sendsOutrunCopiesLocked() {
		return
	}
	if !held && s.load.filled.Load() && !s.retention.spares && time.Now().After(s.bucket.drained) {
		s.expectLocked(loadIsNotRefused, !full, "%s is refused %v", m.name, m.Request)
	}
}

// sendsOutrunCopiesLocked reports whether the master is busy copying timers together with a full share of unread
// messages. The reference allows sends only a sixth of the rate of such copies, and a crowded run sends a third.
func (s *sim) sendsOutrunCopiesLocked() bool {
	const busyRate = 3 * cruiseRate // Sends alone never make retention delete so much in a second.
	if !s.retention.crowded || s.retention.timerPercent == 0 || s.view.lastMaster == nil {
		return false
	}
	earlier := s.view.lastMaster.disk.start() - busyRate
	return s.deletedBy(earlier, time.Now()) && !s.deletedBy(earlier, time.Now().Add(-time.Second))
}

// keepsLagging reports whether a lagging consumer at a position goes on waiting. On small disks it
// stays a few segments ahead of retention, or in every other run lets its messages expire. It waits for
// the end of the run where nothing is deleted for good.
func (s *sim) keepsLagging(position int64, _ time.Duration) bool {
	const margin = 8 * segmentSize
	switch r := s.retention; {
	case r == nil:
		return true
	case r.cold: // A lost object stops a consumer until an operator gives it up.
		return r.bucketFaults == 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retention.spares { // Its backlog would otherwise stop the producers for good.
		return !s.load.filled.Load()
	}
	lets := s.retention.disks[0]/segmentSize%2 == 0
	return lets || position >= margin && !s.deletedBy(position-margin, time.Now())
}

// checkRetained requires the topic that was deleted and created again to be empty. The workload has
// audited the other topics.
func (s *sim) checkRetained(replicas []*server) {
	if s.retention.keptLag > 0 && s.countOutlived() > 0 {
		s.locked(func() { s.exerciseLocked(unreadIsKept) })
	}
	s.checkSpared()
	for _, b := range replicas {
		queue := adminclient.Broker{Name: groupName, Addr: b.addr}.Queue(deletedTopic, 0)
		end, err := s.operator.admin.MaxOffset(context.Background(), queue)
		s.locked(func() {
			if s.recreated {
				s.expectLocked(deletionReleases, end == 0 && err == nil,
					"the new topic ends at %d on %s (%v)", end, b, err)
			}
			if s.retention.cold && b.disk.start() > 0 {
				s.exerciseLocked(coldIsReadable)
			}
		})
	}
}

// checkSpared requires that no consumer group has missed a message for lack of space. A slip lets
// messages expire by age, and a damaged one may be given up with its segment.
func (s *sim) checkSpared() {
	master := s.master()
	if r := s.retention; !r.spares || r.slips > 0 || r.flips > 0 || r.cold || master == nil {
		return
	}
	misses, err := s.operator.admin.Missed(context.Background(), master.addr, adminext.MissQuery{})
	misses = slices.DeleteFunc(misses, func(m adminext.Miss) bool { return m.Reason != adminext.Retention })
	s.locked(func() { s.expectLocked(owedIsSpared, err == nil && len(misses) == 0, "missed: %+v (%v)", misses, err) })
}
