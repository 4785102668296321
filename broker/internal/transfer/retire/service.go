package retire

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// idleInterval is the pause of a retiring master that has found nothing to hand over.
const idleInterval = 500 * time.Millisecond

// Replication is the part of ha.Mode that the service needs.
type Replication interface {
	CheckSend() error
	CheckAck() error
}

// StaticTopics is the part of static.Service that the service needs.
type StaticTopics interface {
	HasOutbox(topic string, queueID int32) bool
	Place(topic string, queueID int32, group string) (queueThere int32, takes bool)
}

// Store is the part of store.Store that this package uses.
type Store interface {
	Dir(elem ...string) string
	Dispatched() int64
	Joining() bool
	MinOffset(q *queue.Queue) (int64, error)
	Unit(q *queue.Queue, offset int64) (queue.Unit, error)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Config      func() *conf.Broker
	Clock       clock.Clock
	Log         *zap.Logger
	Removals    *removal.Ledger
	FS          vfs.FS
	Tables      *state.Tables
	Queues      *queue.Set
	CommitLog   *commitlog.Log
	Store       Store
	Journal     *journal.Journal
	Meta        *meta.Catalog
	Replication Replication
	State       *State // A projection of Store.
	Transport   cluster.Transport
	Kinds       *kind.Table
	Progress    kind.ProgressFunc
	Static      StaticTopics
	// Handled returns those dead letters of a consumer group that were resent or dismissed, in order.
	Handled func(group string) []adminext.DeadLetterRange
	// AdmitsTimers reports whether the disks have room for further timers.
	AdmitsTimers func() bool
	// StageChanged tells the name servers.
	StageChanged func()
	// Subscribers returns the consumer groups that subscribe to each topic now.
	Subscribers func() map[string][]string
}

// Service implements journal.MasterService and kind.Mover. It is safe for concurrent use.
type Service struct {
	Deps
	trouble atomic.Pointer[error]
	left    chan struct{}
	leaving sync.Once
	// removals is sampled, because a deleted topic can have many messages in an outbox.
	removals journal.SampledRemovals

	// mu is held from reading the State until the records that rest on it are appended.
	mu sync.Mutex
	// appended is the end of those records. The State is behind until the log is applied up to there.
	appended int64
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	s := &Service{Deps: d, left: make(chan struct{})}
	s.removals = journal.SampledRemovals{Ledger: d.Removals, Burst: 10, Period: time.Second}
	return s
}

// BeginTerm implements journal.Beginner.
func (s *Service) BeginTerm(*journal.Term) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.appended = 0
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	c := &sender{Service: s, term: t, shipper: shipment.NewShipper(t.Clock())}
	step := func(ctx context.Context) (time.Duration, error) {
		if p, outboxes := s.State.view(); p.Stage == adminext.Serving && !inTransit(outboxes) {
			return journal.Idle, nil
		}
		busy, err := c.round(ctx)
		if busy {
			return 0, err
		}
		return idleInterval, err
	}
	return t.Run(ctx, journal.Job{
		Step: step, Wake: s.State.changed, Trouble: &s.trouble,
		Log: s.Log.Warn, Failure: "messages cannot be handed to other broker groups; retrying",
	})
}

// decide runs f, which may append, once the State reflects all earlier decisions. It returns when
// the records of f are confirmed and applied. After an error they may still be.
func (s *Service) decide(t *journal.Term, f func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t == nil || s.Journal.Writable() != t {
		return brokerapi.ErrNotMaster
	}
	if s.Store.Dispatched() < s.appended {
		if err := t.Confirm(); err != nil {
			return err
		}
	}
	before := s.CommitLog.Appended()
	err := f()
	if end := s.CommitLog.Appended(); end != before {
		s.appended = end
		err = errors.Join(err, t.Confirm())
	}
	return err
}

// appendDraft appends one record with the given method of a term.
func (s *Service) appendDraft(d *message.Draft, appendTo func([]commitlog.Entry) error) error {
	entries, err := journal.Prepare(s.Queues, d)
	if err != nil {
		return err
	}
	return appendTo(entries)
}

func (s *Service) appendControl(t *journal.Term, c control) error {
	d, err := c.draft()
	if err != nil {
		return err
	}
	return s.appendDraft(&d, t.AppendCopies)
}

// Set begins, advances or cancels the group's retirement. It blocks.
func (s *Service) Set(want adminext.Retirement) error {
	t := s.Journal.Accepting()
	err := s.decide(t, func() error {
		d, err := s.draftPlan(want)
		if err != nil {
			return err
		}
		return s.appendDraft(&d, t.AppendCopies)
	})
	if err != nil {
		return err
	}
	const text = "the retirement of this broker group has changed its stage or its receiving broker groups"
	fields := []zap.Field{zap.Stringer("stage", want.Stage), zap.Strings("heirs", want.Heirs)}
	if want.Stage == adminext.Hidden { // Consumers no longer find the messages that are left.
		s.Removals.Record("broker group", removal.Command, text, fields...)
	} else {
		s.Log.Info(text, fields...)
	}
	s.StageChanged()
	return s.Replication.CheckAck()
}

// draftPlan returns the record of a change of the retirement, or its refusal. It changes nothing, and
// a dry run calls it too.
func (s *Service) draftPlan(want adminext.Retirement) (d message.Draft, _ error) {
	old, outboxes := s.State.view()
	next, err := nextPlan(old, inTransit(outboxes), want, s.Config().BrokerName)
	if err != nil {
		return d, code.New(code.InvalidParameter, "%v", err)
	}
	if invariant.Enabled {
		checkNextPlan(old, outboxes, next)
	}
	for _, k := range *s.Kinds {
		if k.AdmitRetirement != nil && want.Stage != adminext.Serving {
			if err := k.AdmitRetirement(&want); err != nil {
				return d, err
			}
		}
	}
	if d, err = (control{Plan: &next}).draft(); len(d.Properties) > message.MaxProperties-propertyRoom {
		return d, code.New(code.InvalidParameter, "the retirement's lists of groups and topics exceed %d bytes",
			message.MaxProperties-propertyRoom)
	}
	return d, err
}

// nextPlan keeps the id and the heirs of a retirement that is under way or has messages in transit.
func nextPlan(old plan, inTransit bool, want adminext.Retirement, self string) (plan, error) {
	next := plan{Retirement: want, ID: fmt.Sprintf("%016x", rand.Uint64())}
	next.Heirs = nil
	if old.Stage != adminext.Serving || inTransit {
		next.ID = old.ID
		next.Heirs = slices.Clone(old.Heirs)
	}
	for _, heir := range want.Heirs {
		if heir == "" || heir == self {
			return next, fmt.Errorf("%q cannot take the messages of %s: name another broker group", heir, self)
		}
		if !slices.Contains(next.Heirs, heir) {
			next.Heirs = append(next.Heirs, heir)
		}
		if len(next.Heirs) > maxHeirs {
			return next, fmt.Errorf("at most %d broker groups can take the messages", maxHeirs)
		}
	}
	switch {
	case want.Stage < adminext.Serving || want.Stage > adminext.Hidden:
		return next, fmt.Errorf("the request to retire this broker group is refused: a retirement has no stage %d",
			want.Stage)
	case want.Stage != adminext.Serving && len(next.Heirs) == 0:
		return next, errors.New("a retirement needs a broker group that takes the messages")
	case slices.Contains(want.IgnoredGroups, "") || slices.Contains(want.AbandonedTopics, ""):
		return next, errors.New("a consumer group in -ignore or a topic in -abandon has an empty name")
	}
	return next, nil
}

// CheckSend returns the refusal of a closed group. Clients retry it on another group.
func (s *Service) CheckSend() error {
	if s.State.Stage() < adminext.Closed {
		return nil
	}
	return code.New(code.NoPermission, "%s is being retired, and takes no messages", s.Config().BrokerName)
}
