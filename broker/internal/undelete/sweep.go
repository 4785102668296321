package undelete

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// A sweep decodes all entries, so the next one waits longer if there are many.
const sweepInterval, sweepPerEntry = time.Second, 5 * time.Millisecond

// limit bounds the entries of a broker group.
type limit struct {
	entries, bytes int
	// largest is how many of the entries with the most messages go last. A test suite that deletes
	// thousands of small topics must not push out the deletion of one that matters.
	largest int
}

var defaultLimit = limit{entries: 10_000, bytes: 32 << 20, largest: 100}

// divide sorts entries into three lists. An entry has expired if its deletion lies before logStart,
// because all its messages are then gone. Of the others, those beyond the limit are surplus.
func (l limit) divide(all []*entry, logStart int64) (expired, surplus, kept []*entry) {
	for _, e := range all {
		hasExpired := e.At < logStart && !e.outlastsLog
		if e.TimeMs == 0 || hasExpired {
			expired = append(expired, e)
		} else {
			kept = append(kept, e)
		}
	}
	weight := func(e *entry) int64 {
		if e.Restored {
			return 0
		}
		return e.Messages
	}
	newestFirst := func(a, b *entry) int { return cmp.Compare(b.At, a.At) }
	slices.SortFunc(kept, func(a, b *entry) int { return cmp.Or(cmp.Compare(weight(b), weight(a)), newestFirst(a, b)) })
	slices.SortFunc(kept[min(l.largest, len(kept)):], newestFirst)
	bytes := 0
	for i, e := range kept {
		bytes += e.size()
		if i == l.entries || bytes > l.bytes {
			return expired, kept[i:], kept[:i]
		}
	}
	return expired, nil, kept
}

// runSweep removes entries until ctx ends. It looks at them only when some were added, or the log has expired.
func (s *Service) runSweep(ctx context.Context, t *journal.Term) error {
	sweptAt := int64(-1)
	step := func(context.Context) (time.Duration, error) {
		start := s.Store.MinPhyOffset()
		changed := s.changed.Swap(false)
		if !changed && start == sweptAt {
			return sweepInterval, nil
		}
		sweptAt = -1
		var err error
		if changed { // The new entries may not be applied yet.
			err = s.awaitDispatch(t)
		}
		if err == nil {
			err = s.sweep(t, start)
		}
		if err == nil {
			sweptAt = start
		}
		return max(sweepInterval, time.Duration(s.kept.Load())*sweepPerEntry), err
	}
	return t.Run(ctx, journal.Job{
		Step: step, Log: s.Log.Warn,
		Failure: "expired data for restoring deleted topics and consumer groups cannot be removed; retrying",
	})
}

// spareMerged keeps the entries that Merged reads while their topic exists or can be restored, because
// the delayed messages of a namesake outlive their segments as copies.
func (s *Service) spareMerged(all []*entry, logStart int64) {
	restorable := map[string]bool{}
	for _, e := range slices.Backward(all) {
		if !e.Restored && e.At >= logStart {
			restorable[e.subject] = true
		}
		if len(e.Merged) > 0 {
			_, exists := s.Tables.Restored(strings.TrimPrefix(e.subject, adminext.TopicSubject))
			e.outlastsLog = exists || restorable[e.subject]
		}
	}
}

func (s *Service) hasGrace(e *entry) bool { return clock.ExpiryMs(s.Clock) < e.GraceUntilMs }

func (s *Service) sweep(t *journal.Term, logStart int64) error {
	all := entriesOf(s.Tables.Kept(""))
	s.spareMerged(all, logStart)
	for _, e := range all {
		e.outlastsLog = e.outlastsLog || s.hasGrace(e)
	}
	expired, surplus, kept := defaultLimit.divide(all, logStart)
	isRestored := func(e *entry) bool { return e.Restored }
	s.kept.Store(int64(len(slices.DeleteFunc(kept, isRestored))))
	var changes []state.Change
	for _, e := range slices.Concat(expired, surplus) {
		changes = append(changes, e.removal(0)...)
	}
	if err := t.CommitAll(changes); err != nil {
		return err
	}
	if n := len(slices.DeleteFunc(expired, isRestored)); n > 0 {
		s.Removals.Record("kept deletions", removal.Expiry,
			"deleted topics or consumer groups can no longer be restored, because their messages have expired",
			zap.Int("deletions", n))
	}
	if n := len(slices.DeleteFunc(surplus, isRestored)); n > 0 {
		s.Removals.Record("kept deletions", removal.Space,
			"the oldest deleted topics or consumer groups can no longer be restored, because too many are kept",
			zap.Int("deletions", n))
	}
	return nil
}
