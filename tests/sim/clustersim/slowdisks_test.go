package clustersim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// slowness is a way in which a disk is slow. One in oneIn of its operations of a kind takes each, and
// perKiB more for its size.
type slowness struct {
	op           vfs.Op
	oneIn        int
	each, perKiB time.Duration
}

// delayIO lets an operation on size bytes take its time.
func (s *sim) delayIO(p *process, op vfs.Op, size int64) {
	if op == vfs.OpSyncData && s.maxSync > 0 {
		time.Sleep(rand.N(s.maxSync))
	}
	if slow := p.slowness.Load(); slow != nil && slow.op == op && rand.N(slow.oneIn) == 0 {
		p.slowed.Store(true)
		time.Sleep(slow.each + slow.perKiB*time.Duration(size>>10))
	}
}

func (s *sim) slowDown(slow slowness, replicas ...*server) (restore func()) {
	s.event("the disks of %v are slow: %+v", replicas, slow)
	for _, b := range replicas {
		b.slowness.Store(&slow)
	}
	return func() {
		for _, b := range replicas {
			b.slowness.CompareAndSwap(&slow, nil)
		}
	}
}

// slowDiskFault gives some replicas slow syncs, rare and very slow syncs, or a low rate of writes.
func (s *sim) slowDiskFault() {
	const ms = time.Millisecond
	slow := pick(s.rng,
		slowness{op: vfs.OpSyncData, oneIn: 1, each: between(s.rng, 10*ms, pick(s.rng, 60*ms, 400*ms))},
		slowness{op: vfs.OpSyncData, oneIn: 10, each: between(s.rng, 100*ms, 700*ms)},
		slowness{op: vfs.OpWriteAt, oneIn: 1, perKiB: between(s.rng, ms/10, 2*ms)})
	s.after(s.duration(), s.slowDown(slow, without(s.someServers(), s.quorum...)...))
}

func slowSyncs(each time.Duration) slowness {
	return slowness{op: vfs.OpSyncData, oneIn: 1, each: each}
}

// slowDownOneDisk requires that a slow disk delays no send, and that its replica does not stay master.
func (s *sim) slowDownOneDisk(b *server) {
	const sync, slowDisk = 50 * time.Millisecond, "a slow disk is not handled"
	defer s.slowDown(slowSyncs(sync), b)()
	late := 0
	for range 150 {
		if m := s.send(s.master()); !m.Succeeded() || m.End.Sub(m.Begin) > sync/2 {
			late++
			s.event("a send ends with %v after %v", m.Err, m.End.Sub(m.Begin))
		}
		time.Sleep(100 * time.Millisecond)
	}
	// A send may meet the first slow sync, the switch, or the creation of one of the tiny segments.
	if v := s.currentView(); late > 5 || v.master == b {
		s.fail(slowDisk, "%d sends are late, and the controllers say %v", late, v)
	}
}

// loseTheQuickDisk cuts all power just after an acknowledgement. The master, whose disk alone is quick, stays off.
func (s *sim) loseTheQuickDisk() {
	master := s.master()
	restore := s.slowDown(slowSyncs(200*time.Millisecond), s.followers()...)
	s.require(s.send(master).Succeeded(), "a send succeeds")
	all := s.cutPower(func(*server) vfs.CrashMode { return vfs.CrashDrop }, slices.Concat(s.quorum, s.brokers)...)
	restore()
	s.lose(master)
	s.release(all...)
}

// returnTheSlowDiskFirst cuts all power just after an acknowledgement that one follower has not synced.
func (s *sim) returnTheSlowDiskFirst() {
	slow := s.followers()[0]
	restore := s.slowDown(slowSyncs(300*time.Millisecond), slow)
	s.require(s.send(s.master()).Succeeded(), "a send succeeds")
	s.cutPower(func(*server) vfs.CrashMode { return vfs.CrashDrop }, slices.Concat(s.quorum, s.brokers)...)
	restore()
	s.returnFirst(slow)
}

// stallFollowers requires that a send outlasts a stall of all followers.
func (s *sim) stallFollowers() {
	for _, b := range s.followers() {
		b.trouble.Store(&diskTrouble{[]vfs.Op{vfs.OpSyncData, vfs.OpWriteAt}, true, time.Now().Add(time.Second)})
	}
	if m := s.send(s.master()); !m.Succeeded() {
		s.fail("a short stall fails a send", "it ends with %v after %v", m.Err, m.End.Sub(m.Begin))
	}
}
