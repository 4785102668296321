package txn

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/removal"
)

// pollInterval bounds the delay before a new interval or a delegated check takes effect.
const pollInterval = time.Second

// BeginTerm implements journal.Beginner.
func (s *Service) BeginTerm(*journal.Term) { s.deps.Table.beginTerm() }

// RunMaster implements journal.MasterService. It runs a round of checks at each interval.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	s.measure(ctx)
	last := t.Clock().Now()
	var failure error // The error of the last round.
	step := func(ctx context.Context) (time.Duration, error) {
		due := t.Clock().Now().Sub(last) >= s.interval()
		if due || s.deps.Table.hasOrphans() {
			failure = s.runRound(ctx, t, !due)
		}
		if due {
			last = t.Clock().Now()
		}
		return min(s.interval(), pollInterval), failure
	}
	return t.Run(ctx, journal.Job{
		Step: step, OnFork: true, Log: s.deps.Log.Warn,
		Failure: "some transactions could not be checked with their producers; the next round will retry",
	})
}

// Run sends the checks that the master delegates to this replica, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	s.warnOfRocksDB()
	for clock.Sleep(ctx, s.deps.Clock, min(s.interval(), pollInterval)) {
		sender := checkSender{service: s}
		for _, x := range s.deps.Table.takeAsked() {
			if ctx.Err() != nil || s.deps.Journal.Active() != nil {
				break
			}
			if _, err := sender.send(ctx, &x); err != nil {
				s.deps.Log.Warn("this replica could not send a transaction check to a producer; the master will retry",
					zap.Int64("phyOffset", x.at), zap.Error(err))
			}
		}
	}
	return nil
}

func (s *Service) interval() time.Duration {
	return time.Duration(s.deps.Config().TransactionCheckInterval) * time.Millisecond
}

// round is one pass of the master over the table.
type round struct {
	*Service
	term   *journal.Term
	sender checkSender
	policy policy
	// So many discarded transactions, and so many of those that are aside, are beyond the limit.
	surplus, surplusAside int

	checked, delegated []int64
	discarded          int
}

// runRound returns the first error. A transaction that fails does not hold up the others.
func (s *Service) runRound(ctx context.Context, term *journal.Term, orphansOnly bool) (err error) {
	s.moving.Lock()
	defer s.moving.Unlock()
	log := s.deps.CommitLog
	cfg := s.deps.Config()
	// It is read before the list, in which a transaction may be relocated later.
	logMin := log.Min() - s.deps.Pins.Lacking.Load()
	list := s.deps.Table.list()
	if len(list) == 0 {
		return nil
	}
	if err := s.deps.HA.CheckSend(); err != nil {
		return err
	}
	_, discarded := s.deps.Table.Len()
	r := round{
		Service: s, term: term, sender: checkSender{service: s}, surplus: discarded - int(cfg.TransactionMaxOpen),
		surplusAside: s.deps.Table.lenAside() - int(cfg.TransactionMaxOpen),
		policy: policy{
			timeoutMs: cfg.TransactionTimeOut, maxChecks: int64(cfg.TransactionCheckMax), logMin: logMin,
			maxAgeMs: int64(max(cfg.FileReservedTime, 1)) * time.Hour.Milliseconds(),
		},
	}
	start := log.Appended()
	for i := 0; i < len(list) && ctx.Err() == nil; i++ {
		x, ok := s.deps.Table.find(list[i].id)
		inThisRound := x.orphaned || !orphansOnly
		if ok && x.claim == unclaimed && inThisRound {
			err = cmp.Or(err, r.visit(ctx, &x))
		}
	}
	if r.discarded > 0 {
		s.deps.Removals.Record("transactions", removal.Space,
			"undecided transactions were discarded; mqadmin resumeCheckHalfMessage restarts their checks",
			zap.Int("transactions", r.discarded), zap.String("topic", rocketmq.CheckMaxTopic))
	}
	err = cmp.Or(err, s.appendOps(term, opCheck, r.checked), s.appendOps(term, opAsk, r.delegated))
	s.deps.Journal.Flush()
	if end := log.Appended(); end > start { // The next round must not repeat unconfirmed steps.
		s.deps.Journal.AwaitApplied(ctx, end)
	}
	return err
}

func (r *round) visit(ctx context.Context, x *transaction) error {
	surplus := &r.surplus
	if x.aside {
		surplus = &r.surplusAside
	}
	if x.discarded && *surplus > 0 {
		*surplus--
		return r.forget(r.term, x, nil)
	}
	var err error
	switch r.policy.next(x, r.clock.Ms()) {
	case forget:
		return r.forget(r.term, x, journal.ErrExpired)
	case setAside:
		return r.setAside(r.term, x)
	case discard:
		err = r.discard(x)
	case check:
		err = r.check(ctx, x)
	}
	return r.forgetIfLost(r.term, x, err)
}

func (r *round) check(ctx context.Context, x *transaction) error {
	if r.deps.Table.hasLaterAttempt(x) {
		return nil
	}
	result, err := r.sender.send(ctx, x)
	r.deps.Table.setDelegated(x.id, result == noProducer)
	switch result {
	case sent:
		r.checked = append(r.checked, x.id)
	case noProducer:
		r.delegated = append(r.delegated, x.id)
	}
	return err
}

func (r *round) discard(x *transaction) error {
	if _, err := r.deps.Meta.EnsureTopic(rocketmq.CheckMaxTopic, 1, true); err != nil {
		return err
	}
	moved, err := r.move(r.term, x, rocketmq.CheckMaxTopic, nil)
	if moved {
		r.discarded++
	}
	return err
}

func (s *Service) forgetIfLost(term *journal.Term, x *transaction, err error) error {
	if errors.Is(err, journal.ErrLost) {
		return s.forget(term, x, err)
	}
	return err
}

// forget ends a transaction without a decision of its producer, and reports that. cause is the
// reason for the report, unless the transaction's own flags give one.
func (s *Service) forget(term *journal.Term, x *transaction, cause error) error {
	if err := s.noteOrphan(term, x); err != nil {
		return err
	}
	d := opDraft(opEnd, s.deps.Clock.NowMs(), x.id)
	ended, err := s.appendIfUndecided(term, x.id, ending, &d, nil)
	if ended && !x.discarded {
		s.reportDropped(x, cause)
	} else if ended && !x.aside {
		s.reportForgotten(x, cause)
	}
	return err
}

func (s *Service) reportDropped(x *transaction, cause error) {
	fields := x.logFields()
	s.dropped.Add(1)
	switch {
	case x.orphaned:
		s.removals.Record("transactions", removal.Command,
			"an open transaction is dropped because its topic was deleted", fields...)
	case x.alreadyCommitted:
		s.repeatLog.Warn("a transaction counts as a retried send, because the same message is already committed; "+
			"if it is none, create a new message object for each transaction", fields...)
	default:
		s.removals.Record("transactions", journal.LossReason(cause),
			"an open transaction is dropped because its half message cannot be read",
			append(fields, zap.Error(cause))...)
	}
}

// reportForgotten records the end of a discarded transaction. cause is nil if there were too many of them.
func (s *Service) reportForgotten(x *transaction, cause error) {
	why := journal.LossReason(cause)
	if x.orphaned {
		why = removal.Command
	} else if errors.Is(cause, journal.ErrExpired) { // A discarded transaction pins nothing.
		why = removal.Expiry
	}
	s.removals.Record("transactions", why, "a discarded transaction cannot be resumed any more", x.logFields()...)
}

func (x *transaction) logFields() []zap.Field {
	return []zap.Field{zap.String("topic", x.topic), zap.String("uniqueKey", x.key), zap.Int64("phyOffset", x.at)}
}

// countUnknown notes the answer to a check. Only that tells the master that a delegated one was delivered.
func (s *Service) countUnknown(term *journal.Term, call *brokerapi.Call, req *brokerapi.EndTransactionRequest) {
	x, ok := s.deps.Table.find(req.Offset)
	if !ok || !req.FromCheck || s.validate(&x, req) != nil || s.checkOwner(call, &x) != nil {
		return
	}
	s.deps.Table.noteAnswer(x.id)
	if s.deps.Table.setDelegated(x.id, false) {
		_ = s.appendOps(term, opCheck, []int64{x.id}) // A failure only allows one more check.
	}
}

func (s *Service) appendOps(term *journal.Term, tag string, ids []int64) error {
	if tag == opAsk && !s.deps.HA.Replicated() {
		return nil
	}
	for chunk := range slices.Chunk(ids, maxOpIDs) {
		d := opDraft(tag, s.deps.Clock.NowMs(), chunk...)
		entries, err := journal.Prepare(s.deps.Queues, &d)
		if err != nil {
			return err
		}
		if err := term.Append(entries, nil); err != nil {
			return err
		}
	}
	return nil
}
