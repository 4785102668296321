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

// needsMaster reports whether a replica must pass a pull on. Only the master delivers a reset offset
// and corrects one that is too high, and it may still have messages that the replica lacks.
func (s *Service) needsMaster(r *read, plan *store.Plan) bool {
	if s.Journal.Accepting() != nil {
		return false
	}
	_, reset := s.Tables.Reset(r.key.Group, r.key.Topic, r.key.QueueID)
	// Such a pull waits for the next master. Served here, it would leave the reset pending, and its consumer would
	// either read on at the old offset or be sent to the target twice.
	awaitsElection := reset && s.Config().EnableControllerMode
	if s.Journal.Active() != nil { // This master is handing over.
		return awaitsElection
	}
	if plan.Status == store.OffsetTooSmall && s.Config().ForwardsPulls() {
		return true
	}
	if reset {
		s.Offsets.DropReading(r.key)
	}
	moves := reset || responseCode(plan.Status, r.offset) == code.PullOffsetMoved
	isPassedOn := moves && s.standsInForMaster()
	return isPassedOn || awaitsElection
}

// mayAskMaster reports whether a replica passes on the pull of a group from which it has had no heartbeat,
// as after its restart. Older clients send none when they reconnect, but the master may have had one.
// A pull that would wait is refused as usual, because it would occupy a worker. The client repeats it.
func (s *Service) mayAskMaster(req *brokerapi.PullRequest, err error) bool {
	if refusal, ok := errors.AsType[*code.Error](err); !ok || refusal.Code != code.SubscriptionNotExist {
		return false
	}
	q := s.Queues.Get(req.Topic, req.QueueID)
	return q != nil && req.Offset < q.Max() && s.standsInForMaster() && s.ForwardsStrangers()
}

// standsInForMaster reports whether consumers may take this replica for the master, which it can
// reach. A slave without an address of its group sends them back to the master instead.
func (s *Service) standsInForMaster() bool {
	c := s.Config()
	keepsConsumers := c.EnableControllerMode || c.GroupAddress != "" || c.NamedGroupAddresses != ""
	return keepsConsumers && s.Journal.Active() == nil && s.HearsMaster()
}
