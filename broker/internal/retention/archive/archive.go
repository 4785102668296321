package archive

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	// maxIdleInterval bounds the time until a sealed segment is noticed.
	maxIdleInterval = time.Second
	// repairWait is how long a master with replicas waits with a damaged segment. Controllers need
	// seconds to elect an intact replica, from which this one is then repaired.
	repairWait = 10 * time.Minute
	// maxLoggedHoles bounds the log lines of one upload.
	maxLoggedHoles = 16
	// giveUpTimeout bounds the read that precedes giving an object up.
	giveUpTimeout = 2 * time.Minute
)

// StoreConfig returns the store's part of the cold storage configuration.
func StoreConfig(c *conf.Broker) *cold.Config {
	cfg := &cold.Config{
		// A Java master never activates the catalog, so its followers must not wait for that.
		Expected:    c.ColdStorePath != "" && !c.ColdStoreDeleteAll && !c.EnableJavaReplication && !c.ColdStoreReadOnly,
		CacheBytes:  c.ColdStoreCacheSize,
		ReadTimeout: time.Duration(c.ColdStoreReadTimeout) * time.Millisecond,

		Endpoint: c.ObjectStoreEndpoint, Cluster: c.BrokerClusterName, Group: c.BrokerName,
		BytesPerSecond: c.ColdStoreUploadBytesPerSecond, ScrubBytesPerSecond: c.ColdStoreScrubBytesPerSecond,
	}
	if c.ColdStorePath != "" {
		cfg.Open = func() (objstore.Store, error) {
			objects, err := objstore.Open(objectStoreConfig(&c.ColdStore))
			if err == nil && c.ColdStoreReadOnly {
				objects = objstore.ReadOnly(objects)
			}
			return objects, err
		}
	}
	return cfg
}

// Store is the part of store.Store that this package uses.
type Store interface {
	Archiver(cluster, group string, commit func(cold.Op) error) *cold.Archiver
}

// Service implements journal.MasterService.
type Service struct {
	Config   func() *conf.Broker
	Clock    clock.Clock
	Log      *zap.Logger
	Removals *removal.Ledger
	Store    Store
	Journal  *journal.Journal
	// InForce returns the settings that apply during the grace of a shorter retention. It may be nil.
	InForce func() *conf.Broker
	// LongestReserve returns the longest retention of a topic in hours, or 0.
	LongestReserve func() int64
	// Replicated reports whether the broker has replicas.
	Replicated func() bool
	// Away returns the number of replicas that have not said lately where their logs begin.
	Away func() int
	// GiveUpRecord reports the loss of the record at a log offset, until an operator dismisses it.
	GiveUpRecord func(phy int64)
	// WriteConfig changes this broker's configuration and its file.
	WriteConfig func(properties []byte) (conf.Outcome, error)

	trouble atomic.Pointer[error] // The error of the archiver's last step.
	overdue atomic.Bool           // Segments far past their retention are being deleted gradually.

	// settings is held while the configuration and the catalog's Retention may disagree.
	settings longlock.Mutex
	followed cold.Retention // The last one that was copied to the configuration.
}

// New completes a service. The commands that the store has applied already are not followed again,
// because the file may have been edited since.
func New(s *Service) *Service {
	s.followed = s.catalog().Retention
	return s
}

func (s *Service) catalog() *cold.Catalog { return s.archiver(nil).Log.Catalog() }

func (s *Service) archiver(t *journal.Term) *cold.Archiver {
	cfg := s.Config()
	return s.Store.Archiver(cfg.BrokerClusterName, cfg.BrokerName, func(op cold.Op) error { return s.commit(t, op) })
}

func (s *Service) idleInterval() time.Duration {
	return min(max(time.Duration(s.Config().CleanResourceInterval), 10)*time.Millisecond, maxIdleInterval)
}

const overdueWarning = "cold segments are more than a day past their retention and are deleted gradually; " +
	"check the clock and coldStoreReservedTime"

// Failure returns why the last attempt to upload, expire or delete segments failed, or that
// overdue segments are held back.
func (s *Service) Failure() error {
	if err := s.trouble.Load(); err != nil {
		return *err
	}
	if s.overdue.Load() {
		return errors.New(overdueWarning)
	}
	return nil
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	archiver := s.archiver(t)
	if archiver.Objects == nil && !archiver.Log.Catalog().Active {
		return nil
	}
	defer s.overdue.Store(false)
	step := func(ctx context.Context) (time.Duration, error) {
		before := archiver.Log.Catalog()
		p, err := s.policy(t)
		if err == nil {
			err = archiver.Step(ctx, p)
		}
		if overdue := archiver.Overdue(); s.overdue.Swap(overdue) != overdue && overdue {
			s.Log.Warn(overdueWarning, zap.Int64("hours", s.ReservedHours()))
		}
		switch {
		case archiver.Log.Catalog() != before:
			return 0, err
		case err != nil:
			return time.Duration(s.Config().CleanResourceInterval) * time.Millisecond, err
		}
		return s.idleInterval(), nil
	}
	return t.Run(ctx, journal.Job{
		Step: step, Trouble: &s.trouble,
		Log: s.Log.Error, Failure: "cold storage cannot be updated; local segments are kept until it can",
	})
}

// GiveUp removes an unreadable object from the catalog.
func (s *Service) GiveUp(key string) error {
	// A replica deletes a local segment that the catalog does not list. One that is away may have
	// the last copy of this segment, and would delete it when it returns.
	if n := s.Away(); n > 0 {
		return fmt.Errorf("%.200s may have a copy on offline replicas (%d): "+
			"start them, or remove them with mqadmin cleanBrokerMetadata or from totalReplicas", key, n)
	}
	ctx, cancel := context.WithTimeout(context.Background(), giveUpTimeout)
	defer cancel()
	return s.archiver(s.Journal.Accepting()).GiveUp(ctx, key)
}

// TakeOver makes a restored group the owner of the objects that it has inherited.
func (s *Service) TakeOver() error {
	inherited := s.catalog().Inherited()
	if len(inherited) == 0 {
		return errors.New("the broker group has no inherited objects in cold storage to take over")
	}
	a := s.archiver(s.Journal.Accepting())
	if key := inherited[len(inherited)-1].Key; !a.Names(key) {
		return fmt.Errorf(
			"cold objects such as %s can be owned only under the brokerClusterName and brokerName in their keys", key)
	}
	return a.Commit(cold.Op{Kind: cold.OpTakeOver})
}

func (s *Service) commit(t *journal.Term, op cold.Op) error {
	if t == nil || s.Journal.Writable() != t {
		return brokerapi.ErrNotMaster
	}
	for _, hole := range op.Holes {
		s.GiveUpRecord(hole.Base)
	}
	if err := t.Commit(state.ColdOp(op.Encode())); err != nil {
		return err
	}
	switch op.Kind {
	case cold.OpBegin:
		s.Log.Info("from now on, CommitLog segments are copied to cold storage", zap.Int64("from", op.Base))
	case cold.OpAdd:
		s.Log.Info("segment uploaded and verified", zap.String("object", op.Key))
	case cold.OpReplace:
		s.Log.Error("an object in cold storage that cannot be read is replaced under a new key; check the disk and "+
			"the bucket, and remove what is left of the old object", zap.String("object", op.Key))
	case cold.OpGiveUp:
		s.Removals.Record("cold segments", removal.Damage, "an object in cold storage was given up by command",
			zap.String("object", op.Key))
	case cold.OpTakeOver:
		s.Log.Warn("this restored broker group has taken over the original's objects in cold storage by command, " +
			"and will delete them when they expire")
	case cold.OpSetHours, cold.OpRaiseHours:
		s.Log.Info("the broker group's retention of cold storage is set",
			zap.Int64("hours", s.catalog().Retention.Hours))
	case cold.OpExpire:
		s.Removals.Record("cold segments", removal.Expiry, "cold segments expired", zap.Int64("below", op.End))
	case cold.OpRetire:
		s.Removals.Record("cold segments", removal.Command,
			"cold storage is turned off and its segments are deleted, because coldStoreDeleteAll is set")
	}
	for _, hole := range op.Holes[:min(len(op.Holes), maxLoggedHoles)] {
		s.Removals.Record("records", removal.Damage,
			"damaged records were not repaired, and are given up; their segment is uploaded without them",
			zap.Int64("from", hole.Base), zap.Int64("to", hole.End), zap.Int("places", len(op.Holes)))
	}
	return nil
}
