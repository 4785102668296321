package lmq

import (
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// readBudget bounds the time for which one count reads records.
const readBudget = 500 * time.Millisecond

// Debts counts what the LMQs without a reader owe. It is safe for concurrent use.
type Debts struct {
	Table  *Table
	Tables *state.Tables
	Clock  clock.Clock
	Record func(phy int64, buf []byte, v *message.View) ([]byte, error)

	mu sync.Mutex
	// copies holds, by creation offset, the queue offset below which an LMQ has only copies.
	copies map[int64]int64
}

// Owes implements kind.Service.Owes. A message that was sent straight to an LMQ is in no topic, so it
// is unread until a consumer group has an offset there. A copy counts in its parent instead: most LMQs
// of rocketmq-mqtt never have a reader. A message that has not been examined yet counts as unread.
func (d *Debts) Owes(c kind.Census) error {
	read := map[string]bool{}
	for o := range d.Tables.Offsets() {
		if rocketmq.IsLMQ(o.Topic) && !rocketmq.IsSystemGroup(o.Group) {
			read[o.Topic] = true
		}
	}
	var unread []Progress
	d.Table.scanAll(func(id slot, e *entry) {
		if e.parent == 0 && e.min < e.next && !read[e.name] {
			unread = append(unread, d.Table.progress(id, nil))
		}
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.copies
	deadline := d.Clock.Now().Add(readBudget)
	d.copies = map[int64]int64{}
	for _, p := range unread {
		next := d.skipCopies(p, max(p.Min, before[p.Created]), deadline)
		if next > p.Min {
			d.copies[p.Created] = next
		}
		c.Add(adminext.Debt{Kind: adminext.DebtUnread, Topic: rocketmq.LMQPrefix}, p.End-next)
	}
	return nil
}

// skipCopies returns the first offset, from next on, that is not known to hold a copy.
func (d *Debts) skipCopies(p Progress, next int64, deadline time.Time) int64 {
	var record []byte
	for q := d.Table.Reader(p.Name); next < p.End && d.Clock.Now().Before(deadline); next++ {
		var unit [1]queue.Unit
		var v message.View
		_, err := q.Read(next, unit[:])
		if err == nil && unit[0].Filler() {
			continue
		} else if err == nil {
			record, err = d.Record(unit[0].Phy, record, &v)
		}
		if err != nil || rocketmq.IsLMQ(string(v.Topic())) {
			break
		}
	}
	return next
}

// scanAll calls f, under the lock, for all queues.
func (t *Table) scanAll(f func(id slot, e *entry)) {
	for from := t.scanFrom(1, f); from != none; {
		from = t.scanFrom(from, f)
	}
}

// scanFrom calls f, under the lock, for the queues in scanStep slots. It returns the next slot, or none.
func (t *Table) scanFrom(id slot, f func(id slot, e *entry)) slot {
	t.mu.Lock()
	defer t.mu.Unlock()
	for end := min(id+scanStep, t.entries.end+1); id < end; id++ {
		if e := t.entries.at(id); e.created != 0 {
			f(id, e)
		}
	}
	if id > t.entries.end {
		return none
	}
	return id
}

// Page lists some of the queues. from is 0, or the Next of the previous page.
func (t *Table) Page(from uint32) *adminext.LightQueues {
	page := new(adminext.LightQueues)
	page.Next = int64(t.scanFrom(max(slot(from), 1), func(id slot, e *entry) {
		q := adminext.LightQueue{Name: e.name, Messages: e.next - e.min}
		if e.parent != 0 {
			q.Name = t.parents[e.parent].prefix + e.name
		}
		for l := range t.linksOf(id) {
			if g := t.groupsByID[l.owner]; g != nil {
				q.Groups = append(q.Groups, g.Group)
			}
		}
		page.Queues = append(page.Queues, q)
	}))
	return page
}
