package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/base/cmdline"
)

// groupSet holds the source's broker groups that can have messages of a topic. The value is true
// for a group that has had the topic, and false for another group of their clusters: a client that
// cannot return a message to its broker sends the retry to any other.
//
// A name server forgets a group that is down. Every shard therefore stores the whole set, so that
// the remaining groups tell which are missing.
type groupSet map[string]bool

func (g groupSet) add(other groupSet) {
	for name, hasTopic := range other {
		g[name] = g[name] || hasTopic
	}
}

// groupMemory holds the groupSet of each topic that a running mirror has seen or loaded.
type groupMemory struct {
	mu     sync.Mutex
	topics map[string]groupSet // A set only grows.
}

func (k *groupMemory) add(topic string, groups groupSet) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.topics[topic] == nil {
		k.topics[topic] = groupSet{}
	}
	k.topics[topic].add(groups)
}

func (k *groupMemory) of(topic string) groupSet {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.topics[topic])
}

// currentGroups returns the groups of a route and of their clusters.
func (c *cluster) currentGroups(route shape) groupSet {
	groups := groupSet{}
	for broker := range route {
		if g, ok := (*c.view.Load())[broker]; ok {
			for _, name := range c.names(g.clusterName) {
				groups[name] = false
			}
		}
	}
	for broker := range route {
		groups[broker] = true
	}
	return groups
}

// expectedGroups returns the current groups of a topic, and the stored ones that -gone does not name.
func (m *mirror) expectedGroups(ctx context.Context, topic string, route shape) (groupSet, error) {
	groups := groupSet{}
	for broker := range route {
		store := shardStore{source: m.source, target: m.target, broker: broker, topic: topic}
		part, err := store.load(ctx, progressGroup(m.target.id, topic))
		if err != nil {
			return nil, err
		}
		groups.add(part.Groups)
	}
	maps.DeleteFunc(groups, func(name string, _ bool) bool { return slices.Contains(m.gone, name) })
	groups.add(m.source.currentGroups(route))
	return groups, nil
}

// absentFrom returns the groups that have had the topic and are not in its route. If there are
// any, it also returns an error.
func (g groupSet) absentFrom(topic string, route shape) ([]string, error) {
	absent := slices.DeleteFunc(slices.Sorted(maps.Keys(g)), func(name string) bool {
		_, listed := route[name]
		return listed || !g[name]
	})
	if len(absent) == 0 {
		return nil, nil
	}
	return absent, fmt.Errorf("the source's route of %s lacks %s; bring it back, or give %v "+
		"to do without its messages", topic, strings.Join(absent, ","),
		cmdline.Build("-gone %s", strings.Join(absent, ",")))
}
