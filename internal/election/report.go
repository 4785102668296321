package election

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/castor-mq/castor/internal/format"
)

// Ext fields that brokers, controllers and tools exchange at format level 3.
const (
	// FieldStore and FieldGroup are the ids of a store and of its group, in a registration.
	FieldStore = "storeId"
	FieldGroup = "groupId"
	// FieldReplica is the broker id of a replica that asks for its role. FieldStore comes with it.
	FieldReplica = "replicaId"
	// FieldCopies is Rule.Copies, in a registration.
	FieldCopies = "copies"
	// FieldGroupLevel is the group's format level, in the answer to a registration whose store the
	// controllers have recorded.
	FieldGroupLevel = "groupLevel"
	// FieldOtherStore marks the refusal of a registration whose broker id belongs to another store.
	FieldOtherStore = "otherStore"
	// FieldMembership is a Membership as JSON, in the answer to CONTROLLER_GET_REPLICA_INFO.
	FieldMembership = "membership"
	// FieldRule is a Rule as JSON, in CONTROLLER_ALTER_SYNC_STATE_SET.
	FieldRule = "rule"
	// FieldReport is a Report as JSON, in a broker's CONTROLLER_ELECT_MASTER.
	FieldReport = "report"
	// FieldAcceptLoss marks an operator's CONTROLLER_ELECT_MASTER that may lose confirmed records.
	FieldAcceptLoss = "acceptLoss"
	// FieldDeposeEpoch comes with FieldAcceptLoss. It names the epoch whose master may be replaced
	// although it still runs.
	FieldDeposeEpoch = "deposeEpoch"
	// FieldAlternatives is a JSON array in the CONTROLLER_ELECT_MASTER of a master that stops. It
	// lists the replicas that have its whole log, and that may be elected instead of the named one.
	FieldAlternatives = "alternatives"
	// FieldWaiting is a JSON object in the answer to CONTROLLER_GET_SYNC_STATE_DATA. It says by
	// broker name why a group has no master.
	FieldWaiting = "waiting"
)

// Leaver is a replica that lets the controllers choose its successor when it stops.
type Leaver interface {
	// Alternatives returns the value of FieldAlternatives. It is empty unless the replica stops.
	Alternatives() []int64
}

// maxEncoded bounds a Report, a Membership or a Rule in bytes. It allows for 256 long addresses.
const maxEncoded = 160 << 10

// Position is the end of a log.
type Position struct {
	Epoch int32 // The epoch of the last record, or 0.
	End   int64
}

// Compare orders positions by epoch and then by length.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, other.Epoch), cmp.Compare(p.End, other.End))
}

// Report is a replica's description of itself while its group has no master.
type Report struct {
	// Incarnation identifies the run of the reporting process. It changes at each restart.
	Incarnation int64
	// Sealed is the epoch at which the replica has stopped following, or 0. The replica takes no
	// records from a master of an earlier epoch any more, so Log stays as it is. Under SYNC_FLUSH, Log
	// is synced by then.
	Sealed int32
	// Floor is the lowest epoch for which the replica can report.
	Floor int32
	Log   Position
	// Synced is the part of Log that a power loss cannot have damaged.
	Synced Position
	// Continuous means that the replica has run ever since it caught up with a master, and so holds
	// everything that it has acknowledged.
	Continuous bool `json:",omitempty"`
	// Torn means that the store is known to lack something that it may have acknowledged.
	Torn bool `json:",omitempty"`
	// LostPower means that the replica holds only what it has acknowledged as synced.
	LostPower bool `json:",omitempty"`
	// Partial means that the replica is a learner, has skipped the beginning of the log, lacks the
	// log behind its state, or has deleted records that are still pinned. Other segments that it
	// has deleted for lack of space count only as Lacking.
	Partial bool `json:",omitempty"`
	// Sick means that the replica should be master only if no other replica can be, or if a request
	// names it.
	Sick bool `json:",omitempty"`
	// Lacking is the size of the unexpired segments that the replica has deleted for lack of space.
	// The controllers use it only to choose among complete replicas.
	Lacking int64 `json:",omitempty"`
	// Withheld means that the store cannot vouch for its log yet. Such a report is not sent, so the
	// election treats the replica as one that is down.
	Withheld bool `json:"-"`
	// Suspended means that the log is as described, but that the replica cannot serve before a master has
	// replaced its derived files. Its log counts, but it is not elected. It needs format level 4.
	Suspended bool `json:",omitempty"`
	// Leaving is set in two cases: the replica is about to stop, or it is barred because its access
	// control is weaker than its group's. The second does not apply after a restore, or while an
	// edit of the access control waits (settings.Service.Barred). The replica's log counts, but the
	// controllers do not choose it.
	Leaving bool `json:",omitempty"`
	// Known is the membership that the store has kept.
	Known Membership `json:",omitzero"`
	// Listed are the addresses of the other brokers that name servers list for the group. Only an
	// empty store asks for them.
	Listed []string `json:",omitempty"`
	// Departed are the addresses of the brokers that name servers have seen leave the group. They
	// only delay the first election of a new group.
	Departed []string `json:",omitempty"`
	// Level is the format level of the store. It has no effect on who is elected.
	Level format.Level `json:",omitempty"`
}

// Electable reports whether the replica could be master with its store.
func (r *Report) Electable() bool { return !r.Partial && !r.Suspended }

// Encode returns the text of an ext field.
func Encode[T Report | Membership | Rule](v T) string {
	text, _ := json.Marshal(v) // Plain data always encodes.
	return string(text)
}

// Decode reads the text of an ext field.
func Decode[T Report | Membership | Rule](text string) (v T, err error) {
	if len(text) > maxEncoded {
		return v, fmt.Errorf("an election field of a request has %d bytes, at most %d are allowed",
			len(text), maxEncoded)
	}
	if err = json.Unmarshal([]byte(text), &v); err != nil {
		return v, err
	}
	switch v := any(&v).(type) {
	case *Report:
		err = errors.Join(checkEpochs(v.Sealed, v.Floor, v.Log.Epoch, v.Synced.Epoch), v.Known.check())
	case *Membership:
		err = v.check()
	}
	return v, err
}

func (m *Membership) check() error {
	for _, count := range []int{m.Laggards, m.Unsynced} {
		if count < 0 || count > len(m.Members) {
			return fmt.Errorf(
				"the reported SyncStateSet has an impossible count of %d lagging replicas among %d members",
				count, len(m.Members))
		}
	}
	return checkEpochs(m.Epoch, m.LossEpoch, m.UncleanEpoch)
}

// checkEpochs refuses epochs that cannot be raised.
func checkEpochs(epochs ...int32) error {
	for _, e := range epochs {
		if e < 0 || e >= math.MaxInt32-1 {
			return fmt.Errorf(
				"a replica's report for the master election is refused: the reported epoch %d is out of range", e)
		}
	}
	return nil
}

// Observer is a replica that wants to know what the controllers say of its group. It must not block.
type Observer interface {
	// ObserveGroup takes each membership that they state, before the role that comes with it.
	ObserveGroup(*Membership)
}
