package state

import (
	"fmt"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/body"
)

// Tables is the state in memory. Lookups and listings (read.go) may run at any time, also while a record is applied; they
// see each row either before or after a change.
type Tables struct {
	topics    table[*body.TopicConfig]
	groups    table[*body.SubscriptionGroupConfig]
	offsets   table[*offsetCell]
	resets    table[int64]
	locks     table[Lock]
	delays    table[int64]
	modes     table[*body.SetMessageRequestModeRequestBody]
	filters   table[*Filter]
	forbidden table[int32]
	deleted   table[int64]
	coldReads table[int64]
	mappings  mappingTable
	carried   table[carried]
	expired   table[int64]
	emptied   table[int64]
	logExpiry table[int64]
	settings  settingTable
	history   table[string]
	kept      table[string]
	restored  table[string]

	subscriptions table[string]
	filtered      table[string]
	keepFrom      table[int64]
	graces        table[string]
	processes     table[string]
	owners        table[limits.Owner]

	byKind [kindEnd]rows // the tables above by the kind that puts their rows

	mu      sync.Mutex // guards all below, and orders what changes the tables
	meta    meta
	dirty   *dirty
	scratch Change
}

// NewTables returns empty tables, to which nothing is applied yet. Open is the usual way to get tables.
func NewTables() *Tables {
	t := &Tables{dirty: newDirty()}
	for _, rows := range []*rowMap{&t.offsets.rows, &t.resets.rows, &t.locks.rows, &t.filters.rows} {
		rows.names = newNameIndex()
	}
	t.subscriptions.rows.names = newNameIndex()
	t.topics.rows.listing, t.groups.rows.listing = &listing{}, &listing{}
	t.byKind = [kindEnd]rows{
		KindTopicPut:         &t.topics.rows,
		KindGroupPut:         &t.groups.rows,
		KindOffsetPut:        &t.offsets.rows,
		KindResetPut:         &t.resets.rows,
		KindLockPut:          &t.locks.rows,
		KindDelayOffsetPut:   &t.delays.rows,
		KindRequestModePut:   &t.modes.rows,
		KindFilterPut:        &t.filters.rows,
		KindForbiddenPut:     &t.forbidden.rows,
		KindDeletedBefore:    &t.deleted.rows,
		KindColdReadLimitPut: &t.coldReads.rows,
		KindQueueMappingPut:  &t.mappings,
		KindCarriedPut:       &t.carried.rows,
		KindExpiredPut:       &t.expired.rows,
		KindEmptiedPut:       &t.emptied.rows,
		KindLogExpiredPut:    &t.logExpiry.rows,
		KindSettingPut:       &t.settings,
		KindHistoryPut:       &t.history.rows,
		KindKeptPut:          &t.kept.rows,
		KindRestoredPut:      &t.restored.rows,
		KindSubscriptionPut:  &t.subscriptions.rows,
		KindFilteredPut:      &t.filtered.rows,
		KindKeepFromPut:      &t.keepFrom.rows,
		KindGracePut:         &t.graces.rows,
		KindProcessPut:       &t.processes.rows,
		KindOwnerPut:         &t.owners.rows,
	}
	return t
}

// Apply applies record, the body of the state record that ends at log offset end and was stored at storeTimeMs. Records are
// applied in log order and only up to the confirm offset. One that is applied already is passed over. An error means that
// the body cannot be decoded (ErrNewer or ErrMalformed): nothing of it is applied, and the projection must stop there.
//
// It keeps nothing of record and does not allocate for offsets of queues that the group had before.
func (t *Tables) Apply(record []byte, end, storeTimeMs int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if end <= t.meta.applied {
		return nil
	}
	c := &t.scratch
	defer func() { *c = Change{} }() // it aliases record
	if err := check(record, c); err != nil {
		return fmt.Errorf("apply the record that ends at %d to state.db: %w", end, err)
	}
	for r := (reader{body: record}); ; {
		if ok, _ := r.next(c); !ok {
			break
		}
		t.apply(c, storeTimeMs)
	}
	t.meta.applied = end
	t.dirty.touched = true
	return nil
}

// check decodes all of a record body; c is scratch.
func check(record []byte, c *Change) error {
	r := reader{body: record}
	for {
		if ok, err := r.next(c); err != nil || !ok {
			return err
		}
	}
}

// Advance notes that there is no state record between Applied and the log offset end, so that a restart need not look.
func (t *Tables) Advance(end int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if end > t.meta.applied {
		t.meta.applied = end
		t.dirty.touched = true
	}
}

// Applied returns the log offset up to which everything is applied.
func (t *Tables) Applied() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meta.applied
}

// Version returns the DataVersion of a table. Its counter grows with every changed row.
func (t *Tables) Version(v Versioned) body.DataVersion {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meta.versions[v]
}

// become takes over the rows of o, table by table. o must not be used any more.
func (t *Tables) become(o *Tables, m meta) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for kind, rows := range t.byKind {
		if rows != nil {
			rows.take(o.byKind[kind])
		}
	}
	t.meta, t.dirty = m, newDirty()
}

func (t *Tables) bump(v Versioned, timeMs int64) {
	if v == unversioned {
		return
	}
	t.meta.versions[v].Counter++
	t.meta.versions[v].Timestamp = timeMs
}

// apply does one change. The caller holds mu.
func (t *Tables) apply(c *Change, timeMs int64) {
	switch c.Kind {
	case KindTopicDelete:
		t.remove(KindTopicPut, key{first: c.Topic}, timeMs)
		t.remove(KindQueueMappingPut, key{first: c.Topic}, timeMs)
		t.remove(KindRestoredPut, key{first: c.Topic}, timeMs)
		t.remove(KindOwnerPut, ownerKey(OwnedTopic, c.Topic), timeMs)
		t.removeProgress("", c.Topic, timeMs)
		for _, k := range []Kind{KindRequestModePut, KindCarriedPut, KindExpiredPut, KindEmptiedPut, KindKeepFromPut} {
			t.removeAll(k, c.Topic, "", timeMs)
		}
		t.removeNotes(c.Topic, "", timeMs)
	case KindGroupDelete:
		t.remove(KindGroupPut, key{first: c.Group}, timeMs)
		t.removeAll(KindForbiddenPut, c.Group, "", timeMs)
		t.remove(KindColdReadLimitPut, key{first: c.Group}, timeMs)
		t.remove(KindOwnerPut, ownerKey(OwnedGroup, c.Group), timeMs)
		if c.CleanOffsets {
			t.removeProgress(c.Group, "", timeMs)
			t.removeNotes("", c.Group, timeMs)
		}
	case KindUnsubscribe:
		t.removeProgress(c.Group, c.Topic, timeMs)
	case KindUserOp, KindColdOp, KindPopOp, KindCompactionStart, KindCompactionOp, KindLiteOp, KindMark,
		KindDefinitionOp, KindQueueUnits:
	case KindPopOffset:
		t.applyPopOffset(c, timeMs)
	case KindLogExpiredPut:
		t.applyLogExpired(c, timeMs)
	case KindResetTake:
		t.remove(KindResetPut, key{c.Group, c.Topic, c.QueueID}, timeMs)
	case KindLockDelete:
		t.remove(KindLockPut, key{c.Group, c.Topic, c.QueueID}, timeMs)
	case KindFilterDead:
		if old, ok := getRow(&t.filters, key{first: c.Topic, second: c.Group}); ok {
			filter := *old
			filter.DeadTime = c.TimeMs
			put := FilterPut(&filter)
			t.put(&put, timeMs)
		}
	default:
		t.put(c, timeMs)
	}
}

// put sets a row, or removes it when the change says nothing.
func (t *Tables) put(c *Change, timeMs int64) {
	switch {
	case c.Kind == KindOffsetPut:
		t.dirty.putOffset(t.setOffset(c), c.Offset)
		t.bump(VersionOffsets, timeMs)
	case c.isNothing():
		t.remove(c.Kind, c.rowKey(), timeMs)
	default:
		t.set(c)
		t.dirty.put(c)
		t.bump(kinds[c.Kind].version, timeMs)
	}
}

// isNothing tells whether c puts what a missing row means.
func (c *Change) isNothing() bool {
	switch c.Kind {
	case KindForbiddenPut:
		return c.Bits == 0
	case KindDeletedBefore, KindExpiredPut, KindEmptiedPut, KindKeepFromPut:
		return c.Offset == 0
	case KindColdReadLimitPut, KindLogExpiredPut:
		return c.Offset < 0
	case KindHistoryPut, KindKeptPut, KindGracePut, KindFilteredPut, KindProcessPut, KindOwnerPut:
		return c.Data == ""
	}
	return false
}

// set puts the row of c into its table, also when it comes from a copy.
func (t *Tables) set(c *Change) {
	if c.Kind == KindOffsetPut {
		t.setOffset(c)
		return
	}
	k := c.rowKey().clone()
	switch c.Kind {
	case KindTopicPut:
		setRow(&t.topics, k, c.TopicConfig)
	case KindGroupPut:
		setRow(&t.groups, k, c.GroupConfig)
	case KindResetPut:
		setRow(&t.resets, k, c.Offset)
	case KindLockPut:
		setRow(&t.locks, k, Lock{k.first, k.second, k.queueID, strings.Clone(c.ClientID), c.TimeMs})
	case KindDelayOffsetPut:
		setRow(&t.delays, k, c.Offset)
	case KindRequestModePut:
		setRow(&t.modes, k, c.RequestMode)
	case KindFilterPut:
		setRow(&t.filters, k, c.Filter)
	case KindForbiddenPut:
		setRow(&t.forbidden, k, c.Bits)
	case KindDeletedBefore:
		setRow(&t.deleted, k, c.Offset)
	case KindColdReadLimitPut:
		setRow(&t.coldReads, k, c.Offset)
	case KindQueueMappingPut:
		t.mappings.set(k, c.QueueMapping)
	case KindCarriedPut:
		setRow(&t.carried, k, carried{c.Offset, strings.Clone(c.Group)})
	case KindExpiredPut:
		setRow(&t.expired, k, c.Offset)
	case KindEmptiedPut:
		setRow(&t.emptied, k, c.Offset)
	case KindLogExpiredPut:
		setRow(&t.logExpiry, k, c.Offset)
	case KindSettingPut:
		t.settings.set(k, strings.Clone(c.Data))
	case KindHistoryPut:
		setRow(&t.history, k, strings.Clone(c.Data))
	case KindProcessPut:
		setRow(&t.processes, k, strings.Clone(c.Data))
	case KindOwnerPut:
		setRow(&t.owners, k, limits.ParseOwner(strings.Clone(c.Data)))
	case KindKeptPut:
		setRow(&t.kept, k, strings.Clone(c.Data))
	case KindKeepFromPut:
		setRow(&t.keepFrom, k, c.Offset)
	case KindGracePut:
		setRow(&t.graces, k, strings.Clone(c.Data))
	case KindFilteredPut:
		setRow(&t.filtered, k, strings.Clone(c.Data))
	case KindSubscriptionPut:
		setRow(&t.subscriptions, k, strings.Clone(c.Data))
	case KindRestoredPut:
		setRow(&t.restored, k, strings.Clone(c.Data))
	}
}

func (t *Tables) setOffset(c *Change) *offsetCell {
	k := key{c.Group, c.Topic, c.QueueID}
	cell, ok := getRow(&t.offsets, k)
	if !ok {
		k = t.offsets.rows.names.keep(k)
		cell = &offsetCell{key: k}
		cell.value.Store(c.Offset)
		setRow(&t.offsets, k, cell)
		return cell
	}
	cell.value.Store(c.Offset)
	return cell
}

// remove removes the row of kind with this key, if it is there.
func (t *Tables) remove(kind Kind, k key, timeMs int64) {
	if kind == KindOffsetPut {
		if cell, ok := getRow(&t.offsets, k); ok {
			t.dirty.removeOffset(cell)
		}
	}
	if !t.byKind[kind].remove(k) {
		return
	}
	if kind != KindOffsetPut {
		t.dirty.remove(kind, k)
	}
	t.bump(kinds[kind].version, timeMs)
}

// removeAll removes the rows of kind with these names. An empty name stands for all, but two for nothing: no change means
// a whole table.
func (t *Tables) removeAll(kind Kind, first, second string, timeMs int64) {
	if first == "" && second == "" {
		return
	}
	for _, k := range t.byKind[kind].keys(first, second) {
		t.remove(kind, k, timeMs)
	}
}
