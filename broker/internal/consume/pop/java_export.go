package pop

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

// javaSlotMs is the default precision of Java's timers, and the time by which a checkpoint reaches
// the revive topic before its acks.
const javaSlotMs = 1000

// ExportJava implements store.JavaConverter. It writes the cursors as consumer offsets, unordered
// leases as checkpoints in the timer topic, and ordered leases to their file.
func (c *JavaConverter) ExportJava(s *store.Store, dir string) error {
	table := c.State.table // The store is not running, so nothing else uses it.
	changes := exportBatch(s, table)
	if len(changes.offsets) == 0 && table.ExportedAt() == 0 {
		return nil
	}
	if err := checkExport(table, sameDir(dir, s.Dir("config"))); err != nil {
		return err
	}
	if err := appendOffline(s, changes); err != nil {
		return err
	}
	orders := javaOrders{Table: map[string]map[int32]javaOrder{}}
	for _, k := range table.Keys() {
		var unordered []lease.Lease
		byKey := table.Progress(k).ByKey
		for l := range table.Leases(k) {
			if l.Ordered && byKey { // Java has no lines. It goes on at the first open message, and so repeats some.
				continue
			}
			acked := l.Deadline == lease.AckedEarly
			l.Deadline = table.WallTime(l.Deadline)
			if l.Ordered {
				orders.add(l, table.Progress(k).Attempt, acked)
			} else if !acked {
				unordered = append(unordered, l)
			}
		}
		for _, ck := range c.checkpoints(unordered) {
			if err := c.appendCheckpoint(s, ck); err != nil {
				return fmt.Errorf("cannot export the unacknowledged POP messages of group %s in %s: %w",
					k.Group, k.Topic, err)
			}
		}
	}
	return s.ReserveFS().WriteFileAtomic(filepath.Join(dir, javaOrderFile), fastjson.Marshal(&orders))
}

// checkExport names the state that Java could not continue from.
func checkExport(table *lease.Table, inPlace bool) (err error) {
	for _, k := range table.Keys() {
		switch p := table.Progress(k); {
		case p.Cancelled > 0:
			err = errors.Join(err, fmt.Errorf("queue %d of %s holds %d retries that were cancelled but Java would "+
				"deliver: let group %s consume it", k.QueueID, k.Topic, p.Cancelled, k.Group))
		case p.InFlight > 0 && !inPlace:
			err = errors.Join(err, fmt.Errorf("group %s has %d unacknowledged messages in queue %d of %s: "+
				"export without -to, or await their acks", k.Group, p.InFlight, k.QueueID, k.Topic))
		}
	}
	return err
}

func sameDir(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return errA == nil && errB == nil && a == b
}

// exportBatch brings the consumer offsets up to date, and retires all earlier checkpoints.
func exportBatch(s *store.Store, table *lease.Table) *batch {
	b := &batch{ops: []lease.Op{{Kind: lease.Export, Basis: s.Dispatched()}}}
	for _, k := range table.Keys() {
		if offset := table.Progress(k).Committed; offset >= 0 {
			b.offsets = append(b.offsets, state.PopOffset(k.Group, k.Topic, k.QueueID, offset))
		}
	}
	for _, q := range s.Queues.All() {
		if strings.HasPrefix(q.Topic, rocketmq.RevivePrefix) && q.Max() > 0 {
			b.offsets = append(b.offsets, state.OffsetPut(rocketmq.ReviveGroup, q.Topic, q.ID, q.Max()-1))
		}
	}
	return b
}

// add adds the next ordered lease of a queue.
func (o *javaOrders) add(l lease.Lease, attempt string, acked bool) {
	name := l.Topic + "@" + l.Group
	if o.Table[name] == nil {
		o.Table[name] = map[int32]javaOrder{}
	}
	order, ok := o.Table[name][l.QueueID]
	if ok {
		if acked && l.PopTime == order.PopTime {
			order.Acked |= 1 << len(order.Offsets)
		}
		order.Offsets = append(order.Offsets, l.Offset-order.Offsets[0])
	} else {
		order = javaOrder{
			Attempt: attempt, PopTime: l.PopTime, InvisibleMs: l.Deadline - l.PopTime, LastUsedMs: l.PopTime,
			Offsets: []int64{l.Offset}, Redeliveries: map[int64]int64{}, Deadlines: map[int64]int64{},
		}
	}
	order.Deadlines[l.Offset] = l.Deadline
	if l.Redeliveries > 0 {
		order.Redeliveries[l.Offset] = l.Redeliveries
	}
	o.Table[name][l.QueueID] = order
}

// checkpoints groups the leases of one queue by their times.
func (c *JavaConverter) checkpoints(leases []lease.Lease) (list []*javaCheckpoint) {
	slices.SortFunc(leases, func(a, b lease.Lease) int {
		return cmp.Or(
			cmp.Compare(a.PopTime, b.PopTime), cmp.Compare(a.Deadline, b.Deadline), cmp.Compare(a.Offset, b.Offset))
	})
	var ck *javaCheckpoint
	for _, l := range leases {
		if ck == nil || ck.PopTime != l.PopTime || ck.InvisibleMs != l.Deadline-l.PopTime ||
			ck.Count == rocketmq.MaxPopMessages || l.Offset-ck.StartOffset > math.MaxInt32 {
			ck = &javaCheckpoint{
				JavaPop:    JavaPop{l.Group, l.Topic, l.QueueID, l.Offset, l.PopTime},
				BrokerName: c.BrokerName, InvisibleMs: l.Deadline - l.PopTime, Suspended: l.Suspended,
			}
			list = append(list, ck)
		}
		ck.Distances = append(ck.Distances, l.Offset-ck.StartOffset)
		ck.Count++
	}
	return list
}

// appendCheckpoint stores a checkpoint as Java does: as a timer message for the revive topic.
func (c *JavaConverter) appendCheckpoint(s *store.Store, ck *javaCheckpoint) error {
	nowMs := s.BootTime().UnixMilli()
	noHost := netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	dueMs := ck.PopTime + ck.InvisibleMs - javaSlotMs
	key := fmt.Sprintf("%s@%d@%d@%s@%d@%s@ck", ck.Topic, ck.QueueID, ck.StartOffset, ck.Group, ck.PopTime, c.BrokerName)
	d := message.Draft{
		Topic: rocketmq.TimerTopic, BornTimestamp: nowMs, BornHost: noHost, StoreHost: noHost,
		Body: fastjson.Marshal(ck),
	}
	for _, p := range [][2]string{
		{message.PropTags, javaCheckpointTag},
		{message.PropUniqueKey, key},
		{message.PropRealTopic, rocketmq.RevivePrefix + c.ClusterName},
		{message.PropRealQueueID, "0"},
		{message.PropTimerDeliverMs, strconv.FormatInt(dueMs, 10)},
		{message.PropTimerOutMs, strconv.FormatInt(dueMs-dueMs%javaSlotMs, 10)},
	} {
		d.Properties = message.AppendProp(d.Properties, p[0], p[1])
	}
	if err := d.Prepare(); err != nil {
		return err
	}
	defer s.Advance()
	return s.AppendCopies([]commitlog.Entry{{Draft: &d, Next: &s.Queues.GetOrCreate(d.Topic, 0).Next}})
}
