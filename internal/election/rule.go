package election

import "cmp"

// Rule says when a record is confirmed. The controllers store it with the SyncStateSet, and only a
// compare-and-set by the master changes it. It is zero in a group below format level 3.
type Rule struct {
	// MinInSync is the smallest SyncStateSet that confirms records. It is at least 1 and Copies.
	MinInSync int32
	// Copies is the number of members, the master included, that must hold a record. Zero stands
	// for the whole set.
	Copies int32 `json:",omitempty"`
	// MinZones is the number of zones that those members must cover.
	MinZones int32 `json:",omitempty"`
	// DiskMajority means that those members need a record only in memory, once Disks of the set have
	// synced it, in MinZones zones. Without it, each of them waits for its own disk if its flushDiskType
	// says so. It needs format level 8.
	DiskMajority bool `json:",omitempty"`
}

// IsZero reports whether there is no rule.
func (r Rule) IsZero() bool { return r == Rule{} }

// Valid reports whether a master may ask for the rule in a group of at most limit replicas.
func (r Rule) Valid(limit int32) bool {
	return r.MinInSync >= max(1, r.Copies) && min(r.Copies, r.MinZones) >= 0 && max(r.MinInSync, r.MinZones) <= limit
}

// Laggards returns the number of members of a set that may lack a record which the set confirms.
func (r Rule) Laggards(size int) int {
	if r.Copies == 0 {
		return 0
	}
	return max(0, size-int(r.Copies))
}

// Disks returns the number of members of a set that must have synced a record under DiskMajority: a
// majority, or Copies if that is less.
func (r Rule) Disks(size int) int { return min(size-r.Laggards(size), size/2+1) }

// Unsynced returns the number of members of a set whose disks may lack a record which the set confirms.
// It is 0 without DiskMajority, because Laggards then says it all.
func (r Rule) Unsynced(size int) int {
	if !r.DiskMajority {
		return 0
	}
	return size - r.Disks(size)
}

// IdentityFile is in the root of a store. It holds the ids of the store, and its last Membership as Known.
const IdentityFile = "castor.identity"

// Membership is the controllers' record of a group. Each store keeps the last one that named a
// master, so that controllers which have lost their record can learn the group again.
type Membership struct {
	// Group is the id that the group was given at its first election, or 0 before that.
	Group           uint64
	Epoch, SetEpoch int32
	Master          int64
	Members         map[int64]string // Addresses by replica id.
	Laggards        int              `json:",omitempty"`
	Unsynced        int              `json:",omitempty"`
	Rule            Rule
	// LossEpoch is the last epoch that may have begun without some confirmed records. A replica
	// whose log ends in an earlier epoch may drop confirmed records to follow the master.
	LossEpoch int32 `json:",omitempty"`
	// UncleanEpoch is the last epoch whose election was unclean, although no operator had accepted a loss. It
	// allows nothing. The masters mark the queues for it, and report it.
	UncleanEpoch int32 `json:",omitempty"`
}

// Compare orders two records of one group by age.
func (m *Membership) Compare(other *Membership) int {
	return cmp.Or(cmp.Compare(m.Epoch, other.Epoch), cmp.Compare(m.SetEpoch, other.SetEpoch))
}

// EpochsPerGeneration divides master epochs into generations. The revival of a site begins the next one,
// so brokers and name servers prefer its masters to any that the former quorum elects meanwhile.
const EpochsPerGeneration = 1 << 24

// Generation returns the number of revivals before an epoch.
func Generation(epoch int32) int32 { return epoch / EpochsPerGeneration }
