package offset

import (
	"maps"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// Key identifies an offset. Methods borrow its strings.
type Key = brokerapi.GroupQueue

// Store is the part of store.Store that this package uses.
type Store interface {
	Dispatched() int64
	EarliestTime(q *queue.Queue) int64
	KnownTimeAt(q *queue.Queue, offset int64) int64
	Level() format.Level
	MinOffset(q *queue.Queue) (int64, error)
	SettleMin(q *queue.Queue)
	MinPhyOffset() int64
	OffsetByTime(q *queue.Queue, ms int64, b store.Boundary) (int64, error)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Tables    *state.Tables
	Queues    *queue.Set
	CommitLog *commitlog.Log
	Store     Store
	Journal   *journal.Journal
	Clock     clock.Clock
	Log       *zap.Logger
	Removals  *removal.Ledger
	Meta      *meta.Catalog
	Config    func() *conf.Broker
	Account   *account.Service
	// Members and Refusals may be nil.
	Members  Members
	Refusals *limits.Refusals
	// Alone reports whether the broker has no replicas. It may be nil.
	Alone func() bool
	// FollowsLoss reports whether the master's log may have lost records since its last message. It may be nil.
	FollowsLoss func() bool
	// ReportLoss returns the changes that report such a loss. They are logged with its mark. It may be nil.
	ReportLoss func() []state.Change
	// LossIsMarked is called, perhaps many times, once the synced log records such a loss. It may be nil.
	LossIsMarked func() error
	// LacksReplica reports whether a replica is out of sync, in a group that loses messages only if an operator accepts
	// that. It may be nil.
	LacksReplica func() bool
	// Keeper may be nil.
	Keeper Keeper
	// Leased is pop.State.Leased, or nil.
	Leased func(Key) (offsets []int64, cursor int64)
	// FirstKept is unread.Service.FirstKept, or nil.
	FirstKept func(topic string) map[int32]int64
	// Used is told of every pull and commit, or is nil.
	Used func(Key)
	// Rejected counts the messages that a filter has excluded at a follower.
	Rejected func(group, topic string, messages int64)
	// Wake resumes the pulls that wait on a queue, or is nil.
	Wake func(*queue.Queue)
}

// Members is the part of session.Registry that this package uses.
type Members interface {
	StartsFrom(group string) body.ConsumeFromWhere
	Pushes(group string) bool
	Broadcasts(group string) bool
	HasLeft(group, topic string) bool
	LastSubscription(group, topic string) state.Subscription
	Unsubscribed(group, topic string) bool
	ConsumerGroups() []string
	MayHaveMembers(group string) bool
	RunsSinceMs(group string) int64
	ClientIDs(group string) []string
	NotedClients(group string) position.Fence
	MayReconnect(group string) bool
	MemberID(group string, s brokerapi.Session) string
	SendReset(only brokerapi.Session, h *header.ResetOffsetRequest, targets map[int32]int64)
	Split(group string) bool
	Contested(group string) bool
	NoteCommit(group string, s brokerapi.Session, topic string, advanced bool)
}

// Keeper holds some offsets in place of the replicated state's rows. They have no pending resets.
type Keeper interface {
	// Keeps reports whether an offset is the keeper's. The other methods take only such keys.
	Keeps(Key) bool
	Offset(Key) (offset int64, ok bool)
	// Put returns the change that sets an offset.
	Put(k Key, offset int64) state.Change
	// Admit returns the reason why it takes no further offset, or nil.
	Admit() error
}

// hasKeeper reports whether the Keeper holds an offset, as it does for a lite topic.
func (s *Service) hasKeeper(k Key) bool { return s.Keeper != nil && s.Keeper.Keeps(k) }

// Stored returns the offset that a group has committed, whatever reset is pending.
func (s *Service) Stored(k Key) (offset int64, ok bool) {
	if s.hasKeeper(k) {
		return s.Keeper.Offset(k)
	}
	return s.Tables.Offset(k.Group, k.Topic, k.QueueID)
}

// put returns the change that sets an offset.
func (s *Service) put(k Key, offset int64) state.Change {
	if s.hasKeeper(k) {
		return s.Keeper.Put(k, offset)
	}
	return state.OffsetPut(k.Group, k.Topic, k.QueueID, offset)
}

// Service implements brokerapi.Offsets and journal.MasterService. It is safe for concurrent use.
type Service struct {
	Deps
	wakeup lifecycle.Signal // signalled when the open batch gains a commit

	flushMu sync.Mutex // keeps batches in order in the log; taken before mu

	mu       sync.Mutex
	term     *journal.Term // nil between terms, and then the open batch is empty
	open     *batch        // collects commits
	inFlight []*batch      // proposed and not yet confirmed, oldest first
	local    localOffsets
	// termBegan is when this broker last became master.
	termBegan time.Time
	// The record of a batch that has timed out can still be applied, until a later batch is
	// confirmed. failures counts the failed batches, and resolved those of them after which a batch
	// was confirmed. Invariant: resolved <= failures.
	failures, resolved int64

	memoriesMu sync.Mutex // Only readingsMu is taken under it.
	memories   map[Key]position.Memory
	// moving counts the resets that are being written, by group. No reset of such a group ends meanwhile, because
	// the record of its end could follow that of a newer one.
	moving map[string]int

	readingsMu sync.RWMutex
	readings   readingTable
	unsaved    map[Key]struct{} // The keys of the readings that saveReadings has to look at.
	recent     []*reading       // See served.go.
	terms      int              // Counts the terms in which this broker has been master.
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	s := &Service{
		Deps: d, wakeup: lifecycle.NewSignal(), open: newBatch(0),
		unsaved: map[Key]struct{}{}, memories: map[Key]position.Memory{}, moving: map[string]int{},
	}
	creator := func(group string) limits.Owner {
		owner, _ := d.Tables.Owner(state.OwnedGroup, group)
		return owner
	}
	s.readings = readingTable{memory: d.Refusals.Open(limits.ReadingKind), isFenced: s.isFenced, creator: creator}
	return s
}

// ForgetGroup drops the pull offsets and unwritten commits of a deleted group.
func (s *Service) ForgetGroup(group string) {
	s.forget(func(k Key) bool { return k.Group == group }, func() { s.readings.removeGroup(group) })
}

// ForgetTopic drops the pull offsets and unwritten commits of a deleted topic.
func (s *Service) ForgetTopic(topic string) {
	s.forget(func(k Key) bool { return k.Topic == topic }, func() { s.readings.removeTopic(topic) })
}

// ForgetSubscription drops the pull offsets and unwritten commits of a group in a topic.
func (s *Service) ForgetSubscription(group, topic string) {
	matches := func(k Key) bool { return k.Group == group && k.Topic == topic }
	s.forget(matches, func() { s.readings.remove(group, topic) })
}

func (s *Service) forget(match func(Key) bool, removeReadings func()) {
	s.mu.Lock()
	maps.DeleteFunc(s.open.offsets, func(k Key, _ *int64) bool { return match(k) })
	s.mu.Unlock()
	s.memoriesMu.Lock()
	maps.DeleteFunc(s.memories, func(k Key, _ position.Memory) bool { return match(k) })
	s.memoriesMu.Unlock()
	s.readingsMu.Lock()
	removeReadings()
	maps.DeleteFunc(s.unsaved, func(k Key, _ struct{}) bool { return match(k) })
	s.readingsMu.Unlock()
}

// table maps keys to offsets. The values are pointers because assigning to an existing map entry
// would replace its key with the borrowed one.
type table map[Key]*int64

func (t table) put(k Key, offset int64) {
	slot := t[k]
	if slot == nil {
		slot = new(int64)
		t[k.Clone()] = slot
	}
	*slot = offset
}

func errUnknownGroup(group string) error {
	return code.New(code.SubscriptionGroupNotExist, "Group %.255s not exist!", group)
}

func errIllegalQueue(topic *body.TopicConfig, id int32) error {
	return code.New(code.InvalidParameter, "queueId[%d] is illegal, topic[%s] has %d queues to read",
		id, topic.TopicName, topic.ReadQueueNums)
}
