package clustersim

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

// Each of these scripts reaches a check or an exemption that rests on an event of the brokers' logs.

// smallDisks returns a group whose disks have these numbers of segments.
func smallDisks(cold bool, segments ...int64) topology {
	r := &retention{maxUsedRatio: 75, cold: cold, timerPercent: 5, dueWithin: time.Second}
	for _, n := range segments {
		r.disks = append(r.disks, n*segmentSize)
	}
	return topology{
		replicas: len(segments), controllers: min(1, len(segments)-1), lossless: true, someKinds: true, retention: r,
	}
}

// awaitComparison lets the replicas compare their digests, which they first do 5 s into a term.
func (s *sim) awaitComparison() { time.Sleep(10 * time.Second) }

// damageOnlyCopy damages a pending timer of a broker without replicas, which must give it up.
func (s *sim) damageOnlyCopy() {
	s.awaitFilled()
	s.flipOne(s.master(), longTimers)
	s.awaitDue()
}

// stopFixedMaster leaves the consumers to slaves, which keep their progress in memory.
func (s *sim) stopFixedMaster() {
	master := s.master()
	s.kill(master)
	time.Sleep(10 * time.Second)
	s.locked(func() {
		for _, slave := range without(s.brokers, master) {
			if !slave.keepsAside() {
				s.failLocked(eventMissing, "%s has not logged that its master is away", slave)
			}
		}
	})
	s.release(master)
	time.Sleep(3 * time.Second)
}

// removeFile restarts a replica without one file of its store.
func (s *sim) removeFile(b *server, name string) {
	s.disturb(0)
	s.kill(b)
	s.locked(func() {
		s.eventLocked("remove the file %s of %s", name, b)
		b.disk.replace(name, nil)
		s.lastDamage = time.Now()
	})
	s.release(b)
}

// awaitRetention waits until retention has deleted the start of a replica's log. The replica cannot
// rebuild its state from the log after that.
func (s *sim) awaitRetention(b *server) {
	s.require(s.await(cruiseTime, func() bool { return b.disk.start() > 0 }), "%s deletes a segment", b)
}

// copyStoreWithoutObject makes a follower replace its store while the bucket lacks one of its segments.
func (s *sim) copyStoreWithoutObject() {
	b := s.followers()[0]
	s.awaitFilled()
	s.awaitRetention(b)
	s.failBucket(objstoretest.Put, 3*time.Second, false) // The master may else mend the object before b is back.
	s.locked(func() {
		keys := s.bucket.Keys()
		s.loseObjectsLocked(keys[len(keys)-4 : len(keys)-3])
	})
	s.removeFile(b, "state.db")
	s.awaitDue()
}

// spoilLongestLog makes the replica with the larger disk ask for a copy of its master's shorter log.
func (s *sim) spoilLongestLog() {
	small, large := s.brokers[0], s.brokers[1]
	if s.master() != small {
		s.switchTo(small)
	}
	s.awaitFilled()
	s.awaitRetention(large)
	s.removeFile(large, "state.db")
	time.Sleep(3 * time.Second)
	s.require(!slices.Contains(s.currentView().set, large), "%s stays out of sync", large)
	s.awaitDue()
}

// require fails the run if a script has not reached the situation that it is about.
func (s *sim) require(reached bool, format string, args ...any) {
	if !reached {
		s.fail(scriptMisses, format, args...)
	}
}
