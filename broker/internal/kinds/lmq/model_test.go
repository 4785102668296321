package lmq

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

const dir = "/lmq"

func always(int64) bool { return true }

// replica is a table with its files and its position in a log.
type replica struct {
	*Table
	t       testing.TB
	fs      *vfs.Mem
	clock   *clock.Manual
	path    string
	applied int64
}

func newReplica(t testing.TB, clk *clock.Manual) *replica {
	r := &replica{t: t, fs: vfs.NewMem(clk), clock: clk, path: filepath.Join(t.TempDir(), FileName)}
	check.NoError(t, r.fs.MkdirAll(dir))
	r.restart()
	t.Cleanup(func() { check.NoError(t, r.Close()) })
	return r
}

// restart returns to the last checkpoint.
func (r *replica) restart() {
	if r.Table != nil {
		check.NoError(r.t, r.Close())
	}
	r.Table = NewTable(r.path)
	r.file.NoSync = true
	r.applied = check.Must(r.Open(r.fs, dir))
	r.start(r.clock)
}

func (r *replica) save() error {
	if write := r.Checkpoint(r.applied); write != nil {
		return write()
	}
	return nil
}

func (r *replica) install(from *replica) {
	var data bytes.Buffer
	var snapshot io.Reader
	if write := from.Snapshot(); write != nil {
		check.NoError(r.t, write(&data))
		snapshot = &data
	}
	check.NoError(r.t, r.Install(snapshot, from.applied))
	r.applied = from.applied
}

// testLog is a log in memory.
type testLog struct {
	clock   *clock.Manual
	records []*message.View
	end     int64
}

func newLog() *testLog { return &testLog{clock: clock.NewManual(time.UnixMilli(1_700_000_000_000))} }

func (l *testLog) append(d message.Draft) *message.View {
	d.BornHost = netip.MustParseAddrPort("127.0.0.1:1")
	d.StoreHost = d.BornHost
	v := new(message.View)
	if err := errors.Join(d.Prepare(), v.Parse(d.Encode(nil, 0, l.end, l.clock.NowMs()))); err != nil {
		panic(err)
	}
	l.records, l.end = append(l.records, v), l.end+int64(v.Size())
	return v
}

func (l *testLog) send(queues, offsets string) queue.Unit {
	props := message.AppendProp(nil, message.PropMultiDispatch, queues)
	props = message.AppendProp(props, rocketmq.PropMultiOffsets, offsets)
	v := l.append(message.Draft{Topic: "P", Properties: message.AppendProp(props, message.PropTags, "a")})
	return queue.Unit{Phy: v.PhyOffset(), Size: int32(v.Size()), Tags: 'a'}
}

func (l *testLog) change(c state.Change) {
	l.append(message.Draft{Topic: state.Topic, Body: state.Append(nil, c)})
}

// follow applies the records that a replica lacks.
func (r *replica) follow(l *testLog) {
	first, _ := slices.BinarySearchFunc(l.records, r.applied, func(v *message.View, at int64) int {
		return int(v.PhyOffset() - at)
	})
	for _, v := range l.records[first:] {
		check.NoError(r.t, r.Apply(v.PhyOffset(), v))
	}
	r.applied = l.end
}

// units returns the units of a queue from its min on, read in steps.
func (r *replica) units(name string, step int) (all []queue.Unit) {
	q := r.Reader(name)
	for at := q.Min(); at < q.Max(); {
		units := make([]queue.Unit, step)
		n := check.Must(q.Read(at, units))
		all, at = append(all, units[:n]...), at+int64(n)
	}
	return all
}

// describe returns all that is derived from the log.
func (r *replica) describe() string {
	lines := []string{fmt.Sprintf("%q %d %d", r.appendOwners(nil), r.filled, r.subscriptions)}
	for id, e := range r.all {
		line := []string{fmt.Sprint(r.fullName(e), " ", e.created, e.next, e.lastSecond)}
		for l := range r.linksOf(id) {
			check.Equal(r.t, "the link that is found", r.findLink(id, l.owner), l)
			if r.groupsByID[l.owner] == nil {
				line = append(line, fmt.Sprint("client ", l.owner))
			} else {
				lease := r.leases[readerKey{id, l.owner}].appendTo(nil)
				line = append(line, fmt.Sprintf("group %d at %d with %x", l.owner, l.offset, lease))
			}
		}
		slices.Sort(line)
		lines = append(lines, strings.Join(line, ", "))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// world drives a master at random. Its operations reach the log late, so that they race.
type world struct {
	*testing.T
	*rand.Rand
	log              *testLog
	master, follower *replica
	units            map[string][]queue.Unit // by queue, since its creation
	floor            int64
	proposed         []func()
	deliveries       []Op // acks for what was delivered
}

var (
	liteNames = []string{"a", "b", "c", "d"}
	everyone  = []Consumer{
		{GroupKey{"G", "P"}, "1", ""}, {GroupKey{"G", "P"}, "2", ""}, {GroupKey{"H", "P"}, "1", ""},
		{GroupKey{"W", "P"}, "1", "*"}, {GroupKey{"W", "P"}, "2", "*"},
	}
)

func pick[T any](w *world, list []T) T { return list[w.IntN(len(list))] }

// propose appends a change at a later step, and then calls done, which may be nil.
func (w *world) propose(c state.Change, done func()) {
	w.proposed = append(w.proposed, func() {
		w.log.change(c)
		w.master.follow(w.log)
		for name := range w.units {
			if w.master.Reader(name).Max() == 0 {
				delete(w.units, name)
			}
		}
		if done != nil {
			done()
		}
	})
}

func (w *world) send() {
	lite, plain := rocketmq.LiteQueue("P", pick(w, liteNames)), "%LMQ%"+pick(w, liteNames)
	for range 1 + w.IntN(3)*w.IntN(3)*w.IntN(4) {
		u := w.log.send(lite+","+plain, fmt.Sprint(len(w.units[lite]), ",", len(w.units[plain])))
		w.units[lite], w.units[plain] = append(w.units[lite], u), append(w.units[plain], u)
	}
	w.master.follow(w.log)
}

// pop reports whether there was anything to claim.
func (w *world) pop(who Consumer, invisibleMs int64) bool {
	c, ok := w.master.Claim(who)
	if !ok {
		return false
	}
	for c.End = c.From; c.End < min(c.To, c.From+1+w.Int64N(3)); c.End++ {
		c.Messages = append(c.Messages, c.End)
	}
	popTime := max(w.log.clock.NowMs(), c.PopTime+1)
	op := Op{Kind: Take, GroupKey: who.GroupKey, PopTime: popTime, InvisibleMs: invisibleMs, Items: []Item{c.Item}}
	op.Attempt = pick(w, []string{"", "x", "y"})
	w.propose(op.Change(), func() {
		w.master.Release([]Claim{c}, popTime, func(_ int, offset, _ int64, _ bool) {
			item := Item{Name: c.Name, Offset: offset, PopTime: popTime}
			w.deliveries = append(w.deliveries, Op{Kind: Ack, GroupKey: who.GroupKey, Items: []Item{item}})
		})
	})
	return true
}

func (w *world) consume() {
	who, item := pick(w, everyone), Item{Name: pick(w, liteNames)}
	op := Op{GroupKey: who.GroupKey, Client: who.Client, Rewind: w.IntN(4) == 0, InvisibleMs: w.Int64N(100)}
	switch n := w.IntN(100); {
	case n < 35:
		w.pop(who, w.Int64N(100))
		return
	case n < 70 && len(w.deliveries) > 0:
		op = w.deliveries[max(0, len(w.deliveries)-1-w.IntN(6))]
		op.Kind, op.InvisibleMs = pick(w, []OpKind{Ack, Ack, Ack, Extend, Suspend, Mark, Keep}), w.Int64N(100)
	case n < 90:
		op.Kind = pick(w, []OpKind{Subscribe, Subscribe, SubscribeAlone, SubscribeIfFree, Unsubscribe})
		op.Items = []Item{item}
	case n < 92:
		op.Kind = Leave
	case n < 95:
		item.Offset = w.Int64N(20)
		op.Kind, op.Items = Seek, []Item{item}
	case n < 98:
		op.Kind = Expire
		op.Items = w.master.Expired("P", w.log.clock.NowMs()+1000, nil, nil, 9)
	default:
		w.propose(pick(w, []state.Change{
			state.GroupDelete(who.Group, false), state.TopicDelete("P"), state.TopicDelete("%LMQ%" + item.Name),
			state.TopicDelete(rocketmq.LiteQueue("P", item.Name)),
		}), nil)
		return
	}
	w.propose(op.Change(), nil)
}

// disturb does something to the follower that must not change its state.
func (w *world) disturb() {
	f := w.follower
	switch w.IntN(6) {
	case 0:
		f.restart()
	case 1:
		f.install(w.master)
	case 2: // A checkpoint fails before or after its merge.
		writes := w.IntN(2)
		f.fs.Inject(func(op vfs.Op, _ string, _, _ int64) error {
			if op == vfs.OpRename {
				if writes--; writes < 0 {
					return vfs.ErrNoSpace
				}
			}
			return nil
		})
		_ = f.save()
		f.fs.Inject(func(vfs.Op, string, int64, int64) error { return nil })
	case 3: // Records are applied while a checkpoint is written.
		write := f.Checkpoint(f.applied)
		if f.follow(w.log); write != nil && w.IntN(4) > 0 {
			check.NoError(w, write())
		}
	case 4:
		check.NoError(w, w.master.save())
	case 5:
		f.follow(w.log)
		check.NoError(w, errors.Join(f.save(), w.master.save()))
		w.floor += w.Int64N(w.log.end-w.floor+1) / 2
		check.NoError(w, pick(w, []*replica{f, w.master}).trim(context.Background(), w.floor, always))
	}
}

func (w *world) compare() {
	w.follower.follow(w.log)
	check.Equal(w, "state", w.follower.describe(), w.master.describe())
	for name, want := range w.units {
		for _, r := range []*replica{w.master, w.follower} {
			low := r.Reader(name).Min()
			check.Equal(w, "a stored message precedes min of "+name, low > 0 && want[low-1].Phy >= w.floor, false)
			got := r.units(name, 1+w.IntN(40))
			for i, u := range want[low:] {
				if got[i] != u && (!got[i].Filler() || u.Phy >= w.floor) {
					w.Fatalf("offset %d of %s: got %v, want %v", low+int64(i), name, got[i], u)
				}
			}
		}
	}
}

func (w *world) confirm() {
	for ; len(w.proposed) > 0; w.proposed = w.proposed[1:] {
		w.proposed[0]()
	}
}

// drain consumes what the ready lists offer, after which no subscription may have lag.
func (w *world) drain() {
	w.confirm()
	w.log.clock.Advance(time.Second)
	w.master.ExpireLeases()
	for _, who := range everyone {
		for w.deliveries = nil; w.pop(who, 1000); w.deliveries = nil {
			w.confirm()
			for _, ack := range w.deliveries {
				w.propose(ack.Change(), nil)
			}
			w.confirm()
		}
		names, _ := w.master.Subscriptions(who.GroupKey, who.Client)
		if who.Pattern != "" && slices.Contains(w.master.Groups(), who.GroupKey) {
			names = liteNames
		}
		for _, name := range names {
			check.Equal(w, fmt.Sprint("lag of ", who, " in ", name), w.master.Progress(who.GroupKey, name).Lag(), 0)
		}
	}
}

func TestReplicasAgreeAndNothingIsStuck(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &world{T: t, Rand: rand.New(rand.NewPCG(seed, 1)), log: newLog(), units: map[string][]queue.Unit{}}
			w.master, w.follower = newReplica(t, w.log.clock), newReplica(t, w.log.clock)
			for i := range int(seed % 3 * longList) { // These make the lists of links long.
				op := Op{Kind: Subscribe, GroupKey: GroupKey{"H", "P"}, Client: fmt.Sprint("idle", i)}
				op.Items = []Item{{Name: "a"}, {Name: "b"}}
				w.propose(op.Change(), nil)
			}
			for range 1500 {
				switch n := w.IntN(200); {
				case n < 15:
					w.send()
				case n < 100:
					w.consume()
				case n < 180 && len(w.proposed) > 0:
					w.proposed[0]()
					w.proposed = w.proposed[1:]
				case n < 190:
					w.log.clock.Advance(time.Duration(w.IntN(60)) * time.Millisecond)
					w.master.ExpireLeases()
				case n < 196:
					w.disturb()
				case n < 199:
					w.compare()
				default:
					w.drain()
				}
			}
			w.drain()
			w.compare()
		})
	}
}
