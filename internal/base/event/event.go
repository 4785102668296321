// Package event gives stable ids to the log entries that programs read.
//
// The text of a log entry is written for people and may be reworded in any commit. A program that
// reacts to an entry, such as the checker of the cluster simulation, matches the field "event"
// instead. An id keeps its value and its meaning in every later release.
package event

import (
	"errors"

	"go.uber.org/zap"
)

// Key is the name of the field that holds the id.
const Key = "event"

// ID identifies one kind of log entry.
type ID string

const (
	// MasterServing is logged when a broker begins a term as master.
	MasterServing ID = "master.serving"
	// MasterAway is logged by a slave with a fixed role that has lost its master.
	MasterAway ID = "master.away"
	// MasterFound is logged by such a slave when it reaches its master.
	MasterFound ID = "master.found"

	// ProgressKeptAside is logged by a master that is below its minimum of replicas. From then on it
	// writes the consumers' progress to a side log.
	ProgressKeptAside ID = "progress.kept_aside"
	// ProgressSettled is logged when that progress has been appended to the CommitLog.
	ProgressSettled ID = "progress.settled"
	// ProgressLost is logged when that progress has been discarded.
	ProgressLost ID = "progress.lost"

	// ReplicaFollowing is logged when a replica has aligned its log and follows its master.
	ReplicaFollowing ID = "replica.following"
	// ReplicaCopying is logged when a replica begins to replace its store with its master's.
	ReplicaCopying ID = "replica.copying"
	// ReplicaHasLastCopy is logged by a master that refuses such a replacement, because the replica
	// holds the only copy of unexpired segments. The field "from" has the replica's address.
	ReplicaHasLastCopy ID = "replica.has_last_copy"
	// ReplicasDiffer is logged when the digests of replicas differ at the same log offset.
	ReplicasDiffer ID = "replicas.differ"

	// StoreSuspended is logged by a store that serves nothing until a peer has repaired it.
	StoreSuspended ID = "store.suspended"
	// DataRemoved is logged when confirmed data is deleted or hidden. The fields "what" and "reason"
	// are those of package removal.
	DataRemoved ID = "data.removed"
	// MessageGivenUp is logged for a damaged record that was not repaired in time. The field
	// "phyOffset" has its log offset.
	MessageGivenUp ID = "message.given_up"
)

// Field returns the field that marks a log entry with this id.
func (id ID) Field() zap.Field { return zap.String(Key, string(id)) }

// NewError returns an error that carries this id to the place where it is logged.
func (id ID) NewError(text string) error { return &markedError{id: id, text: text} }

// FieldOf returns the field of the id that err or an error in its chain carries. If there is no
// such id, the field adds nothing to the entry.
func FieldOf(err error) zap.Field {
	if marked, ok := errors.AsType[*markedError](err); ok {
		return marked.id.Field()
	}
	return zap.Skip()
}

type markedError struct {
	id   ID
	text string
}

func (e *markedError) Error() string { return e.text }
