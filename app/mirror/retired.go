package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// errRetiredTarget ends a session, so that the next one gives its queues other destinations.
var errRetiredTarget = errors.New("a broker group of the target has been retired, " +
	"so the mirror must copy to another")

// retiredTargets returns the ids of the queues whose destinations are on groups that `castor group retire`
// has removed. A group that is merely down keeps its queues, whose consumers may be behind.
func (s *session) retiredTargets(ctx context.Context, queues []queueState) (ids []int, _ error) {
	present := s.target.names("")
	absent := func(q queueState) bool { return !slices.Contains(present, q.Broker) }
	if !slices.ContainsFunc(queues, absent) {
		return nil, nil
	}
	retired, err := s.target.admin.KVTable(ctx, routeext.RetiredNamespace)
	for id, q := range queues {
		if _, ok := retired[q.Broker]; ok && absent(q) {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// leaveRetired lets the queues of retiredTargets go on from their checkpoints, on the groups that have
// the topic now. The retirement has waited for the consumers of the earlier copies.
func (s *session) leaveRetired(ctx context.Context, queues []queueState) error {
	ids, _ := s.retiredTargets(ctx, queues) // maintain asks again.
	if len(ids) == 0 {
		return nil
	}
	counts, err := s.target.routeShape(ctx, s.topic)
	if err != nil {
		return err
	}
	groups := slices.DeleteFunc(s.target.names(s.targetCluster), func(name string) bool { return counts[name] == 0 })
	if len(groups) == 0 {
		return fmt.Errorf("%w, but no other broker group has the topic", errRetiredTarget)
	}
	for _, id := range ids {
		q := &queues[id]
		heir := groups[int(q.Queue)%len(groups)]
		to := destination{heir, q.Queue % counts[heir]} // The id can be a priority.
		found, err := s.target.extents(ctx, heir, s.topic, counts[heir])
		if err != nil {
			return err
		}
		s.log.Warn("a queue gets another destination, because its broker group was retired", zap.Int("queue", id),
			zap.String("retired", q.Broker), zap.String("to", heir))
		q.destination = to
		q.TargetEnd = found[to.Queue].MaxOffset
		q.TargetSum = 0
		q.Problem = ""
	}
	return nil
}
