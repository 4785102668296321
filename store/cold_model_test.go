package store

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/state"
)

var coldSeeds = flag.Int("cold.seeds", 4, "the number of seeds of TestColdModel")

// coldModel drives two replicas at random and knows the messages that they must serve.
type coldModel struct {
	t               *testing.T
	rng             *rand.Rand
	master, replica *coldNode
	queues          map[cold.QueueName][]stored // Indexed by queue offset.
	expiredTo       int64
	outage          bool
	boots           int
}

func TestColdModel(t *testing.T) {
	for seed := range *coldSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bucket := objstoretest.NewMem()
			m := &coldModel{
				t: t, rng: rand.New(rand.NewPCG(uint64(seed), 21)), queues: map[cold.QueueName][]stored{}, boots: 1,
				master: newColdNode(t, bucket, true), replica: newColdNode(t, bucket, true),
			}
			twoDisks := m.anyNode()
			twoDisks.cfg.MoreCommitLogDirs = []string{"/disk2/log"}
			twoDisks.restartWithout()
			noErrors(t, m.master.Promote(), m.master.archive(cold.Policy{}), m.master.Log.Flush())
			for range 100 {
				m.step()
				noErrors(t, m.master.Promote(), m.master.Log.Flush())
				m.check(m.master, 4)
				m.check(m.replica, 4)
			}
			m.finish()
		})
	}
}

func (m *coldModel) anyNode() *coldNode { return []*coldNode{m.master, m.replica}[m.rng.IntN(2)] }

// anyTopic prefers some topics, so that the others often have only cold messages.
func (m *coldModel) anyTopic() string { return fmt.Sprint("T", m.rng.IntN(1+m.rng.IntN(5))) }

func (m *coldModel) step() {
	n := m.anyNode()
	steps := []struct {
		name   string
		weight int
		run    func()
	}{
		{"send", 20, m.send},
		{"adopt", 4, func() {
			m.mayCrash(m.replica, func() error { return m.replica.AdoptUploads(m.master.ListUploads(0, 100)) })
		}},
		{"delete a topic", 4, m.deleteTopic},
		{"upload", 12, func() { m.mayCrash(m.master, func() error { return m.master.archive(cold.Policy{}) }) }},
		{"evict", 12, func() { m.mayCrash(n, n.evict) }},
		{"restore a part", 6, func() { m.mayCrash(n, func() error { return m.restorePart(n) }) }},
		{"expire", 3, m.expire},
		{"outage", 4, func() { m.setOutage(m.rng.IntN(3) == 0) }},
		{"save", 4, func() { m.mayCrash(n, func() error { return n.derived.Save(m.rng.IntN(2) == 0) }) }},
		{"restart", 10, func() { m.restart(n) }},
		{"install", 5, m.install},
		{"copy a part", 4, func() { m.copyLog(m.rng.IntN(6)) }},
		{"catch up", 6, m.catchUp},
		{"switch", 6, func() {
			m.catchUp()
			m.master.Demote(ErrNotMaster)
			m.master, m.replica = m.replica, m.master
		}},
	}
	k := m.rng.IntN(100)
	for _, s := range steps {
		if k -= s.weight; k < 0 {
			m.t.Logf("%s; picked %s", s.name, m.describe(n))
			s.run()
			return
		}
	}
}

func (m *coldModel) describe(n *coldNode) string {
	return fmt.Sprintf("master=%t cold=%d..%d restoring=%t log=%d..%d", n == m.master,
		n.catalog().Start, n.catalog().End, n.ColdStatus().Restoring, n.Log.Min(), n.Log.End())
}

func (m *coldModel) send() {
	for range m.rng.IntN(12) {
		name, key := cold.QueueName{Topic: m.anyTopic(), ID: m.rng.Int32N(2)}, fmt.Sprint("at", m.master.Log.End())
		e := m.master.put(name.Topic, name.ID, key, m.rng.IntN(4000))
		if want := int64(len(m.queues[name])); e.QueueOffset != want {
			m.t.Fatalf("%v: a send got offset %d, want %d", name, e.QueueOffset, want)
		}
		m.queues[name] = append(m.queues[name], stored{name.Topic, name.ID, key, *e})
	}
}

func (m *coldModel) deleteTopic() {
	topic := m.anyTopic()
	m.t.Log(topic)
	noErrors(m.t, m.master.Propose(nil, state.TopicDelete(topic)))
	for id := range int32(2) {
		m.queues[cold.QueueName{Topic: topic, ID: id}] = nil
	}
}

func (m *coldModel) expire() {
	if segments := m.master.catalog().Segments; len(segments) > 0 {
		m.expiredTo = segments[m.rng.IntN(len(segments))].End
		op := cold.Op{Kind: cold.OpExpire, Segment: cold.Segment{End: m.expiredTo}}
		noErrors(m.t, m.master.Propose(nil, state.ColdOp(op.Encode())))
		m.catchUp() // A replica that lags behind the deletion of an object cannot read it.
		noErrors(m.t, m.replica.Log.Flush())
	}
}

func (m *coldModel) setOutage(on bool) {
	m.master.bucket.Heal()
	if m.outage = on; on {
		m.master.bucket.Fail(objstoretest.All, errOutage)
	}
}

// restorePart restores the queues of only the newer cold segments.
func (m *coldModel) restorePart(n *coldNode) error {
	if n.Joining() {
		return nil
	}
	c, resets := n.cold.Current()
	part := *c
	part.Segments = c.Segments[m.rng.IntN(len(c.Segments)+1):]
	return n.cold.RestoreQueues(m.t.Context(), &part, resets)
}

// mayCrash runs f, and sometimes kills the process or cuts the power during or after it.
func (m *coldModel) mayCrash(n *coldNode, f func() error) {
	run := func() error {
		if err := f(); !errors.Is(err, errOutage) {
			return err
		}
		return nil
	}
	if m.rng.IntN(4) > 0 {
		noErrors(m.t, run())
	} else {
		at, mode := m.rng.IntN(1<<m.rng.IntN(10)), crashModes[m.rng.IntN(len(crashModes))]
		m.t.Logf("crash at operation %d in mode %d", at, mode)
		n.crash(m.t, at, mode, func() error { return errors.Join(run(), n.fs.SyncDir("/")) })
		if mode != vfs.CrashKeep {
			m.boots++
			n.boot(m.t, m.boots)
		}
		n.start()
	}
	n.Advance()
}

// restart stops a node cleanly, may remove some of its derived files, and starts it again.
func (m *coldModel) restart(n *coldNode) {
	noErrors(m.t, n.Close())
	topic := "consumequeue/" + m.anyTopic()
	paths := []string{
		"consumequeue", topic, topic + "/0", "index", layout.ColdIndexDir, layout.ColdProgressFile, queueSummaryFile,
	}
	if i := m.rng.IntN(len(paths) + 3); i < len(paths) {
		m.t.Log("without", paths[i])
		noErrors(m.t, n.fs.RemoveAll(n.Dir(paths[i])), n.fs.SyncDir(n.cfg.Root))
	}
	m.mayCrash(n, func() error {
		s, err := Open(n.cfg, n.fs, clock.Real{}, zap.NewNop())
		if err == nil {
			s.SetGate(s.alone)
			n.Store = s
		}
		return err
	})
}

func (m *coldModel) install() {
	base := []int64{m.master.Log.Min(), m.master.LatestSnapshotBase()}[m.rng.IntN(2)]
	m.t.Log("snapshot at", base)
	var snapshot bytes.Buffer
	_, err := m.master.WriteSnapshot(&snapshot, base)
	noErrors(m.t, err)
	install := func() error {
		data := bytes.NewReader(snapshot.Bytes())
		_, err := m.replica.Install(data, data.Size(), func(int64) error { return nil })
		return err
	}
	if m.mayCrash(m.replica, install); m.replica.Log.End() == 0 {
		noErrors(m.t, install())
	}
}

func (m *coldModel) copyLog(pieces int) {
	for m.replica.Log.End() < m.master.Log.Min() {
		m.install()
	}
	for pieces > 0 && m.replica.take(m.master.node, 8<<10) {
		pieces--
	}
}

func (m *coldModel) catchUp() { m.copyLog(1 << 20) }

// check compares a node that has the whole log with the model. It looks up every stride-th message.
func (m *coldModel) check(n *coldNode, stride int) {
	if n.Log.End() < m.master.Log.End() {
		return
	}
	n.acked = nil
	first := m.rng.IntN(stride)
	for name, messages := range m.queues {
		var low, end int64
		q := n.Queues.Get(name.Topic, name.ID)
		if q != nil {
			low, end = q.Min(), q.Max()
		}
		if end != int64(len(messages)) {
			m.t.Fatalf("%s: %v ends at %d, want %d", m.describe(n), name, end, len(messages))
		}
		for offset, want := range messages {
			if u, err := q.At(int64(offset)); int64(offset) >= low && (err != nil || u.Phy != want.entry.Phy) {
				m.t.Fatalf("%s: %v has %v at %d, want %d: %v", m.describe(n), name, u, offset, want.entry.Phy, err)
			}
			if offset%stride == first && want.entry.Phy >= min(m.expiredTo, n.Log.Min()) {
				n.acked = append(n.acked, want)
			}
		}
	}
	if n.expectNoWrongAnswer() > 0 && !m.outage && !n.ColdStatus().Restoring && n.ColdStatus().Reads.Failures == 0 {
		m.t.Fatalf("%s: lookups fail without a cause", m.describe(n))
	}
}

// finish checks that both nodes serve everything once the faults have ended.
func (m *coldModel) finish() {
	m.setOutage(false)
	noErrors(m.t, m.master.archive(cold.Policy{}))
	m.catchUp()
	for _, n := range []*coldNode{m.master, m.replica} {
		n.restartWithout() // This resets the reader's circuit breaker.
		noErrors(m.t, n.evict())
		m.check(n, 1)
		n.expectComplete()
		n.expectNoOrphans()
	}
}
