package pull

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// errOthersFirst makes a consumer pause and pull again.
var errOthersFirst = code.New(code.SubscriptionNotLatest,
	"the next message is for a consumer of the group with another subscription; pull again later")

// divide removes the messages of other members from a plan, and returns the offsets of those that the
// group misses by this. The plan ends before a message that another member is still going to receive.
func (s *Service) divide(r *read, plan *store.Plan) (rivals []int64, _ error) {
	c := s.Config()
	committed, _ := s.Offsets.Committed(r.key)
	yielded := false
	plan.Sift(func(v *message.View) (keep bool, stopAt int64) {
		offset := v.QueueOffset()
		if r.queue.IsView() {
			offset = rocketmq.OffsetInLMQ(v, r.key.Topic)
		}
		switch claim := r.share.Judge(r.key.Topic, c, v.Properties()); {
		case claim == session.Rival && r.share.Yields:
			yielded = true
			return false, offset
		case claim == session.Foreign && offset >= committed:
			return false, offset
		case claim == session.Rival && offset >= committed:
			rivals = append(rivals, offset)
			return false, -1
		default:
			return claim == session.Own, -1
		}
	})
	switch {
	case plan.Next != r.offset:
		return rivals, nil
	case yielded && s.Journal.Active() == nil: // The master decides how long the wider member is awaited.
		return nil, brokerapi.ErrNotMaster
	case yielded:
		s.Sessions.NoteWait(r.share, session.Pulled)
	}
	return nil, errOthersFirst
}

// accountFor records the messages that a plan passes without delivering them. It returns
// brokerapi.ErrNotMaster if the master must serve the pull instead.
//
// A consumer may commit its next offset at another master. So the answer waits until the record of a
// damaged or filtered message is confirmed. The commit itself shows what has expired.
func (s *Service) accountFor(r *read, plan *store.Plan, mayBlock bool) (err error) {
	if r.browses {
		return nil
	}
	var rivals []int64
	if r.share != nil && plan.Status == store.Found {
		if rivals, err = s.divide(r, plan); err != nil {
			return err
		}
	}
	if len(rivals)+len(plan.GivenUp) == 0 && r.offset >= plan.Min {
		return nil
	}
	term := s.Journal.Active()
	committed, started := s.Offsets.Committed(r.key)
	givenUp := slices.DeleteFunc(plan.GivenUp, func(offset int64) bool { return offset < committed })
	// No commit shows a gap between kept messages, because the queue begins before it.
	isAtGap := r.offset < plan.Min && plan.Status == store.NoMatchedMessage
	passes := len(rivals)+len(givenUp) > 0 || isAtGap
	switch {
	case !passes && term == nil:
		return nil
	case s.Sessions.Group(r.key.Group).Broadcasting(): // Each of its consumers has offsets of its own.
		return nil
	case term == nil:
		return brokerapi.ErrNotMaster
	case passes && !mayBlock:
		return brokerapi.ErrColdRead
	}
	fill := func(e *account.Entry) {
		if isAtGap {
			e.Pass(r.key, max(r.offset, committed), plan.Min, adminext.Retention)
		} else if started && r.offset < plan.Min { // Told of that, a push consumer discards what it has fetched.
			e.Pass(r.key, max(r.unfinished, committed), min(plan.Min, plan.Next), adminext.Retention)
		}
		for _, offset := range givenUp {
			e.Pass(r.key, offset, offset+1, adminext.Damaged)
		}
		for _, offset := range rivals {
			e.Pass(r.key, offset, offset+1, adminext.MemberFilter)
		}
	}
	if !passes {
		_ = s.Offsets.Account.Write(term, fill) // The commit repeats it for what was not fetched.
		return nil
	}
	return s.Journal.ClientError(s.Offsets.Account.Commit(term, fill))
}
