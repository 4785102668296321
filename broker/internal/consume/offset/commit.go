package offset

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// Commits for which no client waits are collected for batchDelay. A large batch is collected for delayPerOffset
// times its size, up to maxBatchDelay, so that writing the same offsets again and again takes little of a processor.
const (
	batchDelay     = 5 * time.Millisecond
	delayPerOffset = 500 * time.Microsecond
	maxBatchDelay  = 50 * time.Millisecond
)

// batch is a set of commits that are written together, with the requests that wait for it.
type batch struct {
	offsets table // immutable once the batch is in flight
	commits []brokerapi.Completion[brokerapi.CommitResult]
	queries []waitingQuery
	// committers holds the sessions of the commits that did not come with a pull.
	committers map[Key]brokerapi.Session
	failures   int64 // It is Service.failures at the time of the seal.
}

func newBatch(size int) *batch { return &batch{offsets: make(table, size)} }

type waitingQuery struct {
	key        Key
	allowStale bool
	done       brokerapi.Completion[int64]
}

func (b *batch) hasWaiters() bool { return len(b.commits)+len(b.queries) > 0 }

// isDue reports whether a batch is written after it has been collected for some time.
func (b *batch) isDue(collected time.Duration) bool {
	delay := time.Duration(len(b.offsets)) * delayPerOffset
	return b.hasWaiters() || collected >= min(max(delay, batchDelay), maxBatchDelay)
}

// CommitOffset implements brokerapi.Offsets.
func (s *Service) CommitOffset(
	call brokerapi.Call, k Key, offset int64, done brokerapi.Completion[brokerapi.CommitResult],
) error {
	if offset < 0 {
		return code.New(code.InvalidParameter, "commitOffset %d is negative", offset)
	}
	if s.Meta.Group(k.Group) == nil {
		return errUnknownGroup(k.Group)
	}
	topic := s.Meta.Topic(k.Topic)
	if topic == nil {
		return code.New(code.TopicNotExist, "Topic %s not exist!", k.Topic)
	}
	configured := k.QueueID >= 0 && k.QueueID < max(topic.ReadQueueNums, topic.WriteQueueNums)
	if !configured && s.Queues.Get(k.Topic, k.QueueID) == nil {
		return errIllegalQueue(topic, k.QueueID)
	}
	needsStep := s.ResetPending(k) || s.MayBeOutdated(k) || s.mayBeOld(k, offset)
	if needsStep && s.Members != nil && s.ignoresCommit(k, s.commitOf(&call, k.Group, offset)) {
		return answer(done, true)
	}
	if err := s.Admit(call.Owner(), k); err != nil {
		return err
	}
	s.noteProgress(call.Consumer(), k, offset)
	return s.enqueue(k, offset, call.Session, done)
}

// Admit charges an owner for the first offset of a group in a queue, or refuses it. That in the only
// queue of the group's retry topic is part of the group.
func (s *Service) Admit(o limits.Owner, k Key) error {
	if _, exists := s.Stored(k); exists || s.Journal.Active() == nil {
		return nil
	}
	reader, isRetry := strings.CutPrefix(k.Topic, message.RetryPrefix)
	switch {
	case s.hasKeeper(k):
		return s.Keeper.Admit()
	case isRetry && reader == k.Group && s.Meta.Width(k.Topic) == 1:
		return nil
	}
	return s.Meta.AdmitOffset(o, k.Group, k.Topic, k.QueueID)
}

// noteProgress tells Members of a commit that moves an offset forward or that is at the end of its queue.
func (s *Service) noteProgress(from brokerapi.Session, k Key, offset int64) {
	if s.Members == nil || !s.Members.Contested(k.Group) {
		return
	}
	stored, known := s.Stored(k)
	advanced := known && offset > stored
	if q := s.Queues.Get(k.Topic, k.QueueID); advanced || q == nil || offset >= q.Max() {
		s.Members.NoteCommit(k.Group, from, k.Topic, advanced)
	}
}

// CommitWithPull commits the offset that a pull carries.
func (s *Service) CommitWithPull(o limits.Owner, k Key, from brokerapi.Session, offset, pullOffset int64) error {
	if s.Members != nil && s.mayBeOld(k, offset) {
		commit := position.Commit{From: s.puller(k.Group, from), Offset: offset, PullsThere: offset == pullOffset}
		if s.ignoresCommit(k, commit) {
			return nil
		}
	}
	if err := s.Admit(o, k); err != nil {
		return err
	}
	s.CommitAsync(k, offset)
	return nil
}

// CommitAsync commits the offset of a queue that the caller has validated. It does nothing unless
// the broker is master.
func (s *Service) CommitAsync(k Key, offset int64) {
	if offset >= 0 {
		_ = s.enqueue(k, offset, nil, nil) // Clients repeat their commits.
	}
}

// isBehindOtherParty reports whether a commit would move back the offset of a retry topic that
// several parties of a group read (see package session). A party skips the retries of the others
// only below that offset, so a party that is behind must not lower it.
func (s *Service) isBehindOtherParty(k Key, offset int64) bool {
	if !message.IsRetryTopic(k.Topic) || s.Members == nil || !s.Members.Split(k.Group) {
		return false
	}
	stored, _ := s.Stored(k)
	return offset < stored
}

// isUnchanged reports whether a commit needs no record: the offset is the confirmed one, and no
// batch, not even a failed one, can still replace it. Idle clients repeat such commits every few
// seconds.
func (s *Service) isUnchanged(k Key, offset int64) bool {
	s.mu.Lock()
	settled := s.term != nil && s.failures == s.resolved && s.newestBatchLocked(k) == nil
	s.mu.Unlock()
	if !settled {
		return false
	}
	stored, ok := s.Stored(k) // A batch is in flight until it is applied, so this lookup must come second.
	return ok && stored == offset
}

// takesPopsBack reports whether a tool's commit lies before what the group has popped. The stored offset of such a
// group follows its pops with a delay, so it may still be the same.
func (s *Service) takesPopsBack(k Key, offset int64, isAwaited bool) bool {
	if !isAwaited || s.Leased == nil {
		return false
	}
	_, cursor := s.Leased(k)
	return cursor > offset
}

// newestBatchLocked returns the batch with the last unconfirmed commit of an offset, or nil.
func (s *Service) newestBatchLocked(k Key) *batch {
	if s.open.offsets[k] != nil {
		return s.open
	}
	for _, b := range slices.Backward(s.inFlight) {
		if b.offsets[k] != nil {
			return b
		}
	}
	return nil
}

// answer completes a commit that needs no record. done may be nil.
func answer(done brokerapi.Completion[brokerapi.CommitResult], ignored bool) error {
	if done != nil {
		done.Done(&brokerapi.CommitResult{Ignored: ignored}, nil)
	}
	return nil
}

func (s *Service) enqueue(
	k Key, offset int64, from brokerapi.Session, done brokerapi.Completion[brokerapi.CommitResult],
) error {
	if s.Used != nil {
		s.Used(k)
	}
	switch {
	case s.isBehindOtherParty(k, offset):
		return answer(done, false)
	case s.ResetPending(k):
		return answer(done, true)
	case s.commitLocally(k, offset, done):
		return nil
	case s.isUnchanged(k, offset) && !s.takesPopsBack(k, offset, done != nil):
		return answer(done, false)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term == nil {
		return brokerapi.ErrNotMaster
	}
	s.open.offsets.put(k, offset)
	if from != nil {
		if s.open.committers == nil {
			s.open.committers = map[Key]brokerapi.Session{}
		}
		s.open.committers[k.Clone()] = from
	}
	if done != nil {
		s.open.commits = append(s.open.commits, done)
	}
	s.wakeup.Send()
	return nil
}

// BeginTerm implements journal.Beginner.
func (s *Service) BeginTerm(t *journal.Term) {
	s.lead(t)
	s.mu.Lock()
	defer s.mu.Unlock()
	if invariant.Enabled && s.term == nil {
		invariant.Check(len(s.open.offsets) == 0 && !s.open.hasWaiters(), "a commit was accepted between two terms")
	}
	s.term = t
	s.termBegan = s.Clock.Now()
	s.inFlight = nil
}

// RunMaster implements journal.MasterService. It writes the collected commits, and saves the readings.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	s.restoreReadings()
	began := s.Clock.Now()
	var marked map[markedQueue]time.Time
	saving := s.Clock.NewTimer(saveInterval)
	defer saving.Stop()
	for {
		select {
		case <-ctx.Done():
			s.flush(t, true)
			return nil
		case <-saving.C:
			s.saveReadings()
			s.tendMark(t, s.Clock.Now().Sub(began))
			marked = s.tendDeletions(t, marked)
			saving.Reset(saveInterval)
			continue
		case <-s.wakeup:
		}
		s.collect(ctx)
		s.flush(t, false)
	}
}

// collect waits until the open batch is due. A request that joins it meanwhile waits for batchDelay at most.
func (s *Service) collect(ctx context.Context) {
	for collected := time.Duration(0); ; collected += batchDelay {
		s.mu.Lock()
		isDue := s.open.isDue(collected)
		s.mu.Unlock()
		if isDue || !clock.Sleep(ctx, s.Clock, batchDelay) {
			return
		}
	}
}

// Drain implements journal.Drainer.
func (s *Service) Drain(t *journal.Term) { s.flush(t, false) }

// flush proposes the open batch of term t. If last is set, later commits are refused.
func (s *Service) flush(t *journal.Term, last bool) {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	b := s.seal(t, last)
	if b == nil {
		return
	}
	err := s.propose(t, b)
	if err == nil {
		return
	}
	if !errors.Is(err, brokerapi.ErrNotMaster) {
		s.Log.Warn("consumer offsets could not be stored; clients will commit again",
			zap.Error(err), zap.Int("offsets", len(b.offsets)))
		err = code.New(code.SystemBusy, "the offset could not be stored: %v", err)
	}
	s.complete(b, err)
}

// seal puts the open batch in flight and returns it, or nil if it is empty.
func (s *Service) seal(t *journal.Term, last bool) *batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term != t {
		return nil
	}
	if last {
		s.term = nil
	}
	b := s.open
	if len(b.offsets) == 0 && !b.hasWaiters() {
		return nil
	}
	b.failures = s.failures
	s.open = newBatch(len(b.offsets))
	s.inFlight = append(s.inFlight, b)
	return b
}

// propose appends a batch, after what the account must know of it.
func (s *Service) propose(t *journal.Term, b *batch) error {
	stored := make(map[Key]position.Effects, len(b.offsets))
	var skipping, unstarted []Key
	for k, offset := range b.offsets {
		r := s.readingOf(k)
		seesAllPulls := s.seesAllPulls(&r, b.committers[k])
		effects := s.step(k, func(m *position.Machine) position.Effects { return m.Store(*offset, seesAllPulls) })
		stored[k] = effects
		if effects.Ignore || s.hasKeeper(k) {
			continue
		}
		if len(effects.Skips) > 0 {
			skipping = append(skipping, k)
		}
		if _, hasOffset := s.Stored(k); !hasOffset {
			unstarted = append(unstarted, k)
		}
	}
	if len(skipping)+len(unstarted) > 0 {
		err := s.Account.Write(t, func(e *account.Entry) {
			for _, k := range skipping {
				addSkips(e, k, stored[k].Skips)
			}
			s.noteStarts(e, unstarted...)
		})
		if err != nil {
			return err
		}
	}
	var records journal.Records
	for k, effects := range stored {
		if s.ResetPending(k) { // The account may have waited for a reset.
			continue
		}
		for _, row := range s.rowsOf(k, &effects) {
			records.Add(row)
		}
	}
	return records.Propose(t.ProposeBody, journal.WaiterFunc(func(err error) { s.complete(b, err) }))
}

// complete answers the requests that wait for a batch.
func (s *Service) complete(b *batch, err error) {
	s.mu.Lock()
	s.inFlight = slices.DeleteFunc(s.inFlight, func(other *batch) bool { return other == b })
	if err != nil {
		s.failures++
	} else {
		s.resolved = max(s.resolved, b.failures)
	}
	if invariant.Enabled {
		invariant.Check(s.resolved <= s.failures, "more failed batches are superseded than have failed")
	}
	s.mu.Unlock()
	var result brokerapi.CommitResult
	for _, done := range b.commits {
		done.Done(&result, err)
	}
	for _, q := range b.queries {
		mayAnswer := err == nil || q.allowStale
		switch offset, ok := s.Committed(q.key); {
		case ok && mayAnswer:
			q.done.Done(&offset, nil)
		case err != nil:
			q.done.Done(nil, err)
		default: // The topic or the group was deleted in the meantime.
			q.done.Done(nil, errNotFound)
		}
	}
}
