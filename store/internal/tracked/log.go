// Package tracked adds to the commit log what one replica knows about it: how far it is confirmed
// and dispatched, whether this replica is its master, and whether it has failed.
//
// The store moves these values on its append and advance path. The other parts read them here, and
// so need no pointer to the store.
package tracked

import (
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
)

// Log is a commit log with its offsets and its role. It is safe for concurrent use.
type Log struct {
	*commitlog.Log
	Logger *zap.Logger

	// Invariant: Dispatched <= Confirmed <= End (S1).
	// Invariant: in an open store, Confirmed falls only after Resets has risen (S2).
	Confirmed, Dispatched atomic.Int64
	// JoinsAt is the offset of the state that was installed last. The log must reach it before this
	// replica can be master.
	JoinsAt atomic.Int64
	// Suspended is set until the replay of the start is complete. A replica opens without that if it
	// needs a record or a copy of the store from a peer. Meanwhile it confirms and dispatches nothing
	// further, takes no records, and is not elected.
	Suspended atomic.Bool
	// Resets counts the times that the whole log was replaced. Work that runs without a lock reads
	// it first, and drops its result if it has changed.
	Resets atomic.Int64
	// Broken is the error of Fail, or nil.
	Broken atomic.Pointer[error]
	// Fork is nil unless a slave acts for its master, or a master is below its minimum of replicas.
	Fork atomic.Pointer[Fork]

	// Role is held during a change of the role, and during a change of the log other than an
	// append.
	Role   sync.Mutex
	Master bool // Guarded by Role.
}

// Fork lets the state and the projections of a replica move on, in memory only, without its log.
type Fork struct {
	sync.Mutex
	Divert func(*message.View) error // It takes the appended records, and is nil once the fork ends.
	Buf    []byte
}

// Forked reports whether the state and the projections may differ from the log.
func (l *Log) Forked() bool { return l.Fork.Load() != nil }

// IsMaster reports whether the log takes records of its own. It waits for a change of the role.
func (l *Log) IsMaster() bool {
	l.Role.Lock()
	defer l.Role.Unlock()
	return l.Master
}

// Joining tells whether the log has not yet reached the offset of the state that was installed with
// it.
func (l *Log) Joining() bool { return l.End() < l.JoinsAt.Load() }

// Replayed reports whether dispatch has created every queue. Units that are restored below the start of
// the log go to existing queues only, so they would be lost before that.
func (l *Log) Replayed() bool { return !l.Suspended.Load() && l.Dispatched.Load() >= l.JoinsAt.Load() }

// SegmentBase returns the start of the segment that holds an offset.
func (l *Log) SegmentBase(offset int64) int64 { return offset - offset%l.SegmentSize() }

// Sync makes the log durable up to offset. It precedes the write of anything that is derived from
// those records, which after a power loss would otherwise reflect records that the log lacks.
func (l *Log) Sync(offset int64) error {
	if l.Flushed() >= offset {
		return nil
	}
	return l.Flush()
}

// Dead tells why nothing will be appended any more, nil if it will.
func (l *Log) Dead() error {
	if err := l.Broken.Load(); err != nil {
		return *err
	}
	return l.Poisoned()
}

// Fail refuses everything from now on.
func (l *Log) Fail(err error) {
	l.Broken.Store(&err)
	l.Logger.Error("the store has failed: this broker takes no more messages until it is restarted", zap.Error(err))
}

// Dispatches reports whether the confirm offset may move.
func (l *Log) Dispatches() bool { return l.Broken.Load() == nil && !l.Forked() && !l.Suspended.Load() }
