package definition

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

// model is a broker group with one name. Every value is written once, and belongs to an incarnation.
type model struct {
	name   string
	family *Family
	skewMs int64
	// ended holds the values that this group knows to be replaced or deleted, by its own changes and by
	// those of the groups that it has heard from.
	ended  map[string]bool
	backup *model
}

func (m *model) copy() *model {
	c := *m
	c.family, c.ended = m.family.clone(), maps.Clone(m.ended)
	return &c
}

func (m *model) inForce() (values []string) {
	for _, e := range append(m.family.Parts(), m.family.Get(Head)) {
		if e.Exists() {
			values = append(values, e.Value)
		}
	}
	return values
}

// change makes one of an operator's changes, and checks that it takes effect whatever the clock says.
func (m *model) change(t *testing.T, rng *rand.Rand, nowMs int64, value string) {
	part, s := []string{Head, Head, "x", "y"}[rng.IntN(4)], Stamp{nowMs + m.skewMs, m.name}
	if part != Head && !m.family.Get(Head).Exists() {
		return
	}
	before := m.inForce()
	switch old := m.family.Get(part); rng.IntN(5) {
	case 0:
		m.family.Delete(part, s)
		check.Equal(t, "deleted", m.family.Get(part).Deleted(), true)
	case 1:
		m.family.Purge(s)
		check.Equal(t, "after a purge", len(m.inForce()), 0)
	case 2:
		if m.family.Suggest(part, value); old.Exists() {
			check.Equal(t, "after a default", m.family.Get(part), old)
		}
	default:
		m.family.Write(part, value, s)
		check.Equal(t, "written", m.family.Get(part).Value, value)
	}
	for _, value := range before {
		m.ended[value] = m.ended[value] || !slices.Contains(m.inForce(), value)
	}
}

// hear merges the entries of another group in any order, and some of them twice.
func (m *model) hear(rng *rand.Rand, other *model) {
	entries := slices.Concat(other.family.entries, other.family.entries[:rng.IntN(len(other.family.entries)+1)])
	rng.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
	m.family.Merge(entries...)
	for value, ended := range other.ended {
		m.ended[value] = m.ended[value] || ended
	}
}

// An outage is a stretch in which a group neither hears nor is heard, so random exchanges cover it.
func TestAnyHistoryConvergesAndRevivesNothing(t *testing.T) {
	for seed := range uint64(1500) {
		rng := rand.New(rand.NewPCG(seed, 45))
		var groups []*model
		for _, name := range []string{"a", "b", "c", "d"} {
			groups = append(groups, &model{name: name, family: (&Family{ID: ID{User, "u"}}).clone(),
				ended: map[string]bool{}})
		}
		verify := func(m *model) {
			for _, value := range m.inForce() {
				if m.ended[value] {
					t.Fatalf("seed %d: %s is back on %s", seed, value, m.name)
				}
			}
		}
		for step := range 60 {
			i := rng.IntN(len(groups))
			switch m := groups[i]; rng.IntN(10) {
			case 0:
				m.skewMs = rng.Int64N(2_000_000) - 1_000_000
			case 1:
				m.backup = m.copy()
			case 2:
				if m.backup != nil {
					groups[i] = m.backup.copy()
				}
			case 3, 4, 5:
				m.hear(rng, groups[rng.IntN(len(groups))])
			default:
				m.change(t, rng, int64(10_000_000+step), fmt.Sprint("v", step))
			}
			verify(groups[i])
		}
		for _, m := range slices.Concat(groups, groups) {
			for _, i := range rng.Perm(len(groups)) {
				m.hear(rng, groups[i])
			}
		}
		for _, m := range groups {
			verify(m)
			var sum uint64
			for _, e := range m.family.entries {
				sum += hash(m.family.ID, e)
			}
			if sum != m.family.sum || sum != groups[0].family.sum {
				t.Fatalf("seed %d: %s has %+v, and a has %+v", seed, m.name, m.family.entries, groups[0].family.entries)
			}
		}
	}
}

func TestRanks(t *testing.T) {
	write := func(ms int64) func(*Family) { return func(f *Family) { f.Write(Head, fmt.Sprint(ms), Stamp{ms, "g"}) } }
	remove := func(f *Family) { f.Delete(Head, Stamp{1, "g"}) }
	suggest := func(f *Family) { f.Suggest(Head, "default") }
	for name, c := range map[string]struct {
		a, b []func(*Family)
		want string
	}{
		"the later of two changes":            {[]func(*Family){write(5)}, []func(*Family){write(9)}, "9"},
		"a deletion, whatever the clocks say": {[]func(*Family){write(5), remove}, []func(*Family){write(99)}, ""},
		"the deletion of an unknown name":     {[]func(*Family){remove}, []func(*Family){write(99)}, ""},
		"a new incarnation":                   {[]func(*Family){remove, write(2)}, []func(*Family){write(99)}, "2"},
		"a decision over a default":           {[]func(*Family){write(0)}, []func(*Family){suggest}, "0"},
		"a decision over a default after its end": {[]func(*Family){remove, write(2)}, []func(*Family){remove,
			suggest}, "2"},
	} {
		var a, b Family
		for _, change := range c.a {
			change(&a)
		}
		for _, change := range c.b {
			change(&b)
		}
		b.Merge(a.entries...)
		check.Equal(t, name, b.Get(Head).Value, c.want)
	}
}

func TestAnOrderToPurgeOutlivesLaterIncarnations(t *testing.T) {
	var f Family
	f.Write(Head, "first", Stamp{1, "a"})
	first := f.Get(Head)
	f.Purge(Stamp{7, "a"})
	f.Write(Head, "second", Stamp{8, "a"})
	second := f.Get(Head)
	f.Delete(Head, Stamp{9, "a"})
	last := f.Get(Head)
	check.Equal(t, "purges", fmt.Sprint(last.Purges(Entry{}), last.Purges(first), last.Purges(second), last.PurgedMs),
		"true true false 7")
}

func TestTableSurvivesItsEncoding(t *testing.T) {
	var data []byte
	for i := range 3000 {
		data = Append(data, ID{Kind(1 + i%5), fmt.Sprint("n", i)}, Entry{Generation: int64(1 + i%2), Value: "v"})
	}
	table, copied := NewTable(), NewTable()
	check.NoError(t, table.Decode(data))
	check.NoError(t, copied.Decode(table.Encode(nil)))
	check.Equal(t, "copy", copied.Root() == table.Root() && bytes.Equal(copied.Encode(nil), table.Encode(nil)), true)
	check.Equal(t, "counts", fmt.Sprint(copied.Names(), len(copied.MembersBeside("n4")), copied.HasUsers()),
		"3000 299 true")
	copied.merge(ID{User, "n0"}, Entry{Generation: 2})
	differing, digests := 0, table.Digests()
	for bucket := range Buckets {
		copied.EachDiffering(bucket, digests, func(ID, Entry) { differing++ })
	}
	if differing == 0 || differing > 20 || bytes.Equal(copied.Encode(nil), table.Encode(nil)) {
		t.Errorf("one change shows in %d entries", differing)
	}
	check.Equal(t, "a cut table is refused", table.Decode(data[:len(data)-1]) != nil, true)
}

func TestAChangeSharesARecordWithItsEntry(t *testing.T) {
	unit := []state.Change{state.UserOp(strings.Repeat("u", 1000)), state.DefinitionOp("e")}
	records := pack(slices.Repeat([][]state.Change{unit}, 1000))
	check.Equal(t, "records", len(records), 8)
	for _, record := range records {
		n := 0
		check.NoError(t, state.Each(record, func(state.Change) error { n++; return nil }))
		check.Equal(t, "whole units", n%2 == 1 && state.StartsWith(record, state.KindDefinitionOp), true)
	}
	check.Equal(t, "records of a huge unit", len(pack([][]state.Change{slices.Repeat(unit, 1000)})), 4)
}

func FuzzRead(f *testing.F) {
	f.Add(Append(nil, ID{Topic, "T"}, Entry{Part: "b", Of: 1, Generation: 3, Stamp: Stamp{5, "b"}, Value: "0"}))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := codec.NewReader(data, ErrMalformed)
		if id, e := Read(&r); r.Err() == nil {
			again := codec.NewReader(Append(nil, id, e), ErrMalformed)
			if sameID, same := Read(&again); again.Finish() != nil || sameID != id || same != e {
				t.Errorf("%v %v became %v %v", id, e, sameID, same)
			}
		}
		_ = NewTable().Decode(data)
	})
}
