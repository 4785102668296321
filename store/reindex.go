package store

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/internal/repair"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/state"
)

// A damaged key index is rebuilt while the store serves. The index takes keys only in log order, so
// dispatch leaves them out meanwhile. The rebuild puts them under the lock of dispatch, a piece at a
// time, and hands back when it has caught up. After a crash, the start goes on where the index ends.
// For the same reason, segments that were fetched in front of the index make it be rebuilt as a whole.

const (
	indexCheckPeriod = 24 * time.Hour
	// indexCheckPause is the least time between two checks, and between two attempts at a rebuild.
	indexCheckPause = 10 * time.Second
	// reindexPiece is how much of the log the last step of a rebuild may read while dispatch waits.
	reindexPiece = 256 << 10
	// reindexSync is how much of the log is indexed between two syncs, which free the memory of full files.
	reindexSync = 64 << 20
)

var errReindexing = errors.New("the key index is being rebuilt, so this query may miss messages")

// reindexer checks and rebuilds the index of a store.
type reindexer struct {
	store      *Store
	incomplete atomic.Bool      // The index lacks keys until rebuild has caught up.
	recheck    lifecycle.Signal // A query has met damage, keys were dropped, or segments were fetched.
}

// run checks the index at the start, once a day, and on recheck.
func (r *reindexer) run(ctx context.Context) error {
	s := r.store
	daily := s.clk.NewTicker(indexCheckPeriod)
	defer daily.Stop()
	needsRebuild := func() bool {
		if r.lacksFetchedKeys(ctx) {
			s.Index.Condemn()
			return true
		}
		return r.incomplete.Load() || s.Index.Dropped() > 0 || !r.verify(ctx)
	}
	for {
		again := s.tracked.Suspended.Load()
		if !again && s.live.Load().index && needsRebuild() {
			if err := r.rebuild(ctx); err != nil && ctx.Err() == nil {
				s.log.Error("the key index cannot be rebuilt yet; "+
					"queries by key may miss messages until a retry succeeds", zap.Error(err))
				again = true
			}
		}
		if !clock.Sleep(ctx, s.clk, indexCheckPause) {
			return nil
		}
		if again {
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-daily.C:
		case <-r.recheck:
		}
	}
}

// lacksFetchedKeys reports whether a fetched record with a key lies before the first one of the index.
func (r *reindexer) lacksFetchedKeys(ctx context.Context) (lacks bool) {
	s := r.store
	first, _ := s.Index.Range()
	end := min(first, s.cold.FetchedBelow(), s.Dispatched())
	var records []byte
	for at := s.Log.Min(); at < end && !lacks && ctx.Err() == nil; at = max(at, s.Log.Min()) {
		records, at, _ = s.repairs.ReadAroundDamage(records[:0], at, end) // A lost record has no keys.
		s.exclusive(func() {
			var v message.View
			for rest := records; !lacks && v.Parse(rest) == nil; rest = rest[v.Size():] {
				t := r.indexedTopic(&v)
				lacks = t != nil && t.hasKeys(&v)
			}
		})
	}
	return lacks
}

// indexedTopic returns the topic of a record whose keys belong in the index, or nil. The caller holds advancing.
func (r *reindexer) indexedTopic(v *message.View) *topicEntry {
	if string(v.Topic()) == state.Topic {
		return nil
	}
	return r.store.queued(v)
}

// verify reports whether the index is intact. It goes on where the check of an earlier process has stopped.
func (r *reindexer) verify(ctx context.Context) bool {
	s := r.store
	mark := func(phy int64) {
		if ctx.Err() == nil {
			s.repairs.Bookmark(func(b *repair.Bookmark) { b.IndexPhy = phy })
		}
	}
	var from int64
	s.repairs.Bookmark(func(b *repair.Bookmark) { from = b.IndexPhy })
	defer mark(0)
	return s.Index.VerifyFrom(s.Log.Min(), from, func(phy int64, bytes int) bool {
		mark(phy)
		rate := s.derivedScrubRate()
		return rate > 0 && s.Index.Dropped() == 0 &&
			clock.Sleep(ctx, s.clk, time.Duration(bytes)*time.Second/time.Duration(rate))
	})
}

// rebuild drops the damaged part of the index, and puts the keys of the log from there on.
func (r *reindexer) rebuild(ctx context.Context) error {
	s := r.store
	var resets int64
	r.incomplete.Store(true)
	s.derived.Saving.Lock() // It keeps a replacement of the log from truncating the index meanwhile.
	s.exclusive(func() {
		s.dispatcher.indexFrom = math.MaxInt64
		resets = s.tracked.Resets.Load()
	})
	at, err := s.Index.DropDamaged(s.Log.Min())
	s.derived.Saving.Unlock()
	s.log.Warn("the key index is rebuilt from the commit log; queries by key may miss messages meanwhile",
		zap.Int64("from", at))
	var records []byte
	for done, synced := false, at; !done && err == nil; {
		at = max(at, s.Log.Min())
		records = records[:0]
		from := at
		end := s.Dispatched()
		if at < end {
			records, at, _ = s.repairs.ReadAroundDamage(records, at, end) // A lost record has no keys.
		}
		s.exclusive(func() {
			done = resets != s.tracked.Resets.Load() || r.putPiece(records, from, at)
		})
		sync := done || at-synced >= reindexSync
		if sync {
			synced = at
		}
		_, err = s.Index.Flush(sync)
		if !done {
			err = errors.Join(err, ctx.Err())
		}
	}
	if err == nil {
		r.incomplete.Store(false)
		s.stats.Rebuilds.Add(1)
	}
	return err
}

// putPiece puts the keys of the records [from, to). If little is left behind them, it puts those too
// and lets dispatch go on with the index. The caller holds advancing.
func (r *reindexer) putPiece(records []byte, from, to int64) (caughtUp bool) {
	s := r.store
	put := func(at int64, v *message.View) error {
		if t := r.indexedTopic(v); t != nil {
			props := units.PropsOf(v.Properties())
			t.putKeys(s.Index, at, v, &props)
		}
		return nil
	}
	var v message.View
	for at := from; v.Parse(records[at-from:]) == nil; at += int64(v.Size()) {
		_ = put(at, &v)
	}
	if end := s.Dispatched(); end-to <= reindexPiece {
		// Damage that stops this scan makes the next piece repeat some keys, which the index passes over.
		reached, err := s.Log.Scan(to, end, put)
		if caughtUp = err == nil && reached >= end; caughtUp {
			to = end
			s.dispatcher.indexFrom = 0
		}
	}
	s.Index.SetIndexed(to)
	return caughtUp
}
