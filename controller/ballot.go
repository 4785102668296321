package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// This file is the leader's decision in the election of a group at format level 3. It is pure, and
// none of it is replicated: only the command that tally.next returns enters the raft log.

const (
	// collectTime is how long an election that could be decided waits for live replicas that have
	// not reported yet. They would miss the new SyncStateSet, and might be the better master.
	collectTime = 250 * time.Millisecond
	// successorTime replaces collectTime while a named successor is alive but not known to be
	// complete.
	successorTime = time.Second
	// A group that seems new may be one that the controllers have lost, and any of its stores may
	// show that. So it is founded only when the leader has listened for foundingDelay, and when
	// every registered replica has reported or has had foundingTime for that.
	foundingDelay = 300 * time.Millisecond
	foundingTime  = 2 * time.Second
	// epochGap is added to the epochs that stores report to controllers which have lost the group.
	// The former controllers may have given the next few epochs to a store that is absent now, and
	// no epoch may be given twice.
	epochGap = 1 << 16
	// reportLifetime is how long a report counts. A replica repeats it ten times a second.
	reportLifetime = 2 * time.Second
)

// receivedReport is a replica's latest report.
type receivedReport struct {
	election.Report
	first  time.Time // When the replica first reported in this election.
	sealed time.Time // When it first reported with the present value of Report.Sealed.
	last   time.Time // When this report arrived.
}

// isUnrelatedTo reports whether the next report comes from another process or another election, so
// that the times of r do not carry over to it.
func (r *receivedReport) isUnrelatedTo(next *election.Report, now time.Time) bool {
	if r.Incarnation != next.Incarnation || now.Sub(r.last) > reportLifetime {
		return true
	}
	return r.Sealed != 0 && r.Sealed != next.Sealed
}

// reportEvent enters a report into the table of heartbeats.
type reportEvent struct {
	Broker
	election.Report
}

func (e *reportEvent) step(l *Liveness, now time.Time) Asked {
	v := l.broker(e.Broker)
	old := v.report
	next := &receivedReport{Report: e.Report, first: now, sealed: now, last: now}
	v.report = next
	if old == nil || old.isUnrelatedTo(&e.Report, now) {
		return Asked{Changed: true}
	}
	next.first = old.first
	if old.Sealed == e.Sealed {
		next.sealed = old.sealed
	}
	return Asked{Changed: old.Sealed != e.Sealed}
}

// electionPolicy holds the leader's settings.
type electionPolicy struct {
	unclean    bool // enableElectUncleanMaster.
	candidates int  // See Server.AwaitCandidates.
	// rival is the address of a member that holds the log of another quorum. That log may have the history
	// of a group which this quorum takes for new or lost.
	rival string
}

// tally is what the leader knows at one moment about the election of a group without a master.
type tally struct {
	electionPolicy
	g *Group
	// heartbeats lists the live replicas, with their health and priority.
	heartbeats *Elect
	// reports holds the result of usableReport for each replica that has one, sealed or not.
	reports map[int64]*election.Report
	// ballot is the input of the rule. If the group has a history, it holds only sealed reports.
	ballot election.Ballot
	// collectingFor is the time since the first report for the sealed epoch.
	collectingFor time.Duration
	// tooEarlyToFound means that foundingDelay or foundingTime has not passed yet.
	tooEarlyToFound bool
	// masters counts the masters that other groups have on a host.
	masters func(host string) int
}

func newTally(g *Group, l *Liveness, now time.Time, policy electionPolicy) *tally {
	t := &tally{
		electionPolicy: policy, g: g, heartbeats: Ballot(g, l, now), reports: map[int64]*election.Report{},
		ballot:  election.Ballot{Group: g.ID, Laggards: g.Laggards, Unsynced: g.Unsynced, Former: g.Seal.Former},
		masters: func(string) int { return 0 },
	}
	for _, id := range g.present() {
		r := g.Replicas[id]
		replica := election.Replica{ID: id, Addr: r.Addr, Member: g.trusts(id)}
		if received := t.usableReport(l, id, now); received != nil {
			t.reports[id] = &received.Report
			if t.hasSealed(id) {
				t.collectingFor = max(t.collectingFor, now.Sub(received.sealed))
			}
			// A group without a history is sealed only once its election could be decided, so
			// reports count before they are sealed. doneCollecting waits until they all are.
			if t.hasSealed(id) || !g.hasHistory() {
				replica.Report = t.reports[id]
				replica.Waited = now.Sub(received.first)
			}
		}
		if !r.Learner || replica.Report != nil { // No election waits for a learner.
			t.ballot.Replicas = append(t.ballot.Replicas, replica)
		}
	}
	silent := slices.ContainsFunc(t.ballot.Replicas, func(r election.Replica) bool { return r.Report == nil })
	waited := slices.ContainsFunc(t.ballot.Replicas, func(r election.Replica) bool { return r.Waited >= foundingTime })
	awaitsSilent := silent && !waited
	mayHearMore := now.Sub(l.since) < foundingDelay || awaitsSilent
	t.tooEarlyToFound = g.MasterEpoch == 0 && mayHearMore
	return t
}

// usableReport returns a replica's report, or nil unless the replica is alive and the report is a
// recent one of its registered process. An earlier process may have had a longer log.
func (t *tally) usableReport(l *Liveness, id int64, now time.Time) *receivedReport {
	r := t.g.Replicas[id]
	v := l.brokers[Broker{t.g.Name, id}]
	current := t.heartbeats.isAlive(id) && v.report != nil &&
		v.report.Incarnation == r.Incarnation && now.Sub(v.report.last) <= reportLifetime
	if !current {
		return nil
	}
	if !t.g.hasHistory() && v.report.Suspended { // Only Ballot.Decide can use such a report.
		return nil
	}
	return v.report
}

// hasSealed reports whether a replica has reported for the group's present epoch. It has then
// stopped following the masters of earlier epochs, so its log stays as it was reported.
func (t *tally) hasSealed(id int64) bool {
	r := t.reports[id]
	return r != nil && r.Sealed != 0 && r.Sealed == t.g.MasterEpoch && r.Floor <= r.Sealed
}

// canServe reports whether a replica has reported a store with which it could be master.
func (t *tally) canServe(id int64) bool {
	r := t.reports[id]
	return r != nil && r.Electable()
}

// next returns the command that takes the election further, or nil if it has to wait. That is an
// Elect if the epoch must be raised before the replicas can report for it, and else a promotion.
func (t *tally) next() Command {
	floor := t.epochFloor()
	verdict, basis := t.verdict()
	maySeal := t.g.hasHistory() || len(verdict.Complete) > 0
	if floor > t.g.MasterEpoch && maySeal {
		e := t.heartbeats
		e.Trigger = ByController
		e.MasterEpoch = t.g.MasterEpoch
		e.KnownEpoch = floor - 1
		return e
	}
	// A replica that is about to stop is passed over. As master it could be the only member of the
	// new SyncStateSet, and the group would then have to wait for its return.
	verdict.Complete = slices.DeleteFunc(verdict.Complete, func(id int64) bool { return t.reports[id].Leaving })
	if len(verdict.Complete) == 0 || !t.doneCollecting(verdict) {
		return nil
	}
	if invariant.Enabled {
		for _, id := range verdict.Complete {
			invariant.Check(t.hasSealed(id) && t.canServe(id),
				"replica %d may be promoted in epoch %d with the report %+v", id, t.g.MasterEpoch, t.reports[id])
		}
	}
	return t.promote(verdict, basis)
}

// epochFloor returns the lowest epoch that the next master may get, by what the replicas report.
func (t *tally) epochFloor() (floor int32) {
	for _, r := range t.reports {
		floor = max(floor, r.Floor)
		mayHaveHadMasters := r.Known.Group != 0 || t.g.Seal.AcceptLoss
		if !t.g.hasHistory() && mayHaveHadMasters {
			floor = max(floor, min(max(r.Known.Epoch, r.Log.Epoch), maxMasterEpoch-epochGap)+epochGap)
		}
	}
	return floor
}

// verdict returns the replicas that may become master, and why. They are those of ruleVerdict,
// unless an operator has accepted a loss of acknowledged messages by a command or by a setting.
// The basis FromRest marks a verdict that only this consent allows.
func (t *tally) verdict() (election.Verdict, Basis) {
	g := t.g
	v, basis := t.ruleVerdict()
	named := g.Seal.Successor
	// A report counts once its replica has stopped following. A group without a history is sealed
	// only after a verdict, so there any report counts.
	namedCounts := t.hasSealed(named) || !g.hasHistory()
	namedCanServe := t.canServe(named) && namedCounts
	switch {
	case g.Seal.AcceptLoss && namedCanServe && slices.Contains(v.Complete, named):
		// The rule allows the named replica anyway. Lossy lets replicas that have refused to follow
		// its log drop the records that it lacks.
		v.Lossy = true
	case g.Seal.AcceptLoss && namedCanServe: // The operator overrides the rule.
		return election.Verdict{Complete: []int64{named}, Lossy: true}, FromRest
	case len(v.Complete) > 0 || !g.hasHistory():
		// The verdict stands. The settings below apply only to a known group for which the rule has
		// no winner yet.
	case t.unclean && namedCanServe:
		return election.Verdict{Complete: []int64{named}}, FromRest
	case t.unclean || t.mayFailOverWithOneCopy(): // The highest log that was reported wins.
		if highest := t.ballot.Highest(); len(highest.Complete) > 0 {
			return election.Verdict{Complete: highest.Complete, Lossy: g.Rule.Copies == 1}, FromRest
		}
	}
	return v, basis
}

// ruleVerdict applies the rule of package election. It also delays the founding of a new group
// while a store that has not reported might show that the group is not new.
func (t *tally) ruleVerdict() (election.Verdict, Basis) {
	if t.g.hasHistory() {
		return t.ballot.Decide(), InSync
	}
	if len(t.reports) < t.candidates || t.rival != "" {
		return election.Verdict{}, First
	}
	v, knownGroup := election.Found(t.ballot.Replicas)
	foundsNewGroup := knownGroup == 0 && len(v.Complete) > 0
	if foundsNewGroup && t.tooEarlyToFound {
		return election.Verdict{InGrace: true}, First
	}
	if departed := t.departed(); foundsNewGroup && len(departed) > 0 {
		return election.Verdict{Missing: departed}, First
	}
	return v, First
}

// departed returns the brokers that name servers have seen leave the group, and that have not
// reported. There are none once any store has a log, because such a broker may be back at another
// address.
func (t *tally) departed() (addrs []string) {
	for _, r := range t.reports {
		if r.Log.End > 0 {
			return nil
		}
		addrs = append(addrs, r.Departed...)
	}
	for id := range t.reports {
		addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == t.g.Replicas[id].Addr })
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// mayFailOverWithOneCopy reports whether the group confirms records with the master's copy alone,
// and the rule would find a master if every member had them. With one copy no other replica can be
// proven complete, but such a group has accepted that a failover loses the master's last records.
func (t *tally) mayFailOverWithOneCopy() bool {
	if t.g.Rule.Copies != 1 {
		return false
	}
	b := t.ballot
	b.Laggards = 0
	return len(b.Decide().Complete) > 0
}

// doneCollecting reports whether the election need not wait for further live replicas.
func (t *tally) doneCollecting(v election.Verdict) bool {
	successor := t.g.Seal.Successor
	limit := collectTime
	if t.heartbeats.isAlive(successor) && !slices.Contains(v.Complete, successor) {
		limit = successorTime
	}
	for id, vitals := range t.heartbeats.Alive {
		if t.hasSealed(id) {
			continue
		}
		fit := !vitals.Sick && !t.isUnfitFormerMaster(id) && !t.g.Replicas[id].Learner
		worthWaiting := fit || id == successor // The successor's last heartbeat may be out of date.
		if worthWaiting && t.collectingFor < limit {
			return false
		}
		// The verdict on a group without a history has counted this report before it was sealed.
		// The log may have grown since, so this wait has no limit.
		if !t.g.hasHistory() && t.reports[id] != nil {
			return false
		}
	}
	return true
}

// promote chooses the master among the replicas of a verdict. The other healthy ones join its
// SyncStateSet, unless the election has overridden the rule or founds a new group.
func (t *tally) promote(v election.Verdict, basis Basis) *promotion {
	g := t.g
	master := slices.MinFunc(v.Complete, t.compareCandidates)
	mayLoseRecords := v.Lossy || v.Doubtful
	switch {
	case basis != FromRest && mayLoseRecords:
		basis = unproven
	case basis == InSync && !slices.Contains(g.SyncStateSet, master):
		basis = FromELR
	}
	p := &promotion{
		Name: g.Name, Epoch: g.MasterEpoch, SetEpoch: g.SyncStateSetEpoch, Seal: g.Seal, Master: master,
		Lives: map[int64]int64{}, Basis: basis, Lossy: v.Lossy || t.inheritsLoss(master),
		Group: t.reports[master].Known.Group, Level: t.firstLevel(master),
	}
	foundsNewGroup := !g.hasHistory() && p.Group == 0
	for _, id := range v.Complete {
		joinsMaster := !t.isSick(id) && basis != FromRest && !foundsNewGroup
		if id == master || joinsMaster {
			p.Lives[id] = t.reports[id].Incarnation
		}
	}
	return p
}

// inheritsLoss reports whether controllers that learn a group from its master's store must learn of an accepted loss
// too. A replica that is not in sync may still hold the lost records, and could otherwise never follow.
func (t *tally) inheritsLoss(master int64) bool {
	known := t.reports[master].Known
	isOutside := func(id int64) bool { return known.Members[id] == "" }
	return !t.g.hasHistory() && known.LossEpoch > 0 && slices.ContainsFunc(t.g.electable(), isOutside)
}

func (t *tally) isSick(id int64) bool { return t.reports[id].Sick || t.isUnfitFormerMaster(id) }

// isUnfitFormerMaster reports whether the election began because this replica, as master, was dead
// or sick.
func (t *tally) isUnfitFormerMaster(id int64) bool { return id == t.g.Seal.Former && t.g.Seal.Unfit }

// compareCandidates orders the replicas of a verdict, the best first. Any of them may be master, so
// this order has no bearing on safety. It prefers, in turn:
//
//  1. the named successor;
//  2. a healthy replica;
//  3. the one that has deleted the fewest unexpired bytes for lack of space;
//  4. if the former master has a zone, the best priority, and then that zone;
//  5. the highest log, and then the best priority;
//  6. the host with the fewest masters, and then the lowest id.
func (t *tally) compareCandidates(a, b int64) int {
	seal := t.g.Seal
	zone := t.g.Replicas[seal.Former].Zone
	prefer := func(quality func(int64) bool) int {
		switch {
		case quality(a) == quality(b):
			return 0
		case quality(a):
			return -1
		}
		return 1
	}
	priority := cmp.Compare(t.heartbeats.Alive[a].Priority, t.heartbeats.Alive[b].Priority)
	placement := 0
	if zone != "" {
		placement = cmp.Or(priority, prefer(func(id int64) bool { return t.g.Replicas[id].Zone == zone }))
	}
	length := t.reports[b].Log.Compare(t.reports[a].Log)
	return cmp.Or(
		prefer(func(id int64) bool { return id == seal.Successor }),
		prefer(func(id int64) bool { return !t.isSick(id) }),
		cmp.Compare(t.reports[a].Lacking, t.reports[b].Lacking),
		placement, length, priority,
		cmp.Compare(t.masters(t.g.Replicas[a].host()), t.masters(t.g.Replicas[b].host())), cmp.Compare(a, b))
}

// askTheStatus ends every text that an operator reads where a loss may have to be accepted. Controllers that
// have just begun to lead may not have heard a replica that runs, so they never advise that themselves.
const askTheStatus = "run castor status, which also asks the replicas, to learn whether a loss must be accepted"

// explain tells castor status why the group has no master, and which command would end that with a loss.
func (t *tally) explain() string {
	reason, best := t.obstacle()
	if best == noMaster {
		return reason
	}
	return fmt.Sprintf("%s; to go on with the log of replica %d, run %v", reason, best,
		cmdline.Build("mqadmin electMaster -c %s -bn %s -b %d --acceptLoss", t.g.Cluster, t.g.Name, best))
}

// advise is explain for the log and for a refusal, which reach an operator unchecked.
func (t *tally) advise() string {
	reason, best := t.obstacle()
	if best == noMaster {
		return reason
	}
	return reason + "; " + askTheStatus
}

// obstacle says why the group has no master. Unless best is noMaster, an operator can end the wait by accepting
// that replica's log.
func (t *tally) obstacle() (reason string, best int64) {
	v, _ := t.verdict()
	switch {
	case len(v.Complete) > 0:
		return "an election is in progress", noMaster
	case t.rival != "" && !t.g.hasHistory():
		return "the election waits for the controllers' disks: the controller at " + t.rival + " holds the log of " +
			"another quorum; mount the disks of the others, or stop that controller if they are lost", noMaster
	case v.InGrace && len(v.Missing) > 0:
		return fmt.Sprintf("the election waits up to %v for %s", election.Grace, t.g.describeAddrs(v.Missing)), noMaster
	case v.InGrace:
		return fmt.Sprintf("the election waits up to %v for further replicas", election.Grace), noMaster
	case len(v.Missing) > 0 && slices.Equal(v.Missing, t.departed()):
		forget := cmdline.Build("mqadmin deleteKvConfig -s %s -k %s", routeext.DepartedNamespace, t.g.Name)
		reason = fmt.Sprintf("the election waits for %s, which may hold acknowledged messages of an earlier group "+
			"of this name; if that is gone for good, run %v", t.g.describeAddrs(v.Missing), forget)
	case len(v.Missing) > 0:
		reason = "the election waits for " + t.g.describeAddrs(v.Missing) +
			", which may hold acknowledged messages that the others lack"
	case !t.g.hasHistory() && len(t.reports) < max(1, t.candidates):
		return fmt.Sprintf("the first election waits for the running replicas: %d of %d have reported",
			len(t.reports), max(1, t.candidates)), noMaster
	default:
		reason = "no store is known to hold every acknowledged message"
	}
	best = t.highestReporter()
	if best == noMaster {
		reason += "; no replica that could be master is running"
	}
	return reason, best
}

// highestReporter returns the replica with the highest log among those that could serve, whether or
// not they are members. It returns noMaster if there is none.
func (t *tally) highestReporter() (best int64) {
	for _, id := range t.g.electable() {
		if !t.canServe(id) {
			continue
		}
		if best == noMaster || t.reports[id].Log.Compare(t.reports[best].Log) > 0 {
			best = id
		}
	}
	return best
}

// describe names replicas to an operator.
func (g *Group) describe(ids []int64) string {
	var names []string
	for _, id := range ids {
		if r := g.Replicas[id]; !r.Replaced {
			names = append(names, fmt.Sprintf("replica %d at %s", id, r.Addr))
		}
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}

// describeAddrs is describe for addresses, at which no replica need be registered.
func (g *Group) describeAddrs(addrs []string) string {
	names := make([]string, len(addrs))
	for i, addr := range addrs {
		names[i] = "the broker at " + addr
		for _, id := range g.present() {
			if g.Replicas[id].Addr == addr {
				names[i] = g.describe([]int64{id})
			}
		}
	}
	return strings.Join(names, ", ")
}
