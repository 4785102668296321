package lmq

import (
	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/store/queue"
)

// unmerged holds the rows of a checkpoint file. The database may have any part of them.
type unmerged struct {
	merged        int64 // See mergedRow.
	owners        row
	names         map[int64][]byte
	queues, units []row
	tombstones    []int64
	replaced      map[int64]bool // by creation offset: the queueRow in the database does not count
}

// mergedRow says that the database must have merged the checkpoint of a log offset. It has the form of
// the units of a queue that does not exist, because earlier releases pass over those.
func mergedRow(offset int64) *row { return &row{kind: unitsRow, offset: offset} }

func readUnmerged(encoded []byte) (*unmerged, error) {
	u := &unmerged{names: map[int64][]byte{}, replaced: map[int64]bool{}}
	in := codec.NewReader(encoded, errRow)
	for in.Len() > 0 && in.Err() == nil {
		switch r := readRow(&in); r.kind {
		case ownersRow:
			u.owners = r
		case nameRow:
			u.names[r.created] = r.value
		case queueRow:
			u.queues = append(u.queues, r)
			u.replaced[r.created] = true
		case unitsRow:
			if r.created == 0 {
				u.merged = r.offset
			} else {
				u.units = append(u.units, r)
			}
		case tombstone:
			u.tombstones = append(u.tombstones, r.created)
			u.replaced[r.created] = true
		}
	}
	return u, in.Err()
}

// load reads everything but the units of the database. The rows of the checkpoint file become changes
// that the next checkpoint saves, so that a start needs no room on the disk.
func (m *memory) load(tx *tablefile.Tx, u *unmerged) (err error) {
	if u.owners.value != nil {
		m.ownersChanged++
		err = m.loadOwners(u.owners)
	} else {
		err = eachRow(tx, ownersRow, m.loadOwners)
	}
	if err == nil {
		err = loadQueues(tx, m, u)
	}
	if err == nil {
		err = u.load(tx, m)
	}
	return err
}

func loadQueues(tx *tablefile.Tx, m *memory, u *unmerged) error {
	names := newNameCursor(tx)
	return eachRow(tx, queueRow, func(r row) error {
		if u.replaced[r.created] {
			return nil
		}
		name, err := names.find(r.created)
		if err != nil {
			return err
		}
		_, err = m.loadQueue(r, name)
		return err
	})
}

func (u *unmerged) load(tx *tablefile.Tx, m *memory) (err error) {
	names := newNameCursor(tx)
	slots := map[int64]slot{}
	for _, r := range u.queues {
		name, ok := u.names[r.created]
		if !ok {
			name, err = names.find(r.created)
		}
		if err == nil {
			slots[r.created], err = m.loadQueue(r, name)
		}
		if err != nil {
			return err
		}
		m.changed.add(slots[r.created])
		if ok {
			m.saved = min(m.saved, r.created-1)
		}
	}
	m.tombstones = u.tombstones
	for i := 0; err == nil && i < len(u.units); i++ {
		if id := slots[u.units[i].created]; id != none {
			err = u.units[i].eachUnit(func(offset int64, unit queue.Unit) bool {
				m.tail.add(m.entries.at(id), offset, unit)
				return true
			})
		}
	}
	return err
}

// nameCursor finds the names of queues, quickest in the order of their creation.
type nameCursor struct {
	cursor *tablefile.Cursor // nil if there are no names
	placed bool
}

func newNameCursor(tx *tablefile.Tx) *nameCursor {
	if bucket := bucketOf(tx, nameRow); bucket != nil {
		return &nameCursor{cursor: bucket.Cursor()}
	}
	return &nameCursor{}
}

func (c *nameCursor) find(created int64) ([]byte, error) {
	var key, sealed []byte
	want := tablefile.Numbers(created)
	if c.placed {
		key, sealed = c.cursor.Next()
	}
	if c.cursor != nil && string(key) != string(want) {
		key, sealed = c.cursor.Seek(want)
		c.placed = true
	}
	if string(key) != string(want) {
		return nil, tablefile.Damagedf("no name row for the queue created at log offset %d", created)
	}
	name, err := unseal(nameRow, key, sealed)
	return name.value, err
}
