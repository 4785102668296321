package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/election"
)

const (
	// collectTime is how long an election that could be decided waits for live replicas that have not
	// reported yet. They would miss the new SyncStateSet, and might be the better master.
	collectTime = 250 * time.Millisecond
	// successorTime replaces collectTime while the election of a named replica is not certain.
	successorTime = time.Second
	// A new group is founded when the leader has listened for foundingDelay, and when every replica with
	// an id has reported or had foundingTime for that. Any of them may bring an earlier group.
	foundingDelay = 300 * time.Millisecond
	foundingTime  = 2 * time.Second
	// epochGap separates the epochs of controllers that have learned a group from its stores from
	// those that earlier controllers may have given to a store that is absent now.
	epochGap = 1 << 16
	// reportLifetime is how long a report counts. A replica repeats it ten times a second.
	reportLifetime = 2 * time.Second
)

// receivedReport is a replica's latest report.
type receivedReport struct {
	election.Report
	// first is the time of the first report in this election, sealed that of the first for the epoch.
	first, sealed, last time.Time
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
	if old == nil || old.Incarnation != e.Incarnation || now.Sub(old.last) > reportLifetime ||
		old.Sealed != 0 && old.Sealed != e.Sealed {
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
}

// tally is the state of the election of a group at level 3. It is pure.
type tally struct {
	electionPolicy
	g       *Group
	facts   *Elect                     // The live replicas.
	reports map[int64]*election.Report // Of live replicas in their present lives, sealed or not.
	ballot  election.Ballot
	open    time.Duration         // The time since the first report for the sealed epoch.
	early   bool                  // It is too early to found a new group.
	masters func(host string) int // Counts the masters of other groups.
}

func newTally(g *Group, l *Liveness, now time.Time, policy electionPolicy) *tally {
	t := &tally{
		electionPolicy: policy, g: g, facts: Ballot(g, l, now), reports: map[int64]*election.Report{},
		ballot:  election.Ballot{Group: g.ID, Laggards: g.Laggards, Former: g.Seal.Former},
		masters: func(string) int { return 0 },
	}
	for _, id := range g.present() {
		r := g.Replicas[id]
		replica := election.Replica{ID: id, Addr: r.Addr, Member: g.trusts(id)}
		if v := l.brokers[Broker{g.Name, id}]; t.facts.lives(id) && v.report != nil &&
			v.report.Incarnation == r.Incarnation && now.Sub(v.report.last) <= reportLifetime &&
			(g.ID != 0 || !v.report.Suspended) { // Only the rule for known members can use such a report.
			t.reports[id] = &v.report.Report
			if t.sealed(id) {
				t.open = max(t.open, now.Sub(v.report.sealed))
			}
			if t.sealed(id) || g.ID == 0 { // The first election seals only when it can be decided.
				replica.Report = t.reports[id]
				replica.Waited = now.Sub(v.report.first)
			}
		}
		if !r.Learner || replica.Report != nil {
			t.ballot.Replicas = append(t.ballot.Replicas, replica)
		}
	}
	silent := slices.ContainsFunc(t.ballot.Replicas, func(r election.Replica) bool { return r.Report == nil })
	waited := slices.ContainsFunc(t.ballot.Replicas, func(r election.Replica) bool { return r.Waited >= foundingTime })
	t.early = g.MasterEpoch == 0 && (now.Sub(l.since) < foundingDelay || silent && !waited)
	return t
}

func (t *tally) sealed(id int64) bool {
	r := t.reports[id]
	return r != nil && r.Sealed != 0 && r.Sealed == t.g.MasterEpoch && r.Floor <= r.Sealed
}

// canServe reports whether a replica has reported a store with which it could be master.
func (t *tally) canServe(id int64) bool {
	r := t.reports[id]
	return r != nil && r.Electable()
}

// next returns the command that takes the election further, or nil if it has to wait.
func (t *tally) next() Command {
	floor := int32(0)
	for _, r := range t.reports {
		floor = max(floor, r.Floor)
		if t.g.ID == 0 && (r.Known.Group != 0 || t.g.Seal.AcceptLoss) {
			floor = max(floor, min(max(r.Known.Epoch, r.Log.Epoch), maxMasterEpoch-epochGap)+epochGap)
		}
	}
	verdict, basis := t.verdict()
	if floor > t.g.MasterEpoch && (t.g.ID != 0 || len(verdict.Complete) > 0) {
		e := t.facts
		e.Trigger = ByController
		e.MasterEpoch = t.g.MasterEpoch
		e.KnownEpoch = floor - 1
		return e
	}
	// A master that stops at once would leave a set in which no other replica is trusted.
	verdict.Complete = slices.DeleteFunc(verdict.Complete, func(id int64) bool { return t.reports[id].Leaving })
	if len(verdict.Complete) == 0 || !t.collected(verdict) {
		return nil
	}
	return t.promote(verdict, basis)
}

// verdict applies the rule, and then the settings by which an operator has accepted a loss.
func (t *tally) verdict() (v election.Verdict, basis Basis) {
	g, named := t.g, t.g.Seal.Successor
	if basis = InSync; g.ID != 0 {
		v = t.ballot.Decide()
	} else if basis = First; len(t.reports) >= t.candidates {
		var known uint64
		if v, known = election.Found(t.ballot.Replicas); known == 0 && t.early && len(v.Complete) > 0 {
			v = election.Verdict{InGrace: true}
		}
		if departed := t.departed(); known == 0 && len(v.Complete) > 0 && len(departed) > 0 {
			v = election.Verdict{Missing: departed}
		}
	}
	namedCan := t.canServe(named) && (t.sealed(named) || g.ID == 0)
	switch {
	case g.Seal.AcceptLoss && namedCan && slices.Contains(v.Complete, named):
		v.Lossy = true // Replicas that have refused to follow this log may do so now.
	case g.Seal.AcceptLoss && namedCan:
		return election.Verdict{Complete: []int64{named}, Lossy: true}, FromRest
	case len(v.Complete) > 0 || g.ID == 0:
	case t.unclean && namedCan:
		return election.Verdict{Complete: []int64{named}}, FromRest
	case t.unclean || g.Rule.Copies == 1 && t.oneCopySurvives():
		if highest := t.ballot.Highest(); len(highest.Complete) > 0 {
			return election.Verdict{Complete: highest.Complete, Lossy: g.Rule.Copies == 1}, FromRest
		}
	}
	return v, basis
}

// departed returns the brokers that name servers have seen leave the group, and that have not reported.
// There are none once any store has a log, because such a broker may be back at another address.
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

// oneCopySurvives reports whether a group that confirms with one copy could elect if it used more.
// Such a group has accepted that a failover loses the master's last records.
func (t *tally) oneCopySurvives() bool {
	b := t.ballot
	b.Laggards = 0
	return len(b.Decide().Complete) > 0
}

// collected reports whether the election need not wait for further live replicas.
func (t *tally) collected(v election.Verdict) bool {
	seal := t.g.Seal
	limit := collectTime
	if t.facts.lives(seal.Successor) && !slices.Contains(v.Complete, seal.Successor) {
		limit = successorTime
	}
	for id, vitals := range t.facts.Alive {
		expected := !vitals.Sick && (id != seal.Former || !seal.Unfit) && !t.g.Replicas[id].Learner
		expected = expected || id == seal.Successor // Its last heartbeat may be out of date.
		// The first election has counted reports that are not sealed, so it needs every one of them.
		if !t.sealed(id) && (expected && t.open < limit || t.g.ID == 0 && t.reports[id] != nil) {
			return false
		}
	}
	return true
}

// promote chooses the master among the complete replicas. The healthy ones form its SyncStateSet.
func (t *tally) promote(v election.Verdict, basis Basis) *promotion {
	g := t.g
	master := slices.MinFunc(v.Complete, t.compare)
	switch {
	case basis != FromRest && (v.Lossy || v.Doubtful):
		basis = unproven
	case basis == InSync && !slices.Contains(g.SyncStateSet, master):
		basis = FromELR
	}
	p := &promotion{
		Name: g.Name, Epoch: g.MasterEpoch, SetEpoch: g.SyncStateSetEpoch, Seal: g.Seal, Master: master,
		Lives: map[int64]int64{}, Basis: basis, Lossy: v.Lossy, Group: t.reports[master].Known.Group,
		Level: t.firstLevel(master),
	}
	for _, id := range v.Complete {
		if id == master || !t.sick(id) && basis != FromRest && (g.ID != 0 || p.Group != 0) {
			p.Lives[id] = t.reports[id].Incarnation
		}
	}
	return p
}

func (t *tally) sick(id int64) bool {
	return t.reports[id].Sick || id == t.g.Seal.Former && t.g.Seal.Unfit
}

// compare orders complete replicas, the best first. The successor of a master with a zone is chosen
// by priority and zone before length, because any of these logs will do. Of equals, the one on the
// host with the fewest masters wins.
func (t *tally) compare(a, b int64) int {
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
	priority := cmp.Compare(t.facts.Alive[a].Priority, t.facts.Alive[b].Priority)
	placement := 0
	if zone != "" {
		placement = cmp.Or(priority, prefer(func(id int64) bool { return t.g.Replicas[id].Zone == zone }))
	}
	length := t.reports[b].Log.Compare(t.reports[a].Log)
	return cmp.Or(
		prefer(func(id int64) bool { return id == seal.Successor }),
		prefer(func(id int64) bool { return !t.sick(id) }),
		cmp.Compare(t.reports[a].Lacking, t.reports[b].Lacking),
		placement, length, priority,
		cmp.Compare(t.masters(t.g.Replicas[a].host()), t.masters(t.g.Replicas[b].host())), cmp.Compare(a, b))
}

// explain tells an operator why the group has no master, and what ends that.
func (t *tally) explain() string {
	v, _ := t.verdict()
	var reason string
	switch {
	case len(v.Complete) > 0:
		return "an election is in progress"
	case v.InGrace && len(v.Missing) > 0:
		return fmt.Sprintf("the election waits up to %v for %s", election.Grace, t.g.describeAddrs(v.Missing))
	case v.InGrace:
		return fmt.Sprintf("the election waits up to %v for further replicas", election.Grace)
	case len(v.Missing) > 0:
		reason = "the election waits for " + t.g.describeAddrs(v.Missing) +
			", which may hold acknowledged messages that the others lack"
	case t.g.ID == 0 && len(t.reports) < max(1, t.candidates):
		return fmt.Sprintf("the first election waits for the running replicas: %d of %d have reported",
			len(t.reports), max(1, t.candidates))
	default:
		reason = "no store is known to hold every acknowledged message"
	}
	best := t.best()
	if best == noMaster {
		return reason + "; no replica that could be master is running"
	}
	return fmt.Sprintf("%s; to go on with the log of replica %d, run mqadmin electMaster "+
		"-c %s -bn %s -b %d --acceptLoss", reason, best, t.g.Cluster, t.g.Name, best)
}

// best returns the replica with the highest log among all that report.
func (t *tally) best() (best int64) {
	for _, id := range t.g.electable() {
		if t.canServe(id) && (best == noMaster || t.reports[id].Log.Compare(t.reports[best].Log) > 0) {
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
