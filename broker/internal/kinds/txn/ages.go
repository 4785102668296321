package txn

import (
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/heap"
)

// ageIndex keeps the figures of TopicStats up to date with each change of the table, so that reading them visits no
// transaction but the oldest of each topic. The lock of the table guards it.
type ageIndex struct {
	name   func(topic string) string // It returns the name under which a topic is counted.
	config func() *conf.Broker

	topics map[string]*topicAges // Invariant: none is empty.
	// answered has the progressing transactions of all topics, by the time of their last answer.
	answered heap.Heap[*transaction]
}

// topicAges holds the transactions of a topic that are not aside. Each open one is in one of the heaps, oldest first.
type topicAges struct {
	name                 string
	discarded            int64
	stalled, progressing heap.Heap[*transaction]
}

// place says where a transaction is in the ageIndex. topic is nil if it is not there.
type place struct {
	topic *topicAges
	// These are its indexes in a heap of its topic, and in ageIndex.answered. The latter is -1 if it is stalled.
	byAge, byAnswer int32
}

func newAgeIndex(name func(topic string) string, config func() *conf.Broker) *ageIndex {
	a := &ageIndex{name: name, config: config}
	a.clear()
	return a
}

func (a *ageIndex) clear() {
	a.topics = map[string]*topicAges{}
	a.answered = heap.New(
		func(x, y *transaction) bool { return x.silentMs(0) > y.silentMs(0) },
		func(x *transaction, i int) { x.place.byAnswer = int32(i) })
}

func newAgeHeap() heap.Heap[*transaction] {
	return heap.New(
		func(x, y *transaction) bool { return x.overdueMs(0) > y.overdueMs(0) },
		func(x *transaction, i int) { x.place.byAge = int32(i) })
}

// overdueMs returns the age, less the immunity that the producer has asked for.
func (x *transaction) overdueMs(nowMs int64) int64 { return x.ageMs(nowMs) - max(x.immunityMs, 0) }

// silentMs returns the time since a producer last answered a check.
func (x *transaction) silentMs(nowMs int64) int64 { return x.ageMs(nowMs) - x.answeredMs }

// add files a transaction. Its times, checks and flags must stay as they are until remove.
func (a *ageIndex) add(x *transaction) {
	if a == nil || x.aside {
		return
	}
	name := a.name(x.topic)
	t := a.topics[name]
	if t == nil {
		t = &topicAges{name: strings.Clone(name), stalled: newAgeHeap(), progressing: newAgeHeap()}
		a.topics[t.name] = t
	}
	x.place = place{topic: t, byAge: -1, byAnswer: -1}
	// A transaction makes progress while its producer answers, and a quarter of its checks is left.
	switch {
	case x.discarded:
		t.discarded++
	case x.answeredMs > 0 && 4*x.checks < 3*int64(a.config().TransactionCheckMax):
		t.progressing.Push(x)
		a.answered.Push(x)
	default:
		t.stalled.Push(x)
	}
}

func (a *ageIndex) remove(x *transaction) {
	t := x.place.topic
	switch {
	case t == nil:
		return
	case x.discarded:
		t.discarded--
	case x.place.byAnswer >= 0:
		t.progressing.Remove(int(x.place.byAge))
		a.answered.Remove(int(x.place.byAnswer))
	default:
		t.stalled.Remove(int(x.place.byAge))
	}
	x.place.topic = nil
	if t.discarded == 0 && t.open() == 0 {
		delete(a.topics, t.name)
	}
}

func (t *topicAges) open() int64 { return int64(t.stalled.Len() + t.progressing.Len()) }

// stall moves up to limit transactions whose producers have fallen silent, and reports whether more may be left. It
// allows for a lost answer and for a producer's restart.
func (a *ageIndex) stall(nowMs int64, limit int) (more bool) {
	const restartMs = 60_000
	patienceMs := 2*a.config().TransactionCheckInterval + restartMs
	for range limit {
		if a.answered.Len() == 0 || a.answered.Items[0].silentMs(nowMs) < patienceMs {
			return false
		}
		x := a.answered.Items[0]
		a.answered.Remove(0)
		x.place.topic.progressing.Remove(int(x.place.byAge))
		x.place.topic.stalled.Push(x)
	}
	return true
}

// addTo sets the figures that describe the table.
func (a *ageIndex) addTo(all map[string]TopicStats, nowMs int64) {
	oldestMs := func(h *heap.Heap[*transaction]) int64 {
		if h.Len() == 0 {
			return 0
		}
		return max(h.Items[0].overdueMs(nowMs), 0)
	}
	for name, t := range a.topics {
		row := all[name]
		row.Open = t.open()
		row.Discarded = t.discarded
		row.StalledMs = oldestMs(&t.stalled)
		row.OldestMs = max(row.StalledMs, oldestMs(&t.progressing))
		all[name] = row
	}
}
