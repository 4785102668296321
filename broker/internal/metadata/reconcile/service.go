package reconcile

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/cluster"
)

const (
	// ReturnWait is how long a returning broker holds its clients if no other group answers.
	ReturnWait = 5 * time.Second
	// interval is the pause between the exchanges of two idle groups.
	interval = time.Second
	// heldInterval replaces interval while the gate is closed.
	heldInterval = 50 * time.Millisecond
	// maxPause bounds the pause between lookups, and between requests to a group that does not reconcile.
	maxPause = 30 * time.Second
	// refreshWait bounds how long an operator's change waits for news from a group that hangs.
	refreshWait = 300 * time.Millisecond
	// joinWait replaces refreshWait for a group's first change, which needs new connections. A
	// change made before any answer begins a separate history, which makes the group foreign.
	// Refresh waits this long twice, which must fit into the three seconds that tools wait.
	joinWait       = time.Second
	requestTimeout = 3 * time.Second
	// pageBytes is the size at which a page of entries takes no further bucket.
	pageBytes = 1 << 20
)

// Access holds users, rules and quotas.
type Access interface {
	// Adopt merges entries and applies them. An error for which definition.ConcernsOneName holds
	// concerns only the names that it mentions.
	Adopt(*journal.Term, []definition.News) error
	// Foresee applies news in memory, on a replica that cannot adopt them.
	Foresee([]definition.News)
	// Describe writes entries for the stored definitions that have none.
	Describe(*journal.Term) error
}

// Meta holds topics and consumer groups.
type Meta interface {
	// Adopt is Access.Adopt. No client has stored a message from the wall time idleSinceMs on.
	Adopt(t *journal.Term, news []definition.News, idleSinceMs int64) error
	Describe(*journal.Term) error
	// Conflicts describes the definitions that are not applied.
	Conflicts() []string
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Config      func() *conf.Broker
	Log         *zap.Logger
	Journal     *journal.Journal
	Definitions *definition.Writer
	Gate        *Gate
	Access      Access
	Meta        Meta
	Transport   cluster.Transport
	NameServers func() []string
	Addr        string // By which other brokers reach this one.

	Inner    func() auth.Credentials  // Returns those of innerClientAuthenticationCredentials.
	Enforced func() bool              // Reports whether both ends of each connection prove their membership.
	Guarded  func() bool              // Reports whether the broker has users or access control.
	Password func(user string) string // Returns "" if it is unknown.
	Leaving  func() bool              // Reports whether the group is being retired.
	Follows  func() bool              // Reports whether this replica receives the log of a master.

	PageBytes int // Zero means pageBytes.
}

// Service reconciles one broker. It runs on every replica, and is also a journal.MasterService.
type Service struct {
	deps Deps
	self string

	lookUp          lifecycle.Signal // It makes findPeers ask the name servers soon.
	viewChanged     lifecycle.Signal // It makes Run decide about the gate again.
	changingMembers longlock.Mutex
	// adoption is held from the comparison of two histories until the entries are applied, so that a new
	// group cannot join two clusters. It is taken before changingMembers and mu.
	adoption  longlock.Mutex
	rejoined  atomic.Int64 // It counts the calls of Join that gave up a history. Earlier answers are void.
	refreshed atomic.Bool  // Refresh has been called.
	adopting  atomic.Int32 // The exchanges that are fetching or applying entries.
	adopted   atomic.Int64
	// checked is set once this broker is known to have every change that was made while it was
	// away. It never becomes false again.
	checked atomic.Bool
	// idleSinceMs is the wall time of the start while the gate has never been open, and then math.MaxInt64.
	idleSinceMs atomic.Int64

	mu         sync.Mutex
	peers      map[string]*peer
	refusing   map[string]bool // The groups whose last answer was that they do not reconcile with this one.
	lookedUp   bool            // The name servers have been asked for the other groups, with or without success.
	nextLookUp chan struct{}   // It is closed at the end of a lookup that has not begun yet.
	deadline   time.Time       // At which a closed gate opens.
	// hasServed is set once this process has been part of a group that serves. If it becomes master
	// afterwards, that is a failover, and the gate stays open.
	hasServed bool
}

// New returns a service. It closes the gate if the store knows of other broker groups. A broker
// with users also closes the gate until it has asked the name servers, because its store may be new
// or an old backup.
func New(d Deps) *Service {
	s := &Service{
		deps: d, self: d.Definitions.Self, peers: map[string]*peer{}, refusing: map[string]bool{},
		lookUp: lifecycle.NewSignal(), viewChanged: lifecycle.NewSignal(), nextLookUp: make(chan struct{}),
	}
	s.idleSinceMs.Store(d.Definitions.Clock.NowMs())
	mayLackUsers := d.Guarded() && len(d.NameServers()) > 0
	if len(d.Definitions.Members()) > 0 || mayLackUsers {
		s.holdClients()
	} else {
		s.admitClients()
	}
	s.decide()
	return s
}

// holdClients closes the gate. The caller holds mu, or is New.
func (s *Service) holdClients() {
	s.deadline = time.Now().Add(ReturnWait)
	s.deps.Gate.close()
}

func (s *Service) admitClients() {
	s.idleSinceMs.Store(math.MaxInt64)
	s.deps.Gate.open()
}

// BeginTerm implements journal.Beginner. It closes the gate again if this process becomes master
// without having been part of a serving group, because the whole group may have been away.
func (s *Service) BeginTerm(*journal.Term) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasServed && len(s.deps.Definitions.Members()) > 0 && s.disabledReason() == "" {
		for _, p := range s.peers {
			p.last = groupView{pending: true}
		}
		s.holdClients()
	}
	s.hasServed = s.hasServed || s.deps.Gate.IsOpen()
}

// RunMaster implements journal.MasterService. It writes entries for the stored definitions that
// have none, and gives the group an id, each as soon as the format level allows.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	s.wakeAll()
	described := false
	return t.Run(ctx, journal.Job{
		Clock: clock.Real{}, Log: s.deps.Log.Warn,
		Failure: "this broker group's topics and consumer groups cannot be prepared for sharing with other " +
			"broker groups; retrying",
		Step: func(context.Context) (time.Duration, error) {
			if !s.deps.Definitions.Keeps() {
				return interval, nil
			}
			if !described {
				if err := errors.Join(s.deps.Access.Describe(t), s.deps.Meta.Describe(t)); err != nil {
					return interval, err
				}
				described = true
				s.wakeAll()
			}
			if done, err := s.ensureID(t); !done {
				return interval, err
			}
			return journal.Idle, nil
		},
	})
}

// wakeAll makes all goroutines of the service do their next round now.
func (s *Service) wakeAll() {
	s.lookUp.Send()
	s.viewChanged.Send()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakePeersLocked()
}

func (s *Service) wakePeersLocked() {
	for _, p := range s.peers {
		p.wake.Send()
	}
}

// isActive reports whether this broker has a reason to ask other groups, and may do so.
func (s *Service) isActive() bool {
	return s.needsNews() && s.disabledReason() == ""
}

func (s *Service) needsNews() bool {
	if s.deps.Journal.Active() != nil || !s.deps.Gate.IsOpen() {
		return true
	}
	getsNewsFromMaster := s.checked.Load() && s.deps.Follows()
	return !getsNewsFromMaster && len(s.deps.Definitions.Members()) > 0
}

// Run works until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { s.findPeers(ctx, &background) })
	for {
		var poll <-chan time.Time
		if s.decide() {
			poll = time.After(heldInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.deps.Definitions.Table.Changed:
			s.wakeAll()
		case <-s.viewChanged:
		case <-poll:
		}
	}
}

// decide opens the gate if that is due, and reports whether it is still closed.
func (s *Service) decide() (closed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	groups := []groupView{{pending: !s.lookedUp}} // It represents groups not found yet.
	members := s.deps.Definitions.Members()
	for _, name := range members {
		if s.peers[name] == nil {
			groups = append(groups, groupView{member: true})
		}
	}
	for _, p := range s.peers {
		groups = append(groups, p.view(s.self, members))
	}
	serves, checked := decideGate(groups)
	if invariant.Enabled {
		invariant.Check(serves || !checked, "a broker that lacks no change must hold its clients: %+v", groups)
	}
	if checked {
		s.checked.Store(true)
	}
	late := !s.deps.Gate.IsOpen() && time.Now().After(s.deadline) && s.adopting.Load() == 0
	cannotAsk := !s.deps.Gate.IsOpen() && s.disabledReason() != ""
	serves = serves || cannotAsk
	if late && !serves {
		s.deps.Log.Warn("this broker serves clients, but cannot tell whether users, ACLs or other definitions "+
			"were changed while it was away", zap.Strings("otherGroups", members))
	}
	if serves || late {
		wasClosed := !s.deps.Gate.IsOpen()
		s.admitClients()
		if wasClosed {
			s.wakePeersLocked()
		}
		s.hasServed = s.hasServed || s.deps.Journal.Active() != nil || s.deps.Follows()
	}
	return !s.deps.Gate.IsOpen()
}

// Refresh adopts the new entries of the groups that answer. It is called before an operator's
// change, so that this change outranks a change which was just made on another group.
//
// Before its first change, a group without members looks for others. The change would otherwise begin a
// history of its own.
func (s *Service) Refresh() {
	wait := refreshWait
	if !s.refreshed.Swap(true) && len(s.deps.Definitions.Members()) == 0 &&
		len(s.deps.NameServers()) > 0 && s.isActive() {
		s.mu.Lock()
		ended := s.nextLookUp
		s.mu.Unlock()
		s.lookUp.Send()
		wait = joinWait
		awaitRounds(wait, ended)
	}
	var rounds []chan struct{}
	s.mu.Lock()
	for _, p := range s.peers {
		likelyToAnswer := p.last.caughtUp || p.last.pending || errors.Is(p.err, errCatchingUp)
		if p.name != s.self && likelyToAnswer {
			rounds = append(rounds, p.next)
			p.wake.Send()
		}
	}
	s.mu.Unlock()
	awaitRounds(wait, rounds...)
}

func awaitRounds(wait time.Duration, rounds ...chan struct{}) {
	if len(rounds) == 0 {
		return
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for _, ended := range rounds {
		select {
		case <-ended:
		case <-timer.C:
			return
		}
	}
}
