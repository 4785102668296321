package timer

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"sort"
	"strconv"
	"testing"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

const (
	epochMs    = 1_800_000_000_000
	simSegment = 2048
	simDir     = "/timers"
)

var (
	testHost    = netip.MustParseAddrPort("127.0.0.1:1")
	errInjected = errors.New("injected fault")
)

// world runs a scheduler and three replicas of State on a simulated replicated log. An election
// keeps an arbitrary prefix of the unconfirmed records. It implements environment for the master.
type world struct {
	rng       *rand.Rand
	trueMs    int64
	log       []*message.View
	confirmed int
	replicas  [3]*simReplica
	faulty    bool

	master    *simReplica
	term      int
	termSkew  int64 // the master's clock error when the term began
	steps     int   // of the master's clock in this term
	last      instant
	scheduler *scheduler
	answers   []simAnswer

	messages []*simMessage
}

type simReplica struct {
	*State
	disk                *vfs.Mem
	next                int   // the first record that is not applied
	logMin, saved, skew int64 // retention, the durable checkpoint and the clock error
	write               func()
}

type simMessage struct {
	sentMs, delayMs, dueMs      int64 // delayMs is 0 for a point in time
	term                        int
	stored, delivered, recalled bool
}

// simAnswer is a successful recall, which is answered once so many records are confirmed.
type simAnswer struct {
	after   int
	message *simMessage
}

type violation struct{ error }

func require(ok bool, format string, args ...any) {
	if !ok {
		panic(violation{fmt.Errorf(format, args...)})
	}
}

func succeed(err error) { require(err == nil, "unexpected error: %v", err) }

func tolerate(err error) {
	if !errors.Is(err, errInjected) {
		succeed(err)
	}
}

func TestSimulation(t *testing.T) {
	seeds := uint64(2000)
	if testing.Short() {
		seeds = 60
	}
	for seed := range seeds {
		if err := simulate(seed); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func simulate(seed uint64) (err error) {
	defer func() {
		p := recover()
		if v, ok := p.(violation); ok {
			err = v
		} else if p != nil {
			panic(p)
		}
	}()
	w := &world{rng: rand.New(rand.NewPCG(seed, 0)), faulty: true}
	for i := range w.replicas {
		r := &simReplica{disk: vfs.NewMem(clock.Real{}), skew: w.rng.Int64N(400)}
		succeed(errors.Join(r.disk.MkdirAll(simDir), r.disk.SyncDir("/")))
		w.open(r)
		w.replicas[i] = r
	}
	w.elect()
	actions := []struct {
		percent int
		run     func()
	}{
		{50, w.send}, {40, w.deliver}, {30, w.replicate}, {20, w.recall}, {4, w.roll}, {8, w.checkpoint},
		{10, w.expire}, {2, w.stepClock}, {2, w.crash}, {1, w.install}, {1, w.elect}, {2, w.settle},
	}
	for range 400 {
		w.trueMs += w.rng.Int64N(40)
		for _, a := range actions {
			if w.rng.IntN(100) < a.percent {
				a.run()
			}
		}
	}
	w.trueMs += 1_000_000
	w.settle()
	require(w.master.footprint().count == 0, "timers are pending at the end")
	return nil
}

func (w *world) offset(i int) int64 {
	if i == 0 {
		return 0
	}
	return w.log[i-1].PhyOffset() + int64(w.log[i-1].Size())
}

func (w *world) find(phy int64) int {
	return sort.Search(len(w.log), func(i int) bool { return w.log[i].PhyOffset() >= phy })
}

func (w *world) fault() bool             { return w.faulty && w.rng.IntN(40) == 0 }
func (w *world) wallMs() int64           { return epochMs + w.trueMs + w.master.skew }
func (w *world) anyReplica() *simReplica { return w.replicas[w.rng.IntN(len(w.replicas))] }
func (w *world) mayDeliver() bool        { return !w.fault() }
func (w *world) applied() int64          { return w.offset(w.master.next) }

func (w *world) now() instant {
	w.last = w.last.advance(w.wallMs(), w.trueMs)
	return w.last
}

func (w *world) topic(name []byte) *body.TopicConfig {
	return &body.TopicConfig{TopicName: string(name)}
}

func (w *world) dropped(_ string, phy int64, reason error) {
	require(false, "lost: the timer at %d was dropped: %v", phy, reason)
}

func (w *world) original(e index.Entry) (*message.View, fields, error) {
	if e.Phy < w.master.logMin {
		return nil, fields{}, journal.ErrExpired
	}
	if w.fault() {
		return nil, fields{}, errInjected
	}
	v := w.log[w.find(e.Phy)]
	return v, parseFields(v.Properties()), nil
}

func (w *world) append(d *message.Draft) (int64, error) {
	if w.fault() {
		return 0, errInjected
	}
	if d.Topic == "T" {
		m := w.messages[parseNumber(d.Body)]
		require(w.overdueMs(m) >= 0, "early: message %s by %d ms", d.Body, -w.overdueMs(m))
	}
	v := new(message.View)
	succeed(d.Prepare())
	succeed(v.Parse(d.Encode(nil, 0, w.offset(len(w.log)), w.wallMs())))
	w.log = append(w.log, v)
	if w.rng.IntN(10) == 0 { // Dispatch runs concurrently with the scheduler.
		w.replicate()
	}
	return w.offset(len(w.log)), nil
}

// overdueMs states the promise: how long ago a message became due.
func (w *world) overdueMs(m *simMessage) int64 {
	switch {
	case m.delayMs == 0:
		return w.wallMs() - m.dueMs
	case m.term == w.term:
		return w.trueMs - m.sentMs - m.delayMs
	}
	return epochMs + w.trueMs + w.termSkew - m.dueMs
}

// timerDraft returns the record of a timer message for topic T, whose body is its unique key.
func timerDraft(p Plan, key string) *message.Draft {
	d := &message.Draft{Topic: rocketmq.TimerTopic, BornHost: testHost, StoreHost: testHost, Body: []byte(key)}
	props := message.AppendProp(nil, message.PropRealTopic, "T")
	d.Properties = p.Mark(d, message.AppendProp(props, message.PropUniqueKey, key))
	return d
}

func (w *world) send() {
	m := &simMessage{sentMs: w.trueMs, term: w.term, delayMs: 1 + w.rng.Int64N(30<<w.rng.IntN(10))}
	r := Request{DelayMs: strconv.AppendInt(nil, m.delayMs, 10)}
	if w.rng.IntN(2) == 0 {
		r, m.delayMs = Request{DeliverMs: strconv.AppendInt(nil, (w.wallMs()+m.delayMs)/50*50+50, 10)}, 0
	}
	p, ok := r.plan(w.now(), 1_000_000)
	require(ok, "refused: %+v", r)
	m.dueMs = p.DueMs
	w.messages = append(w.messages, m)
	_, err := w.append(timerDraft(p, strconv.Itoa(len(w.messages)-1)))
	tolerate(err)
}

func (w *world) deliver() {
	_, err := w.scheduler.deliver(w.now())
	tolerate(err)
}

func (w *world) roll() {
	_, err := w.scheduler.roll(index.Key{}, w.rng.Int64N(w.applied()+1))
	tolerate(err)
}

func (w *world) recall() {
	i := len(w.messages) - 1 - w.rng.IntN(20)
	if i < 0 || !w.messages[i].stored {
		return
	}
	m := w.messages[i]
	v, err := w.scheduler.recall(target{topic: "T", uniqueKey: strconv.Itoa(i), fromMs: m.dueMs, toMs: m.dueMs})
	tolerate(err)
	if v == recalled || v == absent {
		w.answers = append(w.answers, simAnswer{len(w.log), m})
	}
}

func (w *world) replicate() {
	w.confirm(w.confirmed + w.rng.IntN(len(w.log)-w.confirmed+1))
	w.catchUp(w.anyReplica())
}

// confirm shows records to the clients, and checks what they see.
func (w *world) confirm(to int) {
	for ; w.confirmed < to; w.confirmed++ {
		switch v := w.log[w.confirmed]; string(v.Topic()) {
		case rocketmq.TimerTopic:
			w.messages[parseNumber(v.Body())].stored = true
		case "T":
			m := w.messages[parseNumber(v.Body())]
			require(!m.delivered, "twice: message %s", v.Body())
			require(!m.recalled, "recalled, then delivered: message %s", v.Body())
			m.delivered = true
		}
	}
	for ; len(w.answers) > 0 && w.answers[0].after <= to; w.answers = w.answers[1:] {
		require(!w.answers[0].message.delivered, "delivered, then recalled")
		w.answers[0].message.recalled = true
	}
	w.catchUp(w.master)
}

func (w *world) catchUp(r *simReplica) {
	for ; r.next < w.confirmed; r.next++ {
		succeed(r.Apply(w.log[r.next].PhyOffset(), w.log[r.next]))
	}
}

func (w *world) elect() {
	w.log = w.log[:w.confirmed+w.rng.IntN(len(w.log)-w.confirmed+1)]
	w.master = w.anyReplica()
	w.confirm(len(w.log))
	w.term, w.termSkew, w.steps, w.answers = w.term+1, w.master.skew, 0, nil
	w.last = firstInstant(w.wallMs(), w.trueMs, uint16(w.term*500))
	w.scheduler = newScheduler(w.master.State, w)
}

func (w *world) stepClock() {
	for range 1 + w.rng.IntN(8) {
		w.master.skew += (w.rng.Int64N(41) - 20) * 50
		w.steps++
		w.now()
	}
}

// checkpoint captures a replica's state or, at the next call, writes it.
func (w *world) checkpoint() {
	r := w.anyReplica()
	if r.write != nil {
		r.write()
		r.write = nil
		return
	}
	at := w.offset(r.next)
	if write := r.Checkpoint(at); write != nil {
		r.write = func() {
			r.disk.Inject(func(vfs.Op, string, int64, int64) error {
				if w.fault() {
					return errInjected
				}
				return nil
			})
			err := write()
			r.disk.Inject(func(vfs.Op, string, int64, int64) error { return nil })
			if tolerate(err); err == nil {
				r.saved = at
			}
		}
	}
}

func (w *world) expire() {
	r := w.anyReplica()
	r.logMin = max(r.logMin, min(r.Pinned(), r.saved)/simSegment*simSegment)
}

func (w *world) open(r *simReplica) {
	r.State, r.write = NewState(simSegment), nil
	applied, err := r.Open(r.disk, simDir)
	succeed(err)
	require(applied >= r.saved, "a durable checkpoint is gone")
	r.next = w.find(applied)
}

func (w *world) crash() {
	r := w.anyReplica()
	r.disk = r.disk.CrashClone(w.rng, vfs.CrashMode(w.rng.IntN(3)))
	if w.open(r); r == w.master {
		w.elect()
	}
}

func (w *world) install() {
	r := w.anyReplica()
	if r == w.master || w.master.write != nil {
		return
	}
	var snapshot io.Reader
	if write := w.master.Snapshot(); write != nil {
		var b bytes.Buffer
		succeed(write(&b))
		snapshot = &b
	}
	succeed(r.Install(snapshot, w.applied()))
	r.next, r.saved, r.logMin, r.write = w.master.next, w.applied(), w.master.logMin, nil
}

// settle runs without faults until nothing is due, and compares every replica with the clients.
func (w *world) settle() {
	w.faulty, w.trueMs = false, w.trueMs+retryMs
	for done := false; !done; done = w.confirmed == len(w.log) && done {
		w.confirm(len(w.log))
		p, err := w.scheduler.deliver(w.now())
		succeed(err)
		done = p.ms > 0
	}
	w.faulty = true
	var pending int64
	for i, m := range w.messages {
		if m.stored && !m.delivered && !m.recalled {
			pending++
			require(w.overdueMs(m) <= stepToleranceMs || w.steps >= maxEras, "late: message %d", i)
		}
	}
	for _, r := range w.replicas {
		w.catchUp(r)
		indexed, err := r.index.CountBefore(index.End.DueMs)
		succeed(err)
		require(indexed == pending && r.Pending()["T"] == pending && r.footprint().count == pending,
			"a replica has %d timers and counts %v, want %d", indexed, r.Pending(), pending)
	}
}
