package lmq

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// bindAttribute names the parent topic of a lite group.
const bindAttribute = "lite.bind.topic"

// itemsPerOp keeps an Op of a take-over below 64 KiB.
const itemsPerOp = 100

// JavaConverter implements store.JavaConverter and store.JavaOffsets. The replay of Java's log has
// filled the table, and the converter adds what only Java's files say.
type JavaConverter struct{ Table *Table }

// extent describes a queue.
type extent struct {
	name               string
	created, min, next int64
}

// extents returns the queues that have had a message, except those that are ordinary topics.
func (t *Table) extents(tables *state.Tables) (list []extent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.all {
		if name := t.fullName(e); e.next > 0 && !isTopic(tables, name) {
			list = append(list, extent{name, e.created, e.min, e.next})
		}
	}
	return list
}

// ImportJava implements store.JavaConverter. It must run before the converters that read LMQs.
func (c JavaConverter) ImportJava(s *store.Store) error {
	if c.Table.arrived == nil { // The store is not running yet.
		c.Table.serveViews(s)
	}
	files, err := store.ReadJavaLMQs(s)
	if err != nil {
		return err
	}
	queues := c.Table.extents(s.State)
	deletions, err := c.deletions(queues, files)
	if err == nil {
		err = commit(s, deletions)
	}
	if err == nil {
		err = commit(s, c.emptiedQueues(s.State, files))
	}
	for _, g := range s.State.Groups() {
		if parent := g.Attributes[bindAttribute]; err == nil && parent != "" {
			err = commit(s, liteOffsets(s.State, GroupKey{g.GroupName, parent}))
		}
	}
	return err
}

// commit applies changes, in records of about 32 KiB.
func commit(s *store.Store, changes []state.Change) error {
	if len(changes) == 0 {
		return nil
	}
	var record []byte
	for i, c := range changes {
		if record = state.Append(record, c); len(record) < 32<<10 && i < len(changes)-1 {
			continue
		}
		if err := s.ProposeBody(record, nil); err != nil {
			return fmt.Errorf("import light message queues: %w", err)
		}
		record = record[:0]
	}
	return s.AwaitDispatch(context.Background())
}

// opsFor returns operations that cover the items.
func opsFor(kind OpKind, key GroupKey, items []Item) (changes []state.Change) {
	for some := range slices.Chunk(items, itemsPerOp) {
		changes = append(changes, (&Op{Kind: kind, GroupKey: key, Items: some}).Change())
	}
	return changes
}

// hasFolder reports whether Java gives a queue a folder of the same name, whatever its locale.
func hasFolder(name string) bool {
	return len(name) <= 255 &&
		!strings.ContainsFunc(name, func(r rune) bool { return r >= utf8.RuneSelf || r == 0 || r == '/' || r == '\\' })
}

// deletions removes the queues that Java has deleted or expired, of which its log says nothing.
func (c JavaConverter) deletions(queues []extent, files store.JavaLMQs) (changes []state.Change, _ error) {
	expired := map[string][]Item{}
	for _, q := range queues {
		if _, kept := files.Ends[q.name]; kept || !hasFolder(q.name) || q.min == q.next {
			continue
		}
		last, err := c.Table.Reader(q.name).At(q.next - 1)
		if err != nil && !errors.Is(err, queue.ErrRange) {
			return nil, fmt.Errorf("read the last entry of LMQ %q: %w", q.name, err)
		}
		switch parent, name, lite := rocketmq.SplitLiteQueue(q.name); {
		case err != nil || last.Phy < files.From || last.Phy >= files.Dispatched:
		case lite:
			expired[parent] = append(expired[parent], Item{Name: name, Created: q.created, End: q.next})
		default:
			changes = append(changes, state.TopicDelete(q.name))
		}
	}
	for _, parent := range slices.Sorted(maps.Keys(expired)) {
		changes = append(changes, opsFor(Expire, GroupKey{Parent: parent}, expired[parent])...)
	}
	return changes, nil
}

// emptiedQueues continues the queues that have no message in the log. A replica of a Java master
// has no folders, and goes on at the highest consumer offset.
func (c JavaConverter) emptiedQueues(tables *state.Tables, files store.JavaLMQs) []state.Change {
	ends := map[string]int64{}
	for o := range tables.Offsets() {
		if rocketmq.IsLMQ(o.Topic) && !isTopic(tables, o.Topic) && files.Dispatched == 0 {
			ends[o.Topic] = max(ends[o.Topic], o.Offset)
		}
	}
	maps.Copy(ends, files.Ends)
	var items []Item
	for _, name := range slices.Sorted(maps.Keys(ends)) {
		if _, next := (source{c.Table}).Bounds(name); next == 0 && ends[name] > 0 {
			items = append(items, Item{Name: name, End: ends[name]})
		}
	}
	return opsFor(Import, GroupKey{}, items)
}

// liteOffsets moves a lite group's offsets from the state to the table. The state loses an offset
// only with its group, so the group is deleted and put again.
func liteOffsets(tables *state.Tables, key GroupKey) []state.Change {
	var items []Item
	for _, o := range tables.OffsetsOfGroup(key.Group) {
		if parent, name, _ := rocketmq.SplitLiteQueue(o.Topic); parent == key.Parent {
			items = append(items, Item{Name: name, Offset: o.Offset})
		}
	}
	if len(items) == 0 {
		return nil
	}
	changes := []state.Change{state.GroupDelete(key.Group, true)}
	for _, c := range tables.Changes() {
		parent, _, _ := rocketmq.SplitLiteQueue(c.Topic)
		isLiteOffset := c.Kind == state.KindOffsetPut && parent == key.Parent
		if c.Group == key.Group && !isLiteOffset {
			changes = append(changes, c)
		}
	}
	return append(changes, opsFor(Seek, key, items)...)
}

// ExportJava implements store.JavaConverter. It gives each queue a folder in the store.
func (c JavaConverter) ExportJava(s *store.Store, _ string) error {
	s.Queues.SetViews("", nil) // The export may have begun with a take-over.
	var homeless []string
	for i, q := range c.Table.extents(s.State) {
		target := s.Queues.GetOrCreate(q.name, 0)
		if target == nil {
			homeless = append(homeless, q.name)
			continue
		}
		err := c.exportQueue(s, q, target)
		flushDue := i%1024 == 1023 || q.next-q.min > 1<<16 // Flushing bounds the memory.
		if err == nil && flushDue {
			_, err = s.Queues.Flush(false, s.Log.Flushed())
		}
		if err != nil {
			return fmt.Errorf("export LMQ %q: %w", q.name, err)
		}
	}
	if len(homeless) > 0 {
		return fmt.Errorf("a Java broker needs a folder for each LMQ, and %d names have a slash, a backslash or "+
			"more than 255 bytes; delete these LMQs first: %q", len(homeless), homeless[:min(len(homeless), 20)])
	}
	return nil
}

func (c JavaConverter) exportQueue(s *store.Store, q extent, target *queue.Queue) error {
	if q.min == q.next {
		return s.Queues.Preset(q.name, 0, q.next, queue.Unit{Size: message.FixedSize})
	}
	var units [256]queue.Unit
	for offset := q.min; offset < q.next; {
		n, err := source{c.Table}.Read(q.name, offset, units[:], false)
		for _, u := range units[:n] {
			if !u.Filler() && err == nil {
				err = target.Put(offset, u)
			}
			offset++
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// JavaOffsets implements store.JavaOffsets. Java delivers the batches in flight again.
func (c JavaConverter) JavaOffsets() (offsets []state.QueueOffset) {
	t := c.Table
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.all {
		for l := range t.linksOf(id) {
			if g := t.groupsByID[l.owner]; g != nil && l.offset != NoOffset {
				offsets = append(offsets, state.QueueOffset{Group: g.Group, Topic: t.fullName(e), Offset: l.offset})
			}
		}
	}
	return offsets
}
