package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

var errInjected = errors.New("injected failure")

// world is the clock and the randomness of a simulation.
type world struct {
	*rand.Rand
	nowMs  int64
	faulty bool
}

func forSeeds(t *testing.T, count uint64, f func(*world)) {
	var seed uint64
	defer func() {
		if t.Failed() {
			t.Logf("seed %d", seed)
		}
	}()
	for ; seed < count; seed++ {
		f(&world{Rand: rand.New(rand.NewPCG(seed, 0))})
	}
}

func (w *world) fails() bool { return w.faulty && w.IntN(15) == 0 }

// memoryQueue is a queue of the topic T.
type memoryQueue struct {
	*world
	id      queueID
	records []record
	start   int64
}

func (w *world) queue(cluster string, id int32) *memoryQueue {
	return &memoryQueue{world: w, id: queueID{cluster, "broker-a", id}}
}

func (q *memoryQueue) read(_ context.Context, offset int64, limit int) (page, error) {
	if q.fails() {
		return page{}, errInjected
	}
	p := page{next: max(offset, q.start), end: int64(len(q.records))}
	if offset >= q.start && offset < p.end {
		p.next = min(p.end, offset+1+int64(q.IntN(limit)))
		p.records = slices.Clone(q.records[offset:p.next])
	}
	return p, nil
}

func (q *memoryQueue) store(b batch) int64 {
	for _, item := range b.items {
		q.nowMs++
		q.records = append(q.records, record{
			offset: int64(len(q.records)), storedMs: q.nowMs, bornMs: b.bornMs, body: item.Body, props: item.Properties,
			sysFlag: b.sysFlag, origin: parseOrigin(string(item.Properties.Lookup(propOrigin)), "T", b.bornMs),
		})
	}
	return int64(len(q.records) - len(b.items))
}

// produce stores messages whose bodies are unique and start with their tag.
func (q *memoryQueue) produce(count int) {
	for range count {
		tag := []string{"keep", "keep", "drop"}[q.IntN(3)]
		name := fmt.Sprint(tag, q.nowMs)
		props := message.AppendProp(message.AppendProp(nil, message.PropTags, tag), message.PropUniqueKey, name)
		q.store(batch{bornMs: q.nowMs / 4, items: []message.BatchItem{{Body: []byte(name), Properties: props}}})
	}
}

func (q *memoryQueue) truncate() {
	q.records = q.records[:max(0, len(q.records)-q.IntN(40))]
	q.nowMs += 1000
}

func (q *memoryQueue) copierTo(to *memoryQueue, from checkpoint, tags ...string) *copier {
	return &copier{
		pair: pair{from, q.id, q, to, handled{}, nil}, log: zap.NewNop(), counts: &counters{},
		rules: rules{topic: "T", queue: q.id, targetCluster: to.id.cluster, tags: tags, shareBornTime: q.IntN(2) == 0},
		now:   func() time.Time { return time.UnixMilli(q.nowMs) },
		send: func(_ context.Context, b batch) (int64, error) {
			if q.fails() {
				return 0, errInjected
			}
			if offset := to.store(b); !q.fails() {
				return offset, nil
			}
			return 0, errInjected
		},
	}
}

func bodies(records []record, prefix string) (list []string) {
	for _, r := range records {
		if strings.HasPrefix(string(r.body), prefix) {
			list = append(list, string(r.body))
		}
	}
	return list
}

func drain(t *testing.T, c *copier) {
	t.Helper()
	for range 10_000 {
		if more, err := c.step(t.Context()); err == nil && !more && c.observeTarget(t.Context(), 0) == nil {
			return
		}
	}
	t.Fatal("the copier does not reach the end")
}

// simulate copies under failed requests, lost responses and restarts from old checkpoints. fault
// runs between steps, and onSend just before each send. It returns the selected messages of the
// source, and their occurrences at the target.
func simulate(
	t *testing.T, w *world, fault func(from, to *memoryQueue), onSend func(*memoryQueue, batch),
) (want, got []string) {
	from, to := w.queue("A", 0), w.queue("B", 0)
	var saved checkpoint
	start := func() *copier {
		c := from.copierTo(to, saved, "keep")
		if send := c.send; onSend != nil {
			c.send = func(ctx context.Context, b batch) (int64, error) {
				onSend(to, b)
				return send(ctx, b)
			}
		}
		return c
	}
	c := start()
	w.faulty = true
	for range 150 {
		switch action := w.IntN(14); {
		case action < 3:
			from.produce(w.IntN(12))
		case action == 3:
			to.produce(w.IntN(8))
		case action == 4:
			saved = c.checkpoint
		case action == 5:
			c = start()
		case action == 6 && c.aligned:
			_ = c.observeTarget(t.Context(), int64(len(to.records)))
		case action == 7 && fault != nil && w.IntN(3) == 0:
			fault(from, to)
		default:
			_, _ = c.step(t.Context())
		}
	}
	w.faulty = false
	drain(t, c)
	all := bodies(from.records, "")
	got = slices.DeleteFunc(bodies(to.records, ""), func(name string) bool { return !slices.Contains(all, name) })
	return bodies(from.records, "keep"), got
}

func firstOccurrences(list []string) (first []string) {
	for _, name := range list {
		if !slices.Contains(first, name) {
			first = append(first, name)
		}
	}
	return first
}

func TestEachMessageIsCopiedOnceAndInOrder(t *testing.T) {
	for name, fault := range map[string]func(from, to *memoryQueue){
		"restarts":         nil,
		"target truncated": func(_, to *memoryQueue) { to.truncate() },
		"source truncated": func(from, _ *memoryQueue) { from.truncate() },
		"source recreated": func(from, _ *memoryQueue) { from.records = nil },
		"both truncated":   func(from, to *memoryQueue) { []*memoryQueue{from, to}[to.IntN(2)].truncate() },
	} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, 100, func(w *world) {
				want, got := simulate(t, w, fault, nil)
				equal(t, want, got)
			})
		})
	}
}

func TestLateSendsOnlyAddDuplicates(t *testing.T) {
	forSeeds(t, 100, func(w *world) {
		var late batch
		want, got := simulate(t, w, func(_, to *memoryQueue) { to.store(late) }, func(_ *memoryQueue, b batch) {
			if w.fails() {
				late = b
			}
		})
		equal(t, want, firstOccurrences(got))
	})
}

func TestTruncationJustBeforeASendLosesNothing(t *testing.T) {
	forSeeds(t, 100, func(w *world) {
		want, got := simulate(t, w, nil, func(to *memoryQueue, _ batch) {
			if w.fails() {
				to.truncate()
			}
		})
		for _, name := range got {
			if len(want) > 0 && want[0] == name {
				want = want[1:]
			}
		}
		equal(t, nil, want)
	})
}

func TestExpiredMessagesAreCounted(t *testing.T) {
	forSeeds(t, 10, func(w *world) {
		from, to := w.queue("A", 0), w.queue("B", 0)
		c := from.copierTo(to, checkpoint{})
		from.produce(10)
		drain(t, c)
		from.produce(30)
		from.start = 25
		drain(t, c)
		equal(t, 15, c.counts.expired.Load())
		drain(t, from.copierTo(to, checkpoint{}))
		equal(t, bodies(slices.Concat(from.records[:10], from.records[25:]), ""), bodies(to.records, ""))
	})
}

func TestMessageThatCannotBeConvertedStopsTheQueue(t *testing.T) {
	forSeeds(t, 10, func(w *world) {
		from, to := w.queue("A", 0), w.queue("B", 0)
		from.produce(9)
		from.records[3].damaged = true
		from.records[6].props = message.AppendProp(nil, "p", strings.Repeat("x", message.MaxProperties-10))
		from.records[6].sysFlag = bareFlag("C")
		c := from.copierTo(to, checkpoint{})
		for i, cause := range []string{"checksum", "had no room"} {
			var err error
			for range 10 {
				_, err = c.step(t.Context())
			}
			contains(t, fmt.Sprint(err), cause)
			equal(t, 3+2*i, len(to.records))
			c.rules.skip = append(c.rules.skip, c.Next)
		}
		drain(t, c)
		equal(t, 7, len(to.records))
	})
}

func TestBornTimesSurviveBatching(t *testing.T) {
	forSeeds(t, 10, func(w *world) {
		from, to := w.queue("A", 0), w.queue("B", 0)
		from.produce(100)
		c := from.copierTo(to, checkpoint{})
		drain(t, c)
		shared := false
		for i, r := range to.records {
			born, moved := r.props.Get(propBornTime)
			if shared = shared || moved; !moved {
				born = fmt.Sprint(r.bornMs)
			}
			equal(t, fmt.Sprint(from.records[i].bornMs), born)
		}
		equal(t, c.rules.shareBornTime, shared)
	})
}

func TestFullMeshOfNativeMessages(t *testing.T) {
	forSeeds(t, 5, func(w *world) {
		mesh := []*memoryQueue{w.queue("A", 0), w.queue("B", 0), w.queue("C", 0)}
		for i, from := range mesh {
			from.produce(5)
			for _, distance := range []int{1, 2} {
				c := from.copierTo(mesh[(i+distance)%3], checkpoint{})
				c.rules.nativeOnly = true
				drain(t, c)
			}
		}
		for _, q := range mesh {
			equal(t, 15, len(q.records))
		}
	})
}

// The translated offset must be exactly that of the first message that was not consumed.
func TestTranslationStopsAtTheFirstUnconsumedMessage(t *testing.T) {
	forSeeds(t, 500, func(w *world) {
		a0, a1, b := w.queue("A", 0), w.queue("A", 1), w.queue("B", 0)
		tags := []string{"keep", "drop"}[:1+w.IntN(2)]
		copiers := []*copier{
			a0.copierTo(b, checkpoint{}, tags...), a1.copierTo(b, checkpoint{}), b.copierTo(a0, checkpoint{}, tags...),
		}
		producers := []*memoryQueue{b, a0, a1}[w.IntN(2):]
		for range 30 {
			producers[w.IntN(len(producers))].produce(w.IntN(6))
			drain(t, copiers[w.IntN(3)])
			if w.IntN(60) == 0 {
				a1.truncate()
			}
			if n := len(b.records); n > 0 && w.IntN(5) == 0 {
				if r := b.records[w.IntN(n)]; len(r.origin) > 0 {
					b.store(batch{bornMs: r.bornMs, items: []message.BatchItem{{Body: r.body, Properties: r.props}}})
				}
			}
		}
		tr := translator{queue: b.id, target: b, sourceCluster: "A", sources: map[queueID]consumedQueue{}}
		var consumed []string
		for _, q := range []*memoryQueue{a0, a1} {
			committed := min(len(q.records), w.IntN(2*len(q.records)+1))
			tr.sources[q.id] = consumedQueue{q, int64(committed)}
			consumed = append(consumed, bodies(q.records[:committed], "")...)
		}
		tr.reverse = tr.sources[a0.id]
		start := w.IntN(2) * w.IntN(len(b.records)+1)
		want := start
		for want < len(b.records) && slices.Contains(consumed, string(b.records[want].body)) {
			want++
		}
		got, _, err := tr.translate(t.Context(), int64(start))
		check.NoError(t, err)
		equal(t, int64(want), got)
	})
}
