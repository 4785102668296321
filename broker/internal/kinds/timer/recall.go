package timer

import (
	"errors"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// maxRecallAttempts bounds the rounds of a recall. One round each can be lost to an unconfirmed
// send, roll and delivery.
const maxRecallAttempts = 5

var errForeign = code.New(code.NoPermission, "recall failed, the message belongs to another user")

// Recall implements brokerapi.Recaller.
func (s *Service) Recall(call brokerapi.Call, req *brokerapi.RecallRequest) (uniqueKey string, err error) {
	h, err := s.checkRecall(req)
	if err != nil {
		return "", err
	}
	if !call.MayBlock {
		return "", brokerapi.ErrWouldBlock
	}
	nowMs := s.deps.Clock.NowMs()
	plausible := h.DueMs > nowMs && h.DueMs-nowMs <= maxDelayMs(s.deps.Config())+1
	v, err := s.cancel(call.User, targetOf(h), plausible)
	if err != nil {
		return "", err
	}
	if v == tooLate {
		return "", code.New(code.IllegalOperation, "recall failed, timestamp invalid")
	}
	// An absent message counts as recalled before, unless a retirement may have handed it to
	// another broker group, which would still deliver it.
	if v == absent && s.deps.ForeignUntilMs != nil {
		if untilMs, err := s.deps.ForeignUntilMs(); err != nil {
			return "", recallError(err)
		} else if h.DueMs <= untilMs {
			return "", code.New(code.IllegalOperation,
				"recall failed, the message is not pending here; a retired broker group may have handed it to another")
		}
	}
	for _, earlier := range s.earlierAttempts(h) {
		// One that is not pending has been recalled, or is a message that the application has sent before.
		if _, err := s.cancel(call.User, earlier, false); err != nil && !errors.Is(err, errForeign) {
			return "", err
		}
	}
	return h.UniqueKey, nil
}

func targetOf(h rocketmq.RecallHandle) target {
	t := target{topic: h.Topic, uniqueKey: h.UniqueKey, fromMs: h.DueMs, toMs: h.DueMs}
	if h.DueMs%minJavaSlotMs == 1 { // The handle may be a Java broker's, which names a whole slot.
		t.toMs += maxJavaSlotMs - 1
	}
	return t
}

// checkRecall makes Java's checks in Java's order.
func (s *Service) checkRecall(req *brokerapi.RecallRequest) (rocketmq.RecallHandle, error) {
	const unavailable = "recall failed, broker service not available"
	cfg := s.deps.Config()
	h, err := rocketmq.ParseRecallHandle(req.Handle)
	switch {
	case !cfg.RecallMessageEnable:
		err = code.New(code.NoPermission, "recall failed, operation is forbidden")
	case s.deps.Journal.Accepting() == nil:
		err = brokerapi.ErrNotMaster
	case s.deps.Clock.NowMs() < cfg.StartAcceptSendRequestTimeStamp,
		cfg.BrokerPermission&rocketmq.PermWrite == 0 && !cfg.AllowRecallWhenBrokerNotWriteable:
		err = code.New(code.ServiceNotAvailable, unavailable)
	case s.deps.Topic(req.Topic) == nil:
		err = code.New(code.TopicNotExist, "recall failed, the topic[%.255s] not exist", req.Topic)
	case err != nil:
	case h.Topic != req.Topic:
		err = code.New(code.IllegalOperation, "recall failed, topic not match")
	case h.BrokerName != cfg.BrokerName:
		err = code.New(code.IllegalOperation, unavailable)
	}
	return h, err
}

// cancel recalls a user's timers and waits until the outcome is confirmed. A pending timer is recalled at
// any time. If none is found, the verdict is absent if absentOK is set, and otherwise tooLate.
func (s *Service) cancel(user string, t target, absentOK bool) (verdict, error) {
	t.isForeign = func(owner string) bool { return !s.deps.Owners.MayDecide(user, owner) }
	term := s.deps.Journal.Accepting()
	if err := s.deps.Replication.CheckSend(); err != nil {
		return undecided, err
	}
	if absentOK { // The timer may be absent only until its topic is restored.
		n := orphan.Reference{Kind: orphan.Recalled, Topic: t.topic, Key: t.uniqueKey, DueMs: t.fromMs, UntilMs: t.toMs}
		n.Record = []byte(user)
		if err := s.deps.Orphans.Withdraw(term, n); err != nil {
			return undecided, recallError(err)
		}
	}
	// The message, or a duplicate of it, may be in the part of the log that is not applied yet.
	logEnd := s.deps.CommitLog.Appended()
	found := false
	for range maxRecallAttempts {
		complete := s.deps.Store.Dispatched() >= logEnd
		v, err := s.attemptRecall(term, t)
		isForeign := errors.Is(err, errForeign)
		nonePending := v == absent || v == tooLate
		refusesAbsent := v == absent && !absentOK
		mayBeDelivered := v == tooLate || refusesAbsent
		switch {
		case isForeign && found: // Only another user's timer of that id is left.
			return recalled, nil
		case isForeign && complete:
			return undecided, errForeign
		case err != nil && !isForeign:
			return undecided, recallError(err)
		case found && nonePending: // An earlier round has cancelled the message.
			return recalled, nil
		case complete && mayBeDelivered:
			return tooLate, nil
		}
		if err := s.confirm(term); err != nil {
			return undecided, recallError(err)
		}
		if v == recalled && !found {
			found = true
			s.recalled.Add(1)
		}
		if complete && v != undecided {
			return v, nil
		}
	}
	return undecided, recallError(errors.New("the timer message is just being stored, copied or delivered; try again"))
}

func (s *Service) attemptRecall(term *journal.Term, t target) (verdict, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if term == nil || term != s.term {
		return undecided, brokerapi.ErrNotMaster
	}
	return s.scheduler.recall(t)
}

// confirm waits until the log is applied. This also proves that no other master has accepted or
// delivered the message.
func (s *Service) confirm(term *journal.Term) error {
	if err := term.Confirm(); err != nil {
		return err
	}
	return s.deps.Replication.CheckAck()
}

// recallError keeps ErrNotMaster even after an append, because a recall can safely be repeated.
func recallError(err error) error {
	if errors.Is(err, brokerapi.ErrNotMaster) {
		return err
	}
	return code.New(code.ServiceNotAvailable, "recall failed and should be repeated: %v", err)
}
