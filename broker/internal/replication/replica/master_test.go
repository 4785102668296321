package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/projection/pins"
)

func emptyHello() *hello {
	return &hello{Cluster: "c", Group: "g", ID: 2, Life: 5, Epoch: 3, SetEpoch: 4, SegmentSize: testSegment}
}

// connect attaches a replica with an empty log.
func (s *still) connect(id int64) (*source, *tape) {
	h, c := emptyHello(), newTape()
	h.ID = id
	src := &source{n: s.Node, nc: c, id: id, epoch: 3, busy: true, from: netip.MustParseAddr("127.0.0.1")}
	check.Equal(s.t, "attached", s.attach(src, h), true)
	return src, c
}

func TestMasterRefusesAHello(t *testing.T) {
	m := stillMaster(t, noRule, 1)
	for reason, change := range map[string]func(*hello){
		"in cluster c": func(h *hello) { h.Cluster = "other" }, "of group g": func(h *hello) { h.Group = "other" },
		"id 1 cannot": func(h *hello) { h.ID = 1 }, "id 0 cannot": func(h *hello) { h.ID = 0 },
		"mappedFileSizeCommitLog is 65536": func(h *hello) { h.SegmentSize++ },
		"is 3, not 2":                      func(h *hello) { h.Epoch-- }, "is 3, not 4": func(h *hello) { h.Epoch++ },
		"damaged": func(h *hello) { h.Min = 1 },
	} {
		h := emptyHello()
		change(h)
		c := newTape(h.encode())
		_, err := (&source{n: m.Node, nc: c}).greet(t.Context(), c.in)
		wantError(t, "greeting", err, reason)
		check.Equal(t, reason+": asks the controllers", m.outdated.Swap(0) == 1, h.Epoch > 3)
	}
	check.Equal(t, "verdict", m.welcome(emptyHello()).Verdict, begin)
	m.assume(Role{Epoch: 4, Master: 3, SetEpoch: 5})
	check.Equal(t, "a replica's answer", m.welcome(emptyHello()).Reason, "this broker is not the master")
}

// The master's log has epoch 2 from 100 to 500, and then epoch 3 up to 900.
func TestLogsAreJudged(t *testing.T) {
	for _, c := range []struct {
		h    hello
		want verdict
	}{
		{hello{LastEpoch: 2, End: 500}, begin}, {hello{LastEpoch: 2, End: 501}, diverged},
		{hello{LastEpoch: 4, End: 500}, diverged}, {hello{LastEpoch: 2, End: 100}, begin},
		{hello{LastEpoch: 2, End: 99}, outOfRange}, {hello{LastEpoch: 2, End: 500, Fetch: true}, outOfRange},
		{hello{LastEpoch: 2, End: 500, Tail: 400, TailSum: 400}, begin},
		{hello{LastEpoch: 2, End: 500, Tail: 400}, differs},
		{hello{LastEpoch: 2, End: 500, Tail: 401}, begin},
		{hello{LastEpoch: 3, End: 900, Tail: 1, TailSum: 1}, differs},
	} {
		w := welcome{Min: 100, End: 900}
		w.judge(&c.h, Epochs{{2, 0}, {3, 500}}, 0, func(end int64, n int) (uint32, error) {
			return uint32(n), map[int64]error{900: errDisk}[end]
		})
		check.Equal(t, fmt.Sprintf("%+v", c.h), w.Verdict, c.want)
	}
}

func TestOnlyTrueAcknowledgementsOfTheEpochCount(t *testing.T) {
	m := stillMaster(t, noRule, 0, 2)
	first, end := m.write(1), m.write(1)
	s, c := m.connect(2)
	s.acks.limit = maxAck
	wantError(t, "an earlier epoch", s.take(ackFrame(2, end)), errEpoch)
	wantError(t, "a later epoch", s.take(ackFrame(4, end)), errEpoch)
	wantError(t, "negative", s.take(ackFrame(3, -1)), errFrame)
	wantError(t, "too much", s.take(ackFrame(3, end+1)), "beyond the log's end")
	wantError(t, "a short frame", s.take([]byte{0, 0, 0, 1, kindAck}), errFrame)
	check.NoError(t, s.take(ackFrame(3, 0)))
	check.Equal(t, "confirmed", m.store.Confirmed(), 0)
	check.NoError(t, s.take(append(ackFrame(3, first), ackFrame(3, first)...)))
	check.Equal(t, "confirmed", m.store.Confirmed(), first)
	check.Equal(t, "status", fmt.Sprint(m.Status().Acked), fmt.Sprint(map[int64]int64{2: first}))
	check.Equal(t, "addresses", m.HasReplicaAt(s.from) && !m.HasReplicaAt(s.from.Next()), true)

	for _, r := range []Role{{Epoch: 4, SetEpoch: 5}, {Epoch: 5, Master: 1, SetEpoch: 6, SyncStateSet: []int64{1, 2}}} {
		m.assume(r)
		check.Equal(t, "closed", c.closed.Load(), true)
		wantError(t, "after the epoch", s.take(ackFrame(3, end)), errEpoch)
		wantError(t, "attaching after the epoch", s.send(t.Context(), c.in, emptyHello()), errEpoch)
		check.NoError(t, s.take([]byte{0, 0, 0, 1, kindBye}))
		check.Equal(t, "confirmed", m.store.Confirmed(), first)
	}
}

func TestHelloThatCastsDoubtOnTheSet(t *testing.T) {
	for name, c := range map[string]struct {
		rule     election.Rule
		setEpoch int32
		life     int64
		want     string // Whether it attaches, the other's offset, the watermark, and questions.
	}{
		"the same set":          {wholeSet, 4, 6, "true 0 0 0"},
		"a newer set":           {wholeSet, 5, 6, "true 0 -1 1"},
		"resumed":               {wholeSet, 0, 6, "true -1 -1 0"},
		"resumed again":         {wholeSet, 0, 5, "true 0 0 0"},
		"resumed with copies":   {twoCopies, 0, 5, "false 0 0 0"},
		"resumed below level 3": {noRule, 0, 6, "true 0 0 0"},
	} {
		m := stillMaster(t, c.rule, 0, 2, 3)
		m.connect(2)
		m.connect(3)
		m.advance()
		s := &source{n: m.Node, nc: newTape(), id: 2, epoch: 3, busy: true}
		ok := m.attach(s, &hello{ID: 2, SetEpoch: c.setEpoch, Life: c.life})
		m.advance()
		check.Equal(t, name, fmt.Sprint(ok, m.leader.Acked(3), m.watermark.Load(), m.outdated.Load()), c.want)
	}
}

// Otherwise a late hello would leave the replica on a connection whose acknowledgements do not count.
func TestHelloEndsTheEarlierConnectionOfItsReplica(t *testing.T) {
	m := stillMaster(t, wholeSet, 0, 2, 3)
	earlier, other, late := newTape(), newTape(), newTape()
	for _, s := range []*source{{nc: earlier, id: 2}, {nc: other, id: 3}, {nc: late, id: 2}} {
		s.epoch = 3
		s.n, s.busy = m.Node, true
		m.attach(s, &hello{ID: s.id, SetEpoch: 4})
	}
	m.serving.Wait()
	closed := fmt.Sprint(earlier.closed.Load(), other.closed.Load(), late.closed.Load())
	check.Equal(t, "closed", closed, "true false false")
}

func TestConnectionOfATalkativeOrSilentReplicaEnds(t *testing.T) {
	m := stillMaster(t, noRule, 0)
	c := newTape(ackFrame(3, 0))
	check.Must(c.in.Peek(1))
	s := &source{n: m.Node, nc: c, id: 2, epoch: 3}
	wantError(t, "before the first frame", s.send(t.Context(), c.in, emptyHello()), errFrame)
	m.started = m.started.Add(-silence)
	began := time.Now()
	wantError(t, "silent", s.run(t.Context()), errSilent)
	check.Equal(t, "looks twice, in case it has paused itself", time.Since(began) >= standstill, true)
}

func TestLeaverIsDisconnectedOnceItIsOutOfTheSet(t *testing.T) {
	m := stillMaster(t, noRule, 0, 2, 3)
	leaver, leaverConn := m.connect(2)
	_, stayerConn := m.connect(3)
	outsider, outsiderConn := m.connect(4)
	for _, s := range []*source{leaver, outsider} {
		check.NoError(t, s.ack([]byte{kindBye}))
	}
	answer := errDisk
	m.cfg.Reconfigure = func(_ context.Context, want Role, lives map[int64]int64) (Role, error) {
		if got := fmt.Sprint(want.Epoch, want.SetEpoch, want.SyncStateSet, lives); got != "3 4 [1 3] map[3:5]" {
			t.Errorf("proposed %s", got)
		}
		want.SetEpoch++
		return want, answer
	}
	expect := func(want string) {
		t.Helper()
		m.checkSyncStateSet(t.Context(), m.leader.start)
		m.serving.Wait()
		check.Equal(t, "closed, proposed and questions", fmt.Sprint(leaverConn.closed.Load(), stayerConn.closed.Load(),
			outsiderConn.closed.Load(), m.leader.proposed, m.outdated.Load()), want)
	}
	expect("false false true [1 3] 1")
	check.Equal(t, "the proposal may still arrive", m.leader.unsure.IsZero(), false)
	answer = nil
	expect("true false true [] 1")
}

// A sender holds the lock of its connection while it asks the Node for the epoch of an offset. So
// the Node must not wait for that lock while it holds its own.
func TestTheNodeDoesNotWaitForASenderWhenItDisconnectsAReplica(t *testing.T) {
	for name, disconnect := range map[string]func(*still, *source){
		"a member that stops": func(m *still, s *source) {
			m.markLeaving(s)
			m.checkSyncStateSet(t.Context(), m.leader.start)
		},
		"a replica that connects again": func(m *still, _ *source) { m.connect(2) },
	} {
		m := stillMaster(t, noRule, 0, 2, 3)
		sender, conn := m.connect(2)
		m.connect(3)
		m.cfg.Reconfigure = func(_ context.Context, want Role, _ map[int64]int64) (Role, error) {
			want.SetEpoch++
			return want, nil
		}
		sender.mu.Lock()
		disconnect(m, sender)
		check.Eventually(t, name+": the Node's lock is free again", func() bool {
			if !m.mu.TryLock() {
				return false
			}
			defer m.mu.Unlock()
			return !m.proposing
		})
		sender.mu.Unlock()
		m.serving.Wait()
		check.Equal(t, name+": closed", conn.closed.Load(), true)
	}
}

func TestMasterAppliesTheStricterRuleBelowLevel3(t *testing.T) {
	m := stillMaster(t, noRule, 0, 2)
	expect := func(what string, minimum int, zones ZoneRule, below bool) {
		t.Helper()
		zones.Zones = map[int64]string{1: "east", 2: "east"}
		m.cfg.RegisteredMinInSync, m.cfg.Zones = func() int { return minimum }, func() ZoneRule { return zones }
		m.applyRuleLocked()
		m.advance()
		check.Equal(t, what, m.BelowMinimum(), below)
		check.Equal(t, what+": able", m.Able(), !below)
	}
	expect("enough", 2, ZoneRule{Required: 1}, false)
	expect("a registered minimum", 3, ZoneRule{}, true)
	expect("lowered", 2, ZoneRule{}, false)
	expect("required zones", 2, ZoneRule{Required: 2}, true)
	expect("registered zones", 2, ZoneRule{Registered: 2}, true)
	check.Equal(t, "changes of Able", m.ableChanged.Load(), 3)
	m.SetRole(Role{Epoch: 4, Master: 2, SetEpoch: 5})
	expect("lowered in a later epoch", 1, ZoneRule{}, true)
	check.Equal(t, "minimum", m.leader.MinInSync, 2)
	check.Equal(t, "a replica", stillReplica(t, noRule).BelowMinimum(), false)
}

func TestMasterOfLevel3BeginsWithARecord(t *testing.T) {
	check.Equal(t, "below level 3", stillMaster(t, noRule, 0).end(), 0)
	m := stillMaster(t, election.Rule{MinInSync: 1}, 0)
	end := m.end()
	m.appendEpochRecord()
	check.Equal(t, "one confirmed record", end > 0 && m.end() == end && m.store.Confirmed() == end, true)
	m.cfg.Copies, m.cfg.Zones = func() int { return 2 }, func() ZoneRule { return ZoneRule{Required: 3} }
	m.assume(Role{Epoch: 5, Master: 1, SetEpoch: 5, SyncStateSet: []int64{1, 2}, Rule: wholeSet})
	check.Equal(t, "wanted", m.leader.wanted, election.Rule{MinInSync: 2, Copies: 2, MinZones: 3})
	check.Equal(t, "start of the epoch", m.epochStart.Load(), end)
	check.Equal(t, "end", m.end(), 2*end)
}

func TestBrokerIsNotMasterTwiceInAnEpoch(t *testing.T) {
	for epoch, master := range map[int32]bool{3: false, 4: true} {
		m := stillMaster(t, noRule, 1)
		m.stepDown(Role{}, true)
		m.assume(Role{Epoch: epoch, Master: 1, SetEpoch: 9, SyncStateSet: []int64{1}})
		check.Equal(t, "master", m.Status().Master, master)
		check.Equal(t, "asks the controllers", m.outdated.Load() == 1, !master)
		saved, err := m.disk.ReadFile(m.cfg.EpochFile)
		check.NoError(t, err)
		check.Equal(t, "the epoch on the disk", check.Must(DecodeEpochs(saved)).Last(), epoch)
	}
	s := newStill(t, 1)
	s.fail(vfs.OpRename, s.cfg.EpochFile)
	s.SetRole(Role{Epoch: 3, Master: 1, SetEpoch: 1, SyncStateSet: []int64{1}})
	wantError(t, "a failed disk", s.runRoles(t.Context()), errDisk)
	check.Equal(t, "master", s.Status().Master, false)
}

func TestOlderRolesAreIgnored(t *testing.T) {
	old := Role{Epoch: 3, SetEpoch: 4, Replicas: 2}
	for r, want := range map[[3]int32]bool{
		{3, 4, 2}: false, {3, 4, 3}: true, {3, 4, 1}: false, {3, 5, 1}: true, {3, 3, 3}: false, {4, 1, 1}: true,
		{2, 9, 9}: false,
	} {
		var n Node
		n.SetRole(old)
		n.SetRole(Role{Epoch: r[0], SetEpoch: r[1], Replicas: int(r[2]), Master: 7})
		check.Equal(t, fmt.Sprint(r), n.assigned.Load().Master == 7, want)
	}
}

func TestSideRequestsAreForTheMasterOfTheGroup(t *testing.T) {
	master, replica := stillMaster(t, noRule, 1), stillReplica(t, noRule)
	for name, c := range map[string]struct {
		n    *still
		q    readRequest
		want any
	}{
		"good":            {master, readRequest{"c", "g", 0, 1}, nil},
		"another cluster": {master, readRequest{"x", "g", 0, 1}, "not the master"},
		"another group":   {master, readRequest{"c", "x", 0, 1}, "not the master"},
		"a replica":       {replica, readRequest{"c", "g", 0, 1}, "not the master"},
		"negative":        {master, readRequest{"c", "g", -1, 1}, errFrame},
		"nothing":         {master, readRequest{"c", "g", 0, 0}, errFrame},
	} {
		wantError(t, name+": uploads", c.n.serveUploads(newTape(), c.q.encodeAs(kindListUploads)[4:]), c.want)
		conn := newTape()
		err := c.n.serveRead(conn, c.q.encode()[4:])
		if answer := conn.out.Bytes(); err == nil && answer[4] == kindRefusal {
			err = errors.New(string(answer))
		}
		wantError(t, name+": read", err, c.want)
	}
	request := (&readRequest{"c", "g", 0, 1}).encode()[4:]
	wantError(t, "another kind", master.serveUploads(newTape(), request), errStranger)
	request[1]++
	wantError(t, "another magic", master.serveRead(newTape(), request), errStranger)
}

func TestWaiverIsForAnOutsiderOfASetThatIsTooSmall(t *testing.T) {
	for name, c := range map[string]struct {
		rule    election.Rule
		minimum int
		id      int64
		waived  bool
	}{
		"an outsider": {wholeSet, 3, 3, true}, "a member": {wholeSet, 3, 2, false},
		"enough": {wholeSet, 2, 3, false}, "below level 3": {noRule, 3, 3, false},
	} {
		m := stillMaster(t, c.rule, 1, 2)
		s, _ := m.connect(2)
		check.Must(m.recordAck(s, &ack{End: m.end()}))
		m.advance()
		m.leader.MinInSync = c.minimum
		conn := newTape()
		check.NoError(t, m.serveRoom(conn, (&roomReport{"c", "g", 3, c.id, pins.Room{}, nil}).encode()[4:]))
		answer, err := decodeFloor(conn.out.Bytes()[4:])
		check.NoError(t, err)
		check.Equal(t, name, answer.Waiver == m.end(), c.waived)
	}
}

func TestFailedHandshakeGetsNoAnswer(t *testing.T) {
	m := stillMaster(t, noRule, 0)
	h := emptyHello()
	h.Fetch = true
	for _, refusal := range []error{errDisk, errDisk, nil} {
		raw, secured := newTape(h.encode()), newTape(h.encode())
		m.cfg.Handshake = func(context.Context, net.Conn) (net.Conn, error) { return secured, refusal }
		m.serveConn(t.Context(), raw)
		check.Equal(t, "answered in the clear", raw.out.Len(), 0)
		check.Equal(t, "answered", secured.out.Len() > 0, refusal == nil)
		check.Equal(t, "closed", raw.closed.Load(), refusal != nil)
	}
	check.Equal(t, "warnings", m.logs.FilterMessageSnippet("refused a replication connection").Len(), 1)
}

// failingListener fails once for lack of a descriptor, and is closed then.
type failingListener struct {
	net.Listener
	accepts int
}

func (l *failingListener) Accept() (net.Conn, error) {
	if l.accepts++; l.accepts == 1 {
		return nil, io.ErrShortBuffer
	}
	return nil, net.ErrClosed
}

func TestPortOutlivesAFailedAccept(t *testing.T) {
	m, l, start := newStill(t, 1), &failingListener{}, time.Now()
	m.cfg.Listener = l
	check.NoError(t, m.accept(t.Context()))
	check.Equal(t, "tried again after a pause", l.accepts == 2 && time.Since(start) >= retry, true)
}

func TestMasterNoticesItsOwnPause(t *testing.T) {
	for elapsed, want := range map[time.Duration]time.Duration{
		calmTick + standstill - 1: 0, calmTick + time.Second: time.Second,
	} {
		m := stillMaster(t, noRule, 0, 2, 3)
		began := m.leader.start
		m.discountPause(elapsed, calmTick, began.Add(time.Minute))
		check.Equal(t, "the discounted time", m.leader.start.Sub(began), want)
	}
}
