package lite

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/state"
)

// An ordinary group can read a lite topic too. Its offset is a row of the replicated state, and its
// running consumer has a copy. Either would hide the first messages after an expiry, which begin at 0.
// So such a lite topic expires only when those consumers are idle, and the rows return to 0 with it.

// pulledRows holds the offsets and pending resets of ordinary groups, by lite topic of one parent.
type pulledRows map[string][]state.Change

// Used notes that a consumer has pulled a queue, or has committed an offset in it.
func (s *Service) Used(k offset.Key) {
	m := s.master.Load()
	if m == nil || !strings.HasPrefix(k.Topic, rocketmq.LiteQueuePrefix) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if last := m.used[k.Topic]; last != nil {
		*last = m.Clock.Now()
	}
}

// watchPulled returns the rows by parent, and makes Used follow exactly their lite topics.
func (m *master) watchPulled() map[string]pulledRows {
	rows := map[string]pulledRows{}
	used := map[string]*time.Time{}
	now := m.Clock.Now()
	add := func(list iter.Seq[state.QueueOffset], change func(string, string, int32, int64) state.Change) {
		for o := range list {
			parent, name, ok := rocketmq.SplitLiteQueue(o.Topic)
			if !ok || meta.LiteGroupOf(m.Meta.Group(o.Group)).Parent == parent {
				continue
			}
			if rows[parent] == nil {
				rows[parent] = pulledRows{}
			}
			rows[parent][name] = append(rows[parent][name], change(o.Group, o.Topic, o.QueueID, o.Offset))
			used[o.Topic] = new(now)
		}
	}
	add(m.Tables.Offsets(), state.OffsetPut)
	add(slices.Values(m.Tables.Resets()), state.ResetPut)
	m.mu.Lock()
	defer m.mu.Unlock()
	for queue, last := range m.used {
		if used[queue] != nil {
			used[queue] = last
		}
	}
	m.used = used
	return rows
}

// lowestOffsets returns the argument pulled of lmq.Table.Expired. A lite topic must stay unless it has
// been idle for a time, and has no popped message that is not acknowledged.
func (m *master) lowestOffsets(rows pulledRows, idle time.Duration) map[string]int64 {
	lowest := make(map[string]int64, len(rows))
	for name, list := range rows {
		m.mu.Lock()
		stays := m.Clock.Now().Sub(*m.used[list[0].Topic]) < idle
		m.mu.Unlock()
		lowest[name] = list[0].Offset
		for _, row := range list {
			lowest[name] = min(lowest[name], row.Offset)
			stays = stays || m.isLeased(offset.Key{Group: row.Group, Topic: row.Topic})
		}
		if stays {
			lowest[name] = lmq.NoOffset
		}
	}
	return lowest
}

func (m *master) isLeased(k offset.Key) bool {
	if m.Offsets.Leased == nil {
		return false
	}
	leased, _ := m.Offsets.Leased(k)
	return len(leased) > 0
}

// expirePulled deletes lite topics, and sets their rows to 0. A row has no precondition, so the
// expiry must not become void: no message is appended meanwhile, and it waits for no subscriber.
func (m *master) expirePulled(parent string, items []lmq.Item, rows pulledRows) error {
	if len(items) == 0 {
		return nil
	}
	term := m.batcher.Term
	if err := term.Confirm(); err != nil {
		return err
	}
	write := func(unchanged []lmq.Item) error {
		var changes []state.Change
		for _, item := range unchanged {
			for _, row := range rows[item.Name] {
				row.Offset = 0
				changes = append(changes, row)
			}
			item.Offset = item.End
			op := expiry(parent, []lmq.Item{item})
			changes = append(changes, op.Change())
		}
		for part := range slices.Chunk(changes, journal.MaxChanges) {
			if err := term.Propose(nil, part...); err != nil {
				return err
			}
		}
		m.expired.Add(int64(len(unchanged)))
		return nil
	}
	for part := range slices.Chunk(items, maxItems) {
		if err := m.Appender.WhileUnchanged(parent, part, write); err != nil {
			return err
		}
	}
	return term.Confirm()
}
