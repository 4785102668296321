package clustersim

import "time"

// The mistakes of this file bring back a retention that the operator has lowered and raised again. It is
// lowered to 0 hours, so that no hour has to pass, and at a time of day at which retention does not act.

// restoredStore puts back a replica's store from before both changes. Its file stays, with the low value.
func restoredStore(r role) mistake {
	return mistake{script: func(s *sim) {
		b := s.firstToChange(r)
		s.takeSnapshot(b)
		s.command(b, "fileReservedTime", "0")
		s.raiseRetentionElsewhere(b, r)
		s.restartWith(b, func() {
			file := s.readConf(b)
			s.restoreSnapshot(b)
			s.writeConf(b, file)
		})
	}}
}

// restoredFile puts back a replica's file from between the two changes. Its store stays.
func restoredFile(r role) mistake {
	return mistake{script: func(s *sim) {
		b := s.firstToChange(r)
		s.command(b, "fileReservedTime", "0")
		file := s.readConf(b)
		s.raiseRetentionElsewhere(b, r)
		s.command(b, "fileReservedTime", usualHours)
		s.restartWith(b, func() {
			s.event("restore the file of %s: %q", b, file)
			s.writeConf(b, file)
		})
	}}
}

// restartAfterChanges takes the steps of restoredStore, and restores nothing.
func (s *sim) restartAfterChanges() {
	b := s.master()
	s.command(b, "fileReservedTime", "0")
	s.raiseRetentionElsewhere(b, asFollower)
	s.restartWith(b, func() {})
}

// firstToChange returns the replica that takes the first command, and that has the role in the end. It is
// the master unless the roles are fixed.
func (s *sim) firstToChange(r role) *server {
	if s.fixed {
		return s.replicaIn(r)
	}
	return s.master()
}

// raiseRetentionElsewhere raises the retention through another replica than b, if there is one. That replica
// is made the master for it, unless the roles are fixed. b has the role r afterwards.
func (s *sim) raiseRetentionElsewhere(b *server, r role) {
	other := b
	if s.replicas > 1 {
		other = without(s.brokers, b)[0]
	}
	s.makeMaster(other)
	s.command(other, "fileReservedTime", usualHours)
	time.Sleep(time.Second)
	s.changeHours()
	if r == asMaster {
		s.makeMaster(b)
	}
}

// makeMaster switches to a replica and waits for all to be in sync. It does nothing without controllers.
func (s *sim) makeMaster(b *server) {
	if len(s.quorum) == 0 {
		return
	}
	s.switchTo(b)
	s.require(s.await(recoveryTime, func() bool { return s.master() == b && s.allServing() }), "%s is master", b)
}

func (s *sim) readConf(b *server) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	file, err := b.disk.mem.ReadFile(confFile(b.disk.root))
	must(err)
	return file
}

func (s *sim) writeConf(b *server, file []byte) {
	s.locked(func() { b.disk.put(confFile(b.disk.root), file) })
}
