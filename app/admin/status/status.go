package status

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/promise"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// Status is a health report. Its JSON form is the output of "mqadmin status --json".
type Status struct {
	// Healthy is true if Problems is empty: there is a broker group, every group accepts sends, and
	// every group in controller mode can fail over, or waits only for a drained host. Warnings do not
	// affect it; see AllWell.
	Healthy      bool                `json:"healthy"`
	Problems     []Reason            `json:"problems"`
	NameServers  []NameServerStatus  `json:"nameServers"`
	Quorums      []QuorumStatus      `json:"quorums"`
	Groups       []GroupStatus       `json:"groups"`
	Proxies      []ProxyStatus       `json:"proxies,omitempty"`
	Certificates []CertificateStatus `json:"certificates,omitempty"`
	// Alerts has the critical alerts first, and a limited number of each name.
	Alerts []Alert `json:"alerts"`
	// MoreAlerts counts by name the alerts that are left out.
	MoreAlerts map[string]int `json:"moreAlerts,omitempty"`
	// Findings and MoreFindings have the same alerts, but those with one cause as one, with its effects.
	Findings     []Alert        `json:"findings"`
	MoreFindings map[string]int `json:"moreFindings,omitempty"`
	// Next is the first thing to do. It is set whenever the status needs attention.
	Next Reason `json:"next,omitzero"`
	// NeedsRescue means that Next brings back a quorum, a master, a site or their saved messages.
	NeedsRescue bool `json:"-"`
	// Faults has those of the brokers' verdicts that no alert states.
	Faults []ReplicaFault `json:"faults,omitempty"`
	// Consumers is set only with Options.JudgeConsumers, or by AddConsumers.
	Consumers Consumers `json:"consumers,omitzero"`
	// Remarks names the consumer groups that have missed messages, or whose messages wait without a reader,
	// and that raise no alert for it.
	Remarks []Reason `json:"remarks,omitempty"`
	// NotProbed names the paths of clients along which no probe could be passed, with the reasons. They are
	// not among Unchecked, which scripts of users without the right to send expect to be empty.
	NotProbed []Reason `json:"notProbed,omitempty"`
	// ProbesOff means that the caller has asked for no probes.
	ProbesOff bool `json:"probesOff,omitempty"`
	// CatchingUp has the addresses of the replicas that are not in sync, but gain on their masters. They raise
	// no finding for that, and an alert only in the JSON.
	CatchingUp []string `json:"catchingUp,omitempty"`
	// Unchecked names the servers that answer but whose alerts are unknown, with the reasons.
	Unchecked []Reason `json:"unchecked,omitempty"`
	// Differences has the settings that differ between the replicas of a group. Those that differ between
	// groups are added only with Options.CompareSettings, or by DifferingSettings.
	Differences []string `json:"differences,omitempty"`
	// UnknownSettings names the servers that were started with settings that no server has.
	UnknownSettings []Reason `json:"unknownSettings,omitempty"`
	// UnfinishedUpgrades names the broker groups whose master supports a higher format level.
	UnfinishedUpgrades []string `json:"unfinishedUpgrades,omitempty"`
	// DrainedHosts are out of service on purpose. Their servers raise no alert or problem.
	DrainedHosts []string `json:"drainedHosts,omitempty"`
	// Refused means that the tool's settings keep it from a running server. The first problem names them.
	Refused bool `json:"refused,omitempty"`
	// Hosts has the same servers by host, sorted by name. With Options.WithoutAlerts it lacks the
	// proxies.
	Hosts []Host `json:"-"`

	found    *findings // The alerts were made from these.
	spared   []Alert   // Those for CatchingUp, which only the JSON has.
	departed []string  // The groups of the brokers that name servers have lost, and the members that none knows.
}

// NeedsAttention reports whether there is a problem, alert, fault, difference, unknown setting or unfinished
// upgrade, or something unchecked.
func (s *Status) NeedsAttention() bool {
	notesOnSettings := len(s.Differences) + len(s.UnknownSettings)
	return !s.Healthy || len(s.Alerts)+len(s.Faults)+len(s.Unchecked)+notesOnSettings+len(s.UnfinishedUpgrades) > 0
}

// AllWell reports whether nothing needs attention, no replica is catching up, and no probe was left out against the
// caller's wish.
func (s *Status) AllWell() bool {
	return !s.NeedsAttention() && len(s.NotProbed)+len(s.CatchingUp) == 0
}

// Unknown stands in for a figure of a replica that could not be read.
const Unknown = -1

// NameServerStatus describes a name server.
type NameServerStatus struct {
	Addr    string   `json:"addr"`
	Drained []string `json:"drained,omitempty"` // Broker names.
	Error   string   `json:"error,omitempty"`
	// Listener is the name of the named listener at Addr, or empty for listenPort.
	Listener string `json:"listener,omitempty"`
	Version  string `json:"version,omitempty"`
	// Refused marks a name server that runs, but does not accept the tool's connection. Error is set too.
	Refused bool    `json:"refused,omitempty"`
	Pod     pod.Pod `json:"pod,omitzero"`

	err error
}

// QuorumStatus describes a quorum of controllers.
type QuorumStatus struct {
	Leader  string             `json:"leader"` // An address, or empty.
	Members []ControllerStatus `json:"members"`
	Error   string             `json:"error,omitempty"` // Why the quorum cannot elect masters.
	Refused bool               `json:"-"`               // Its leader refuses this user.
	// Excluded has the addresses of the controllers that a revival has left out.
	Excluded []string `json:"-"`
}

// Addrs returns the addresses of the members.
func (q QuorumStatus) Addrs() (addrs []string) {
	for _, m := range q.Members {
		addrs = append(addrs, m.Addr)
	}
	return addrs
}

// ControllerStatus describes a controller.
type ControllerStatus struct {
	ID      string  `json:"id"`
	Addr    string  `json:"addr"`
	Leader  bool    `json:"leader"`
	Trouble string  `json:"trouble,omitempty"` // Why a controller that answers takes no part.
	Error   string  `json:"error,omitempty"`
	Version string  `json:"version,omitempty"`
	Pod     pod.Pod `json:"pod,omitzero"`
}

// GroupStatus describes the brokers of one name.
type GroupStatus struct {
	Name              string          `json:"name"`
	Cluster           string          `json:"cluster"` // Empty if no broker is registered.
	ControllerMode    bool            `json:"controllerMode"`
	MasterEpoch       int32           `json:"masterEpoch,omitempty"`
	AcceptsSends      bool            `json:"acceptsSends"`
	SendProblem       Reason          `json:"sendProblem,omitzero"`
	CanFailOver       bool            `json:"canFailOver"`
	FailoverProblem   Reason          `json:"failoverProblem,omitzero"`
	Guarantee         string          `json:"guarantee,omitempty"` // Of an acknowledgement.
	FormatLevel       int64           `json:"formatLevel,omitempty"`
	HeartbeatElection string          `json:"heartbeatElection,omitempty"`
	ColdStorage       string          `json:"coldStorage,omitempty"`
	Replicas          []ReplicaStatus `json:"replicas"`
	// Departed has the brokers that only the name servers remember, while no controller reports the group.
	Departed []ReplicaStatus `json:"departed,omitempty"`
	// DefinitionsNotShared is the reason why the group shares no definitions with the others of its cluster.
	DefinitionsNotShared string `json:"definitionsNotShared,omitempty"`
	// FailoverAwaitsDrainedHost means that a drained host alone causes FailoverProblem, which is then no
	// problem of the Status.
	FailoverAwaitsDrainedHost bool `json:"failoverAwaitsDrainedHost,omitempty"`
	// Address is the groupAddress in the tool's network, and AddressProblem is why it does not lead to the group.
	Address        string `json:"address,omitempty"`
	AddressProblem Reason `json:"addressProblem,omitzero"`
	// AddressHosts are the hosts of the replicas that have the IP of groupAddress.
	AddressHosts []string `json:"addressHosts,omitempty"`
	// Probed means that a probe was sent and read back. ReadProblem is why one could be sent but not read.
	Probed      bool   `json:"probed,omitempty"`
	ReadProblem Reason `json:"readProblem,omitzero"`
	// Controllers has the quorum that knows the group, or else the one that a broker names.
	Controllers []string `json:"-"`
	// Siblings names the other groups that its master counts as members of the cluster.
	Siblings []string `json:"-"`
}

// KnownReplicas returns Replicas and Departed.
func (g *GroupStatus) KnownReplicas() []ReplicaStatus { return slices.Concat(g.Replicas, g.Departed) }

// ReplicaStatus describes one id of a group. LogEnd and UnconfirmedBytes are Unknown unless the
// broker answers, and BehindBytes is Unknown unless its master does too.
type ReplicaStatus struct {
	Zone             string `json:"zone,omitempty"`
	ID               int64  `json:"id"` // The controllers' id if known, else the name servers'.
	Addr             string `json:"addr"`
	Master           bool   `json:"master"`
	InSync           *bool  `json:"inSync"` // Nil without an answer from controllers.
	LogEnd           int64  `json:"logEnd"`
	BehindBytes      int64  `json:"behindBytes"` // Approximate: brokers are sampled separately.
	UnconfirmedBytes int64  `json:"unconfirmedBytes"`
	Unhealthy        string `json:"unhealthy,omitempty"` // The broker's own diagnosis.
	Error            string `json:"error,omitempty"`     // Why the broker is absent.
	// Slow means that Error is a timeout, although the controllers get the broker's heartbeats.
	Slow      bool   `json:"slow,omitempty"`
	Note      string `json:"note,omitempty"`      // A special duty or state of a replica.
	Retention string `json:"retention,omitempty"` // The pin that holds up retention.
	Version   string `json:"version,omitempty"`
	// LargestTopics is set while a disk is almost full. It has only topics that the user may see.
	LargestTopics []TopicSize `json:"largestTopics,omitempty"`
	// OverriddenKeys says where the settings of the group override the replica's file.
	OverriddenKeys string `json:"overriddenKeys,omitempty"`
	// Stale marks an id whose address or pod another id has taken. Error is set too.
	Stale bool `json:"stale,omitempty"`
	// Refused marks a broker that runs, but refuses this user. Error is set too.
	Refused bool `json:"refused,omitempty"`
	// Drained marks a replica on a drained host that is not the master.
	Drained bool `json:"drained,omitempty"`
	// RemoveCommand removes the id from the controllers. It is set if the group works without it.
	// For a host of castor server, the operator must fill in the name of a new host.
	RemoveCommand string `json:"removeCommand,omitempty"`
	// MaxFormatLevel is the highest level that the broker supports. Releases below level 4 do not say.
	MaxFormatLevel int64 `json:"maxFormatLevel,omitempty"`
	// UpgradeUnfinished means that the broker may not write that level yet.
	UpgradeUnfinished bool    `json:"upgradeUnfinished,omitempty"`
	Pod               pod.Pod `json:"pod,omitzero"`

	State adminclient.BrokerState `json:"-"` // It is the zero value if Error is set.
}

// TopicSize estimates the space that a topic takes in the log of a replica.
type TopicSize struct {
	Topic string `json:"topic"`
	Bytes int64  `json:"bytes"`
}

// assess derives the report from the responses.
func (s *survey) assess() *Status {
	st := &Status{Problems: []Reason{}, NameServers: s.nameServers, Quorums: []QuorumStatus{}, Groups: []GroupStatus{}}
	st.DrainedHosts = s.drainedHosts
	f := &findings{causes: map[caseID][]caseID{}, openDeadLetters: map[string]int64{}, deadLettersComplete: true}
	f.survey = *s
	f.pods = s.podTable()
	for _, q := range s.quorums {
		st.Quorums = append(st.Quorums, q.QuorumStatus)
	}
	byName := map[string][]*brokerReport{}
	for _, b := range s.brokers {
		byName[b.Name] = append(byName[b.Name], b)
	}
	st.Problems = append(st.Problems, s.accessProblems()...)
	st.Refused = len(st.Problems) > 0
	if anyResponds(s.nameServers) {
		if len(byName) == 0 {
			st.Problems = append(st.Problems, reasonf("no broker is registered"))
		}
	} else if !st.Refused {
		st.Problems = append(st.Problems, reasonf("no name server responds"))
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		g := s.assessGroup(name, byName[name], f)
		s.probes.applyToGroup(st, &g)
		if g.SendProblem.Text != "" {
			st.Problems = append(st.Problems, reasonf("%s cannot take sends: %v", name, g.SendProblem))
		}
		if g.ReadProblem.Text != "" {
			st.Problems = append(st.Problems, reasonf("%s cannot deliver messages: %v", name, g.ReadProblem))
		}
		if g.FailoverProblem.Text != "" && !g.FailoverAwaitsDrainedHost {
			st.Problems = append(st.Problems, reasonf("%s cannot fail over: %v", name, g.FailoverProblem))
		}
		for _, problem := range coldStorageProblems(inService(byName[name])) {
			st.Problems = append(st.Problems, reasonf("cold storage of %s: %v", name, problem))
		}
		st.Problems = append(st.Problems, g.protectionProblems()...)
		st.Problems = append(st.Problems, g.soleZoneProblems()...)
		st.Differences = append(st.Differences, g.differingReplicas()...)
		if master := g.master(); master != nil {
			if err := master.State.CheckLevel(name); err != nil {
				st.Problems = append(st.Problems, reasonOf(err))
			} else if master.UpgradeUnfinished {
				st.UnfinishedUpgrades = append(st.UnfinishedUpgrades, name)
			}
		}
		st.Groups = append(st.Groups, g)
	}
	for _, q := range s.quorums {
		st.Problems = append(st.Problems, s.quorumProblems(q)...)
	}
	st.Problems = append(st.Problems, s.holds...)
	st.Problems = append(st.Problems, s.listenerProblems()...)
	st.UnknownSettings = s.unknownSettings()
	st.departed = s.departedGroups()
	s.assessDefinitions(st, f)
	s.findInNameServers(f)
	s.findSilentNameServers(f)
	s.findInControllers(f)
	s.findInMirrors(f)
	s.assessPath(st, f)
	s.assessHolders(st, f)
	s.findLostHosts(f)
	st.Hosts = s.assessHosts(st)
	f.report(st)
	st.Healthy = len(st.Problems) == 0
	st.found = f
	st.Faults = f.otherFaults(st)
	st.Next = s.rescueStep(st)
	st.NeedsRescue = st.Next.Text != ""
	return st
}

func (s *survey) assessGroup(name string, brokers []*brokerReport, f *findings) GroupStatus {
	g := GroupStatus{Name: name, Cluster: brokers[0].Cluster}
	var set *body.ReplicasInfo
	var quorum *quorumReport
	var waiting string
	for _, q := range s.quorums {
		if info, ok := q.groups[name]; ok {
			set = &info
			g.ControllerMode = true
			g.MasterEpoch = info.MasterEpoch
			waiting = q.waiting[name]
			quorum = q
			g.Controllers = q.Addrs()
		}
	}
	var master *brokerReport
	for _, b := range brokers {
		g.ControllerMode = g.ControllerMode || len(b.controllers) > 0
		if len(g.Controllers) == 0 {
			g.Controllers = b.controllers
		}
		if b.leads(set) {
			master = b
			g.ColdStorage = describeColdStorage(b, brokers)
			g.Guarantee = b.Guarantee
			g.FormatLevel = b.FormatLevel.V
			g.HeartbeatElection = b.HeartbeatElection
		}
	}
	for _, b := range brokers {
		b.drained = b != master && s.isDrained(b.Addr)
		r := b.status(master, set)
		r.OverriddenKeys = b.SettingsOfFile
		r.Zone = cmp.Or(r.Zone, zoneOf(r.ID, brokers))
		if master != nil && b != master {
			r.Note = cmp.Or(r.Note, master.ReplicaNotes[strconv.FormatInt(r.ID, 10)])
		}
		if b.isRemovable(master, set) {
			r.RemoveCommand = removeCommand(quorum.QuorumStatus, &g, r)
		}
		g.Replicas = append(g.Replicas, r)
	}
	if set == nil {
		g.Departed = s.departedReplicas(&g)
	}
	f.findInGroup(name, brokers, master, quorum)
	slices.SortFunc(g.Replicas, func(a, b ReplicaStatus) int { return cmp.Compare(a.ID, b.ID) })
	g.Guarantee = g.guaranteeOfAll()
	g.SendProblem = s.sendProblem(master, set)
	if waiting != "" {
		g.SendProblem = reasonf("%v: %v", g.SendProblem, waitingReason(name, waiting, g.Replicas))
	}
	g.AcceptsSends = g.SendProblem.Text == ""
	if g.ControllerMode && master != nil && master.refuses() {
		g.FailoverProblem = reasonf("unknown, because the master refuses this user")
	} else if g.ControllerMode {
		g.FailoverProblem = failoverProblem(master, set, g.Replicas)
		if s.listener() != "" && len(s.quorums) == 0 {
			g.FailoverProblem = reasonf("unknown, because the listener %s gives no addresses of "+
				"controllers: ask inside the cluster's network, or name them with castor status -controllers",
				s.listener())
		}
		g.CanFailOver = g.FailoverProblem.Text == ""
		g.FailoverAwaitsDrainedHost = !g.CanFailOver && quorum != nil &&
			onlyDrainPreventsFailover(master, set, g.Replicas, quorum.learners[name])
	}
	return g
}

// sendProblem returns the reason why producers cannot send to a group, as far as the servers say. That is all
// there is to know for a user who may not probe, and for a broker that takes no probes.
func (s *survey) sendProblem(master *brokerReport, set *body.ReplicasInfo) Reason {
	switch {
	case master == nil:
		return reasonf("there is no master")
	case master.refuses():
		return reasonf("unknown, because the master refuses this user: %v", reasonOf(master.err))
	case master.isSlow():
		return reasonf("unknown, because the master runs but has not answered in time")
	case master.err != nil:
		return reasonf("the master is absent: %v", reasonOf(master.err))
	case master.WeakProtection != "":
		return reasonf("the master has weaker protection than its broker group")
	case master.SendRefusal != "":
		return Reason{Text: master.SendRefusal}
	case master.Retirement != "":
		retire := cmdline.Build("castor group retire %s", master.Name)
		return reasonf("it is %v until castor group retire ends or is cancelled; if it was interrupted, "+
			"run `%v` or `%v`", Reason{Text: master.Retirement}, retire, retire.With("-cancel"))
	case master.Inactive:
		return reasonf("the master is not active")
	case !master.registered || master.ID != 0:
		return reasonf("the master is not registered with the name servers")
	case master.Config["brokerPermission"] != "" && master.Setting("brokerPermission")&rocketmq.PermWrite == 0:
		return reasonf("brokerPermission forbids writing, which stops a producer only once it has refreshed its route").
			run(promise.SetCommand(master.Name, "brokerPermission", 6))
	case set != nil && int64(len(set.InSyncReplicas)) < master.Setting("minInSyncReplicas"):
		return reasonf("the SyncStateSet is smaller than minInSyncReplicas")
	case master.reports(adminext.GroupRefusesSends):
		return reasonf("the master lacks replicas in sync, or is handing over")
	}
	for _, n := range s.nameServers {
		if slices.Contains(n.Drained, master.Name) {
			return reasonf("it is drained on %s until addWritePerm", n.Addr).run(
				cmdline.Build("castor admin addWritePerm -b %s", master.Name))
		}
	}
	return Reason{}
}

// failoverProblem returns the reason why sends would not resume after the master's loss, if any.
func failoverProblem(master *brokerReport, set *body.ReplicasInfo, replicas []ReplicaStatus) Reason {
	if set == nil {
		return reasonf("no controller leader reports the broker group")
	}
	survivors := int64(0)
	zones := map[string]bool{}
	var spare *ReplicaStatus // A replica whose zone has another.
	for _, member := range set.InSyncReplicas {
		i := slices.IndexFunc(replicas, func(r ReplicaStatus) bool {
			return r.ID == member.BrokerID && !r.Master && r.Error == "" && r.Unhealthy == ""
		})
		if member.Alive && i >= 0 {
			survivors++
			if zones[replicas[i].Zone] {
				spare = &replicas[i]
			}
			zones[replicas[i].Zone] = true
		}
	}
	isWhole := int(survivors)+1 == len(replicas) // Otherwise an alert has the remedy.
	var problem Reason
	switch {
	case survivors == 0:
		problem = reasonf("no healthy in-sync replica can take over")
	case master != nil && survivors < master.Setting("minInSyncReplicas"):
		problem = reasonf("the master's loss would leave %d in sync, and minInSyncReplicas is %d",
			survivors, master.Setting("minInSyncReplicas"))
		if isWhole && survivors > 1 {
			problem = problem.run(promise.SetCommand(master.Name, "minInSyncReplicas", survivors))
		}
	case master != nil && int64(len(zones)) < master.Setting("minInSyncZones"):
		problem = reasonf("the master's loss would leave fewer zones in sync than minInSyncZones")
		if isWhole && spare != nil {
			problem = problem.run(cmdline.Build("castor site switch %s", spare.Zone))
		}
	}
	return problem
}
