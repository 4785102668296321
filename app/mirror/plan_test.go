package mirror

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

func newPlanner(w *world) *planner {
	p := &planner{source: shape{}, target: shape{}, states: map[string]shardState{}}
	first := w.IntN(3)
	for i := range 1 + w.IntN(4) {
		p.sourceGroups = append(p.sourceGroups, fmt.Sprint("broker-", first+i))
		p.source[p.sourceGroups[i]] = 1 + w.Int32N(6)
	}
	for i := range 1 + w.IntN(4) {
		p.targetGroups = append(p.targetGroups, fmt.Sprint("broker-", i))
	}
	return p
}

// apply plans one shard and creates its queues. It returns their number.
func (p *planner) apply(broker string) int {
	if int(p.source[broker]) <= len(p.states[broker].Queues) {
		return 0
	}
	kind, added := p.plan(broker)
	state := shardState{Layout: kind, Queues: p.states[broker].Queues}
	for _, d := range added {
		state.Queues = append(state.Queues, queueState{destination: d})
		p.target[d.Broker] = max(p.target[d.Broker], d.Queue+1)
	}
	p.states[broker] = state
	return len(added)
}

func (p *planner) applyAll(w *world) (added int) {
	for _, i := range w.Perm(len(p.sourceGroups)) {
		added += p.apply(p.sourceGroups[i])
	}
	return added
}

func (p *planner) destinations() (list []destination) {
	for _, q := range p.source.queues() {
		list = append(list, p.states[q.Broker].Queues[q.Queue].destination)
	}
	return list
}

func TestCreatedTopicKeepsOrderingKeys(t *testing.T) {
	forSeeds(t, 300, func(w *world) {
		p := newPlanner(w)
		p.applyAll(w)
		equal(t, p.target.queues(), p.destinations())
	})
}

func TestExistingTopicKeepsItsShape(t *testing.T) {
	forSeeds(t, 300, func(w *world) {
		p := newPlanner(w)
		for _, name := range p.targetGroups {
			p.target[name] = 1 + w.Int32N(4)
		}
		before := p.target.queues()
		p.applyAll(w)
		equal(t, before, p.target.queues())
		if got := p.destinations(); len(got) >= len(before) {
			for i, d := range got {
				equal(t, before[i%len(before)], d)
			}
		}
	})
}

func TestEqualShapesGrowTogether(t *testing.T) {
	forSeeds(t, 100, func(w *world) {
		p := newPlanner(w)
		if p.targetGroups = p.sourceGroups; w.IntN(2) == 0 {
			p.target = maps.Clone(p.source)
		}
		for range 4 {
			p.applyAll(w)
			equal(t, p.source.queues(), p.destinations())
			p.source[p.sourceGroups[w.IntN(len(p.sourceGroups))]] += 2
		}
	})
}

func TestPrioritiesKeepTheirQueueIDs(t *testing.T) {
	forSeeds(t, 30, func(w *world) {
		p := newPlanner(w)
		p.priority = true
		p.applyAll(w)
		for i, d := range p.destinations() {
			equal(t, p.source.queues()[i].Queue, d.Queue)
		}
	})
}

func TestOppositeMirrorsStopGrowing(t *testing.T) {
	forSeeds(t, 1000, func(w *world) {
		there := newPlanner(w)
		back := &planner{
			sourceGroups: there.targetGroups, targetGroups: there.sourceGroups,
			source: there.target, target: there.source, states: map[string]shardState{},
		}
		for range 12 {
			p := []*planner{there, back}[w.IntN(2)]
			if name := p.sourceGroups[w.IntN(len(p.sourceGroups))]; w.IntN(3) == 0 {
				p.source[name] += 2
			} else {
				p.apply(name)
			}
		}
		for round := 0; there.applyAll(w)+back.applyAll(w) > 0; round++ {
			if round == 10 {
				t.Fatalf("still growing: %v and %v", there.source, there.target)
			}
		}
	})
}

func FuzzOrigin(f *testing.F) {
	for _, seed := range []string{"", "T,7;", "T,7;A,b,0,1,2,0", "T,7;A,b%3B,0,1,2,0,x;B,c,1,2,3,2", "T,7;A,%,-1,,,"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		named := origin{{queue: queueID{"A", "b" + text, 1}, offset: 5, storedMs: 6, after: 4}}
		for _, o := range []origin{parseOrigin(text, "T", 7), named} {
			encoded := string(o.encode("T", 7))
			if !slices.Equal(o, parseOrigin(encoded, "T", 7)) {
				t.Fatalf("%v does not survive as %q", o, encoded)
			}
			if parseOrigin(encoded, "T", 8) != nil || parseOrigin(encoded, "U", 7) != nil {
				t.Fatalf("%q is accepted on a message that was sent again", encoded)
			}
		}
	})
}
