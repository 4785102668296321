// Package journal is the only way for a broker's services to write to the log.
//
// A Term is the right to write during one master epoch. A service takes the term before it reads
// the state that a decision rests on, and appends through that same term. If mastership changed in
// between, the append is refused under the store's append lock.
//
// # Role lifecycle
//
//	NewTerm      after the store is promoted
//	Start        once the inherited log is dispatched: starts each MasterService, admits requests
//	SetDraining  before a planned switch: admits no new requests
//	End          refuses further appends and cancels the services
//
// A broker without replicas has a single term that never ends.
package journal

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/store"
)

const (
	// RoomPollInterval is the pause of a service for which MayDeliver is false.
	RoomPollInterval    = 10 * time.Millisecond
	appliedPollInterval = 2 * time.Millisecond
)

// MasterService is a service that runs only while the broker is master. It may also be a Beginner
// and a Drainer.
type MasterService interface {
	// RunMaster works until ctx is cancelled, at the end of the term or at shutdown. At shutdown
	// the term still accepts appends. An error returned before cancellation stops the broker.
	// Most services pass a Job to Term.Run.
	RunMaster(ctx context.Context, t *Term) error
}

// Beginner is a MasterService that keeps state in memory for the length of a term.
type Beginner interface {
	// BeginTerm rebuilds the service's memory from the applied state. It is called after RunMaster
	// of the previous term has returned, and before the new term admits requests.
	BeginTerm(t *Term)
}

// Drainer is a MasterService that buffers changes.
type Drainer interface {
	// Drain appends any buffered changes before a planned switch. It may be called repeatedly,
	// and concurrently with RunMaster.
	Drain(t *Term)
}

type namedService struct {
	MasterService
	name string
}

// Journal tracks the current term and runs the master services. It is safe for concurrent use.
type Journal struct {
	store       *store.Store
	clock       clock.Clock
	host        func() netip.AddrPort
	services    []namedService
	current     atomic.Pointer[Term] // the term started last, which may have ended
	failed      chan error           // holds the first failure of a service
	damage      damage
	mistakes    mistakes
	redirectors []Redirector
	// mastership numbers the periods in which no other broker can have been master.
	mastership atomic.Int64

	mu      sync.Mutex       // serializes the starting and stopping of services
	running *lifecycle.Group // the services of the current term
	closed  bool
}

// New returns a journal without a term. host returns the broker's current advertised address.
func New(s *store.Store, clk clock.Clock, host func() netip.AddrPort) *Journal {
	j := &Journal{store: s, clock: clk, host: host, failed: make(chan error, 1)}
	j.damage.removals = s.Removals
	j.ReportDamage(zap.NewNop(), func() bool { return false })
	s.Integrity.SetGiveUp(j.GivesUp)
	return j
}

// Register adds a master service. It must be called before the first term starts.
func (j *Journal) Register(name string, s MasterService) {
	j.services = append(j.services, namedService{s, name})
}

// EndMastership records that another broker may be master before the next term.
func (j *Journal) EndMastership() { j.mastership.Add(1) }

// StoreHost returns the address to record in new messages. It can change at run time.
func (j *Journal) StoreHost() netip.AddrPort { return j.host() }

// Active returns the started term, even while it drains, or nil if the broker is not master. Use it
// to finish work that was already admitted.
func (j *Journal) Active() *Term {
	if t := j.current.Load(); t != nil && !t.ended.Load() {
		return t
	}
	return nil
}

// Accepting returns the active term if it admits new requests, and otherwise nil.
func (j *Journal) Accepting() *Term {
	if t := j.Active(); t != nil && !t.draining.Load() {
		return t
	}
	return nil
}

// Forked reports whether appends go to a side log, as on an acting master, instead of the log.
func (j *Journal) Forked() bool { return j.store.Forked() }

// Writable returns the accepting term if its appends go to the log, and otherwise nil.
func (j *Journal) Writable() *Term {
	if t := j.Accepting(); !j.Forked() {
		return t
	}
	return nil
}

// Flush writes and replicates the preceding appends. One call serves any number of them.
func (j *Journal) Flush() { j.store.Advance() }

// AwaitApplied flushes, and waits until the log is applied up to an offset or ctx ends.
func (j *Journal) AwaitApplied(ctx context.Context, end int64) {
	j.Flush()
	for j.store.Dispatched() < end && clock.Sleep(ctx, j.clock, appliedPollInterval) {
	}
}

// MayDeliver reports whether the replicas have room for more due messages. If not, retention is
// making room, and the caller asks again after RoomPollInterval.
func (j *Journal) MayDeliver() bool {
	return j.store.Forked() || j.store.Pins.MayDeliver(j.store.Log.Appended())
}

// Run waits until ctx is cancelled or a master service fails, and then stops the services.
func (j *Journal) Run(ctx context.Context) error {
	var err error
	select {
	case <-ctx.Done():
	case err = <-j.failed:
	}
	j.Close()
	return err
}

// Close stops the master services and waits for them. No term can start afterwards.
func (j *Journal) Close() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.closed = true
	j.stopServicesLocked()
}

func (j *Journal) start(t *Term) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed || t.ended.Load() {
		return
	}
	j.current.Load().End()
	j.stopServicesLocked()
	for _, s := range j.services {
		if b, ok := s.MasterService.(Beginner); ok {
			b.BeginTerm(t)
		}
	}
	j.current.Store(t)
	j.running = lifecycle.New(t.ctx)
	for _, s := range j.services {
		j.running.Go(s.name, func(ctx context.Context) error {
			j.runService(ctx, s, t)
			return nil
		})
	}
}

func (j *Journal) runService(ctx context.Context, s namedService, t *Term) {
	err := s.RunMaster(ctx, t)
	// The store is demoted just before the term ends, so ErrNotMaster can precede cancellation.
	if err == nil || ctx.Err() != nil || errors.Is(err, brokerapi.ErrNotMaster) {
		return
	}
	select {
	case j.failed <- fmt.Errorf("%s: %w", s.name, err):
	default:
	}
}

func (j *Journal) stopServicesLocked() {
	if j.running != nil {
		_ = j.running.Stop() // Failures are reported through j.failed.
		j.running = nil
	}
}
