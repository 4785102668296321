package store

import (
	"fmt"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/state"
)

// idleTopic is the second topic by name, so a start does not sample its stamp.
const idleTopic = "T0-idle"

// largeRig is a store whose start after a kill does not look at the files of idle topics.
type largeRig struct {
	*testStore
	disk  *vfs.Mem
	acked []stored // Those of idleTopic.
}

func newLargeRig(t *testing.T) *largeRig {
	r := &largeRig{testStore: &testStore{t: t}, disk: diskWithBootID(t)}
	cfg := testConfig("/store", false)
	cfg.StateFile = filepath.Join(t.TempDir(), "state")
	r.Store = check.Must(Open(cfg, r.disk, clock.Real{}, zap.NewNop()))
	t.Cleanup(func() { check.NoError(t, r.abandon()) })
	r.putInTopics(manyTopics, "first")
	return r
}

func (r *largeRig) send(n int, key string) {
	for i := range n {
		key := fmt.Sprint(key, i)
		r.acked = append(r.acked, stored{idleTopic, 0, key, *r.put(idleTopic, 0, key, 10)})
	}
}

func (r *largeRig) file(number int64) string {
	return r.Dir(layout.QueuesDir, idleTopic, "0", fmt.Sprintf("%020d", number*r.cfg.QueueFile))
}

func (r *largeRig) killAndStart(down func()) {
	check.NoError(r.t, r.abandon())
	down()
	r.Store = check.Must(Open(r.cfg, r.disk, clock.Real{}, zap.NewNop()))
}

// harmUnnoticed changes files between a kill and a start that does not rebuild the queues.
func (r *largeRig) harmUnnoticed(harm func()) {
	check.NoError(r.t, r.Sync())
	r.killAndStart(harm)
	check.Equal(r.t, "the start has rebuilt the queues", r.stats.Dispatched.Load() >= manyTopics, false)
}

func (r *largeRig) expectAll() {
	r.t.Helper()
	for _, m := range r.acked {
		r.verifyOne(m)
	}
	check.Equal(r.t, "the next offset", r.Queues.Get(idleTopic, 0).Next, int64(len(r.acked)))
}

// Each unit of such a file leads to an intact record with the right topic, queue and offset.
func TestQueueFileOfADeletedTopicIsMended(t *testing.T) {
	for _, copied := range []int{10, 50} {
		r := newLargeRig(t)
		r.send(copied, "deleted")
		check.NoError(t, r.Sync())
		former := check.Must(r.disk.ReadFile(r.file(0)))
		r.send(70, "deleted later")
		check.NoError(t, r.Propose(nil, state.Change{Kind: state.KindTopicDelete, Topic: idleTopic}))
		r.acked = nil
		r.send(110, "kept")
		r.harmUnnoticed(func() {
			noErrors(t, r.disk.WriteFileAtomic(r.file(0), former), r.disk.Remove(r.file(1)))
		})
		r.verifyOne(r.acked[60]) // Its search begins at a unit of the deleted topic.
		r.expectAll()
	}
}

// A deletion writes the summary before the pending units, so the queue's last unit comes from its file.
func TestQueueWithALostFileStaysInTheSummary(t *testing.T) {
	r := newLargeRig(t)
	r.send(10, "old")
	r.harmUnnoticed(func() { check.NoError(t, r.disk.Remove(r.file(0))) })
	r.send(1, "new")
	check.NoError(t, r.Propose(nil, state.Change{Kind: state.KindTopicDelete, Topic: "T5"}))
	check.NoError(t, r.derived.Save(false))
	r.killAndStart(func() {})
	r.expectAll()
}
