package state

import (
	"cmp"
	"slices"
	"strings"
	"sync"
)

// nameIndex finds the rows of a table by either of their names, so that a group or a topic costs only its
// own rows.
type nameIndex struct {
	// mu is held while a row is set or removed, and is taken before the lock of a shard.
	mu    sync.RWMutex
	pairs map[[2]string]*pair
	// lists has the pairs by the owner of their first name, and by that of their second.
	lists [2]map[string][]*pair
}

// pair stands for the rows that have the same two names.
type pair struct {
	names  [2]string
	places [2]int32  // Its positions in the two lists.
	rows   []pairRow // It is sorted, and never empty.
}

type pairRow struct {
	queueID int32
	value   any
}

func (p *pair) find(queueID int32) (i int, found bool) {
	return slices.BinarySearchFunc(p.rows, queueID, func(r pairRow, id int32) int { return cmp.Compare(r.queueID, id) })
}

// owner returns a name without the subject of a note.
func owner(name string) string {
	name, _, _ = strings.Cut(name, "@")
	return name
}

func newNameIndex() *nameIndex {
	return &nameIndex{pairs: map[[2]string]*pair{}, lists: [2]map[string][]*pair{{}, {}}}
}

// keep returns k with strings that may be kept. The rows of a pair share them, which spares the garbage
// collector two objects for each row.
func (x *nameIndex) keep(k key) key {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if p := x.pairs[[2]string{k.first, k.second}]; p != nil {
		return key{p.names[0], p.names[1], k.queueID}
	}
	return k.clone()
}

// setLocked keeps the strings of k.
func (x *nameIndex) setLocked(k key, value any) {
	names := [2]string{k.first, k.second}
	p := x.pairs[names]
	if p == nil {
		p = &pair{names: names}
		x.pairs[names] = p
		for side, lists := range x.lists {
			name := owner(names[side])
			p.places[side] = int32(len(lists[name]))
			lists[name] = append(lists[name], p)
		}
	}
	i, found := p.find(k.queueID)
	if !found {
		p.rows = slices.Insert(p.rows, i, pairRow{queueID: k.queueID})
	}
	p.rows[i].value = value
}

// removeLocked forgets a row that the table had.
func (x *nameIndex) removeLocked(k key) {
	p := x.pairs[[2]string{k.first, k.second}]
	i, _ := p.find(k.queueID)
	p.rows = slices.Delete(p.rows, i, i+1)
	if len(p.rows) > 0 {
		return
	}
	delete(x.pairs, p.names)
	for side, lists := range x.lists {
		name := owner(p.names[side])
		list := lists[name]
		last := len(list) - 1
		list[last].places[side] = p.places[side]
		list[p.places[side]] = list[last]
		list[last] = nil
		lists[name] = list[:last]
		if last == 0 {
			delete(lists, name)
		}
	}
}

// entries returns the rows whose names have these owners, in no particular order. One name may be empty.
func (x *nameIndex) entries(first, second string) (out []entry[any]) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	list := x.lists[0][owner(first)]
	if first == "" {
		list = x.lists[1][owner(second)]
	}
	out = slices.Grow(out, len(list))
	for _, p := range list {
		for _, r := range p.rows {
			out = append(out, entry[any]{key{p.names[0], p.names[1], r.queueID}, r.value})
		}
	}
	return out
}

// appendSeconds appends the second names that begin with a prefix. It may repeat them.
func (x *nameIndex) appendSeconds(names []string, prefix string) []string {
	x.mu.RLock()
	defer x.mu.RUnlock()
	ownerPrefix := owner(prefix)
	for name, list := range x.lists[1] {
		if !strings.HasPrefix(name, ownerPrefix) {
			continue
		}
		for _, p := range list {
			if strings.HasPrefix(p.names[1], prefix) {
				names = append(names, p.names[1])
			}
		}
	}
	return names
}
