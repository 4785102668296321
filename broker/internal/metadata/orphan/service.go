package orphan

import (
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// Store is the part of store.Store that this package uses.
type Store interface {
	MinOffset(q *queue.Queue) (int64, error)
	Unit(q *queue.Queue, offset int64) (queue.Unit, error)
}

// Copier returns the record by which a dropped message comes back to its topic. It may alias v.
type Copier func(n Reference, v *message.View, topic *body.TopicConfig) message.Draft

// Service writes and reads the references. It is safe for concurrent use. A nil Service writes nothing.
type Service struct {
	Store   Store
	Tables  *state.Tables
	Queues  *queue.Set
	Journal *journal.Journal
	Meta    *meta.Catalog
	Owners  *access.Owners
	Copiers map[Kind]Copier
	// Merged returns the parts of the log of the other topics whose messages a restored one has taken.
	Merged func(tables *state.Tables, topic string) state.LogRanges

	returning longlock.Mutex // It orders the references of recalls and the return of messages.
}

// Keeps reports whether references are written now.
func (sv *Service) Keeps() bool {
	return sv != nil && !sv.Journal.Forked()
}

// Closed reports whether a topic is missing or being deleted. A message that was delivered to it
// now would be neither among its kept messages nor noted.
func (sv *Service) Closed(topic string) bool { return sv != nil && sv.Meta.TopicForSend(topic) == nil }

// Add appends a reference if references are kept. The caller must call Journal.Flush afterwards.
func (sv *Service) Add(t *journal.Term, n Reference) error {
	if !sv.Keeps() {
		return nil
	}
	entries, err := journal.Prepare(sv.Queues, new(n.Draft()))
	if err != nil {
		return err
	}
	return t.AppendCopies(entries)
}

// Withdraw is Add for a recall or a rollback. It does nothing unless a deletion of the topic is kept.
// It may block for a recall. A rollback that comes too late is repeated as the answer to a check.
func (sv *Service) Withdraw(t *journal.Term, n Reference) error {
	if t == nil || !sv.Keeps() || len(sv.Tables.Kept(adminext.TopicSubject+n.Topic)) == 0 {
		return nil
	}
	if n.Kind == Recalled {
		sv.returning.Lock()
		defer sv.returning.Unlock()
	}
	return sv.Add(t, n)
}
