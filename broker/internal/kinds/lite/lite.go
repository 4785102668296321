// Package lite serves the consumers of lite topics.
//
// Subscriptions, offsets and leases are in an lmq.Table, which every replica derives from the log. The
// master reads that table, proposes operations on it in batches, and answers a request
// when its batch is confirmed. A new master therefore has nothing to rebuild.
//
// A pop goes through the cycle of package delivery (pop.go), in which it claims lite topics and reads
// them (read.go). The master also removes silent clients and expired lite topics (sweep.go).
//
// After an expiry a lite topic begins again at offset 0, and an old offset would hide its first
// messages. So it expires only when one consumer group has read all of it, and so has each that
// subscribes to it, has an offset in it or matches it by wildcard. An ordinary consumer group must
// also have been idle for the expiry time (pulled.go). Subscriptions outlast the expiry.
//
// A lack of space spares what the lite topics owe (owed.go). A pop then reads the copies.
//
// The table calls the service under its own lock, so master.mu is never held over a call of the table.
//
// Java: PopLiteMessageProcessor, LiteSubscriptionRegistryImpl, LiteEventDispatcher, LiteManagerProcessor.
package lite

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// wakers is the number of goroutines that resume waiting pops, and readers that of those which read
// the disk for pops.
const wakers, readers = 2, 8

// maxItems bounds the items of one operation.
const maxItems = 256

// Deps holds the dependencies of a Service.
type Deps struct {
	*delivery.Env
	// Table must be one of the projections of Store.
	Table    *lmq.Table
	Appender *lmq.Appender
	Offsets  *offset.Service
	// Copies has the messages that a lack of space has moved out of their segments.
	Copies *waiting.Service
	// Lifetime returns meta.LiteMinutes and minLiteTTl as they apply during a grace. It may be nil.
	Lifetime func(*body.TopicConfig) (minutes, minMs int64)
}

// Service implements journal.MasterService. It is safe for concurrent use. Its operations follow the
// conventions of package brokerapi, and a transport must call Flush after each burst of requests.
type Service struct {
	Deps
	master  atomic.Pointer[master] // nil unless the broker is master
	expired atomic.Int64           // lite topics that this process has proposed to delete
}

// New returns a service that the caller must register with the journal, before the store runs.
func New(d Deps) *Service {
	s := &Service{Deps: d}
	d.Table.FirstCopy = d.Copies.Table.FirstCopy
	d.Table.Ready = func(group lmq.GroupKey, clientID string) {
		if m := s.master.Load(); m != nil {
			m.wake(clientKey{group, clientID})
		}
	}
	return s
}

// clientKey identifies a client of a group. With an empty id it stands for all of a wildcard group's.
type clientKey struct {
	lmq.GroupKey
	id string
}

// master is the service's memory for one term.
type master struct {
	*Service
	batcher journal.Batcher
	polls   *delivery.Pops[clientKey, *pop]
	started time.Time
	// lastDrop and lastExpiry belong to the sweeper, and say when it last did each of its tasks.
	lastDrop, lastExpiry time.Time

	mu      sync.Mutex              // also guards batcher and polls
	clients map[clientKey]*presence // the registered clients that were heard in this term
	// changing counts the changes of each client's subscriptions that are planned and not answered.
	changing map[clientKey]int
	// used holds the last use of each queue in which an ordinary group has an offset (pulled.go).
	used map[string]*time.Time
}

// BeginTerm implements journal.Beginner.
func (s *Service) BeginTerm(t *journal.Term) {
	now := t.Clock().Now()
	m := &master{
		Service: s, started: now, lastDrop: now, lastExpiry: now,
		clients: map[clientKey]*presence{}, changing: map[clientKey]int{},
	}
	m.batcher = journal.Batcher{Term: t, Subject: "lite topics", Mu: &m.mu}
	m.polls = delivery.NewPops[clientKey, *pop](s.Env, &m.batcher, delivery.Workers{Wakers: wakers, Readers: readers})
	s.master.Store(m)
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, _ *journal.Term) error {
	m := s.master.Load()
	s.Table.OfferCopies()
	m.polls.Run(ctx, s.Table.ExpireLeases, journal.Job{
		Step: m.sweep, Delay: sweepInterval,
		Log: s.Log.Warn, Failure: "cannot remove inactive lite consumers or expired lite topics; will retry",
	})
	s.master.Store(nil)
	return nil
}

// Drain implements journal.Drainer.
func (s *Service) Drain(*journal.Term) { s.Flush() }

// Flush appends, writes and replicates the changes of the preceding requests.
func (s *Service) Flush() {
	if m := s.master.Load(); m != nil {
		m.batcher.Flush()
	}
}

// Close completes the waiting requests of a broker that is stopping, and refuses further waits.
func (s *Service) Close() {
	if m := s.master.Load(); m != nil {
		m.polls.Close()
	}
}

// accepting returns the memory of the term that admits requests.
func (s *Service) accepting() (*master, error) {
	if m := s.master.Load(); m != nil && m.polls.Accepting() {
		return m, nil
	}
	return nil, brokerapi.ErrNotMaster
}

// propose adds operations to the open batch. w, which may be nil, is told when they are applied.
func (m *master) propose(w store.Waiter, ops ...lmq.Op) {
	m.mu.Lock()
	m.addLocked(ops)
	m.batcher.AwaitAndUnlock(w)
}

// commit proposes operations and waits until they are applied.
func (m *master) commit(ctx context.Context, ops ...lmq.Op) error {
	m.mu.Lock()
	m.addLocked(ops)
	return m.batcher.CommitAndUnlock(ctx)
}

func (m *master) addLocked(ops []lmq.Op) {
	records := m.batcher.OpenLocked()
	for _, op := range ops {
		if len(op.Items) == 0 {
			records.Add(op.Change())
		}
		for op.Items = range slices.Chunk(op.Items, maxItems) {
			records.Add(op.Change())
		}
	}
}

// parent returns the configuration of a topic that must be the parent of lite topics.
func (s *Service) parent(name string) (*body.TopicConfig, error) {
	switch topic := s.Meta.Topic(name); {
	case topic == nil:
		return nil, code.New(code.TopicNotExist, "Topic [%s] not exist.", meta.Clip(name))
	case !meta.IsLiteParent(topic):
		return nil, code.New(code.InvalidParameter, "Topic [%s] type not match.", name)
	default:
		return topic, nil
	}
}

// group returns the configuration of a group that must be bound to a parent topic: to this one,
// unless the name is empty.
func (s *Service) group(name, parent string) (*body.SubscriptionGroupConfig, meta.LiteGroup, error) {
	config := s.Meta.Group(name)
	lite := meta.LiteGroupOf(config)
	switch {
	case config == nil:
		return nil, lite, code.New(code.SubscriptionGroupNotExist, "Group [%s] not exist.", meta.Clip(name))
	case lite.Parent == "":
		return nil, lite, code.New(code.InvalidParameter, "Group [%s] is not a LITE group.", name)
	case parent != "" && parent != lite.Parent:
		return nil, lite, code.New(code.InvalidParameter, "Subscription [%s]-[%s] not match: the group is bound to %s.",
			name, meta.Clip(parent), lite.Parent)
	}
	return config, lite, nil
}
