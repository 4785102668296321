package identity

import (
	"fmt"
	"slices"
	"time"
)

// With fixed roles, a slave takes its master's id by following it. Whether it may follow is decided by the
// origins of the two logs, because backups and the stores of earlier releases have no id. Logs that have
// lost or rewritten their ends still begin alike, and those of two histories do not.

// Origin describes a log, in the request and the answer of EXCHANGE_BROKER_HA_INFO.
type Origin struct {
	SegmentSize int64 `json:"segmentSize"`
	// Offset is the beginning of the first segment that the sender has. In an answer it is not below that
	// of the request, and Sum is a checksum of the record there, or 0 if the sender has no intact one.
	Offset int64  `json:"offset"`
	Sum    uint32 `json:"sum,omitempty"`
	// Identity is an id of the sender's cluster, if its log has one.
	Identity string `json:"identity,omitempty"`
	// In an answer, Shares says that the log has the id of the request too, and Witness that the sender is
	// a slave which has followed a master since its start.
	Shares  bool `json:"shares,omitempty"`
	Witness bool `json:"witness,omitempty"`

	// Earlier releases omit the remaining fields.

	Group uint64 `json:"group,omitempty"`
	// Slaves has the broker ids that have ever followed this store.
	Slaves []int64 `json:"slaves,omitempty"`
	Holds  Extent  `json:"holds,omitzero"`
}

// Extent says what a log holds. A time is 0 if its record cannot be read.
type Extent struct {
	Start   int64 `json:"start"`
	End     int64 `json:"end"`
	FirstMs int64 `json:"firstMs"`
	LastMs  int64 `json:"lastMs"`
}

// String describes the log to an operator.
func (e Extent) String() string {
	stamp := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	switch {
	case e == Extent{}:
		return "a log of unknown size"
	case e.FirstMs == 0 || e.LastMs == 0:
		return fmt.Sprintf("%d bytes of log", e.End-e.Start)
	}
	return fmt.Sprintf("%d bytes of log from %s to %s", e.End-e.Start, stamp(e.FirstMs), stamp(e.LastMs))
}

// Match is the result of a comparison of origins.
type Match int

// The results.
const (
	Undecided Match = iota
	SameOrigin
	OtherOrigin
)

// CompareOrigins compares the own log with an answer. own has the sum at the offset of that answer, and says
// in Shares whether the log has the answer's cluster id. Those ids decide only if the logs do not overlap,
// because all groups of a cluster have the same.
func CompareOrigins(own, other Origin) Match {
	switch {
	case own.SegmentSize != other.SegmentSize: // Older releases and Java state none.
		return Undecided
	case own.Sum != 0 && own.Sum == other.Sum:
		return SameOrigin
	case own.Sum != 0 && other.Sum != 0:
		return OtherOrigin
	case own.Identity == "" || other.Identity == "":
		return Undecided
	case own.Shares || other.Shares:
		return SameOrigin
	}
	return OtherOrigin
}

// MayBeLastCopy reports whether a slave of another origin may hold the log that its master has lost. That is
// so if the master's log began after the slave's ended, and if the slave has last followed a master at the same
// address, or no slave of its broker id has followed this one.
func MayBeLastCopy(slaveID int64, sameAddr bool, slave, master Origin) bool {
	beganLater := master.Holds.Start == 0 && master.Holds.FirstMs > slave.Holds.LastMs
	isItsSlave := sameAddr || !slices.Contains(master.Slaves, slaveID)
	return beganLater && isItsSlave
}
