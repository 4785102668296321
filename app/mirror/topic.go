package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// survey collects the input for planning the shard's new queues.
func (s *session) survey(ctx context.Context, queueCount int) (*planner, error) {
	p := &planner{targetGroups: s.target.names(s.targetCluster), target: shape{}, states: map[string]shardState{}}
	if len(p.targetGroups) == 0 {
		return nil, fmt.Errorf("the target has no broker in a cluster %q", s.targetCluster)
	}
	config, err := s.source.topicConfig(ctx, s.broker, s.topic)
	if err != nil {
		return nil, err
	}
	if rocketmq.IsCompacted(config.Attributes) { // Its gaps would count as losses, and its keys could change queues.
		return nil, fmt.Errorf("%s is a compacted topic, which the mirror does not copy", s.topic)
	}
	p.priority = config.Attributes["message.type"] == "PRIORITY"
	p.source, err = s.source.routeShape(ctx, s.topic)
	if err != nil {
		return nil, err
	}
	p.source[s.broker] = int32(queueCount)
	names := slices.AppendSeq(s.source.names(""), maps.Keys(p.source))
	slices.Sort(names)
	p.sourceGroups = slices.Compact(names)
	// Shards store their state before they create queues. Reading in the opposite order ensures
	// that such queues are not mistaken for a topic that the operator has created.
	for _, name := range p.targetGroups {
		existing, err := s.target.topicConfig(ctx, name, s.topic)
		if ignoring(err, code.TopicNotExist) != nil {
			return nil, err
		}
		p.target[name] = existing.ReadQueueNums
	}
	for name := range p.source {
		p.states[name], err = s.source.loadState(ctx, name, s.topic, s.target)
		if err != nil && !errors.Is(err, errNoMaster) {
			return nil, err
		}
	}
	p.states[s.broker] = s.snapshot()
	return p, nil
}

// mapQueues chooses and stores the destinations of the queues that have none.
func (s *session) mapQueues(ctx context.Context, source extents) error {
	p, err := s.survey(ctx, len(source))
	if err != nil {
		return err
	}
	state := s.snapshot()
	kind, added := p.plan(s.broker)
	state.Layout = kind
	targets := map[string]extents{}
	for _, d := range added {
		if targets[d.Broker] == nil && p.target[d.Broker] > 0 {
			targets[d.Broker], err = s.target.extents(ctx, d.Broker, s.topic, p.target[d.Broker])
			if err != nil {
				return err
			}
		}
		start := checkpoint{TargetEnd: targets[d.Broker][d.Queue].MaxOffset}
		if len(s.workers) == 0 { // What has expired in a queue that was added later is a loss.
			start.Next = source[int32(len(state.Queues))].MinOffset
		}
		state.Queues = append(state.Queues, queueState{destination: d, checkpoint: start})
	}
	if err := s.save(ctx, state); err != nil {
		return err
	}
	s.adopt(state)
	s.log.Info("mapped queues of the source to queues of the target",
		zap.Int("count", len(added)), zap.String("layout", string(kind)))
	return nil
}

// ensureTopic creates or enlarges the topic on a target group, so that all destinations exist. It
// returns the number of queues that can be read.
func (s *session) ensureTopic(ctx context.Context, broker string) (int32, error) {
	original, err := s.source.topicConfig(ctx, s.broker, s.topic)
	if err != nil {
		return 0, err
	}
	if err := s.topicUpdates.Acquire(ctx, 1); err != nil {
		return 0, err
	}
	defer s.topicUpdates.Release(1)
	config, err := s.target.topicConfig(ctx, broker, s.topic)
	config.Attributes = nil // An update keeps the existing ones.
	if adminclient.Code(err) == code.TopicNotExist {
		config = original
		config.ReadQueueNums = 0
		config.WriteQueueNums = 0
		config.Perm |= rocketmq.PermRead | rocketmq.PermWrite
		config.Attributes = adminclient.AttributeChanges(nil, original.Attributes)
	} else if err != nil {
		return 0, err
	}
	before := config.ReadQueueNums
	for id, q := range s.snapshot().Queues {
		if q.Broker == broker && int32(id) < max(original.ReadQueueNums, original.WriteQueueNums) {
			config.ReadQueueNums = max(config.ReadQueueNums, q.Queue+1)
			if int32(id) < original.WriteQueueNums {
				config.WriteQueueNums = max(config.WriteQueueNums, q.Queue+1)
			}
		}
	}
	if config.ReadQueueNums == before {
		return before, nil
	}
	err = s.target.onMaster(broker, func(addr string) error { return s.putTopic(ctx, addr, &config) })
	return config.ReadQueueNums, err
}

func (s *session) putTopic(ctx context.Context, addr string, config *body.TopicConfig) error {
	for {
		err := s.target.admin.PutTopic(ctx, addr, config)
		if err == nil {
			s.log.Info("created queues at the target", zap.String("address", addr),
				zap.Int32("total", config.ReadQueueNums))
			return nil
		}
		before := len(config.Attributes)
		maps.DeleteFunc(config.Attributes, func(name, _ string) bool {
			return rocketmq.RefusesOptionalAttribute(err, name)
		})
		if len(config.Attributes) == before {
			return fmt.Errorf("create the topic at the target: %w", err)
		}
		s.log.Warn("leaving out a topic attribute that the target does not support", zap.Error(err))
	}
}
