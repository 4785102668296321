package clustersim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// faults returns the kinds of fault that suit the run. One that appears twice is drawn twice as often.
func (s *sim) faults() (kinds []func()) {
	add := func(suits bool, more ...func()) {
		if suits {
			kinds = append(kinds, more...)
		}
	}
	group, ample := s.replicas > 1, s.retention == nil
	add(true, s.killFault, s.stopFault, s.pauseFault, s.clockFault)
	add(group, s.isolationFault, s.linkFault, s.delayFault)
	add(group && !s.fixed, s.switchFault)
	add(s.syncFlush || !s.lossless, s.powerFault)
	add(ample, s.diskErrorFault, s.diskHangFault, s.slowDiskFault)
	add(!s.lossless, s.killFault, s.powerFault, s.isolationFault, s.isolationFault, s.smallDiskFault,
		s.emptyDiskFault, s.snapshotFault, s.controllerDiskFault, s.keyFault)
	add(!s.lossless, s.lostWritesFault)
	add(s.lossless && s.replicas > 2 && !s.dledger && s.level == 0, s.oneEmptyDiskFault)
	add(s.canSpoil(), s.storeFault, s.storeFault)
	add(s.lossless && len(s.quorum) > 2, s.controllerFileFault)
	add(len(s.neighbours) > 0, s.neighbourFault, s.neighbourFault, s.neighbourFault, s.neighbourFault)
	return kinds
}

// repair ends a fault.
type repair struct {
	due time.Time
	run func()
}

// injectFaults draws a few kinds of fault, and then bursts of overlapping faults of those kinds. The
// cluster gets some rest between most bursts.
func (s *sim) injectFaults(rng *rand.Rand) {
	if s.retention != nil {
		s.injectRetentionFaults(rng)
		return
	}
	if s.level != 0 {
		s.upgradeFault()
	}
	var kinds []func()
	for range 2 + rng.IntN(3) {
		kinds = append(kinds, pick(rng, s.faults()...))
	}
	if s.diskFaults {
		kinds = append(kinds, slices.Repeat([]func(){s.storeFault}, 2*len(kinds))...)
	}
	var rest time.Duration
	for range 1 + rng.IntN(3) {
		if rest > 0 {
			s.finishRepairs()
			s.pass(rest)
		}
		for range 1 + rng.IntN(3) {
			pick(rng, kinds...)()
			s.pass(between(rng, 0, pick(rng, 300*time.Millisecond, time.Second, 3*time.Second)))
		}
		if rest = 0; rng.IntN(4) > 0 {
			rest = between(rng, 0, 3*time.Second)
		}
	}
	// One replica can stay down if the others are enough to acknowledge sends.
	if absent := pick(rng, s.master(), s.anyBroker()); rng.IntN(3) == 0 && !s.lossless &&
		(s.replicas > 2 || !s.zones) {
		s.pass(rest)
		s.lose(absent)
	}
	s.finishRepairs()
}

func (s *sim) finishRepairs() {
	for len(s.repairs) > 0 {
		s.pass(time.Until(s.repairs[0].due))
	}
}

// rest ends all faults, and gives the group some time to recover.
func (s *sim) rest() {
	s.finishRepairs()
	s.await(2*gracePeriod, s.allServing)
}

// pass lets time pass, and runs the repairs that become due.
func (s *sim) pass(d time.Duration) {
	end := time.Now().Add(d)
	for len(s.repairs) > 0 && !s.repairs[0].due.After(end) {
		next := s.repairs[0]
		s.repairs = s.repairs[1:]
		time.Sleep(time.Until(next.due))
		next.run()
	}
	time.Sleep(time.Until(end))
}

func (s *sim) after(d time.Duration, run func()) {
	s.disturb(d)
	s.repairs = append(s.repairs, repair{time.Now().Add(d), run})
	slices.SortStableFunc(s.repairs, func(a, b repair) int { return a.due.Compare(b.due) })
}

// duration draws the length of a fault. The longest outlast the grace period of an election.
func (s *sim) duration() time.Duration {
	limit := pick(s.rng, time.Second, 3*time.Second, 8*time.Second, 2*gracePeriod)
	return between(s.rng, limit/4, limit)
}

// releaseLater starts the servers again, at about the same time or each at its own.
func (s *sim) releaseLater(servers []*server) {
	common, together := s.duration(), s.rng.IntN(2) == 0
	for _, v := range servers {
		d := s.duration()
		if together {
			d = common + between(s.rng, 0, time.Second)
		}
		s.after(d, func() { s.release(v) })
	}
}

func (s *sim) anyBroker() *server { return pick(s.rng, s.brokers...) }

// someReplicas draws replicas by their role.
func (s *sim) someReplicas() []*server {
	master := s.master()
	followers := without(s.brokers, master)
	one := pick(s.rng, followers...)
	alone := []*server{master}
	return pick(s.rng, alone, alone, followers, followers, []*server{one}, []*server{master, one})
}

// someServers draws replicas by their role, controllers, a site, or everything. While another fault
// lasts it often draws the master, which is then coping with that fault.
func (s *sim) someServers() []*server {
	all := slices.Concat(s.quorum, s.brokers)
	switch n := s.rng.IntN(10); {
	case s.replicas == 1, len(s.repairs) > 0 && s.rng.IntN(2) == 0:
		return []*server{s.master()}
	case n == 0 && len(s.quorum) > 0:
		return pick(s.rng, s.quorum, []*server{pick(s.rng, s.quorum...)})
	case n == 1:
		lost := site(s.anyBroker().index)
		return filter(all, func(v *server) bool { return site(v.index) == lost })
	case n == 2 || n == 3:
		return pick(s.rng, all, all, s.brokers)
	}
	return s.someReplicas()
}

func (s *sim) killFault() {
	servers := s.someServers()
	s.kill(servers...)
	s.releaseLater(servers)
}

func (s *sim) stopFault() {
	servers := s.someServers()
	s.terminate(servers...)
	s.releaseLater(servers)
}

func (s *sim) crashMode(*server) vfs.CrashMode {
	return pick(s.rng, vfs.CrashDrop, vfs.CrashMix, vfs.CrashTear, vfs.CrashKeep)
}

// powerFault cuts the power of some hosts. Each disk keeps another part of its unsynced writes.
func (s *sim) powerFault() { s.releaseLater(s.cutPower(s.crashMode, s.someServers()...)) }

func (s *sim) isolationFault() {
	servers := s.someServers()
	if len(s.others(servers...)) == 0 {
		servers = []*server{s.master()}
	}
	others := s.others(servers...)
	if s.rng.IntN(2) == 0 {
		others = append(others, s.namesrv)
	}
	s.after(s.duration(), s.cut(servers, others, true))
}

// linkFault cuts some links of a replica, in one direction or in both.
func (s *sim) linkFault() {
	a := []*server{pick(s.rng, s.master(), s.anyBroker())}
	others := s.others(a...)
	one := []*server{pick(s.rng, others...)}
	b := pick(s.rng, others, without(others, s.quorum...), without(others, s.brokers...), one)
	if s.rng.IntN(2) == 0 {
		a, b = b, a
	}
	s.after(s.duration(), s.cut(a, b, s.rng.IntN(2) == 0))
}

// delayFault slows the links to a server, or those from it.
func (s *sim) delayFault() {
	v, d := pick(s.rng, s.someServers()...), between(s.rng, 20*time.Millisecond, 600*time.Millisecond)
	direction := pick(s.rng, "to", "from")
	add := func(d time.Duration) {
		s.event("add %v to the delay %s %s", d, direction, v)
		for _, other := range hostsOf(s.others(v)) {
			if direction == "to" {
				s.net.AddDelay(other, v.host, d)
			} else {
				s.net.AddDelay(v.host, other, d)
			}
		}
	}
	add(d)
	s.after(s.duration(), func() { add(-d) })
}

func (s *sim) pauseFault() {
	servers, d := s.someServers(), s.duration()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eventLocked("pause %v for %v", servers, d)
	if end := time.Now().Add(d); end.After(s.pausedUntil) {
		s.pausedUntil = end
	}
	for _, v := range filter(servers, (*server).running) {
		p := v.process
		p.pauses.Add(1)
		p.endpoint.Pause()
		s.after(d, func() {
			p.pauses.Add(-1)
			p.endpoint.Resume()
		})
	}
}

// outage takes down the servers, and sometimes the whole cluster with them.
func (s *sim) outage(servers ...*server) {
	if s.rng.IntN(3) == 0 {
		servers = slices.Concat(s.quorum, s.brokers)
	}
	s.kill(servers...)
	s.releaseLater(servers)
}

func (s *sim) emptyDiskFault() {
	replicas := pick(s.rng, []*server{s.anyBroker()}, []*server{s.anyBroker()}, s.someReplicas(), s.brokers)
	if s.dledger { // The quorum is on these disks, and needs an operator once a majority of them is lost.
		if replicas = replicas[:1]; s.lostVoters == s.replicas/2 {
			return
		}
		s.lostVoters++
	}
	s.outage(replicas...)
	s.emptyDisks(s.rng.IntN(3) > 0, replicas...)
}

// snapshotFault copies a replica's disk, and restores the copy later.
func (s *sim) snapshotFault() {
	b := s.anyBroker()
	if s.dledger || b.snapshot != nil { // Raft does not survive a member that forgets its votes.
		return
	}
	s.takeSnapshot(b)
	s.after(s.duration(), func() {
		s.outage(b)
		s.restoreSnapshot(b)
	})
}

// controllerDiskFault empties the disk of one controller of three, or those of all. A replica on the
// host of a controller may lose its disk too.
func (s *sim) controllerDiskFault() {
	if s.dledger {
		return
	}
	servers := s.quorum
	if len(s.quorum) > 1 && s.lostVoters == 0 && s.rng.IntN(3) == 0 {
		servers = []*server{pick(s.rng, s.quorum...)}
	}
	// Beside another fault, the loss of all their disks often leaves no promise to check.
	if len(servers) == len(s.quorum) && s.rng.IntN(4) > 0 {
		s.rest()
		defer s.rest()
	}
	s.lostVoters += len(servers)
	if i := servers[0].index; s.sharedHosts && i < s.replicas && s.rng.IntN(3) > 0 {
		servers = append(slices.Clone(servers), s.brokers[i])
	}
	s.kill(servers...)
	s.emptyDisks(false, servers...)
	s.releaseLater(servers)
}

func (s *sim) smallDiskFault() {
	s.leaveFree(s.rng.Int64N(2*segmentSize), pick(s.rng, s.someReplicas(), s.brokers)...)
}

func (s *sim) leaveFree(free int64, replicas ...*server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eventLocked("leave %d bytes free on %v", free, replicas)
	for _, b := range replicas {
		b.diskFull++
		b.disk.mem.SetFree(free)
		s.after(s.duration(), func() {
			s.locked(func() {
				s.eventLocked("make room on %s", b)
				b.diskFull--
				b.disk.mem.SetFree(ampleSpace)
			})
		})
	}
}

func (s *sim) clockFault() {
	v, step := pick(s.rng, s.someServers()...), s.rng.Int64N(10_000)-5_000
	s.stepClock(v, step, s.duration())
}

// stepClock makes the clock of a server wrong for d. That can shorten a delay only if the clocks of most
// replicas are wrong, if the group is too small for a majority to outvote one clock, or if the step is tiny.
func (s *sim) stepClock(v *server, stepMs int64, d time.Duration) {
	move := func(ms int64) {
		s.event("step the clock of %s by %d ms", v, ms)
		v.clock.offsetMs.Add(ms)
	}
	move(stepMs)
	s.after(d, func() { move(-stepMs) })
	wrong := filter(s.brokers, func(b *server) bool { return b.clock.offsetMs.Load() != 0 })
	offsetMs := v.clock.offsetMs.Load()
	isNoise := slices.Contains(s.brokers, v) && max(offsetMs, -offsetMs) <= clockNoiseMs
	if !s.outvotesOneClock() || len(wrong) >= majority(s.replicas) || isNoise {
		span := workload.Span{Begin: time.Now(), End: time.Now().Add(d + followTime)}
		s.locked(func() { s.clockSteps = append(s.clockSteps, span) })
		s.after(d, func() { // The group follows the step back only once no other fault keeps its replicas apart.
			span.End = latest(span.End, time.Unix(0, s.disturbedUntil.Load()).Add(followTime))
			s.locked(func() { s.clockSteps = append(s.clockSteps, span) })
		})
	}
}

// keyFault changes the rule for acknowledging on the master or on all replicas.
func (s *sim) keyFault() {
	keys := map[string]string{}
	s.locked(func() {
		switch n := s.rng.IntN(4); {
		case s.dledger:
			minimum := majority(s.replicas) + s.rng.IntN(2)
			keys["minInSyncReplicas"], s.strictest = fmt.Sprint(minimum), max(s.strictest, minimum)
		case n == 0 && s.zones:
			keys["minInSyncZones"], s.minZones = "1", 1
		case n == 1 && s.replicas > 2:
			copies := majority(s.replicas) + s.rng.IntN(2)
			keys["allAckInSyncStateSet"], keys["inSyncReplicas"] = fmt.Sprint(s.rng.IntN(3) == 0), fmt.Sprint(copies)
			s.quota, s.minimum, s.strictest = majority(s.replicas), min(s.minimum, 2), max(s.strictest, copies)
		default:
			minimum := pick(s.rng, 1, 1, 2, s.replicas)
			keys["minInSyncReplicas"], s.minimum = fmt.Sprint(minimum), min(s.minimum, minimum)
			s.strictest = max(s.strictest, minimum)
		}
		s.viewChangedLocked(s.view) // The present set may be enough now.
	})
	s.setKeys(keys, pick(s.rng, []*server{s.master()}, s.brokers)...)
}

func (s *sim) switchFault() { s.switchTo(s.anyBroker()) }

func (s *sim) switchTo(b *server) {
	s.event("ask for a switch to %s", b)
	s.disturb(0)
	s.helpers.Go(func() { s.event("the switch to %s ends: %v", b, s.elect(b, false)) })
}
