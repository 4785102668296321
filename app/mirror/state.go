package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	groupPrefix = adminext.MirrorStatePrefix

	// These limits keep a document within the 64 KiB that Castor allows for a group.
	queuesPerPart   = 128
	problemsPerPart = 8
)

// shardState is the progress of a shard. A shardStore holds it.
type shardState struct {
	Owner   string       `json:"owner,omitempty"` // The lock's client id; empty after a clean stop.
	Tags    []string     `json:"tags,omitempty"`
	Layout  layout       `json:"layout,omitempty"`
	Groups  groupSet     `json:"groups,omitempty"`
	Queues  []queueState `json:"queues,omitempty"` // By source queue id.
	Problem string       `json:"problem,omitempty"`
	handled              // In all queues, up to their checkpoints.
}

type queueState struct {
	destination
	checkpoint
	Problem string `json:"problem,omitempty"`
}

// progressGroup names the consumer group that holds the state of a topic's mirror to one cluster.
func progressGroup(targetCluster, topic string) string {
	const maxTopic = 80 // Group names have at most 120 characters.
	if len(topic) > maxTopic {
		sum := sha256.Sum256([]byte(topic))
		topic = fmt.Sprintf("%s-%x", topic[:maxTopic-16], sum[:8])
	}
	return groupPrefix + targetCluster + "-" + topic
}

// statePart is one document of a shardState. All but the first have only Queues.
type statePart struct {
	shardState
	QueueCount int `json:"queueCount,omitempty"`
}

func partGroup(targetCluster, topic string, index int) string {
	if index > 0 {
		targetCluster = fmt.Sprint(targetCluster, "_", index)
	}
	return progressGroup(targetCluster, topic)
}

func (s shardState) split() []statePart {
	parts := []statePart{{s, len(s.Queues)}}
	for i, queues := range slices.Collect(slices.Chunk(slices.Clone(s.Queues), queuesPerPart)) {
		problems := 0
		for j := range queues {
			if queues[j].Problem != "" {
				problems++
				if problems > problemsPerPart {
					queues[j].Problem = "see the log"
				}
			}
		}
		if i > 0 {
			parts = append(parts, statePart{})
		}
		parts[i].Queues = queues
	}
	return parts
}

// loadState returns the state of a shard of c, which is empty if it was never mirrored to target.
func (c *cluster) loadState(ctx context.Context, broker, topic string, target *cluster) (shardState, error) {
	store := shardStore{source: c, target: target, broker: broker, topic: topic}
	all, err := store.load(ctx, progressGroup(target.id, topic))
	for index := 1; err == nil && len(all.Queues) < all.QueueCount; index++ {
		group := partGroup(target.id, topic, index)
		count := min(queuesPerPart, all.QueueCount-len(all.Queues))
		part, err := store.load(ctx, group)
		if err == nil && len(part.Queues) < count {
			err = fmt.Errorf("%s %s: the consumer group %s has lost its mirror state; delete %s to start over",
				c.side, broker, group, progressGroup(target.id, topic))
		}
		if err != nil {
			return shardState{}, err
		}
		all.Queues = append(all.Queues, part.Queues[:count]...)
	}
	return all.shardState, err
}

// save writes the parts that have changed. The first is written last, so that it never counts
// queues that are not stored.
func (s *session) save(ctx context.Context, state shardState) error {
	previous := s.saved.split()
	for i, part := range slices.Backward(state.split()) {
		if i > 0 && i < len(previous) && slices.Equal(part.Queues, previous[i].Queues) {
			continue
		}
		if err := s.store().save(ctx, partGroup(s.target.id, s.topic, i), part); err != nil {
			return err
		}
	}
	for id, w := range s.workers {
		w.storedLoss.Store(state.Queues[id].total())
	}
	s.saved = state
	s.savedAt = time.Now()
	return nil
}
