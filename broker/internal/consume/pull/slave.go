package pull

import (
	"errors"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// suggestBroker tells the consumer which broker of the group to pull from next.
func (s *Service) suggestBroker(r *read, buf *scratch) {
	c := s.Config()
	plan := &buf.plan
	if plan.Status == store.OffsetTooSmall && c.IsSlave() && s.HearsMaster() {
		// The master may still have the messages that this slave has deleted.
		buf.result.Code = code.PullRetryImmediately
		buf.result.NextOffset = r.offset
		return
	}
	if !c.SlaveReadEnable {
		return
	}
	group := s.Meta.Group(r.key.Group)
	inMemory := limits.TotalMemory() / 100 * int64(c.AccessMessageInMemoryMaxRatio)
	switch {
	case group == nil:
	case plan.Status == store.Found && s.Store.Dispatched()-plan.LastPhy > inMemory:
		buf.result.SuggestedBroker = group.WhichBrokerWhenConsumeSlowly
	case s.Journal.Active() != nil: // A slave sends the consumer back, because it may be cut off.
		buf.result.SuggestedBroker = group.BrokerID
	}
}

// needsMaster reports whether a pull must be left to a master that accepts requests. Only such a
// master delivers a reset and corrects an offset that is out of range, and it may still have
// messages that this replica lacks.
//
// On a follower that finds a pending reset, it also forgets what was served of the queue so far.
func (s *Service) needsMaster(r *read, plan *store.Plan) bool {
	if s.Journal.Accepting() != nil {
		return false
	}
	_, isResetPending := s.Tables.Reset(r.key.Group, r.key.Topic, r.key.QueueID)
	// Served here, such a pull would leave the reset pending, and its consumer would either read on
	// at the old offset or be sent to the target twice. So it waits for the next master. Without
	// controllers no election brings one, and a slave that is alone must go on serving.
	awaitsElection := isResetPending && s.Config().EnableControllerMode
	if isHandingOver := s.Journal.Active() != nil; isHandingOver {
		return awaitsElection
	}
	if plan.Status == store.OffsetTooSmall && s.Config().ForwardsPulls() {
		return true
	}
	if isResetPending {
		s.Offsets.DropReading(r.key) // What was served before the reset no longer counts as read.
	}
	movesConsumer := isResetPending || responseCode(plan.Status, r.offset) == code.PullOffsetMoved
	isPassedOn := movesConsumer && s.standsInForMaster()
	return isPassedOn || awaitsElection
}

// mayAskMaster reports whether a replica passes on the pull of a group from which it has had no
// heartbeat, as after its restart. Older clients send none when they reconnect, but the master may
// have had one.
//
// A forwarded pull occupies a worker that sends need too. So it is passed on only if it finds a
// message at once, and while ForwardsStrangers sees enough idle workers. Any other is refused as
// usual, and the client repeats it.
func (s *Service) mayAskMaster(req *brokerapi.PullRequest, err error) bool {
	if refusal, ok := errors.AsType[*code.Error](err); !ok || refusal.Code != code.SubscriptionNotExist {
		return false
	}
	q := s.Queues.Get(req.Topic, req.QueueID)
	findsMessage := q != nil && req.Offset < q.Max()
	return findsMessage && s.standsInForMaster() && s.ForwardsStrangers()
}

// standsInForMaster reports whether consumers may take this replica for the master, which it can
// reach. A slave without an address of its group sends them back to the master instead.
func (s *Service) standsInForMaster() bool {
	c := s.Config()
	keepsConsumers := c.EnableControllerMode || c.GroupAddress != "" || c.NamedGroupAddresses != ""
	return keepsConsumers && s.Journal.Active() == nil && s.HearsMaster()
}
