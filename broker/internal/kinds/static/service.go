package static

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	// taskTimeout bounds a request that needs other groups. Clients wait for three seconds.
	taskTimeout = 2500 * time.Millisecond
	// tickInterval is the pause of the background work while there is a static topic.
	tickInterval = 100 * time.Millisecond
	// maxNotices is how often, once a second, consumers are told of a mapping. Those that pop then ask
	// for their physical queues, which the first answer may lack because the route was behind.
	maxNotices = 4
	// taskBytes is what a task is charged besides its request.
	taskBytes = 8 << 10
)

// Store is the part of store.Store that this package uses.
type Store interface {
	MinOffset(q *queue.Queue) (int64, error)
}

// Deps lists the dependencies of a Service.
type Deps struct {
	// IsDiverted reports whether a send with these properties waits in a system topic.
	IsDiverted func(message.Props) bool
	// InheritKeys adds the keys of another group to the deduplication window.
	InheritKeys func([]adminext.DedupKey)

	Config   func() *conf.Broker
	Clock    clock.Clock
	Log      *zap.Logger
	Removals *removal.Ledger
	Tables   *state.Tables
	Queues   *queue.Set
	Store    Store
	Journal  *journal.Journal
	Kept     *waiting.Service
	Meta     *meta.Catalog
	Sessions *session.Registry
	Polls    *delivery.Pulls
	Locker   brokerapi.Locker
	Refusals *limits.Refusals
	// Client signs requests with the broker's own credentials.
	Client      cluster.Transport
	NameServers func() []string
	Addr        func() string // Of this broker.
}

// Service is safe for concurrent use. It must be registered as a journal.MasterService.
type Service struct {
	deps Deps
	self string // The broker name.

	// A send holds sending from its decision until its append, and any append to a static topic holds
	// appending. See fence.
	sending, appending sync.RWMutex

	views     sync.Map // *Mapping to *view
	routes    sync.Map // topic to *route
	forwarded atomic.Int64
	waiting   limits.Budget                        // The bytes of the tasks.
	adopting  journal.Claims[brokerapi.GroupQueue] // The first offsets that adopt writes.

	ctx    context.Context // Ends when the service stops.
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu    sync.Mutex             // Guards the maps below, and orders the start of tasks with cancel.
	turns map[turn]chan struct{} // The end of the latest task of each turn.
	moves map[move]time.Time     // When this broker first saw that an item was decided.
}

// New returns a service, and lets it direct the journal's appends to static topics.
func New(deps Deps) *Service {
	s := &Service{
		deps: deps, self: deps.Config().BrokerName, turns: map[turn]chan struct{}{}, moves: map[move]time.Time{},
		waiting: limits.NewBudget(limits.ForwardedTaskKind, limits.Memory(16, 256<<20), deps.Refusals),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	deps.Journal.Redirect(s)
	return s
}

// Translates reports whether a request names a logical queue. It takes no lock. s may be nil.
func (s *Service) Translates(topic string, lo header.Opt[bool]) bool {
	return s != nil && s.deps.Meta.QueueMapping(topic) != nil && lo.Or(true)
}

// view is one version of a mapping, with what this broker has learned while it was current.
type view struct {
	*Mapping
	// logicalOf holds the logical queue of each physical queue of this group.
	logicalOf map[int32]int32
	// plain is set if this group holds all queues under their logical ids and offsets.
	plain bool
	since time.Time
	fence atomic.Pointer[fence]
	// notices counts how often Run has told the consumers to rebalance.
	notices int

	fenced    sync.Map // Logical ids of undecided items whose predecessor takes no more sends.
	owners    sync.Map // Logical id to the group that last served it.
	ends      sync.Map // Item to the end of its physical queue, once its successor is decided.
	settled   sync.Map // Each (group, queue) that has consumed everything on the queue's previous owners.
	gates     sync.Map // gate to *gateState
	inherited atomic.Bool
	handedOn  atomic.Bool // The new owners have the locks of the queues that have left.

	windows  sync.Map                 // Logical id to the term in which inheritWindow has run.
	fetching longlock.Mutex           // It is held by inheritWindow, and guards silent.
	silent   map[string]*journal.Term // The term in which a group has not told its window.
}

// view returns the current view of a topic, or nil unless it is static.
func (s *Service) view(topic string) *view {
	m := s.deps.Meta.QueueMapping(topic)
	if m == nil {
		return nil
	}
	if v, ok := s.views.Load(m); ok {
		return v.(*view)
	}
	v := &view{Mapping: m, logicalOf: map[int32]int32{}, since: time.Now(), silent: map[string]*journal.Term{}}
	v.plain = len(m.HostedQueues) == int(m.TotalQueues)
	for id, items := range m.HostedQueues {
		v.plain = v.plain && len(items) == 1 && items[0].BrokerName == s.self && items[0].QueueID == id &&
			items[0].LogicOffset == items[0].StartOffset
		for _, item := range items {
			if item.BrokerName == s.self {
				v.logicalOf[item.QueueID] = id
			}
		}
	}
	stored, _ := s.views.LoadOrStore(m, v)
	return stored.(*view)
}

// owned returns the items of a logical queue that ends on this group, and otherwise nil. v may be nil.
func (s *Service) owned(v *view, id int32) Items {
	if v == nil {
		return nil
	}
	if items := Items(v.HostedQueues[id]); len(items) > 0 && items.last().BrokerName == s.self {
		return items
	}
	return nil
}

// Origin describes the sender of a request.
type Origin struct {
	brokerapi.Call
	Code code.Request
	// Hop is the value of HopField.
	Hop string
	// Repeated is set for a send that an earlier attempt may have stored.
	Repeated bool
	// KeyPrefix is that of a send, if a server before this one has drawn it.
	KeyPrefix rocketmq.KeyPrefix
}

// Answer is the reply to a request.
type Answer struct {
	Code   code.Response
	Remark string
	Header header.Appender
	Body   []byte
}

// Task serves a request that has to wait or to ask other groups. It borrows nothing from the request.
type Task struct {
	// Polls is set if the task may wait for a message.
	Polls bool

	run   func(context.Context) (*Answer, error)
	turn  turn // Unless it is zero, the task waits for the earlier ones of that turn.
	bytes int
}

// turn identifies the requests that must not overtake each other.
type turn struct {
	session brokerapi.Session
	topic   string
	queueID int32
	commits bool
}

func (o *Origin) turn(topic string, queueID int32, commits bool) turn {
	if o.Hop != "" { // The first broker has kept the order, and shares its connection among clients.
		return turn{}
	}
	return turn{o.Session, topic, queueID, commits}
}

// awaited reports whether a request has to queue behind tasks.
func (s *Service) awaited(t turn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.turns[t] != nil
}

// Start runs a task on a goroutine of its own. Unless it returns an error, done is called once.
func (s *Service) Start(t *Task, owner limits.Owner, done func(*Answer, error)) error {
	if !s.waiting.Take(owner, taskBytes+t.bytes) {
		return code.New(code.SystemBusy, "too many requests of static topics are waiting for other broker groups")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		s.waiting.Release(owner, taskBytes+t.bytes)
		return code.New(code.ServiceNotAvailable, "the broker is stopping")
	}
	before := s.turns[t.turn]
	over := make(chan struct{})
	if t.turn != (turn{}) {
		s.turns[t.turn] = over
	}
	timeout := taskTimeout
	if t.Polls {
		timeout += maxForwardedHold
	}
	s.tasks.Go(func() {
		defer s.waiting.Release(owner, taskBytes+t.bytes)
		ctx, cancel := context.WithTimeout(s.ctx, timeout)
		defer cancel()
		if before != nil {
			<-before // Its deadline is earlier.
		}
		var answer *Answer
		var err error
		if broken := panics.Contain(s.deps.Log, func() { answer, err = t.run(ctx) }); broken != nil {
			err = broken
		}
		s.endTurn(t.turn, over)
		_ = panics.Contain(s.deps.Log, func() { done(answer, err) }) // The client's timeout ends the request.
	})
	return nil
}

// endTurn lets the next task of a turn begin. over is the channel for which that task waits.
func (s *Service) endTurn(t turn, over chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.turns[t] == over {
		delete(s.turns, t)
	}
	close(over)
}

// Run does the work of every replica until ctx ends, and then waits for the tasks.
func (s *Service) Run(ctx context.Context) error {
	for clock.Sleep(ctx, clock.Real{}, s.pause()) {
		for _, v := range s.current() {
			// A pull that has seen the previous mapping may be parked a moment after the change.
			if time.Since(v.since) < 2*time.Second {
				s.wakePulls(v)
			}
			if v.notices < maxNotices && time.Since(v.since) >= time.Duration(v.notices)*time.Second {
				v.notices++
				s.deps.Sessions.Rebalance(v.Topic)
			}
		}
		s.forget()
	}
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.tasks.Wait()
	return nil
}

func (s *Service) pause() time.Duration {
	if len(s.deps.Tables.QueueMappings()) == 0 {
		return 5 * tickInterval
	}
	return tickInterval
}

// current returns the views of all static topics.
func (s *Service) current() (views []*view) {
	for _, m := range s.deps.Tables.QueueMappings() {
		if v := s.view(m.Topic); v != nil {
			views = append(views, v)
		}
	}
	return views
}

// forget drops what belongs to mappings that are no longer current.
func (s *Service) forget() {
	for m := range s.views.Range {
		m := m.(*Mapping)
		now := s.deps.Meta.QueueMapping(m.Topic)
		if now == m {
			continue
		}
		// Whoever has read the mapping must still find its fence.
		if barrier(&s.sending) != nil || barrier(&s.appending) != nil {
			return
		}
		s.views.Delete(m)
		if now == nil {
			s.routes.Delete(m.Topic)
			s.mu.Lock()
			maps.DeleteFunc(s.moves, func(k move, _ time.Time) bool { return k.topic == m.Topic })
			s.mu.Unlock()
		}
	}
}

// RunMaster implements journal.MasterService. Its work waits for other groups, and so in real time.
func (s *Service) RunMaster(ctx context.Context, term *journal.Term) error {
	shipper := shipment.NewShipper(clock.Real{})
	defer shipper.Wait()
	expiredAt := term.Clock().Now()
	step := func(ctx context.Context) (time.Duration, error) {
		expire := term.Clock().Now().Sub(expiredAt) >= expiryInterval
		if expire {
			expiredAt = term.Clock().Now()
		}
		for _, v := range s.current() {
			topic := v.Topic
			if !v.inherited.Load() {
				shipper.Start(ctx, "inherit consumer groups of "+topic, func() error { return s.inherit(ctx, topic) })
			}
			if !v.handedOn.Load() {
				shipper.Start(ctx, "hand on the locks of "+topic, func() error {
					now := s.view(topic)
					if now == nil {
						return nil
					}
					err := s.handOnLocks(ctx, now)
					now.handedOn.Store(err == nil)
					return err
				})
			}
			if expire {
				shipper.Start(ctx, "drop expired mapping items of "+topic,
					func() error { return s.dropExpired(ctx, topic) })
			}
			for id := range s.backlogs(topic) {
				shipper.Start(ctx, fmt.Sprintf("forward due messages of %s@%d", topic, id-firstOutbox),
					func() error { return s.carry(ctx, term, topic, id) })
			}
		}
		return s.pause(), shipper.Err()
	}
	return term.Run(ctx, journal.Job{
		Step: step, Clock: clock.Real{}, Log: s.deps.Log.Warn,
		Failure: "a static topic waits for another broker group to finish the move of a queue; will retry",
	})
}

// Stats are the figures of a broker's static topics.
type Stats struct {
	Forwarded int64 // Requests that were passed to the owner of their queue.
	Undecided int64 // Queues of this group whose remapping is not finished.
	Owed      int64 // Due messages that have not reached the owner of their queue.
}

// Stats returns the current figures.
func (s *Service) Stats() Stats {
	stats := Stats{Forwarded: s.forwarded.Load()}
	for _, v := range s.current() {
		for id := range v.HostedQueues {
			if items := s.owned(v, id); items != nil && items.last().LogicOffset < 0 {
				stats.Undecided++
			}
		}
		for _, n := range s.backlogs(v.Topic) {
			stats.Owed += n
		}
	}
	return stats
}

// keep copies strings of a request, so that they outlive it.
func keep(list ...*string) {
	for _, s := range list {
		*s = strings.Clone(*s)
	}
}
