package txn

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/castor-mq/castor/conf"
)

// agedTable is a started table with a clock, which counts how often a transaction's topic is looked at.
type agedTable struct {
	*Table
	nowMs  int64
	config *conf.Broker
	looks  int
}

func newAgedTable() *agedTable {
	t := &agedTable{Table: NewTable(), config: conf.Default[conf.Broker]()}
	name := func(topic string) string {
		t.looks++
		return topic
	}
	now := func() (int64, int64) { return t.nowMs, t.nowMs }
	t.start(now, nil, newAgeIndex(name, func() *conf.Broker { return t.config }))
	return t
}

func (t *agedTable) begin(id int64, topic string, immunityMs int64) {
	x := &transaction{id: id, at: id, atQueueOffset: id, topic: topic, seenMs: t.nowMs, immunityMs: immunityMs}
	copy(x.fingerprint[:], fmt.Sprint(id))
	t.addLocked(x)
}

func (t *agedTable) figures() map[string]TopicStats {
	all := map[string]TopicStats{}
	t.countByTopic(all)
	return all
}

// walked is the definition of figures.
func (t *agedTable) walked() map[string]TopicStats {
	all := map[string]TopicStats{}
	for _, x := range t.byID {
		row := all[x.topic]
		if x.discarded {
			row.Discarded++
		} else {
			row.Open++
			row.OldestMs = max(row.OldestMs, x.overdueMs(t.nowMs))
			isAnswered := x.answeredMs > 0 && x.silentMs(t.nowMs) < 2*t.config.TransactionCheckInterval+60_000
			if !isAnswered || 4*x.checks >= 3*int64(t.config.TransactionCheckMax) {
				row.StalledMs = max(row.StalledMs, x.overdueMs(t.nowMs))
			}
		}
		all[x.topic] = row
	}
	return all
}

func TestTheFiguresAreThoseOfAWalkThroughTheTable(t *testing.T) {
	table := newAgedTable()
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 5000 {
		table.nowMs += random.Int64N(3000)
		id := random.Int64N(40)
		switch x, action := table.byID[id], random.IntN(10); {
		case x == nil:
			table.begin(id, fmt.Sprint("T", id%3), random.Int64N(20_000)-5000)
		case action < 2:
			table.removeLocked(x)
		case action < 4:
			table.removeLocked(x)
			x.checks += 5
			x.discarded = x.checks > 15
			table.addLocked(x)
		default:
			table.noteAnswer(id)
		}
		if got, want := table.figures(), table.walked(); !maps.Equal(got, want) {
			t.Fatalf("step %d: got %+v, want %+v", step, got, want)
		}
	}
}

func TestTheFiguresCostNoLookAtEachTransaction(t *testing.T) {
	const open = 4 * stallBatch
	table := newAgedTable()
	for id := range int64(open) {
		table.begin(id, "T", noImmunity)
		table.nowMs++
		table.noteAnswer(id)
	}
	table.nowMs += 3_600_000
	table.looks = 0
	table.byID = nil // A walk would find nothing.
	row := table.figures()["T"]
	if row.Open != open || row.StalledMs != table.nowMs || table.looks > 0 {
		t.Errorf("got %+v after %d looks, want %d open, stalled for %d ms, and no look",
			row, table.looks, open, table.nowMs)
	}
}
