package clustersim

import "time"

// recoveryTime is how long the group may take for each step of its recovery.
const recoveryTime = 3 * gracePeriod

// lose kills a replica, and keeps it down until the others have recovered without it.
func (s *sim) lose(b *server) {
	s.kill(b)
	s.event("%s stays down", b)
	s.absent = b
}

// recover is called when the faults have ended. It requires the group to acknowledge sends and all
// replicas to rejoin, and acts as the operator only where the oracle allows that one is needed. It
// reports whether there is a master, and promises to check.
func (s *sim) recover() bool {
	s.event("the faults have ended")
	for _, b := range s.brokers {
		s.operator.Drop(b.addr) // The connection may lead to a host that has lost power since.
	}
	if s.changed {
		time.Sleep(time.Second) // Earlier changes arrive first.
		s.insistOnKeys(recoveryTime, s.replicationKeys(), s.brokers...)
	}
	if s.absent != nil {
		s.recoverWithoutAbsent()
		s.release(s.absent)
		s.operator.Drop(s.absent.addr)
	}
	if !s.awaitUnlessVoid(s.serving) && !s.acceptLoss() {
		return false
	}
	if !s.awaitUnlessVoid(s.allServing) {
		s.replaceStranded()
	}
	if s.isVoid() {
		return false
	}
	if !s.await(recoveryTime, func() bool { return s.routedMaster(s.operator) == s.master().addr }) {
		s.fail(wrongRoute, "the route names %q, and the controllers say %v",
			s.routedMaster(s.operator), s.currentView())
	}
	return true
}

func (s *sim) isVoid() (void bool) {
	s.locked(func() { void = s.void })
	return void
}

func (s *sim) awaitUnlessVoid(condition func() bool) bool {
	return s.await(recoveryTime, func() bool { return s.isVoid() || condition() })
}

// serving reports whether the master that the controllers name acknowledges a send.
func (s *sim) serving() bool {
	master := s.currentView().master
	return master != nil && s.send(master).Succeeded()
}

// allServing reports whether all replicas are in sync and hold a new message.
func (s *sim) allServing() bool { return s.allInSync() && len(s.lagging()) == 0 }

// lagging sends a message, and returns the replicas that do not come to hold it.
func (s *sim) lagging() (lagging []*server) {
	m := s.send(s.master())
	time.Sleep(200 * time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	return filter(s.brokers, func(b *server) bool { return !m.Succeeded() || !b.disk.holds(m) })
}

func (s *sim) recoverWithoutAbsent() {
	required := func() (must bool) {
		s.locked(func() { must = s.recoversWithoutLocked(s.absent) && (!s.dledger || s.lostVoters == 0) })
		return must
	}
	// The group also gets the time if it may wait, because it must not elect a wrong master in it.
	served := s.awaitUnlessVoid(s.serving)
	switch {
	case !required():
	case served:
		s.locked(func() { s.exerciseLocked(recoversWithoutOne) })
	default:
		s.fail(downWithoutOne, "%s is down, and the controllers say %v", s.absent, s.currentView())
	}
}

// acceptLoss elects the replica that holds most, if the group is allowed to wait for that. It
// reports whether the group then acknowledges sends.
func (s *sim) acceptLoss() bool {
	s.mu.Lock()
	allowed := s.mayWait
	best, frontier := s.bestLocked(s.brokers)
	s.mu.Unlock()
	if !allowed {
		s.fail(staysDown, "all servers run, and the controllers say %v", s.currentView())
		return false
	}
	err := s.elect(best, true)
	s.locked(func() {
		s.eventLocked("the operator accepts the loss and elects %s: %v", best, err)
		s.allowLossLocked(frontier)
		s.mayStrand = true
	})
	if !s.await(recoveryTime, s.serving) {
		s.fail(noWayOut, "electing %s has ended with %v, and the controllers say %v", best, err, s.currentView())
		return false
	}
	s.locked(func() { s.exerciseLocked(operatorAcceptsLoss) })
	return true
}

// replaceStranded chooses the master's log, if a loss allows that some replicas hold more. Only the
// store of another group has to be emptied.
func (s *sim) replaceStranded() {
	var allowed, refounded bool
	s.locked(func() { allowed, refounded = s.mayStrand, !s.forgotten.IsZero() })
	if allowed {
		s.event("the operator chooses the log of %s: %v", s.master(), s.elect(s.master(), true))
		if s.await(recoveryTime, s.allServing) {
			return
		}
	}
	stranded := without(s.lagging(), s.master())
	if allowed && refounded {
		s.kill(stranded...)
		s.emptyDisks(false, stranded...)
		s.release(stranded...)
		if s.await(recoveryTime, s.allServing) {
			return
		}
	}
	s.excluded = stranded
	s.fail(staysOut, "%v do not follow, and the controllers say %v", stranded, s.currentView())
}
