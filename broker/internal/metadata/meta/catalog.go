// Package meta manages the configuration of topics and consumer groups.
//
// The configurations live in the replicated state. Every replica reads them there; the master
// changes them through the journal. Returned configurations are shared and must not be modified.
// Methods that change something block until the change is applied. Meanwhile they claim only the
// names that they change, so changes of other names share their syncs. The limit on topics and
// groups counts those that are admitted and not yet applied (owner.go).
//
// Other broker groups learn of changes through entries of package definition: shared.go writes
// them, and adopt.go applies those of others. Every ordered deletion goes through deletion.go,
// which refuses protected topics, and first lets package undelete save what undoes it.
//
// Java: TopicConfigManager, SubscriptionGroupManager.
package meta

import (
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// Store is the part of store.Store that this package uses.
type Store interface {
	Dispatched() int64
	Level() format.Level
	MaxDelayLevel() int
	OffsetByTime(q *queue.Queue, ms int64, b store.Boundary) (int64, error)
}

// Unread is what the catalog asks package unread, so that a change which releases kept messages has a grace.
type Unread interface {
	// BeforeUpdate returns what is logged before the next configuration of a topic.
	BeforeUpdate(old, next *body.TopicConfig) []state.Change
	// BeforeRemoval returns what is logged before a consumer group ceases to be owed some topics.
	BeforeRemoval(topics map[string]bool) []state.Change
}

// Deps lists the dependencies of a Catalog.
type Deps struct {
	Config      func() *conf.Broker
	Clock       clock.Clock
	Tables      *state.Tables
	Queues      *queue.Set
	Store       Store
	Journal     *journal.Journal
	Definitions *definition.Writer
	Stats       *stats.Recorder
	Refusals    *limits.Refusals
	Removals    *removal.Ledger
	// Unread may be nil.
	Unread Unread
	// AdmitReserve refuses a retention that a topic cannot have.
	AdmitReserve func(hours int64) error
	// AdmitCompaction returns the reason why no topic can be a compacted one now, if there is one.
	AdmitCompaction func() error
	// Waiting returns the topics that have messages in no queue yet. The empty name stands for any topic.
	Waiting func() map[string]bool
}

// Listener is notified of changes made through this Catalog, but not of replicated ones. Its
// functions run before the change is acknowledged, may block, and may be nil.
type Listener struct {
	// TopicsChanged follows the creation, update or deletion of topics, or an unconfirmed attempt.
	TopicsChanged func(names ...string)
	// TopicsConfigured follows an operator's creation or update of topics. An error fails the request.
	TopicsConfigured func(names []string) error
	// Deleting precedes deletions, while their topics and groups cannot change. An error prevents
	// them. The changes that it returns are logged after them, before a name can be used again.
	Deleting     func(*journal.Term, []Deletion) (after []state.Change, _ error)
	TopicDeleted func(name string)
	GroupDeleted func(name string, withOffsets bool)
}

// Catalog holds a broker's topics and groups. It is safe for concurrent use.
type Catalog struct {
	// MaxEntries bounds the limit of AdmitCreation, which otherwise follows memory. It must not change
	// while the broker runs.
	MaxEntries int64
	memory     *limits.Account
	// MaxNames bounds the names that the definitions know. It must not change either.
	MaxNames int64

	created   creations
	deps      Deps
	system    map[string]bool // names of the built-in topics
	listeners []Listener

	systemCreated  atomic.Bool // set once CreateSystem has succeeded
	longestReserve atomic.Pointer[longestReserve]

	// claims has the topics and groups that are being changed.
	claims journal.Claims[Entry]
	// deletions orders those deletions of which one changes what the other removes or keeps aside.
	// Adoptions and restorations take all names, so that nothing is deleted between their decisions
	// and their records. It is taken before claims.
	deletions journal.Claims[stake]

	// closing has the topics that are being deleted, or is nil. The map is never modified.
	closing   atomic.Pointer[map[string]bool]
	closingMu sync.Mutex // It orders the replacements of closing.
	// untilTrim counts the deleted topics down to the next call of trimBoundaries.
	untilTrim atomic.Int64

	conflictsMu sync.Mutex
	conflicts   map[definition.ID]bool // It has every conflict, and some that have ended.
}

// New returns a catalog over the store's state.
func New(deps Deps) *Catalog {
	c := &Catalog{
		MaxEntries: limits.NoCeiling, memory: deps.Refusals.Open(limits.EntryKind), MaxNames: maxNames(),
		deps: deps, system: map[string]bool{}, conflicts: map[definition.ID]bool{},
	}
	for _, t := range c.builtinTopics() {
		c.system[t.TopicName] = true
	}
	return c
}

// Subscribe adds a listener. It must be called before the broker runs.
func (c *Catalog) Subscribe(l Listener) { c.listeners = append(c.listeners, l) }

// change calls f while nobody else can change some topics and groups, and once their earlier
// changes are applied.
func (c *Catalog) change(term *journal.Term, names []Entry, f func(*definition.Batch) error) error {
	defer c.claims.Take(names...)()
	b, err := c.deps.Definitions.Begin(term)
	if err != nil {
		return err
	}
	defer c.stopExpecting(names)
	return f(b)
}

func (c *Catalog) notifyTopicsChanged(names []string) {
	for _, l := range c.listeners {
		if l.TopicsChanged != nil && len(names) > 0 {
			l.TopicsChanged(names...)
		}
	}
}
