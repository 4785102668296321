package clustersim

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// Each of these scripts loses an acknowledged message unless one part of the election rule holds.

// sendNow sends a message that the master must acknowledge.
func (s *sim) sendNow() {
	if m := s.send(s.master()); !m.Succeeded() {
		s.fail(downWithoutOne, "a send is answered with %v", m.Err)
	}
}

// deposeWorkingMaster replaces a master that still reaches its followers, one of which hears of each
// decision late.
func (s *sim) deposeWorkingMaster() {
	const delay = 250 * time.Millisecond
	late, controller := s.followers()[0].host, s.quorum[0].host
	s.net.AddDelay(late, controller, delay)
	s.net.AddDelay(controller, late, delay)
	old := s.master()
	restore := s.cut([]*server{old}, s.quorum, true)
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		s.helpers.Go(func() { s.send(old) })
	}
	restore()
	s.net.AddDelay(late, controller, -delay)
	s.net.AddDelay(controller, late, -delay)
}

// hearOnlyTheLaggard loses the master while the follower with its last message is out of reach.
func (s *sim) hearOnlyTheLaggard() {
	master, followers := s.master(), s.followers()
	defer s.cut([]*server{master}, followers[:1], true)()
	s.sendNow()
	defer s.cut(followers[1:], s.quorum, true)()
	s.lose(master)
	time.Sleep(3 * time.Second)
}

// loseBothCopiesInTurn stops the two replicas with the last message, the master a moment later.
func (s *sim) loseBothCopiesInTurn() {
	master, followers := s.master(), s.followers()
	defer s.cut([]*server{master}, followers[:1], false)()
	s.sendNow()
	s.kill(followers[1])
	time.Sleep(200 * time.Millisecond)
	s.lose(master)
	time.Sleep(3 * time.Second)
	s.release(followers[1])
}

// returnLongestLogLast cuts all power. Only the master keeps unsynced writes, and it returns late.
func (s *sim) returnLongestLogLast() {
	master, followers := s.master(), s.followers()
	time.Sleep(flushInterval - time.Duration(time.Now().UnixNano())%flushInterval + flushInterval/2)
	s.sendNow()
	s.sendNow()
	s.cutPower(func(b *server) vfs.CrashMode {
		if b == master {
			return vfs.CrashKeep
		}
		return vfs.CrashDrop
	}, slices.Concat(s.quorum, s.brokers)...)
	s.release(slices.Concat(s.quorum, followers)...)
	time.Sleep(2*gracePeriod + 3*time.Second)
	s.release(master)
}

// rebuildHostBesideSurvivor is rebuildHost while only the name server hears the other replica.
func (s *sim) rebuildHostBesideSurvivor() {
	c, b := s.quorum[0], s.brokers[0]
	s.terminate(b)
	time.Sleep(7 * time.Second)
	s.kill(c)
	defer s.cut(s.brokers[1:], s.quorum, true)()
	s.emptyDisks(false, c, b)
	s.locked(func() { s.forgotten = time.Time{} }) // The promises hold, because the name server knows.
	s.release(c, b)
	time.Sleep(gracePeriod + 3*time.Second)
}

// emptyAllStores replaces every store, and keeps the id files.
func (s *sim) emptyAllStores() {
	s.kill(s.brokers...)
	s.emptyDisks(true, s.brokers...)
	s.release(s.brokers...)
}
