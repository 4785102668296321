package replica

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/store"
)

// linked returns a link of epoch 3 that has caught up at goal.
func (s *still) linked(goal int64) (*link, *tape) {
	c := newTape()
	return &link{n: s.Node, epoch: 3, life: 5, goal: goal, feed: check.Must(remoting.NewFeed(c)),
		in:   frames{limit: maxData},
		mend: make(chan struct{}, 1), unflushed: make(chan struct{}, 1), over: make(chan struct{})}, c
}

func (s *still) sink() *sink { return &sink{n: s.Node, role: *s.assigned.Load(), kept: Unknown} }

func (k *sink) aligns(answers ...[]byte) (*tape, error) {
	c := newTape(answers...)
	return c, k.align(context.Background(), c, c.in)
}

func TestReplicaAppendsOnlyWhatGoesOn(t *testing.T) {
	m, r := stillMaster(t, noRule, 0), stillReplica(t, noRule)
	first, end := m.write(1), m.write(1)
	l, c := r.copyFrom(m, first).linked(end)
	next := func(change func(*data)) []byte {
		d := data{Epoch: 3, Part: Epoch{3, 0}, Offset: first, Confirm: first, Body: m.bytes(first, end)}
		change(&d)
		return dataFrame(d)
	}
	wantError(t, "another master", l.take(next(func(d *data) { d.Epoch = 4 })), errEpoch)
	wantError(t, "a gap", l.take(next(func(d *data) { d.Offset++ })), "the master sends offset")
	wantError(t, "an earlier epoch", l.take(next(func(d *data) { d.Part = Epoch{2, first} })), "local epoch 3")
	wantError(t, "no data", l.take(ackFrame(3, 0)), errFrame)
	wantError(t, "an epoch that began before", r.enterEpoch(&data{Part: Epoch{4, 1}, Offset: first}),
		"cannot follow local epoch 3")
	r.fail(vfs.OpRename, r.cfg.EpochFile)
	wantError(t, "an epoch that is not on disk",
		r.appendFrame(&data{Part: Epoch{4, first}, Offset: first, Body: m.bytes(first, end)}), errDisk)
	l.ended = true
	check.NoError(t, l.take(next(func(*data) {})))
	check.Equal(t, "appended, acknowledged", fmt.Sprint(r.store.Log.Appended(), c.out.Len()), fmt.Sprint(first, 0))

	l.ended = false
	check.NoError(t, l.take(dataFrame(data{Epoch: 3, Offset: first, Confirm: math.MaxInt64})))
	check.Equal(t, "confirmed, caught up", fmt.Sprint(r.store.Confirmed(), r.continuous()), "0 false")
	check.NoError(t, l.take(next(func(*data) {})))
	check.Equal(t, "confirmed, caught up", fmt.Sprint(r.store.Confirmed(), r.continuous()), fmt.Sprint(first, true))
	check.Equal(t, "acknowledged", c.out.String(), string(append(ackFrame(3, first), ackFrame(3, end)...)))
	check.Equal(t, "received", r.Received(), end)
	r.confirmTo(0)
	check.Equal(t, "watermark", r.watermark.Load(), first)
	c.deaf = true
	wantError(t, "a master that does not read", l.acknowledge(), errDeaf)
}

func TestReplicaAsksForTheConfirmOffsetWhileConsumersWait(t *testing.T) {
	m, r := stillMaster(t, noRule, 0), stillReplica(t, noRule)
	l, c := r.linked(math.MaxInt64)
	for _, waiting := range []bool{true, false} {
		l.hasReaders = func() bool { return waiting }
		from, to := r.end(), m.write(1)
		check.NoError(t, l.take(dataFrame(data{Epoch: 3, Part: Epoch{3, 0}, Offset: from, Body: m.bytes(from, to)})))
		var a ack
		check.NoError(t, a.decode(c.frames()[0][4:]))
		check.Equal(t, "acknowledgement", a, ack{Epoch: 3, End: to, Eager: waiting})

		l.sent.Store(math.MaxInt64)
		check.NoError(t, l.take(dataFrame(data{Epoch: 3, Offset: to, Confirm: to})))
		check.Equal(t, "confirmed, answered", fmt.Sprint(r.store.Confirmed(), c.out.Len()), fmt.Sprint(to, 0))
		l.sent.Store(0)
		check.NoError(t, l.take(dataFrame(data{Epoch: 3, Offset: to, Confirm: to})))
		check.Equal(t, "answers after a quiet time", len(c.frames()), 1)
	}
}

func TestSyncFlushAcknowledgesOnlyFlushedBytes(t *testing.T) {
	m, r := stillMaster(t, noRule, 0), stillReplica(t, noRule)
	r.cfg.SyncFlush = func() bool { return true }
	r.disk.Inject(func(op vfs.Op, _ string, _, _ int64) error {
		if op == vfs.OpSyncData {
			time.Sleep(100 * quickSync)
		}
		return nil
	})
	l, c := r.linked(math.MaxInt64)
	send := func() int64 {
		from, to := r.end(), m.write(1)
		check.NoError(t, l.take(dataFrame(data{Epoch: 3, Part: Epoch{3, 0}, Offset: from, Body: m.bytes(from, to)})))
		return to
	}
	first := send()
	check.Equal(t, "flushed at once", r.store.Log.Flushed(), first)
	check.Equal(t, "acknowledged", string(c.frames()[0]), string(ackFrame(3, first)))
	l.sent.Store(0)
	send()
	check.Equal(t, "a sign of life before a slow sync", string(c.frames()[0]), string(ackFrame(3, first)))
	l.sent.Store(math.MaxInt64)
	end := send()
	check.Equal(t, "bytes of a second sign", c.out.Len(), 0)
	l.goal, r.cfg.CaughtUp = end, func() { close(l.over) }
	check.NoError(t, l.tend(t.Context()))
	check.Equal(t, "acknowledged after the sync", c.out.String(), string(ackFrame(3, end)))

	l.over = nil
	send()
	c.out.Reset()
	r.fail(vfs.OpSyncData, "/store/commitlog/*")
	wantError(t, "a failed sync", l.tend(t.Context()), errDisk)
	check.Equal(t, "bytes acknowledged", c.out.Len(), 0)
}

func TestLinkEnds(t *testing.T) {
	t.Parallel()
	for _, want := range []error{errSilent, errLife} {
		t.Run(want.Error(), func(t *testing.T) {
			t.Parallel()
			r := stillReplica(t, noRule)
			check.Equal(t, "hears without a link", r.Hears(), false)
			l, c := r.linked(0)
			r.link.Store(l)
			if l.read.Store(time.Now().Add(-silence).UnixMilli()); want == errLife {
				l.life++
				l.read.Store(time.Now().Add(time.Hour).UnixMilli())
			}
			check.Equal(t, "hears", r.Hears(), want == errLife)
			close(r.leaving)
			wantError(t, "the link", l.tend(t.Context()), want)
			check.Equal(t, "says goodbye once", c.out.String(), string([]byte{0, 0, 0, 1, kindBye}))
		})
	}
}

func TestLinkDiscountsItsOwnPause(t *testing.T) {
	t.Parallel()
	r := stillReplica(t, noRule)
	l, _ := r.linked(0)
	l.read.Store(time.Now().Add(-silence).UnixMilli())
	var resumed time.Time
	r.cfg.CaughtUp = func() {
		time.Sleep(silence/2 + 2*standstill)
		resumed = time.Now()
	}
	l.mend <- struct{}{}
	wantError(t, "the link", l.tend(t.Context()), errSilent)
	check.Equal(t, "waits for what the master has sent meanwhile", time.Since(resumed) >= silence/2, true)
}

func TestOnlyAFollowerWaitsToLeave(t *testing.T) {
	stillMaster(t, noRule, 0).Leave(t.Context())
	newStill(t, 1).Leave(t.Context())
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	stillReplica(t, noRule).Leave(ctx)
	wantError(t, "the wait", ctx.Err(), context.DeadlineExceeded)
}

func TestAnswersToAHello(t *testing.T) {
	m := stillMaster(t, noRule, 0)
	first, end := m.write(1), m.write(1)
	cut := (&welcome{Verdict: diverged, Epoch: 3, LastEpoch: 3, Offset: first, End: end, Levels: sameLevels}).encode()
	goOn := func(epoch int32, offset int64) []byte {
		return (&welcome{Verdict: begin, Epoch: epoch, Offset: offset, End: end, Levels: sameLevels}).encode()
	}
	for name, c := range map[string]struct {
		answers   [][]byte
		confirmed int64
		want      any
		end       int64
	}{
		"go on":          {[][]byte{goOn(3, end)}, 0, nil, end},
		"another epoch":  {[][]byte{goOn(4, end)}, 0, errEpoch, end},
		"another offset": {[][]byte{goOn(3, first)}, 0, errFrame, end},
		"no welcome":     {[][]byte{ackFrame(3, 0)}, 0, errStranger, end},
		"an unknown level": {[][]byte{(&welcome{Verdict: begin, Levels: format.Range{Min: 60, Max: 60}}).encode()},
			0, "level", end},
		"cut":          {[][]byte{cut, goOn(3, first)}, first, nil, first},
		"cut too much": {[][]byte{cut}, end, errStay, end},
		"another tail": {[][]byte{(&welcome{Verdict: differs, Epoch: 3, Offset: end, Levels: sameLevels}).encode()},
			0, "refuses", end},
	} {
		r := stillReplica(t, noRule).copyFrom(m, end)
		r.confirmTo(c.confirmed)
		r.diverged.Store(true)
		r.answering(map[string][]byte{"": refusal})
		_, err := r.sink().aligns(c.answers...)
		wantError(t, name, err, c.want)
		check.Equal(t, name+": end", r.end(), c.end)
		check.Equal(t, name+": diverged", r.Diverged() != nil, c.want != nil)
		kept, _ := r.disk.ReadDir(r.store.Dir(truncatedDir))
		check.Equal(t, name+": kept aside", len(kept) == 1, c.end < end)
		for _, file := range kept {
			check.Equal(t, "kept", string(check.Must(r.disk.ReadFile(r.store.Dir(truncatedDir, file.Name())))),
				string(m.bytes(first, end)))
		}
	}
}

func TestConfirmedRecordsGoOnlyAfterAnAcceptedLoss(t *testing.T) {
	m := stillMaster(t, noRule, 1)
	for lossEpoch, want := range map[int32]error{3: errStay, 4: errFetch} {
		r := stillReplica(t, noRule).copyFrom(m, m.end())
		r.confirmTo(m.end())
		k := r.sink()
		k.role.LossEpoch = lossEpoch
		_, err := k.aligns((&welcome{Verdict: diverged, Epoch: 3, Levels: sameLevels}).encode())
		wantError(t, "a master without them", err, want)
		check.Equal(t, "logged", r.logs.FilterMessageSnippet("drops acknowledged").Len() == 1, want == errFetch)
	}
}

func TestTruncationGoesOnWithoutACopy(t *testing.T) {
	m := stillMaster(t, noRule, 1)
	for _, op := range []vfs.Op{vfs.OpCreate, vfs.OpWriteAt} {
		r := stillReplica(t, noRule).copyFrom(m, m.end())
		r.fail(op, r.store.Dir(truncatedDir, "*"))
		check.NoError(t, r.truncate(0, m.end(), 3, "test"))
		check.Equal(t, "end, epoch, files, errors", fmt.Sprint(r.end(), r.LastEpoch(),
			len(check.Must(r.disk.ReadDir(r.store.Dir(truncatedDir)))),
			r.logs.FilterMessageSnippet("could not be saved").Len()),
			"0 0 0 1")
	}
	r := stillReplica(t, noRule).copyFrom(m, m.end())
	r.confirmTo(m.end())
	wantError(t, "confirmed records", r.truncate(0, m.end(), 3, "test"), store.ErrConfirmed)
	check.Equal(t, "epoch", r.LastEpoch(), 3)
	r.epochs = Epochs{{1, 0}, {3, 100}, {5, 200}}
	for theirs, want := range map[int32]int64{3: 150, 4: 100} {
		check.Equal(t, "surplus",
			r.surplus(&logs{End: 300, Common: 150}, &welcome{Verdict: diverged, LastEpoch: theirs}), want)
	}
}

func TestAcknowledgedBytesGoOnlyOnceTheControllersKnow(t *testing.T) {
	m := stillMaster(t, noRule, 1)
	r := stillReplica(t, noRule).copyFrom(m, m.end())
	doubt := func(what string, want error) {
		t.Helper()
		_, err := r.sink().aligns((&welcome{Verdict: differs, Epoch: 3, Levels: sameLevels}).encode())
		wantError(t, what, err, want)
		check.Equal(t, what+": the log is cut", r.end() == 0, want == io.EOF)
	}
	disown := r.cfg.Disown
	r.cfg.Disown = func() error { return errDisk }
	doubt("without the note", errDisk)
	r.cfg.Disown = disown
	doubt("in the set", errDisown)
	r.SetRole(Role{Epoch: 3, Master: 1, SetEpoch: 5, SyncStateSet: []int64{1}})
	wantError(t, "in another epoch", r.disown(2), errDisown)
	check.NoError(t, r.store.Disown())
	doubt("torn", errDisown)
	check.NoError(t, r.store.Mended())
	doubt("out of the set", io.EOF)
	check.Equal(t, "notes", r.disowns.Load(), 1)

	r = stillReplica(t, wholeSet).copyFrom(m, m.end())
	r.caughtUp.Store(3)
	doubt("at level 3", io.EOF)
	check.Equal(t, "torn, continuous, notes", fmt.Sprint(r.store.Torn(), r.continuous(), r.disowns.Load()),
		"true false 0")
}

func TestReportDescribesTheLog(t *testing.T) {
	m := stillMaster(t, noRule, 1)
	r := stillReplica(t, wholeSet).copyFrom(m, m.end())
	want := election.Report{Floor: 4, Log: election.Position{Epoch: 3, End: m.end()}}
	want.Synced = want.Log
	expect := func(what string) {
		t.Helper()
		check.Equal(t, what, election.Encode(r.Report()), election.Encode(want))
	}
	expect("following")
	check.NoError(t, r.store.Disown())
	r.mend()
	want.Torn = true
	expect("torn")
	r.caughtUp.Store(3)
	want.Torn, want.Continuous = false, true
	expect("caught up")
	r.mend()
	check.Equal(t, "torn", r.store.Torn(), false)
	r.assume(Role{Epoch: 6, SetEpoch: 4, Rule: wholeSet})
	r.startupEpoch, want.Floor, want.Sealed = 5, 6, 6
	expect("sealed")
	r.serving.Wait()
	check.Equal(t, "wakes the report", r.outdated.Load(), 1)
	r.cfg.Learner, want.Partial = true, true
	expect("a learner")
	r.cfg.Learner = false
	r.store.Pins.Incomplete.Store(true)
	check.Equal(t, "without pinned records", r.Report().Partial, true)
	check.Equal(t, "a master is sealed", m.Report().Sealed, 0)

	check.NoError(t, m.store.Disown())
	m.mend()
	check.Equal(t, "torn below level 3", m.store.Torn(), true)
}

// snapshotOf returns the frames with which a master answers a fetch.
func snapshotOf(m *still, f fetch) ([][]byte, error) {
	c := newTape()
	err := (&source{n: m.Node, nc: c, epoch: 3}).serveFetch(m.t.Context(), f.encode()[4:])
	return c.frames(), err
}

func TestSnapshotIsOfTheEpochAndWhole(t *testing.T) {
	m := stillMaster(t, noRule, 1)
	good := check.Must(snapshotOf(m, fetch{Epoch: 3}))
	var head snapshot
	var body chunk
	check.NoError(t, head.decode(good[0][4:]))
	check.NoError(t, body.decode(good[1][4:]))
	for name, c := range map[string]struct {
		change func(*snapshot, *chunk)
		want   error
	}{
		"good":                     {func(*snapshot, *chunk) {}, nil},
		"another epoch":            {func(s *snapshot, _ *chunk) { s.Epoch++ }, errEpoch},
		"another base":             {func(s *snapshot, _ *chunk) { s.Base++ }, errFrame},
		"too long":                 {func(s *snapshot, _ *chunk) { s.Size-- }, errFrame},
		"too short":                {func(s *snapshot, _ *chunk) { s.Size++ }, io.EOF},
		"a chunk of another epoch": {func(_ *snapshot, c *chunk) { c.Epoch++ }, errFrame},
		"a gap":                    {func(_ *snapshot, c *chunk) { c.Offset++ }, errFrame},
	} {
		s, piece, frame := head, body, slices.Clone(good[1])
		c.change(&s, &piece)
		piece.putHeader(frame)
		r, conn := stillReplica(t, wholeSet), newTape(s.encode(), frame)
		k := r.sink()
		k.levels.Min = format.Current
		wantError(t, name, k.fetch(conn, conn.in, false), c.want)
		if c.want == nil {
			check.Equal(t, "level", r.store.Level(), format.Current)
			r.stepDown(Role{}, false)
			check.Equal(t, "partial and torn", r.Report().Partial && r.store.Torn(), true)
			r.assume(Role{Epoch: 4, Master: 2, SetEpoch: 5, SyncStateSet: []int64{2}})
			check.Equal(t, "master before its log has reached the state", r.Status().Master, false)
		}
	}
	for _, op := range []vfs.Op{vfs.OpCreate, vfs.OpWriteAt} {
		r, conn := stillReplica(t, noRule), newTape(good...)
		r.fail(op, r.snapshots()+"/*")
		wantError(t, "receiving", r.sink().fetch(conn, conn.in, false), errDisk)
		m.fail(op, m.snapshots()+"/*")
		_, err := snapshotOf(m, fetch{Epoch: 3})
		wantError(t, "sending", err, errDisk)
	}
	_, err := snapshotOf(m, fetch{Epoch: 2})
	wantError(t, "a fetch of another epoch", err, errEpoch)
	_, err = snapshotOf(stillReplica(t, noRule), fetch{Epoch: 3})
	wantError(t, "a fetch from a replica", err, errEpoch)
	conn := newTape((&fetch{Epoch: 3}).encode())
	_, err = (&source{n: m.Node, nc: conn, epoch: 3}).greet(t.Context(), conn.in)
	wantError(t, "a fetch without a hello", err, errStranger)
}

func TestReplicaThatSkipsSegmentsSaysSo(t *testing.T) {
	m, r := stillMaster(t, noRule, 70), stillReplica(t, noRule)
	r.cfg.SyncFromLastFile = true
	r.cfg.Electable = true
	for size, want := range []bool{false, true} {
		check.Equal(t, "it may skip", r.maySkip(&welcome{Min: 7, End: 7 + testSegment + int64(size)}), want)
	}
	w := welcome{Verdict: outOfRange, Epoch: 3, End: m.end(), Levels: sameLevels}
	conn, err := r.sink().aligns(append([][]byte{w.encode()}, check.Must(snapshotOf(m, fetch{3, true}))...)...)
	wantError(t, "the second hello", err, io.EOF)
	var h hello
	sent := conn.frames()
	check.NoError(t, h.decode(sent[2][4:]))
	check.Equal(t, "fetch", string(sent[1]), string((&fetch{3, true}).encode()))
	check.Equal(t, "begin, skipped", fmt.Sprint(h.Min, h.Skipped), fmt.Sprint(testSegment, testSegment))

	r = stillReplica(t, noRule)
	r.cfg.SyncFromLastFile, r.cfg.Electable = true, true
	check.Equal(t, "partial without the file", r.Report().Partial, false)
	check.NoError(t, r.store.Reset(testSegment))
	check.NoError(t, r.saveSkipped(testSegment))
	check.Equal(t, "partial", r.Report().Partial, true)
	check.NoError(t, r.disk.WriteFileAtomic(r.skippedFile(), []byte("x")))
	_, err = r.hello(Role{})
	wantError(t, "a damaged file", err, r.skippedFile())
	check.Equal(t, "partial with a damaged file", r.Report().Partial, true)
	r.cfg.Electable = false
	check.Equal(t, "partial without elections", r.Report().Partial, false)
}

func TestNodeDoesNotStartOnFilesThatItCannotUse(t *testing.T) {
	s := newStill(t, 1)
	starts := func(what string, want error) {
		t.Helper()
		_, err := New(s.cfg, s.store, s.disk, s.log)
		wantError(t, what, err, want)
	}
	check.NoError(t, s.disk.WriteFileAtomic(s.cfg.EpochFile, []byte("x")))
	starts("damaged", nil)
	check.Equal(t, "torn", s.store.Torn(), true)
	check.NoError(t, s.saveEpochs(Epochs{{3, 0}}))
	for _, c := range [][2]string{
		{string(vfs.OpRename), s.cfg.EpochFile}, {string(vfs.OpReadFile), s.cfg.EpochFile},
		{string(vfs.OpRemoveAll), s.snapshots()}, {string(vfs.OpRemoveAll), s.joinFile()},
	} {
		s.fail(vfs.Op(c[0]), c[1])
		starts(fmt.Sprint(c), errDisk)
	}
}

// answering makes each address answer with a frame, and lists those that were asked.
func (s *still) answering(answers map[string][]byte) (asked *[]string) {
	asked = new([]string)
	s.cfg.HAAddr = func(_ context.Context, addr string) (string, error) {
		*asked = append(*asked, addr)
		return addr, map[string]error{"down": errSilent}[addr]
	}
	s.cfg.Dial = func(_ context.Context, addr string) (net.Conn, error) { return newTape(answers[addr]), nil }
	return asked
}

func TestRepairTakesRecordsOfTheSameHistory(t *testing.T) {
	r := stillReplica(t, noRule)
	r.role.MasterAddr, r.epochs = "master", Epochs{{2, 50}}
	answer := func(epoch, part int32, offset int64) []byte {
		return dataFrame(data{Epoch: epoch, Part: Epoch{part, 50}, Offset: offset, Body: []byte("records")})
	}
	asked := r.answering(map[string][]byte{
		"epoch": answer(4, 2, 50), "part": answer(3, 1, 50), "offset": answer(3, 2, 51), "kind": ackFrame(3, 0),
		"good": answer(3, 2, 50),
	})
	peers := []string{"master", "down", "epoch", "part", "offset", "kind", "good", "unasked"}
	r.cfg.Peers = func(context.Context) ([]string, error) { return peers, nil }
	check.Equal(t, "records", string(check.Must(r.readRemote(t.Context(), 50, 9))), "records")
	check.Equal(t, "asked", fmt.Sprint(*asked), fmt.Sprint(peers[:7]))
	_, err := r.readRemote(t.Context(), 49, 9)
	wantError(t, "before the first epoch", err, "does not follow")
}
