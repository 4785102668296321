package definition

import "github.com/castor-mq/castor/store/state"

// HasCopyID reports whether Secede has given the table, or the one that it is a copy of, an
// identity.
func (t *Table) HasCopyID(identity string) bool { return t.HasIdentity(idPrefix + identity) }

// Secede returns the state records that turn the table of a restored store into one of a new
// cluster.
//
// The ids are replaced by one with the given text. Every other entry stays, but a millisecond
// younger, because groups with a common write count as one cluster. All groups of a backup arrive
// at the same entries.
func (t *Table) Secede(identity string) [][]byte {
	put := func(id ID, e Entry) []state.Change {
		return []state.Change{state.DefinitionOp(string(Append(nil, id, e)))}
	}
	const deleted = 2 // The generation of a first tombstone.
	units := [][]state.Change{
		{state.DefinitionOp(forgetAll)},
		put(ID{Member, idPrefix + identity}, Entry{Part: Head, Generation: deleted, Stamp: Stamp{Ms: 1}}),
	}
	for _, n := range t.All() {
		if n.IsClusterID() {
			continue
		}
		for _, e := range n.Entries {
			if e.Decided() {
				e.Ms++
			}
			units = append(units, put(n.ID, e))
		}
	}
	return pack(units)
}
