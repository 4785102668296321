package definition

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/store/state"
)

// The identity of a cluster is a set of random ids, one from each group that has begun a history alone.
// An id is the tombstone of a Member whose name begins with idPrefix. No entry supersedes an id, so
// all groups and backups of a cluster keep at least one id in common. Groups at format level 4 pass
// ids on like any other entry.

const (
	// idPrefix begins each id. No broker group's name can begin with it.
	idPrefix = "#"
	// idLetters is the number of random letters in an id. Each holds five bits.
	idLetters = 16
	// forgetAll is the data of the change that empties a table. No entry begins with this byte.
	forgetAll = "\x00"
)

// IsClusterID reports whether a family is an id of the cluster.
func (a ID) IsClusterID() bool { return a.Kind == Member && strings.HasPrefix(a.Name, idPrefix) }

// Identity returns the oldest id of the cluster, or "" if the table has none.
func (t *Table) Identity() string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.identity
}

// HasIdentity reports whether an id is one of this cluster's.
func (t *Table) HasIdentity(name string) bool {
	id := ID{Member, name}
	return id.IsClusterID() && t.Family(id).Get(Head).Generation > 0
}

// Identify adds a new id, unless the group has one.
func (b *Batch) Identify() {
	if b.hasID || b.writer.Table.Identity() != "" {
		return
	}
	id := b.writer.offered.Load()
	for id == nil || id.term != b.term {
		name := fmt.Sprintf("%s%011x%s", idPrefix, b.Ms, rand.Text()[:idLetters])
		b.writer.offered.CompareAndSwap(id, &offeredID{term: b.term, name: name, stamp: b.Stamp})
		id = b.writer.offered.Load()
	}
	f := b.Family(Member, id.name)
	f.Delete(Head, id.stamp)
	b.Put(f)
	b.hasID = true
}

// offeredID makes concurrent batches store the same entry, so that a group gets only one id.
type offeredID struct {
	term  *journal.Term
	name  string
	stamp Stamp
}

// ForgetAll removes all entries, and with them the group's identity, members and deletions. Its topics,
// consumer groups, users and quotas stay, as if they were from before format level 4.
func (w *Writer) ForgetAll(t *journal.Term) error {
	batch, err := w.Begin(t)
	if err != nil {
		return err
	}
	w.offered.Store(nil)
	batch.Put(nil, state.DefinitionOp(forgetAll))
	return batch.noteFailure(batch.commitRecords())
}
