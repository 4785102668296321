package mirror

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
)

func TestDrawnMessagesAreMirroredOnce(t *testing.T) {
	a, b := startPair(t, testcluster.DrawnQueues, nil)
	for seed := range uint64(2) {
		a.servers.SendDrawn(a.master("broker-a"), "T", testcluster.Draw(seed))
	}
	want := a.servers.DescribeTopic(a.master("broker-a"), "T")
	a.mirrorTo(b)
	a.awaitLagZero(b)
	equal(t, want, b.servers.DescribeTopic(b.master("broker-a"), "T"))
	b.mirrorTo(a)
	b.awaitLagZero(a)
	equal(t, want, a.servers.DescribeTopic(a.master("broker-a"), "T"))
}

// fill leaves some messages no room for an origin.
func (q *memoryQueue) fill() {
	for i := range q.records {
		if r := &q.records[i]; q.IntN(4) == 0 {
			r.props = message.AppendProp(r.props, "p", strings.Repeat("x", message.MaxProperties-len(r.props)-10))
		}
	}
}

func TestBareCopiesAreMadeOnceAndTranslated(t *testing.T) {
	forSeeds(t, 30, func(w *world) {
		from, to := w.queue("A", 0), w.queue("B", 0)
		from.produce(40)
		from.fill()
		w.faulty = true
		for range 30 {
			_, _ = from.copierTo(to, checkpoint{}, "keep").step(t.Context()) // Each restart has lost its checkpoint.
		}
		w.faulty = false
		drain(t, from.copierTo(to, checkpoint{}, "keep"))
		equal(t, bodies(from.records, "keep"), bodies(to.records, ""))

		committed := w.IntN(len(from.records))
		tr := translator{queue: to.id, target: to, sourceCluster: "A"}
		tr.sources = map[queueID]consumedQueue{from.id: {from, int64(committed)}}
		offset, _, err := tr.translate(t.Context(), 0)
		check.NoError(t, err)
		equal(t, len(bodies(from.records[:committed], "keep")), int(offset))
	})
}

func TestABareCopyIsNotCopiedAgain(t *testing.T) {
	forSeeds(t, 1, func(w *world) {
		a, b, c := w.queue("A", 0), w.queue("B", 0), w.queue("C", 0)
		a.produce(20)
		a.fill()
		drain(t, a.copierTo(b, checkpoint{}))
		onward := b.copierTo(c, checkpoint{})
		var err error
		for range 30 {
			_, err = onward.step(t.Context())
		}
		contains(t, fmt.Sprint(err), "had no room for MIRROR_ORIGIN")
	})
}
