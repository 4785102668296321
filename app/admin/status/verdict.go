package status

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// This file judges one broker by what it says of itself. No tool interprets those figures by code of its own.

// maxUnconfirmedBytes is how far the queues of a sound broker can be behind its log.
const maxUnconfirmedBytes = 64 << 20

// Level says how much attention a State needs.
type Level int

// The levels, from the best to the worst.
const (
	LevelWell Level = iota
	LevelUnknown
	LevelWarning
	LevelCritical
)

// State is the condition of a part of a broker. Its Name is English, and the key of its translation.
type State struct {
	Level Level
	Name  string
}

// The states of a broker's disks.
var (
	DiskUnknown      = State{LevelUnknown, "Unknown"}
	DiskHasRoom      = State{LevelWell, "Has room"}
	DiskFilling      = State{LevelWarning, "Filling up"}
	DiskHeld         = State{LevelWarning, "Retention is held up"}
	DiskDeletesEarly = State{LevelCritical, "Deletes early"}
	DiskRefusesSends = State{LevelCritical, "Refuses sends"}
	DiskFolderFailed = State{LevelCritical, "A folder has failed"}
)

// The states of a broker's cold storage.
var (
	ColdWorking    = State{LevelWell, "Working"}
	ColdInherited  = State{LevelUnknown, "Has inherited segments"}
	ColdUnchecked  = State{LevelUnknown, "Not checked yet"}
	ColdRestoring  = State{LevelWarning, "Restoring"}
	ColdDoubtful   = State{LevelWarning, "Needs attention"}
	ColdConflict   = State{LevelWarning, "Settings conflict"}
	ColdUnreadable = State{LevelCritical, "Unreadable objects"}
	ColdFailing    = State{LevelCritical, "Failing"}
)

// BrokerVerdict is the result of JudgeBroker.
type BrokerVerdict struct {
	Disk State
	// DiskRatio is the used part of the fullest disk. It is negative or NaN if that is unknown.
	DiskRatio float64
	// Cold has no meaning for a broker without cold storage.
	Cold   State
	Faults []Fault
}

// Fault is one thing that is wrong with a broker.
type Fault struct {
	Reason
	// Tolerable means that castor doctor only warns of the fault, and does not fail.
	Tolerable bool

	alerts []string // Each of these says the same, if it fires for the broker.
}

// JudgeBroker returns the verdict on a broker that has answered.
func JudgeBroker(s adminclient.BrokerState) BrokerVerdict {
	v := BrokerVerdict{DiskRatio: s.LogDiskRatio, Cold: coldState(s)}
	if s.QueueDiskRatio > v.DiskRatio || math.IsNaN(v.DiskRatio) {
		v.DiskRatio = s.QueueDiskRatio
	}
	v.Disk = diskState(s, v.DiskRatio)
	v.Faults = slices.Concat(v.diskFaults(), coldFaults(s), serviceFaults(s))
	return v
}

func diskState(s adminclient.BrokerState, used float64) State {
	exceeds := func(key string) bool {
		limit := s.Config.Float(key)
		return limit > 0 && used > limit/100
	}
	switch {
	case exceeds("diskSpaceWarningLevelRatio"), s.RefusesForSpace():
		return DiskRefusesSends
	case len(s.FailedFolders) > 0:
		return DiskFolderFailed
	case exceeds("diskSpaceCleanForciblyRatio") && s.Config["cleanFileForciblyEnable"] != "false":
		return DiskDeletesEarly
	case s.RetentionHeld != "":
		return DiskHeld
	case used > adminext.MaxDiskRatio:
		return DiskFilling
	case used >= 0:
		return DiskHasRoom
	}
	return DiskUnknown
}

// diskFaults has no advice. That is in the remedy of the alert, which knows what would free the disk.
func (v *BrokerVerdict) diskFaults() []Fault {
	percent := int(math.Round(100 * v.DiskRatio))
	alerts := []string{adminext.DiskAlmostFull}
	switch v.Disk {
	case DiskRefusesSends:
		return []Fault{{Reason: reasonf("its disk is %d%% full, so it refuses sends", percent), alerts: alerts}}
	case DiskDeletesEarly:
		r := reasonf("its disk is %d%% full, so it deletes messages before they expire", percent)
		return []Fault{{Reason: r, Tolerable: true, alerts: alerts}}
	case DiskFolderFailed:
		return []Fault{{Reason: reasonf("a folder of its log has failed"), Tolerable: true}}
	}
	return nil
}

func coldState(s adminclient.BrokerState) State {
	switch {
	case s.Cold.Failing, s.Cold.Check == adminext.ColdFailed:
		return ColdFailing
	case s.Cold.BadObjects > 0:
		return ColdUnreadable
	case s.Cold.Conflict != "":
		return ColdConflict
	case s.Cold.Check == adminext.ColdWarning:
		return ColdDoubtful
	case s.Cold.Restoring:
		return ColdRestoring
	case s.Cold.Check == adminext.ColdPending, s.Cold.UncheckedObjects > 0:
		return ColdUnchecked
	case s.Cold.InheritedSegments > 0:
		return ColdInherited
	}
	return ColdWorking
}

// ColdCheckFault explains the outcome of a trial of cold storage. It returns the zero Reason for one that has passed.
func ColdCheckFault(outcome adminext.ColdCheck, cause string) Reason {
	switch outcome {
	case adminext.ColdFailed:
		return reasonf("cold storage cannot be used, so the disk may fill up: %v", Reason{Text: cause})
	case adminext.ColdWarning:
		return reasonf("cold storage needs attention: %v", Reason{Text: cause})
	case adminext.ColdPending:
		return reasonf("cold storage has not answered since the broker's start")
	}
	return Reason{}
}

type faults []Fault

func (list *faults) addIf(holds bool, r Reason, alerts ...string) {
	if holds {
		*list = append(*list, Fault{Reason: r, alerts: alerts})
	}
}

func coldFaults(s adminclient.BrokerState) (list faults) {
	c := s.Cold
	trial := ColdCheckFault(c.Check, c.CheckCause)
	list.addIf(trial.Text != "", trial, adminext.ColdStorageFailing)
	failure := Reason{Text: cmp.Or(c.Failure, "the log names the cause")}
	list.addIf(c.Failing && c.Check != adminext.ColdFailed,
		reasonf("cold storage is failing, so the disk may fill up; %v", failure), adminext.ColdStorageFailing)
	list.addIf(c.BadObjectKeys != "",
		reasonf("objects in cold storage cannot be read: %v", Reason{Text: c.BadObjectKeys}),
		adminext.ColdObjectLost, adminext.ColdObjectArchived)
	list.addIf(c.Conflict != "", Reason{Text: c.Conflict}, adminext.ColdRetentionDiffers)
	return list
}

func serviceFaults(s adminclient.BrokerState) (list faults) {
	list.addIf(s.UnconfirmedBytes.V > maxUnconfirmedBytes,
		reasonf("queues are %d MiB behind the log: the disk is too slow", s.UnconfirmedBytes.V>>20))
	list.addIf(s.NotReady != "", reasonf("the broker is not serving: %v", Reason{Text: s.NotReady}),
		adminext.ProcessNotReady)
	list.addIf(s.LostTail != "", Reason{Text: s.LostTail}, adminext.ProcessNotReady)
	list.addIf(s.Sick != "", reasonf("the broker is unhealthy: %v", Reason{Text: s.Sick}),
		adminext.ProcessNotReady, adminext.DiskAlmostFull, adminext.LogDamaged, adminext.StoreUnusable)
	isElected := s.Config["enableControllerMode"] == "true" || s.Config["enableDLegerCommitLog"] == "true"
	list.addIf(s.Inactive && !isElected && s.Config["brokerRole"] != "SLAVE",
		reasonf("the broker is not active: it delivers no delayed messages"))
	list.addIf(!slices.Contains([]string{"", "6", "7"}, s.Config["brokerPermission"]), permissionFault(s))
	return list
}

func permissionFault(s adminclient.BrokerState) Reason {
	return reasonf("brokerPermission is %s: not all clients may read and write", s.Config["brokerPermission"])
}

func forbidsReading(s adminclient.BrokerState) bool {
	return s.Config["brokerPermission"] != "" && s.Setting("brokerPermission")&rocketmq.PermRead == 0
}

// Verdict judges a replica. It is the zero value for one that has not answered.
func (r *ReplicaStatus) Verdict() BrokerVerdict {
	if r.Error != "" {
		return BrokerVerdict{}
	}
	return JudgeBroker(r.State)
}

// ReplicaFault is a fault in a sentence that names the replicas which have it. In JSON it is that sentence.
type ReplicaFault struct {
	Reason
	Addrs []string

	fault Reason // It lacks the names.
}

// otherFaults returns the faults of the brokers that no alert states. Like an alert, it spares a replica that is
// drained or catching up.
func (f *findings) otherFaults(st *Status) (list []ReplicaFault) {
	for _, g := range st.Groups {
		for _, r := range g.Replicas {
			if r.Drained || slices.Contains(st.CatchingUp, r.Addr) {
				continue
			}
			for _, fault := range r.Verdict().Faults {
				statesIt := func(c adminext.Condition) bool {
					return c.Subject == r.Addr && slices.Contains(fault.alerts, c.Name)
				}
				if !slices.ContainsFunc(f.conditions, statesIt) {
					list = addFault(list, r.Addr, fault.Reason)
				}
			}
		}
	}
	return list
}

// addFault lists a fault once, however many replicas have it.
func addFault(list []ReplicaFault, addr string, fault Reason) []ReplicaFault {
	i := slices.IndexFunc(list, func(other ReplicaFault) bool { return other.fault.Text == fault.Text })
	if i < 0 {
		i = len(list)
		list = append(list, ReplicaFault{fault: fault})
	}
	list[i].Addrs = append(list[i].Addrs, addr)
	list[i].Reason = reasonf("on %s, %v", strings.Join(list[i].Addrs, ", "), fault)
	return list
}

// The states of a broker group.
var (
	GroupServing        = State{LevelWell, "Serving"}
	GroupNeedsAttention = State{LevelWarning, "Needs attention"}
	GroupCannotFailOver = State{LevelWarning, "Cannot fail over"}
	GroupUnreachable    = State{LevelCritical, "Wrong address"}
	GroupCannotDeliver  = State{LevelCritical, "Cannot deliver"}
	GroupRefusesSends   = State{LevelCritical, "Refuses sends"}
)

// JudgeGroup sums up what a status says of one of its broker groups, by the worst of it.
func (s *Status) JudgeGroup(g *GroupStatus) (State, Reason) {
	switch master := g.master(); {
	case !g.AcceptsSends:
		return GroupRefusesSends, g.SendProblem
	case g.ReadProblem.Text != "":
		return GroupCannotDeliver, g.ReadProblem
	case master != nil && forbidsReading(master.State): // Not every user may probe.
		return GroupCannotDeliver, permissionFault(master.State)
	case g.AddressProblem.Text != "":
		return GroupUnreachable, g.AddressProblem
	case g.FailoverProblem.Text != "":
		return GroupCannotFailOver, g.FailoverProblem
	}
	for _, a := range s.Findings {
		if !alertrule.ConcernsConsumerGroup(adminext.Condition{Name: a.Name}) && a.concerns(g) {
			return GroupNeedsAttention, a.Summary
		}
	}
	for _, fault := range s.Faults {
		if slices.ContainsFunc(g.Replicas, func(r ReplicaStatus) bool { return slices.Contains(fault.Addrs, r.Addr) }) {
			return GroupNeedsAttention, fault.Reason
		}
	}
	return GroupServing, Reason{}
}
