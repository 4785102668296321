package mirror

import (
	"maps"
	"slices"
)

// destination is a queue of the target.
type destination struct {
	Broker string `json:"broker"`
	Queue  int32  `json:"queue"`
}

// layout is the rule by which the queues of a shard get their destinations.
type layout string

const (
	// layoutCreated gives each queue one of its own, in a topic that the mirror has created.
	layoutCreated layout = "created"
	// layoutPaired keeps queue ids, on one group that had the same queue count.
	layoutPaired layout = "paired"
	// layoutSpread maps the topic's i-th queue to the target's i-th, modulo their number.
	layoutSpread layout = "spread"
)

// shape holds the queue counts of a topic by broker name.
type shape map[string]int32

// queues lists the queues in the order over which producers hash ordering keys.
func (s shape) queues() (list []destination) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		for id := range s[name] {
			list = append(list, destination{name, id})
		}
	}
	return list
}

// planner chooses destinations. Shards plan independently and in any order.
type planner struct {
	sourceGroups, targetGroups []string // Sorted broker names, with or without the topic.
	source, target             shape
	states                     map[string]shardState // By source broker name.
	priority                   bool                  // Queue ids are priorities.
}

// plan returns a shard's layout and the destinations of its queues that have none yet.
func (p *planner) plan(broker string) (layout, []destination) {
	state := p.states[broker]
	from := p.source.queues()
	to := p.target.queues()
	first := slices.Index(from, destination{broker, 0})
	kind := state.Layout
	partner := p.home(broker)
	if kind == "" {
		kind, partner = p.chooseLayout(broker, first, len(from), to)
	}
	createsQueues := kind == layoutCreated || len(to) == 0
	if !p.priority && createsQueues {
		return kind, p.allocate(broker)
	}
	// The target's topic may grow only while it has fewer queues than the source's. Otherwise two
	// opposite mirrors would enlarge each other's topic forever.
	fitsOrMayGrow := p.target[partner] >= p.source[broker] || len(to) < len(from)
	staysPaired := kind == layoutPaired && fitsOrMayGrow
	keepIDs := p.priority || staysPaired
	var added []destination
	for id := int32(len(state.Queues)); id < p.source[broker]; id++ {
		if keepIDs {
			added = append(added, destination{partner, id})
		} else {
			added = append(added, to[(first+int(id))%len(to)])
		}
	}
	return kind, added
}

// chooseLayout decides for a new shard, whose queues start at index first of total.
func (p *planner) chooseLayout(broker string, first, total int, to []destination) (_ layout, partner string) {
	partner = p.home(broker)
	created := len(to) == 0
	for _, s := range p.states {
		created = created || s.Layout == layoutCreated
	}
	switch count := p.source[broker]; {
	case created:
		return layoutCreated, partner
	case total == len(to) && to[first].Queue == 0 && p.target[to[first].Broker] == count:
		return layoutPaired, to[first].Broker
	case total < len(to) && len(p.sourceGroups) == len(p.targetGroups) && p.target[partner] == count:
		return layoutPaired, partner // The topic may not have reached all source groups yet.
	}
	return layoutSpread, partner
}

// home returns the target group for new queues of a source group. It preserves the groups' order.
func (p *planner) home(broker string) string {
	if queues := p.states[broker].Queues; len(queues) > 0 {
		return queues[0].Broker
	}
	if !slices.ContainsFunc(p.sourceGroups, func(name string) bool { return !slices.Contains(p.targetGroups, name) }) {
		return broker
	}
	index, _ := slices.BinarySearch(p.sourceGroups, broker)
	return p.targetGroups[index*len(p.targetGroups)/len(p.sourceGroups)]
}

// allocate gives every unmapped queue the lowest unused id of its home, and returns one shard's.
func (p *planner) allocate(broker string) (added []destination) {
	used := map[destination]bool{}
	for _, s := range p.states {
		for _, q := range s.Queues {
			used[q.destination] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.source)) {
		d := destination{Broker: p.home(name)}
		for range int(p.source[name]) - len(p.states[name].Queues) {
			for used[d] {
				d.Queue++
			}
			used[d] = true
			if name == broker {
				added = append(added, d)
			}
		}
	}
	return added
}
