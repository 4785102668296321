package clustersim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/vfs"
)

type scenario struct {
	topology
	script func(*sim)
}

// scenarios returns sequences of faults that random seeds seldom draw.
func scenarios() map[string]scenario {
	const delay = 10 * time.Millisecond
	three := topology{replicas: 3, controllers: 1, maxDelay: delay}
	with := func(change func(*topology)) topology {
		top := three
		change(&top)
		return top
	}
	twoCopies := with(func(t *topology) { t.copies = 2 })
	lossless := with(func(t *topology) { t.lossless = true })
	synced := with(func(t *topology) { t.syncFlush, t.maxDelay = true, time.Millisecond })
	keysAndMembers := with(func(t *topology) {
		t.level5, t.allServed, t.kinds = true, true, []string{"keyed", "keyed-switching", "broadcast"}
	})
	fixedPair := topology{replicas: 2, fixed: true, copies: 2, lossless: true}
	kept := smallDisks(false, 80, 80)
	kept.retention.keptLag = workload.UntilStop
	kept.retention.slips = len(workload.Slips())
	return map[string]scenario{
		"DeposedMasterConfirmsNothing":     {three, func(s *sim) { s.deposeLoneMaster(false) }},
		"DeposedMasterAcknowledgesNothing": {three, func(s *sim) { s.deposeLoneMaster(true) }},
		"EmptiedStoreIsNotElected": {
			with(func(t *topology) { t.separateID = true }), (*sim).returnEmptiedFirst,
		},
		"OldSnapshotIsNotElected": {
			with(func(t *topology) { t.syncFlush = true }), (*sim).returnSnapshotFirst,
		},
		"OldBackupIsNotElected": {synced, (*sim).returnBackupFirst},
		"RebuiltHostFoundsNoGroup": {
			with(func(t *topology) { t.replicas, t.sharedHosts = 2, true }), (*sim).rebuildHost,
		},
		"ConsumersDoNotCostTheFailover":        {three, (*sim).loseLoneMaster},
		"LongestLogWinsAfterAPowerLoss":        {three, (*sim).returnLongestLogFirst},
		"MajorityKeepsWhatItAcknowledged":      {twoCopies, (*sim).loseMasterBesideLaggard},
		"SealStopsAWorkingMaster":              {twoCopies, (*sim).deposeWorkingMaster},
		"ElectionHearsEnoughReplicas":          {twoCopies, (*sim).hearOnlyTheLaggard},
		"MemberLeavesWhenOthersHoldEverything": {twoCopies, (*sim).loseBothCopiesInTurn},
		"SlowFollowerDelaysNoSend":             {three, func(s *sim) { s.delayFollower(false) }},
		"SlowFollowerStaysInAMajority":         {twoCopies, func(s *sim) { s.delayFollower(true) }},
		"TornReplicasAreNoMajority":            {three, (*sim).returnLongestLogLast},
		"NameServerKnowsTheSurvivor": {
			with(func(t *topology) { t.replicas, t.sharedHosts = 2, true }), (*sim).rebuildHostBesideSurvivor,
		},
		"AbsentControllerDelaysNoRule": {
			with(func(t *topology) { t.replicas, t.controllers = 2, 3 }), (*sim).foundQuorumWithoutOne,
		},
		"PopWaitsForTheUnconfirmedTail": {
			with(func(t *topology) { t.replicas, t.zones = 2, true }), (*sim).returnAloneAfterPops,
		},
		"ReturningReplicaDoesNotUseAnothersID": {
			with(func(t *topology) { t.replicas = 5 }), (*sim).giveAwayIDOfPausedMaster,
		},
		"EmptiedStoresAreNewReplicas": {with(func(t *topology) { t.separateID = true }), (*sim).emptyAllStores},

		"KeysAndMembersSurviveFailovers": {keysAndMembers, (*sim).killMastersInTurn},
		"KeptTopicSurvivesSlips":         {kept, (*sim).slipInTurn},

		"ReplicasDeriveTheSameContent": {three, (*sim).awaitComparison},
		"LostMessageIsReported":        {smallDisks(false, 80), (*sim).damageOnlyCopy},
		"SlavesReportAnAbsentMaster":   {fixedPair, (*sim).stopFixedMaster},
		"CopyMayDeleteUnsavedSegments": {smallDisks(true, 80, 80), (*sim).copyStoreWithoutObject},
		"LastCopyIsNotReplaced":        {smallDisks(false, 80, 100), (*sim).spoilLongestLog},

		"OperatorRepeatsARefusedChange": {twoCopies, (*sim).changeKeyWithoutMaster},
		"FullDiskDrainsAfterAStart":     {smallDisks(true, 80), (*sim).restartOnFullDisk},
		"OperatorGivesUpADamagedTail":   {smallDisks(false, 80), (*sim).damageTailAndCrash},
		"HungFolderStopsNoClock":        {lossless, (*sim).hangFolderSyncs},
		"ScrubFindsUnreadDamage":        {lossless, (*sim).damageUnreadRecord},
		"OnlyALongStallEndsAMaster":     {synced, (*sim).stallMasters},

		"StalledFollowersFailNoSend":        {synced, (*sim).stallFollowers},
		"SlowDiskOfAFollowerDelaysNoSend":   {synced, func(s *sim) { s.slowDownOneDisk(s.followers()[0]) }},
		"SlowDiskOfAMasterDelaysNoSend":     {synced, func(s *sim) { s.slowDownOneDisk(s.master()) }},
		"MajorityOfDisksSurvivesAPowerLoss": {synced, (*sim).loseTheQuickDisk},
		"UnsyncedReplicaIsNotElected":       {synced, (*sim).returnTheSlowDiskFirst},
		"ReplicasRepairEachOther":           {lossless, func(s *sim) { s.scatterFault(); s.killMastersInTurn() }},
	}
}

// TestScenarios runs each scenario with the workload, the recovery and the checks of TestSeeds. A planted
// fault may need several ATTEMPTS to show.
func TestScenarios(t *testing.T) {
	needOverlay(t)
	for name, scenario := range scenarios() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := envInt(t, "SEED", 1)
			for seed := first; seed < first+envInt(t, "ATTEMPTS", 1) && !t.Failed(); seed++ {
				r := simulate(t, seed, scenario.topology, scenario.script)
				if r.Void || (r.MayStrand && r.Exercised[operatorAcceptsLoss] == 0) {
					t.Errorf("the oracle has excused what the scenario is to check:\n%s", strings.Join(r.Events, "\n"))
				}
			}
		})
	}
}

func (s *sim) followers() []*server { return without(s.brokers, s.master()) }

// killMastersInTurn gives each master the time to log the positions of a broadcast's members.
func (s *sim) killMastersInTurn() {
	for range 3 {
		time.Sleep(between(s.rng, 5*time.Second, 7*time.Second))
		s.replaceMaster()
	}
}

// replaceMaster kills the master, and starts it again when another one serves.
func (s *sim) replaceMaster() {
	master := s.master()
	s.kill(master)
	s.await(recoveryTime, func() bool { return s.master() != master && s.serving() })
	s.release(master)
}

// delayFollower makes the acknowledgements of one follower late for a while.
func (s *sim) delayFollower(stays bool) {
	const delay, slowMember = 200 * time.Millisecond, "a slow follower is not handled"
	master, slow := s.master(), s.followers()[0]
	s.net.AddDelay(slow.host, master.host, delay)
	defer s.net.AddDelay(slow.host, master.host, -delay)
	time.Sleep(5 * time.Second)
	for range 100 {
		m := s.send(master)
		v := s.currentView()
		if !m.Succeeded() || m.End.Sub(m.Begin) > delay/2 || slices.Contains(v.set, slow) != stays {
			s.fail(slowMember, "a send ends with %v after %v; the controllers say %v", m.Err, m.End.Sub(m.Begin), v)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// deposeLoneMaster cuts off a master whose followers have just gone, and lets them elect another.
func (s *sim) deposeLoneMaster(lowerMinimum bool) {
	old, followers := s.master(), s.followers()
	s.kill(followers...)
	for range 3 { // The old master stores these messages, and cannot confirm them.
		s.helpers.Go(func() { s.send(old) })
	}
	time.Sleep(500 * time.Millisecond)
	restore := s.cut([]*server{old}, s.others(old), true)
	s.release(followers...)
	if !s.await(recoveryTime, func() bool { return s.master() != old && s.serving() }) {
		s.fail(downWithoutOne, "%s is cut off, and the controllers say %v", old, s.currentView())
	}
	time.Sleep(3 * time.Second)
	if lowerMinimum {
		s.locked(func() { s.minimum = 1 })
		s.setKeys(map[string]string{"minInSyncReplicas": "1"}, old)
		time.Sleep(2 * time.Second)
	}
	restore()
	time.Sleep(3 * time.Second)
}

// returnFirst starts the controllers and one replica, and the other replicas after the grace period.
func (s *sim) returnFirst(first *server) {
	s.release(s.quorum...)
	s.release(first)
	time.Sleep(2*gracePeriod + 3*time.Second) // New controllers take a further period to miss the master.
	s.release(without(s.brokers, first)...)
}

func (s *sim) returnEmptiedFirst() {
	b := s.followers()[0]
	s.kill(slices.Concat(s.quorum, s.brokers)...)
	s.emptyDisks(true, b)
	s.returnFirst(b)
}

func (s *sim) returnSnapshotFirst() {
	b := s.followers()[0]
	s.takeSnapshot(b)
	s.returnOutdatedFirst(b)
}

// returnBackupFirst copies the disk of a stopped replica. Unlike a snapshot, that shows no sign of a power loss.
func (s *sim) returnBackupFirst() {
	b := s.followers()[0]
	s.terminate(b)
	time.Sleep(5 * time.Second)
	s.takeSnapshot(b)
	s.release(b)
	s.require(s.await(recoveryTime, s.allServing), "the replica is in sync again")
	s.returnOutdatedFirst(b)
}

// returnOutdatedFirst ends all servers, and starts one replica from its snapshot before the others.
func (s *sim) returnOutdatedFirst(b *server) {
	time.Sleep(3 * time.Second)
	s.kill(slices.Concat(s.quorum, s.brokers)...)
	s.restoreSnapshot(b)
	s.returnFirst(b)
}

// rebuildHost replaces the disk of the host that has the only controller and one replica of a pair.
func (s *sim) rebuildHost() {
	c, b := s.quorum[0], s.brokers[0]
	s.terminate(b)
	time.Sleep(2 * time.Second)
	s.kill(c)
	s.emptyDisks(false, c, b)
	time.Sleep(3 * time.Second)
	s.release(c)
	time.Sleep(2 * time.Second)
	s.release(b)
	time.Sleep(gracePeriod + 5*time.Second)
}

// foundQuorumWithoutOne replaces the disks of all controllers and of a follower, and starts one
// controller late.
func (s *sim) foundQuorumWithoutOne() {
	b := s.followers()[0]
	s.kill(b)
	time.Sleep(2 * time.Second)
	s.kill(s.quorum...)
	s.emptyDisks(false, append(slices.Clone(s.quorum), b)...)
	s.release(b)
	s.release(s.quorum[1:]...)
	time.Sleep(2*gracePeriod + 3*time.Second)
	s.release(s.quorum[0])
}

// giveAwayIDOfPausedMaster lets new controllers give the first id to an emptied store, while the
// broker that has that id stands still.
func (s *sim) giveAwayIDOfPausedMaster() {
	ids := s.currentView().ids
	byID := slices.SortedFunc(slices.Values(s.brokers), func(a, b *server) int { return int(ids[a] - ids[b]) })
	paused := byID[0].process
	paused.pauses.Add(1)
	paused.endpoint.Pause()
	time.Sleep(4 * time.Second)
	lost := append(slices.Clone(s.quorum), without(byID[1:], s.master())[0])
	s.kill(lost...)
	s.emptyDisks(false, lost...)
	s.release(lost...)
	time.Sleep(4 * time.Second)
	paused.pauses.Add(-1)
	paused.endpoint.Resume()
}

// returnAloneAfterPops leaves a master below its minimum, with messages and their leases in the
// unconfirmed end of its log.
func (s *sim) returnAloneAfterPops() {
	for range 3 {
		for range 20 {
			s.work.SendTo(s.operator.admin.Client, s.master().addr, "pop")
		}
		time.Sleep(400 * time.Millisecond)
		s.kill(s.brokers...)
		s.release(s.brokers[0])
		time.Sleep(gracePeriod + 5*workload.InvisibleTime)
		s.release(s.brokers[1])
		s.await(recoveryTime, s.serving)
		time.Sleep(3 * time.Second)
	}
}

// loseLoneMaster loses a master for good after it has served consumers without its followers.
func (s *sim) loseLoneMaster() {
	master, followers := s.master(), s.followers()
	s.kill(followers...)
	time.Sleep(4 * time.Second)
	s.lose(master)
	s.release(followers...)
}

// returnLongestLogFirst cuts all power. Only the follower that returns first keeps unsynced writes.
func (s *sim) returnLongestLogFirst() {
	master, first := s.master(), s.followers()[0]
	time.Sleep(flushInterval - time.Duration(time.Now().UnixNano())%flushInterval + flushInterval*9/10)
	s.cutPower(func(b *server) vfs.CrashMode {
		if b == first {
			return vfs.CrashKeep
		}
		return vfs.CrashDrop
	}, slices.Concat(s.quorum, s.brokers)...)
	s.release(s.quorum...)
	for _, b := range slices.Concat([]*server{first}, without(s.brokers, first, master), []*server{master}) {
		time.Sleep(700 * time.Millisecond)
		s.release(b)
	}
}

// loseMasterBesideLaggard loses the master just after it has acknowledged a message that the
// follower with the lower id lacks.
func (s *sim) loseMasterBesideLaggard() {
	master, followers, ids := s.master(), s.followers(), s.currentView().ids
	laggard := slices.MinFunc(followers, func(a, b *server) int { return int(ids[a] - ids[b]) })
	defer s.cut([]*server{master}, []*server{laggard}, true)()
	if m := s.send(master); !m.Succeeded() {
		s.fail(downWithoutOne, "%s is cut off, and a send is answered with %v", laggard, m.Err)
	}
	s.lose(master)
}
