package replica

import (
	"errors"
	"fmt"
	"io/fs"
)

// With Config.SyncFromLastFile, an empty replica asks for a snapshot whose log begins at the master's
// last segment. If it were elected, the earlier messages would be lost to consumers. It therefore
// reports the skipped range, and is treated as a learner until that range has expired in the group.

// skippedFile holds the offset at which the copy began, in decimal.
func (n *Node) skippedFile() string { return n.cfg.EpochFile + ".skipped" }

// maySkip reports whether the master has segments to skip.
func (n *Node) maySkip(w *welcome) bool { return w.End-w.Min > n.store.Log.SegmentSize() }

func (n *Node) saveSkipped(base int64) error {
	n.store.Pins.Skipped.Store(base)
	return n.fs.WriteFileAtomic(n.skippedFile(), fmt.Appendln(nil, base))
}

// skipped returns the value of hello.Skipped.
func (n *Node) skipped() (base int64, err error) {
	if !n.cfg.Electable {
		return 0, nil
	}
	return n.readSkipped()
}

// postSkipped keeps the store from fetching the skipped range.
func (n *Node) postSkipped() {
	base, _ := n.readSkipped() // After an error the range is fetched, which loses nothing.
	n.store.Pins.Skipped.Store(base)
	if base > 0 {
		n.store.Pins.Retention.Send()
	}
}

func (n *Node) readSkipped() (base int64, err error) {
	if !n.cfg.SyncFromLastFile {
		return 0, nil
	}
	text, err := n.fs.ReadFile(n.skippedFile())
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err == nil {
		_, err = fmt.Sscan(string(text), &base)
	}
	if err != nil {
		return 0, fmt.Errorf("read the offset at which replication began from %s: %w", n.skippedFile(), err)
	}
	return min(base, n.store.Log.Min()), nil
}

// groupStart returns where this master's log would begin if it lacked nothing.
func (n *Node) groupStart() int64 {
	start := n.store.Log.Min()
	expired, found := n.store.State.LogExpired()
	if found {
		return min(start, expired)
	}
	return start
}

// holdBack makes a learner of a replica that has skipped a part of the log from logMin on.
func (l *Leader) holdBack(id, skipped, logMin int64) {
	if p := l.peer(id); !p.learner && skipped > logMin {
		p.learner = true
		p.skipped = skipped
	}
}

// releaseHeldBack undoes holdBack for the replicas that have the whole log from logMin on.
func (l *Leader) releaseHeldBack(logMin int64) {
	for _, p := range l.peers {
		if p.skipped > 0 && p.skipped <= logMin {
			p.learner = false
			p.skipped = 0
		}
	}
}
