package pop

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
)

// ImportJava implements store.JavaConverter. Open checkpoints and ordered batches become leases,
// and the handles that the Java broker issued stay valid.
func (c *JavaConverter) ImportJava(s *store.Store) error {
	table := c.State.table // The store is not running, so nothing else uses it.
	checkpoints, err := openCheckpoints(s, table.ExportedAt())
	if err != nil {
		return fmt.Errorf("find the unacknowledged POP messages: %w", err)
	}
	orders, err := readOrders(s)
	if err != nil {
		return err
	}
	wall := s.BootTime().UnixMilli()
	im := importer{store: s, shift: table.ResumeTime(wall) - wall, started: map[lease.Key]bool{}}
	if table.ExportedAt() > 0 {
		im.ops = append(im.ops, lease.Op{Kind: lease.Clear})
	}
	for _, ck := range checkpoints {
		im.addCheckpoint(ck)
	}
	for name, queues := range orders.Table {
		topic, group, _ := strings.Cut(name, "@")
		for id, order := range queues {
			im.addOrder(lease.Key{Group: group, Topic: topic, QueueID: id}, order)
		}
	}
	if len(im.ops) == 0 {
		return nil
	}
	return appendOffline(s, &batch{ops: append(im.ops, lease.Op{Kind: lease.Clock, Now: wall + im.shift, Wall: wall})})
}

// importer translates Java's state to operations.
type importer struct {
	store   *store.Store
	shift   int64 // lease time minus wall-clock time
	started map[lease.Key]bool
	ops     []lease.Op
}

func (im *importer) exists(k lease.Key, offset int64) bool {
	_, hasGroup := im.store.State.Group(k.Group)
	_, hasTopic := im.store.State.Topic(k.Topic)
	hasGroup = hasGroup || rocketmq.IsLMQGroup(k.Group)
	hasTopic = hasTopic || rocketmq.IsLMQ(k.Topic)
	q := im.store.Queues.Get(k.Topic, k.QueueID)
	return hasGroup && hasTopic && q != nil && q.Min() <= offset && offset < q.Max()
}

func (im *importer) addCheckpoint(ck *openCheckpoint) {
	k := lease.Key{Group: ck.Group, Topic: ck.Topic, QueueID: ck.QueueID}
	op := lease.Op{Kind: lease.Restore, Key: k, PopTime: ck.PopTime, Deadline: ck.PopTime + ck.InvisibleMs + im.shift}
	for _, offset := range ck.open {
		if im.exists(k, offset) {
			op.Offsets = op.Offsets.With(offset)
		}
	}
	if len(op.Offsets) == 0 {
		return
	}
	if !im.started[k] {
		im.started[k] = true
		cursor, ok := im.store.State.Offset(k.Group, k.Topic, k.QueueID)
		if !ok {
			cursor = ck.StartOffset
		}
		start := lease.Op{Kind: lease.Take, Key: k, From: cursor, To: cursor, Basis: im.store.Dispatched()}
		im.ops = append(im.ops, start)
	}
	im.ops = append(im.ops, op)
	if ck.Suspended {
		op.Kind = lease.Suspend
		im.ops = append(im.ops, op)
	}
}

// addOrder imports the last ordered batch of a queue. Java saves it apart from the consumer offset.
// If they disagree, the offset wins, which can repeat messages but not skip any.
func (im *importer) addOrder(k lease.Key, order javaOrder) {
	offsets := order.offsets()
	committed, ok := im.store.State.Offset(k.Group, k.Topic, k.QueueID)
	if !ok || !slices.Contains(offsets, committed) || !slices.IsSorted(offsets) {
		return
	}
	last := offsets[len(offsets)-1]
	open := false
	for i, offset := range offsets {
		acked := order.Acked>>i&1 != 0
		if !acked && offset >= committed {
			open = true // This message and all later ones of the batch are delivered again.
		}
		if !open || !im.exists(k, last) {
			continue
		}
		deadline := cmp.Or(order.Deadlines[offset], order.PopTime+order.InvisibleMs) + im.shift
		if acked {
			deadline = lease.AckedEarly
		}
		op := lease.Lease{Key: k, Offset: offset, PopTime: order.PopTime}.OpFor(lease.RestoreOrdered, deadline)
		op.To = last + 1
		op.Attempt = order.Attempt
		op.Redeliveries = order.Redeliveries[offset]
		im.ops = append(im.ops, op)
	}
}

// readOrders reads Java's file of ordered batches or, if that is unusable, its backup.
func readOrders(s *store.Store) (javaOrders, error) {
	var failure error
	for _, name := range []string{javaOrderFile, javaOrderFile + ".bak"} {
		var orders javaOrders
		data, err := s.ReserveFS().ReadFile(s.Dir("config", name))
		empty := err == nil && len(data) == 0
		if errors.Is(err, fs.ErrNotExist) || empty {
			continue
		}
		if err == nil {
			data, err = textfile.Decode(data)
		}
		if err == nil {
			err = fastjson.UnmarshalTrusted(data, &orders)
		}
		if err == nil {
			return orders, nil
		}
		failure = cmp.Or(failure, fmt.Errorf("%s: %w; without this file, ordered POP consumers continue at their "+
			"consumer offsets", s.Dir("config", name), err))
	}
	return javaOrders{}, failure
}

// openCheckpoint is a checkpoint that Java has not revived yet.
type openCheckpoint struct {
	javaCheckpoint
	open []int64 // the offsets without an ack
}

// checkpointScan matches checkpoints with acks. Both wait in the timer topic until the invisible
// time is nearly over, and are then copied to the revive topic.
type checkpointScan struct {
	store *store.Store
	found map[JavaPop]*openCheckpoint
}

// openCheckpoints returns the open checkpoints at or after a log offset, oldest first.
func openCheckpoints(s *store.Store, from int64) ([]*openCheckpoint, error) {
	first := int64(math.MaxInt64)
	for _, q := range s.Queues.All() {
		holdsCheckpoints := q.Topic == rocketmq.TimerTopic || strings.HasPrefix(q.Topic, rocketmq.RevivePrefix)
		if holdsCheckpoints && q.Min() < q.Max() {
			unit, err := q.At(q.Min())
			if err != nil {
				return nil, err
			}
			first = min(first, unit.Phy)
		}
	}
	from = max(from, first, s.Log.Min())
	if from >= s.Dispatched() {
		return nil, nil
	}
	scan := checkpointScan{s, map[JavaPop]*openCheckpoint{}}
	_, err := s.Log.Scan(from, s.Dispatched(), scan.visit)
	byTime := func(a, b *openCheckpoint) int { return cmp.Compare(a.PopTime, b.PopTime) }
	return slices.SortedFunc(maps.Values(scan.found), byTime), err
}

// visit skips malformed records, as Java does.
func (c *checkpointScan) visit(_ int64, v *message.View) error {
	topic := v.Topic()
	waiting := string(v.Topic()) == rocketmq.TimerTopic
	if waiting {
		topic = v.Properties().Lookup(message.PropRealTopic)
	}
	if !strings.HasPrefix(string(topic), rocketmq.RevivePrefix) {
		return nil
	}
	if string(v.Properties().Lookup(message.PropTags)) != javaCheckpointTag {
		ack := javaAck{Offset: -1}
		if fastjson.Unmarshal(v.Body(), &ack) == nil && c.found[ack.JavaPop] != nil {
			ck := c.found[ack.JavaPop]
			ck.open = slices.DeleteFunc(ck.open, ack.covers)
		}
		return nil
	}
	var ck javaCheckpoint
	if fastjson.Unmarshal(v.Body(), &ck) != nil {
		return nil
	}
	revived, ok := c.store.State.Offset(rocketmq.ReviveGroup, string(topic), v.QueueID())
	if !waiting && ok && v.QueueOffset() <= revived {
		delete(c.found, ck.JavaPop)
	} else if c.found[ck.JavaPop] == nil {
		c.found[ck.JavaPop] = &openCheckpoint{ck, ck.unacknowledged()}
	}
	return nil
}
