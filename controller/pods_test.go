package controller

import (
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOnlyAFormerIDIsDropped(t *testing.T) {
	in := func(namespace, name string) Replica { return Replica{Pod: pod.Pod{Namespace: namespace, Name: name}} }
	for name, change := range map[string]func(*Group, *dropFormer){
		"":                     func(*Group, *dropFormer) {},
		"it lives":             func(_ *Group, c *dropFormer) { c.Alive = []int64{1, 2, 3, 4} },
		"the successor died":   func(_ *Group, c *dropFormer) { c.Alive = []int64{1, 2} },
		"it is in sync":        func(g *Group, _ *dropFormer) { g.SyncStateSet = []int64{1, 2, 3, 4} },
		"it is eligible":       func(g *Group, _ *dropFormer) { g.Eligible = []int64{3} },
		"it is doubtful":       func(g *Group, _ *dropFormer) { g.Doubtful = []int64{3} },
		"the successor copies": func(g *Group, _ *dropFormer) { g.SyncStateSet = []int64{1, 2} },
		"no master":            func(g *Group, _ *dropFormer) { g.Master = noMaster },
		"below the minimum":    func(g *Group, _ *dropFormer) { g.Rule.MinInSync = 4 },
		"another namespace":    func(g *Group, _ *dropFormer) { g.Replicas[4] = in("other", "a-2") },
		"another pod":          func(g *Group, _ *dropFormer) { g.Replicas[4] = in("mq", "a-3") },
		"no pod":               func(g *Group, _ *dropFormer) { g.Replicas[3] = Replica{} },
		"an unknown group":     func(_ *Group, c *dropFormer) { c.Name = "b" },
	} {
		g := &Group{
			Name: "a", ID: 1, Master: 1, MasterEpoch: 1, Level: format.Level6, Rule: election.Rule{MinInSync: 2},
			Replicas:     map[int64]Replica{1: {}, 2: {}, 3: in("mq", "a-2"), 4: in("mq", "a-2")},
			SyncStateSet: []int64{1, 2, 4},
		}
		c := &dropFormer{"a", []int64{1, 2, 4}}
		change(g, c)
		s := NewState()
		s.groups["a"] = g
		s = check.Must(Restore(s.Snapshot()))
		s.Apply(c)
		want := []int64{1, 2, 3, 4}
		if name == "" {
			want = []int64{1, 2, 4}
		}
		if after := s.Group("a"); !slices.Equal(after.present(), want) || after.Rule != g.Rule {
			t.Errorf("%q: got the replicas %v under %+v, want %v", name, after.present(), after.Rule, want)
		}
	}
}
