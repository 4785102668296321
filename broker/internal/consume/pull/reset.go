package pull

import (
	"math"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/store"
)

// A pull that follows a reset ends it with a record. Until that is confirmed, the next master could find the reset
// pending, and would send the consumer to its offset again. So the consumer gets no message before then.

// endOfResetWait is the longest time for which a pull waits for that record. The client then repeats it.
const endOfResetWait = time.Second

// precedesEndOfReset reports whether a plan would move its consumer on while the state still has a reset.
func (s *Service) precedesEndOfReset(r *read, plan *store.Plan) bool {
	return plan.Next != r.offset && s.hasReset(r) && s.Journal.Accepting() != nil
}

func (s *Service) hasReset(r *read) bool {
	_, exists := s.Tables.Reset(r.key.Group, r.key.Topic, r.key.QueueID)
	return exists
}

// followingPull is a pull that waits for the end of a reset.
type followingPull struct{ heldPull }

// Wants implements delivery.PullRequest. No arrival ends the wait.
func (*followingPull) Wants() (int64, *store.Filter) { return math.MaxInt64, nil }

// awaitEndOfReset parks a pull until package offset wakes its queue.
func (s *Service) awaitEndOfReset(
	call brokerapi.Call, req *brokerapi.PullRequest, r read, done completion,
) brokerapi.Poll {
	f := &followingPull{s.newHeldPull(call, req, r, done)}
	if !f.park(f, req, endOfResetWait) {
		f.completeRepeat()
		return nil
	}
	if !s.hasReset(&r) { // It has ended before the pull was parked.
		f.Cancel()
	}
	return f
}
