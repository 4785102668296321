// Package archive runs the cold storage archiver while the broker is master.
package archive

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/brokerapi"
	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/cold"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/objstore"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// maxIdleInterval bounds the time until a sealed segment is noticed.
const maxIdleInterval = time.Second

// StoreConfig returns the store's part of the cold storage configuration.
func StoreConfig(c *conf.Broker) *cold.Config {
	cfg := &cold.Config{
		// A Java master never activates the catalog, so its followers must not wait for that.
		Expected:    c.ColdStorePath != "" && !c.ColdStoreDeleteAll && !c.EnableJavaReplication,
		CacheBytes:  c.ColdStoreCacheSize,
		ReadTimeout: time.Duration(c.ColdStoreReadTimeout) * time.Millisecond,

		Endpoint: c.ObjectStoreEndpoint, Cluster: c.BrokerClusterName, Group: c.BrokerName,
		BytesPerSecond: c.ColdStoreUploadBytesPerSecond, ScrubBytesPerSecond: c.ColdStoreScrubBytesPerSecond,
	}
	if c.ColdStorePath != "" {
		cfg.Open = func() (objstore.Store, error) { return objstore.Open(objectStoreConfig(&c.ColdStore)) }
	}
	return cfg
}

// Service implements journal.MasterService.
type Service struct {
	Config       func() *conf.Broker
	Clock        clock.Clock
	Log          *zap.Logger
	Store        *store.Store
	Journal      *journal.Journal
	RequireLevel func(format.Level) error

	failing, overdue atomic.Bool
}

// Failing reports whether the last attempt to upload, expire or delete segments failed, or
// whether overdue segments are held back.
func (s *Service) Failing() bool { return s.failing.Load() || s.overdue.Load() }

// BeginTerm implements journal.MasterService. All progress is in the catalog.
func (s *Service) BeginTerm(*journal.Term) {}

// Drain implements journal.MasterService. The service buffers nothing.
func (s *Service) Drain(*journal.Term) {}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	cfg := s.Config()
	commit := func(op cold.Op) error { return s.commit(t, op) }
	archiver := s.Store.Archiver(cfg.BrokerClusterName, cfg.BrokerName, commit)
	if s.Store.Forked() || archiver.Objects == nil && !archiver.Log.Catalog().Active {
		return nil
	}
	retryInterval := time.Duration(cfg.CleanResourceInterval) * time.Millisecond
	defer s.failing.Store(false)
	defer s.overdue.Store(false)
	for {
		before := archiver.Log.Catalog()
		err := archiver.Step(ctx, s.policy())
		if overdue := archiver.Overdue(); s.overdue.Swap(overdue) != overdue && overdue {
			s.Log.Warn("cold segments are more than a day past their retention and are deleted gradually; "+
				"check the clock and coldStoreReservedTime", zap.Int32("hours", s.Config().ColdStoreReservedTime))
		}
		wait := min(retryInterval, maxIdleInterval)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, brokerapi.ErrNotMaster): // A planned switch can still be called off.
		case err != nil:
			if !s.failing.Swap(true) {
				s.Log.Error("cold storage cannot be updated; local segments are kept until it can", zap.Error(err))
			}
			wait = retryInterval
		case s.failing.Swap(false):
			s.Log.Info("cold storage is updated again")
		}
		if archiver.Log.Catalog() == before && !clock.Sleep(ctx, s.Clock, wait) {
			return nil
		}
	}
}

func (s *Service) policy() cold.Policy {
	cfg := s.Config()
	p := cold.Policy{
		Now: s.Clock.Now(), Retire: cfg.ColdStoreDeleteAll, BytesPerSecond: cfg.ColdStoreUploadBytesPerSecond,
	}
	if hours := cfg.ColdStoreReservedTime; hours > 0 {
		p.ExpiredBeforeMs = s.Clock.NowMs() - int64(hours)*time.Hour.Milliseconds()
	}
	return p
}

func (s *Service) commit(t *journal.Term, op cold.Op) error {
	if s.Journal.Accepting() != t {
		return brokerapi.ErrNotMaster
	}
	if err := s.RequireLevel(format.Level2); err != nil {
		return err
	}
	if err := t.Commit(state.ColdOp(op.Encode())); err != nil {
		return err
	}
	switch op.Kind {
	case cold.OpBegin:
		s.Log.Info("segments are copied to cold storage", zap.Int64("from", op.Base))
	case cold.OpAdd:
		s.Log.Info("segment uploaded and verified", zap.String("object", op.Key))
	case cold.OpExpire:
		s.Log.Info("cold segments expired", zap.Int64("below", op.End))
	case cold.OpRetire:
		s.Log.Warn("cold storage is turned off and its segments are deleted, because coldStoreDeleteAll is set")
	}
	return nil
}
