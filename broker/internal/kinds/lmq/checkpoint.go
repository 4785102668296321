package lmq

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// The checkpoint file holds the applied offset, and the rows that the database may still lack.
const (
	checkpointFile = "checkpoint"
	headerSize     = tablefile.CheckpointHeader
)

const (
	// snapshotChunk is the size at which a snapshot begins a new chunk of rows.
	snapshotChunk = 1 << 20
	// maxSnapshotChunk bounds what Install reads at once.
	maxSnapshotChunk = 1 << 30
)

// delta is what has changed since the last checkpoint.
type delta struct {
	rows       []byte // begins with room for the header of the checkpoint file
	tail       tail
	tombstones []int64
	owners     uint64
}

// captureLocked returns the changes, or nil if there are none.
func (t *Table) captureLocked() *delta {
	t.unsaved.addAll(t.changed)
	clear(t.changed)
	d := &delta{tail: t.tail, tombstones: slices.Clone(t.tombstones), owners: t.ownersChanged}
	d.rows = make([]byte, headerSize, t.estimateRowsLocked())
	var value []byte
	for id := range t.unsaved.all() {
		e := t.entries.at(id)
		if e.created == 0 {
			continue
		}
		if e.created > t.saved {
			value = t.appendNameRow(value[:0], id)
			d.rows = (&row{kind: nameRow, created: e.created, value: value}).appendTo(d.rows)
		}
		value = t.appendQueue(value[:0], id)
		d.rows = (&row{kind: queueRow, created: e.created, value: value}).appendTo(d.rows)
	}
	if t.ownersChanged != t.ownersSaved {
		d.rows = (&row{kind: ownersRow, value: t.appendOwners(nil)}).appendTo(d.rows)
	}
	if len(d.rows) == headerSize && len(d.tombstones) == 0 {
		return nil
	}
	return d
}

// estimateRowsLocked returns about the size of a delta's rows. Growing their buffer would prolong the pause
// of dispatch, and its discarded copies would take several times the memory of the new names.
func (t *Table) estimateRowsLocked() int {
	const queueBytes, bytesBesideName, unitBytes = 64, 24, 24
	size := headerSize + unitBytes*int(t.tail.len())
	for id := range t.unsaved.all() {
		if e := t.entries.at(id); e.created > t.saved {
			size += max(queueBytes, bytesBesideName+t.nameLen(e)+len(t.users.nameOf(t.users.of(id))))
		} else {
			size += queueBytes
		}
	}
	return size
}

// complete adds the units and then the tombstones to the rows. It needs no lock.
func (d *delta) complete() {
	type place struct{ created, pos int64 }
	order := make([]place, 0, d.tail.len())
	for pos := d.tail.first; pos < d.tail.end; pos++ {
		order = append(order, place{d.tail.at(pos).created, pos})
	}
	slices.SortFunc(order, func(a, b place) int {
		return cmp.Or(cmp.Compare(a.created, b.created), cmp.Compare(a.pos, b.pos))
	})
	unit := func(p place) *tailUnit { return d.tail.at(p.pos) }
	run := row{kind: unitsRow}
	for len(order) > 0 {
		run.created = unit(order[0]).created
		run.offset = unit(order[0]).offset
		run.value = run.value[:0]
		for n, phy := int64(0), int64(0); len(order) > 0 && n < maxRun; n++ {
			u := unit(order[0])
			if u.created != run.created || u.offset != run.offset+n {
				break
			}
			run.value = appendUnit(run.value, u.unit(), phy)
			phy = u.phy
			order = order[1:]
		}
		d.rows = run.appendTo(d.rows)
	}
	for _, created := range slices.Sorted(slices.Values(d.tombstones)) {
		d.rows = (&row{kind: tombstone, created: created}).appendTo(d.rows)
	}
}

// Checkpoint implements projection.Projection.
//
// A checkpoint must be atomic, but may change a million queues, and a transaction holds a page in
// memory for each row that it changes. So the checkpoint file serves as a redo log:
//
//  1. The database is created if there is none, since a checkpoint file implies one.
//  2. The checkpoint file is replaced with one that has the new offset and all changed rows. This
//     commits the checkpoint.
//  3. The rows are merged into the database, in many transactions.
//  4. The checkpoint file is replaced with one that has the offset alone.
//
// The invariant is that the database, overlaid with the rows of the checkpoint file, is the state at
// that file's offset. Without a checkpoint file the state is empty, whatever the database holds. A
// row states a whole value or a deletion, so it does not matter which rows step 3 has merged before
// a crash. Changes count as unsaved until step 4 has succeeded, after a restart too. The next
// checkpoint file therefore covers all rows of an unfinished one that it replaces.
//
// A disk may outdate either file. So the database records the last checkpoint whose rows it has merged,
// and the checkpoint file says which one that must be at least.
func (t *Table) Checkpoint(applied int64) func() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.captureLocked()
	if d == nil {
		return nil
	}
	return func() error {
		t.writing.Lock()
		defer t.writing.Unlock()
		d.complete()
		if err := t.commit(d.rows, applied); err != nil {
			return err
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		t.tail.release(d.tail.end)
		t.unsaved = nil
		t.tombstones = slices.Clone(t.tombstones[len(d.tombstones):])
		t.saved = applied
		t.ownersSaved = d.owners
		return nil
	}
}

// commit takes the steps that Checkpoint describes. rows begins with room for the header.
func (t *Table) commit(rows []byte, applied int64) error {
	if !t.file.IsOpen() {
		if err := t.file.Replace(func(*tablefile.File) error { return nil }); err != nil {
			return err
		}
	}
	if err := t.writeCheckpoint(rows, applied); err != nil {
		return err
	}
	if err := merge(&t.file, rows[headerSize:], applied); err != nil {
		return err
	}
	t.merged = applied
	return t.writeCheckpoint(make([]byte, headerSize), applied)
}

// writeCheckpoint replaces the checkpoint file. rows begins with room for the header.
func (t *Table) writeCheckpoint(rows []byte, applied int64) error {
	return tablefile.WriteCheckpoint(t.fs, t.checkpointPath, applied, mergedRow(t.merged).appendTo(rows))
}

// Open implements projection.Projection.
func (t *Table) Open(fsys vfs.FS, dir string) (applied int64, _ error) {
	t.writing.Lock()
	defer t.writing.Unlock()
	t.fs = fsys
	t.checkpointPath = filepath.Join(dir, checkpointFile)
	applied, rows, err := tablefile.ReadCheckpoint(fsys, t.checkpointPath)
	if errors.Is(err, fs.ErrNotExist) {
		t.forget()
		return 0, t.file.Ignore()
	}
	if err != nil {
		return 0, err
	}
	return applied, t.load(t.file.Open, applied, rows)
}

// forget empties the memory.
func (t *Table) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.memory = newMemory()
	t.merged = 0
}

// load replaces the memory with what a view of the database shows, and the rows that it may lack.
func (t *Table) load(view func(func(*tablefile.Tx) error) error, applied int64, rows []byte) error {
	m := newMemory()
	m.saved = applied
	u, err := readUnmerged(rows)
	if err != nil {
		return fmt.Errorf("%s: %w", t.checkpointPath, err)
	}
	if err := view(func(tx *tablefile.Tx) (err error) {
		t.merged, err = verify(tx)
		fitsCheckpoint := u.merged <= t.merged && t.merged <= applied
		if err == nil && !fitsCheckpoint {
			err = tablefile.Damagedf("the LMQ database is at log offset %d, but its checkpoint %s is at %d and needs "+
				"it at %d or later", t.merged, t.checkpointPath, applied, u.merged)
		}
		if err != nil {
			return err
		}
		return m.load(tx, u)
	}); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.memory = m
	for _, l := range t.leases {
		t.scheduleLocked(l)
	}
	t.estimateDeadlinesLocked()
	for id := range t.all {
		t.offerToAllLocked(id)
	}
	return nil
}

// Snapshot implements projection.Projection. The stream consists of chunks of rows, each after its
// length: those of the database, and then those of the changes since the last checkpoint.
func (t *Table) Snapshot() func(io.Writer) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries.len() == 0 && t.lastOwner == 0 {
		return nil
	}
	d := t.captureLocked()
	return func(w io.Writer) error {
		t.writing.Lock()
		defer t.writing.Unlock()
		err := t.file.View(func(tx *tablefile.Tx) error { return writeRows(tx, w) })
		if err != nil || d == nil {
			return err
		}
		d.complete()
		return tablefile.WriteFrames(w, d.rows[headerSize:])
	}
}

func writeRows(tx *tablefile.Tx, w io.Writer) error {
	var chunk []byte
	for _, kind := range storedKinds {
		if err := eachRow(tx, kind, func(r row) (err error) {
			chunk = r.appendTo(chunk)
			if len(chunk) >= snapshotChunk {
				chunk, err = chunk[:0], tablefile.WriteFrames(w, chunk)
			}
			return err
		}); err != nil {
			return err
		}
	}
	return tablefile.WriteFrames(w, chunk)
}

// Install implements projection.Projection.
func (t *Table) Install(r io.Reader, applied int64) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	if err := tablefile.Remove(t.fs, t.checkpointPath); err != nil {
		return err
	}
	t.forget()
	if err := t.file.Discard(); err != nil || r == nil {
		return err
	}
	err := t.file.Replace(func(next *tablefile.File) error { return mergeChunks(next, bufio.NewReader(r), applied) })
	if err == nil {
		err = t.load(t.file.View, applied, nil)
	}
	if err != nil {
		return err
	}
	return t.writeCheckpoint(make([]byte, headerSize), applied)
}

func mergeChunks(file *tablefile.File, in *bufio.Reader, applied int64) error {
	for {
		var rows []byte
		_, err := in.Peek(1)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			rows, err = tablefile.ReadFrame(in, maxSnapshotChunk)
		}
		if err == nil {
			err = merge(file, rows, applied)
		}
		if err != nil {
			return fmt.Errorf("load the snapshot of the light message queues: %w", err)
		}
	}
}

// Close implements projection.Projection.
func (t *Table) Close() error {
	t.writing.Lock()
	defer t.writing.Unlock()
	return t.file.Close()
}
