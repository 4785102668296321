package ha

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/replication/ha/javasync"
	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/internal/base/event"
)

// pollInterval is the pause between checks during the short waits of a role change.
const pollInterval = time.Millisecond

// Role is one period as master or as replica. It is immutable.
type Role struct {
	replica.Role // The group when the period began.
	IsMaster     bool
	MasterAway   bool // A slave has no master, and no election will bring one.
	Acting       bool // That slave runs the services of a master.
	Aside        bool // A master is below its minimum, and keeps the progress of consumers aside.
	Since        time.Time

	term      *journal.Term // Nil on a replica.
	inherited int64         // The end of the log when the period began.
	ctx       context.Context
	cancel    context.CancelFunc
}

// Context is cancelled when the next role begins.
func (r *Role) Context() context.Context { return r.ctx }

// roles is the role lifecycle. A mode calls begin for each role change, and runs activate.
type roles struct {
	cfg         Config
	current     atomic.Pointer[Role]
	subscribers []func()
	java        *javasync.Syncer
	probation   probation
	fixedGroup  fixedGroup
}

func newRoles(cfg Config) *roles {
	l := &roles{cfg: cfg, java: &javasync.Syncer{
		Store: cfg.Store, Client: cfg.Client, Clock: cfg.Clock, Log: cfg.Log, Controlled: !cfg.Conf().FixedRoles(),
		DespiteLosses: cfg.Conf().TakeOverDespiteLosses,
	}}
	l.begin(replica.Role{}, false)
	return l
}

// Role implements Mode.
func (l *roles) Role() *Role { return l.current.Load() }

// OnChange implements Mode.
func (l *roles) OnChange(f func()) { l.subscribers = append(l.subscribers, f) }

func (l *roles) notify() {
	for _, f := range l.subscribers {
		f()
	}
}

// begin ends the current role and begins the next. It has one caller at a time and does not block.
func (l *roles) begin(group replica.Role, master bool) *Role {
	return l.enter(&Role{Role: group, IsMaster: master})
}

// enter is begin for a role whose exported fields the caller has set.
func (l *roles) enter(next *Role) *Role {
	next.Since = time.Now()
	next.inherited = l.cfg.Store.Log.End()
	next.ctx, next.cancel = context.WithCancel(context.Background())
	if old := l.Role(); old != nil {
		old.term.End()
		if !next.IsMaster || next.Epoch != old.Epoch {
			l.cfg.Journal.EndMastership()
		}
		defer old.cancel() // Waiters must find the next role when they wake.
	}
	if next.IsMaster || next.Acting {
		next.term = l.cfg.Journal.NewTerm(next.Epoch)
	}
	l.current.Store(next)
	return next
}

// activate announces each role, and starts a master's term once its inherited log is dispatched.
func (l *roles) activate(ctx context.Context) error {
	for ctx.Err() == nil {
		r := l.Role()
		l.notify()
		dispatched := func() bool { return r.ctx.Err() != nil || l.cfg.Store.Dispatched() >= r.inherited }
		if r.IsMaster && !r.Aside && await(ctx, dispatched) && r.ctx.Err() == nil {
			if err := l.takeOverFromJava(ctx, r); err != nil {
				return err
			}
			l.cfg.Time.await(r.ctx)
			r.term.Start()
			l.cfg.Log.Info("serving as master",
				event.MasterServing.Field(), zap.Int32("epoch", r.Epoch), zap.Int64("offset", r.inherited))
			if err := l.cfg.Bootstrap(); err != nil {
				l.cfg.Log.Error("cannot create the system topics; this master serves anyway, "+
					"and requests that need a missing one may fail", zap.Error(err))
			}
			l.notify()
		}
		select {
		case <-ctx.Done():
		case <-r.ctx.Done():
		}
	}
	return nil
}

// takeOverFromJava imports the state of the previous master, if that was a Java broker. If it is
// interrupted, the role's term cannot start.
func (l *roles) takeOverFromJava(ctx context.Context, r *Role) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	err := l.cfg.Store.CompleteJavaImport(ctx)
	interrupted := ctx.Err() != nil || r.ctx.Err() != nil
	if err != nil && interrupted {
		r.term.End()
		return nil
	}
	return err
}

// await polls until done returns true. It returns false if ctx ends first.
func await(ctx context.Context, done func() bool) bool {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
	return true
}
