package identity

import "cmp"

// The id of a quorum begins with a hash of its founders' names, and ends with randomBits random bits. So
// a controller can tell from an id whether the first entries of that quorum's log are its own.
const randomBits = 32

// QuorumID returns the id of a new quorum.
func QuorumID(founders, random uint64) uint64 {
	return founders>>randomBits<<randomBits | max(1, random%(1<<randomBits))
}

// SameFounders reports whether two ids, or an id and a hash, come from the same names.
func SameFounders(a, b uint64) bool { return a>>randomBits == b>>randomBits }

// Stage says how firmly a controller holds the id of its quorum. Founders that start at the same moment
// draw different ids, and agree on one before any of them has a history.
type Stage uint8

const (
	// Settled means that the log has an entry of a leader. The id is then final. It is the zero value,
	// because earlier releases state no stage.
	Settled Stage = iota
	// Voted means that the controller may have helped to elect a leader under its id.
	Voted
	// Drawn means that nobody relies on the id yet.
	Drawn
)

// Quorum is the id that one controller holds.
type Quorum struct {
	ID    uint64
	Stage Stage
}

// YieldsTo reports whether a controller must give its id up for that of another member.
func (q Quorum) YieldsTo(other Quorum) bool {
	if q.Stage == Settled || !Differ(q.ID, other.ID) || !SameFounders(q.ID, other.ID) {
		return false
	}
	return cmp.Or(cmp.Compare(other.Stage, q.Stage), cmp.Compare(other.ID, q.ID)) < 0
}

// ConflictsWith reports whether two controllers hold two histories.
func (q Quorum) ConflictsWith(other Quorum) bool {
	return q.Stage == Settled && other.Stage == Settled && Differ(q.ID, other.ID)
}
