package definition

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Kind says what a name stands for. The numbers are stored. A group adopts the kinds in their order.
type Kind uint8

// The comment of a kind says what its parts are.
const (
	User   Kind = 1 // The rules of each scope.
	Quota  Kind = 2 // Each limit. A quota has no head.
	Group  Kind = 3 // None, unless a broker group has kept its offsets against a deletion.
	Topic  Kind = 4 // The broker groups that have the topic.
	Member Kind = 5 // None. The name is that of a broker group, or an id of the cluster (identity.go).
)

// String returns the name of the kind in the log.
func (k Kind) String() string {
	return map[Kind]string{User: "user", Quota: "quota", Group: "consumer group", Topic: "topic", Member: "member"}[k]
}

// Head is the part that holds the definition of the name itself.
const Head = ""

// ID names a family.
type ID struct {
	Kind Kind
	Name string
}

// Compare orders by kind, and then by name.
func (a ID) Compare(b ID) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name))
}

// Stamp orders the changes within one generation. The zero Stamp marks a default, which nobody has decided.
type Stamp struct {
	Ms     int64  // The writer's wall time, or more if that is needed to exceed the entry that it had.
	Writer string // The name of a broker group.
}

// Entry is one version of one part of a family.
type Entry struct {
	Part string
	// Of is the generation of the head to which another part belongs. It is 0 in the head.
	Of int64
	// Generation counts creations and deletions. It is odd while the part exists, and 0 if the part is
	// unknown. A deletion therefore outranks every change of the incarnation that it ends.
	Generation int64
	Stamp
	Value string

	// Purged is the last generation of a head that began with a command to delete the name's data on
	// every group. It outlives later generations, because a group may have missed all of them.
	Purged int64
	// PurgedMs is the time of that command by this group's clock, so it differs between groups.
	PurgedMs int64
}

// Exists reports whether the entry is neither unknown nor a tombstone.
func (e Entry) Exists() bool { return e.Generation%2 == 1 }

// Deleted reports whether the entry is a tombstone.
func (e Entry) Deleted() bool { return e.Generation > 0 && !e.Exists() }

// Decided reports whether an operator has written the entry. A default changes nothing that exists on
// another group. It is only the value with which that group would create the name.
func (e Entry) Decided() bool { return e.Ms > 0 }

// join merges two entries of one part: the greater entry wins, and keeps the later purge.
func join(have, other Entry) Entry {
	winner := have
	if cmp.Or(
		cmp.Compare(other.Of, have.Of), cmp.Compare(other.Generation, have.Generation),
		cmp.Compare(other.Ms, have.Ms), strings.Compare(other.Writer, have.Writer),
		strings.Compare(other.Value, have.Value),
	) > 0 {
		winner = other
	}
	winner.Purged = have.Purged
	winner.PurgedMs = have.PurgedMs
	if other.Purged > have.Purged {
		winner.Purged = other.Purged
		winner.PurgedMs = other.PurgedMs
	}
	return winner
}

// Family holds the entries of one name. The zero value, with an ID, is a name of which nothing is known.
type Family struct {
	ID
	// entries is sorted by part. Invariant: no other part belongs to a generation before the head's.
	entries []Entry
	sum     uint64          // Invariant: the sum of the hashes of entries.
	changed map[string]bool // The parts that a Batch has yet to store. It is nil in a Table.
}

func (f *Family) clone() *Family {
	return &Family{ID: f.ID, entries: slices.Clone(f.entries), sum: f.sum, changed: map[string]bool{}}
}

func (f *Family) find(part string) (int, bool) {
	return slices.BinarySearchFunc(f.entries, part, func(e Entry, part string) int {
		return strings.Compare(e.Part, part)
	})
}

// incarnation returns the Of of the parts that are in force. That is the head's generation, or 1
// for a name without a head.
func (f *Family) incarnation() int64 { return max(f.Get(Head).Generation, 1) }

// Get returns the entry of a part. Its Generation is 0 unless it is known and in force.
func (f *Family) Get(part string) Entry {
	blank := Entry{Part: part}
	if part != Head {
		blank.Of = f.incarnation()
	}
	if i, found := f.find(part); found && f.entries[i].Of == blank.Of {
		return f.entries[i]
	}
	return blank
}

// Parts returns the entries that are in force, including tombstones, without the head.
func (f *Family) Parts() []Entry {
	of := f.incarnation()
	return slices.DeleteFunc(slices.Clone(f.entries), func(e Entry) bool { return e.Of != of })
}

// ConfigBlocks returns the size of a consumer group's configuration in whole blocks, and 0 for other kinds.
func (f *Family) ConfigBlocks() int64 {
	if f.Kind != Group {
		return 0
	}
	return ConfigBlocks(f.Get(Head).Value)
}

// ConfigBlocks returns the size of an encoded configuration in whole blocks.
func ConfigBlocks(value string) int64 { return int64(len(value) / configBlockBytes) }

// Changed reports whether a part has a change that is not stored yet.
func (f *Family) Changed(part string) bool { return f.changed[part] }

// takeChanges returns the entries that are not stored yet, and marks them as unchanged.
func (f *Family) takeChanges() (list []Entry) {
	for _, part := range slices.Sorted(maps.Keys(f.changed)) {
		if i, found := f.find(part); found {
			list = append(list, f.entries[i])
		}
	}
	clear(f.changed)
	return list
}

// Merge merges entries into the family, and reports whether the family has changed.
func (f *Family) Merge(entries ...Entry) (news bool) {
	for _, e := range entries {
		news = f.merge(e) || news
	}
	return news
}

// lacks reports whether merging an entry would change the family.
func (f *Family) lacks(e Entry) bool {
	i, found := f.find(e.Part)
	if e.Part != Head && e.Of < f.incarnation() {
		return false // It belongs to a head that has been deleted.
	}
	return !found || join(f.entries[i], e) != f.entries[i]
}

func (f *Family) merge(e Entry) bool {
	if !f.lacks(e) {
		return false
	}
	if i, found := f.find(e.Part); found {
		f.sum -= hash(f.ID, f.entries[i])
		e = join(f.entries[i], e)
		f.entries[i] = e
	} else {
		f.entries = slices.Insert(f.entries, i, e)
	}
	f.sum += hash(f.ID, e)
	if f.changed != nil {
		f.changed[e.Part] = true
	}
	if e.Part == Head {
		f.entries = slices.DeleteFunc(f.entries, func(part Entry) bool {
			ended := part.Part != Head && part.Of < e.Generation
			if ended {
				f.sum -= hash(f.ID, part)
			}
			return ended
		})
	}
	return true
}

// Write creates or changes a part. The result outranks the former entry, whatever the clock says.
func (f *Family) Write(part, value string, s Stamp) {
	e := f.Get(part)
	e.Generation |= 1
	e.Value = value
	e.Stamp = Stamp{max(s.Ms, e.Ms+1), s.Writer}
	f.merge(e)
}

// Suggest creates a part with a default, unless it exists.
func (f *Family) Suggest(part, value string) {
	if e := f.Get(part); !e.Exists() {
		e.Generation |= 1
		e.Value = value
		e.Stamp = Stamp{}
		f.merge(e)
	}
}

// Delete leaves a tombstone. It does so for an unknown part too, which another group may have.
func (f *Family) Delete(part string, s Stamp) {
	if e := f.Get(part); !e.Deleted() {
		e.Generation = (e.Generation | 1) + 1
		e.Value = ""
		e.Stamp = Stamp{max(s.Ms, 1), s.Writer}
		f.merge(e)
	}
}

// Purge deletes the head, and tells every group to delete the name's data.
func (f *Family) Purge(s Stamp) {
	f.Delete(Head, s)
	e := f.Get(Head)
	e.Purged = e.Generation
	e.PurgedMs = s.Ms
	f.merge(e)
}

// Ends reports whether the head e has ended the generation of an earlier head. A definition that a
// group has stored without any entry counts as generation 1.
func (e Entry) Ends(earlier Entry) bool { return e.Generation > max(earlier.Generation, 1) }

// Purges reports whether the head demands the deletion of data that belongs to an earlier head.
func (e Entry) Purges(earlier Entry) bool {
	return e.Purged > earlier.Purged && e.Purged >= earlier.Generation
}
