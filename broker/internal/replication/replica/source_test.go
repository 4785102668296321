package replica

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/state"
)

func TestIdleSourceTellsTheConfirmOffsetAndThatItLives(t *testing.T) {
	m, c := stillMaster(t, noRule, 0, 2), newTape()
	s := &source{n: m.Node, epoch: 3, feed: check.Must(remoting.NewFeed(c)), wanted: make(chan struct{}, 1)}
	cut := &cutter{n: m.Node}
	looks := func(what string, frames int, next time.Duration) {
		t.Helper()
		check.Equal(t, what+": next look", s.look(cut), next)
		check.Equal(t, what+": frames", len(c.frames()), frames)
	}
	const soon, late = 10 * time.Millisecond, 600 * time.Millisecond
	looks("idle", 0, late)
	looks("rested", 1, late)
	end := m.write(1)
	s.push(cut)
	check.Equal(t, "frames, wakes, bytes", fmt.Sprint(len(c.frames()), len(s.wanted), m.Sent()), fmt.Sprint(1, 1, end))
	m.confirmTo(end)
	looks("after a frame", 0, soon)
	s.busy = true
	looks("busy", 0, soon)
	s.busy = false
	looks("confirmed", 1, late)
	check.Equal(t, "told", s.told, end)

	c.deaf = true
	next := m.write(1)
	s.push(cut)
	check.Equal(t, "busy with the rest", s.busy && int64(len(s.rest)) == 4+dataHead+next-end-1, true)
}

func TestOnlyAReplicaWithWaitingConsumersIsToldOfTheConfirmOffsetAtOnce(t *testing.T) {
	m, c := stillMaster(t, noRule, 0, 2), newTape()
	s := &source{n: m.Node, epoch: 3, feed: check.Must(remoting.NewFeed(c)), wanted: make(chan struct{}, 1)}
	pushes := func(what string, frames int) {
		t.Helper()
		if s.mayHaveNews() {
			s.push(&cutter{n: m.Node})
		}
		check.Equal(t, what, len(c.frames()), frames)
	}
	first := m.write(1)
	pushes("a record", 1)
	m.confirmTo(first)
	pushes("its confirmation, without consumers", 0)

	s.eager.Store(true)
	second, third := m.write(1), m.write(1)
	pushes("two records", 1)
	m.confirmTo(second)
	pushes("a confirmation that another will follow", 0)
	m.confirmTo(third)
	pushes("the last confirmation", 1)
	check.Equal(t, "told", s.told, third)
	pushes("nothing new", 0)
}

func TestRecordsThatArriveDuringAPushAreLeftToTheConnection(t *testing.T) {
	m, c := stillMaster(t, noRule, 0, 2), &hookedTape{tape: newTape()}
	s := &source{n: m.Node, epoch: 3, feed: check.Must(remoting.NewFeed(c)), wanted: make(chan struct{}, 1)}
	first := m.write(1)
	c.beforeWrite = func() {
		m.write(1)
		s.push(&cutter{n: m.Node}) // This would never return if it waited for the first caller.
	}
	s.push(&cutter{n: m.Node})
	check.Equal(t, "sent, busy, wakes", fmt.Sprint(s.at, s.busy, len(s.wanted)), fmt.Sprint(first, true, 1))
}

// fullLink takes no bytes.
type fullLink struct{ net.Conn }

func (fullLink) TryWrite([]byte) (int, error) { return 0, nil }

func TestAWriteWaitsForAReplicaThatAnswers(t *testing.T) {
	for answers, want := range map[int]time.Duration{0: silence, 5: 5*time.Second + silence, 20: sharedLag} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := net.Pipe()
			s := &source{n: &Node{started: time.Now()}, feed: check.Must(remoting.NewFeed(fullLink{c}))}
			for i := range answers {
				defer time.AfterFunc(time.Duration(i+1)*time.Second, func() { s.heard.Store(s.n.uptime()) }).Stop()
			}
			check.Equal(t, "it fails", s.writeAll([]byte{1}) != nil, true)
			check.Equal(t, "after", time.Since(s.n.started), want)
		})
	}
}

func TestAShutdownEndsAWriteThatWaits(t *testing.T) {
	m := stillMaster(t, noRule, 1, 2)
	c, replica := net.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, _ = replica.Read(make([]byte, 1)) // The write has begun.
		cancel()
	}()
	s := &source{
		n: m.Node, nc: fullLink{c}, id: 2, epoch: 3, busy: true,
		wanted: make(chan struct{}, 1), over: make(chan struct{}),
	}
	wantError(t, "send", s.send(ctx, bufio.NewReader(c), &hello{}), io.ErrClosedPipe)
}

type hookedTape struct {
	*tape
	beforeWrite func()
}

func (c *hookedTape) TryWrite(p []byte) (int, error) {
	c.beforeWrite()
	return c.tape.TryWrite(p)
}

func TestFramesEndWithTheirEpoch(t *testing.T) {
	m := stillMaster(t, noRule, 2)
	second := m.end()
	m.assume(Role{Epoch: 5, Master: 1, SetEpoch: 5, SyncStateSet: []int64{1}})
	end, cut := m.write(1), &cutter{n: m.Node}
	for _, c := range []struct {
		from, to int64
		part     int32
	}{{second / 2, second, 3}, {second / 2, second, 3}, {second, end, 5}, {0, second, 3}, {end, end, 0}} {
		var d data
		check.NoError(t, d.decode(check.Must(cut.cut(5, c.from, batchBytes)).frame[4:]))
		check.Equal(t, "frame", fmt.Sprint(d.Offset, d.Offset+int64(len(d.Body)), d.Part.Epoch),
			fmt.Sprint(c.from, c.to, c.part))
	}
}

func TestOnlyTheMasterOfTheEpochTakesAnUnreadableFrameForDamage(t *testing.T) {
	m := stillMaster(t, noRule, 2)
	m.assume(Role{Epoch: 5, Master: 1, SetEpoch: 5, SyncStateSet: []int64{1}})
	for _, epoch := range []int32{3, 5} {
		const insideARecord = 9
		_, err := (&cutter{n: m.Node}).cut(epoch, insideARecord, batchBytes)
		check.Equal(t, fmt.Sprint("epoch ", epoch, ": failed, damaged"), fmt.Sprint(err != nil, m.store.Damaged()),
			fmt.Sprint(true, epoch == 5))
	}
}

func TestOnlyOneProposalIsOnItsWay(t *testing.T) {
	m := stillMaster(t, noRule, 0, 2)
	asked, answer := make(chan struct{}, 9), make(chan error)
	m.cfg.Reconfigure = func(context.Context, Role, map[int64]int64) (Role, error) {
		asked <- struct{}{}
		return Role{}, <-answer
	}
	check.Equal(t, "interval without the replica", m.checkInterval(), 10*time.Millisecond)
	for range 3 {
		m.checkSyncStateSet(t.Context(), time.Now().Add(time.Minute))
	}
	answer <- ErrRefused
	close(answer)
	m.serving.Wait()
	check.Equal(t, "requests and the proposal", fmt.Sprint(len(asked), m.leader.proposed), "1 []")
	m.connect(2)
	check.Equal(t, "interval with it", m.checkInterval(), 200*time.Millisecond)
	check.Equal(t, "interval of a replica", newStill(t, 2).checkInterval(), time.Second)
}

func TestReplicaTakesFloorAndWaiverOnlyFromAMasterThatAnswers(t *testing.T) {
	r := stillReplica(t, noRule)
	answers, board := make(chan []byte), r.store.Pins
	r.cfg.HAAddr = func(context.Context, string) (string, error) { return "master", nil }
	r.cfg.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		select {
		case frame := <-answers:
			return newTape(frame), nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	k := r.sink()
	defer k.stopReports()
	holds := func(floor, waiver int64) {
		t.Helper()
		check.Eventually(t, fmt.Sprint("the board has ", floor, waiver), func() bool {
			return board.MasterFloor.Load() == floor && board.Waiver.Load() == waiver
		})
		board.Report.Send()
	}
	k.startReports(t.Context())
	answers <- (&floorAnswer{Floor: 7, Waiver: 9}).encode()
	holds(7, 9)
	answers <- nil
	holds(7, 0)
	k.stopReports()
	check.Equal(t, "reports after their end", k.reports != nil || board.MasterFloor.Load() != 0, false)
}

func TestListOfUploadsIsWholeAndOfTheEpoch(t *testing.T) {
	bucket := objstoretest.NewMem()
	s := newStill(t, 1, func(c *store.Config) {
		c.Cold = &cold.Config{Open: func() (objstore.Store, error) { return bucket, nil }}
	})
	list := func(kind byte, epoch, damage uint32) []byte {
		frame := binary.BigEndian.AppendUint32([]byte{0, 0, 0, 0, kind}, epoch)
		return closeFrame(binary.BigEndian.AppendUint32(frame, crc32.Checksum(frame[4:], castagnoli)+damage))
	}
	asked := s.answering(map[string][]byte{
		"epoch": list(kindUploads, 4, 0), "kind": list(kindFloor, 3, 0), "sum": list(kindUploads, 3, 1),
		"short": {0, 0, 0, 1, kindUploads},
	})
	s.assume(Role{Epoch: 3, Master: 1, SetEpoch: 4, SyncStateSet: []int64{1}})
	archiver := s.store.Archiver("c", "g",
		func(op cold.Op) error { return s.store.Propose(nil, state.ColdOp(op.Encode())) })
	check.NoError(t, archiver.Step(t.Context(), cold.Policy{}))
	check.NoError(t, s.adoptUploads(t.Context(), Role{}))
	check.Equal(t, "questions without a backlog", len(*asked), 0)
	s.write(70)
	for addr, want := range map[string]error{
		"epoch": errEpoch, "kind": errFrame, "sum": errFrame, "short": errFrame, "down": errSilent,
	} {
		wantError(t, addr, s.adoptUploads(t.Context(), Role{Epoch: 3, MasterAddr: addr}), want)
	}
}

func TestNothingIsInstalledBeforeItsNotesAreOnDisk(t *testing.T) {
	m := stillMaster(t, noRule, 1)
	frames := check.Must(snapshotOf(m, fetch{Epoch: 3}))
	for file, rule := range map[string]election.Rule{"/store/epochs.skipped*": noRule,
		"/store/castor.checkpoint*": wholeSet} {
		r, conn := stillReplica(t, rule), newTape(frames...)
		r.fail(vfs.OpWriteAt, file)
		wantError(t, file, r.sink().fetch(conn, conn.in, true), errDisk)
		check.Equal(t, file+": installed", r.store.Joining(), false)
	}
	r := stillReplica(t, noRule)
	check.NoError(t, r.saveEpochs(Epochs{{2, 0}}))
	r.fail(vfs.OpRename, r.cfg.EpochFile)
	conn, err := r.sink().aligns()
	wantError(t, "an empty epoch that stays on disk", err, errDisk)
	check.Equal(t, "bytes of a hello", conn.out.Len(), 0)
}

func TestBytesAfterAJavaBlankRecordAreNotCompared(t *testing.T) {
	m, r := stillMaster(t, noRule, 70), stillReplica(t, noRule)
	r.copyFrom(m, testSegment)
	const from = testSegment - tailBytes
	tail := m.bytes(from, testSegment)
	tail[len(tail)-1] = 0xFF
	_, err := r.followsJava(fixedEpoch, JavaMaster{End: testSegment}, java(int64(from), int32(tailBytes), tail))
	wantError(t, "the end of a segment", err, io.EOF)

	for size, good := range map[uint32]bool{message.BlankSize - 1: false, message.BlankSize: true, 100: true,
		101: false} {
		_, err := wholeRecords(java(size, uint32(0)), 100)
		check.Equal(t, fmt.Sprint("a record of ", size), err == nil, good)
	}
}

func TestPaceCountsASecondAtATime(t *testing.T) {
	var p pace
	for _, c := range []struct {
		ms   int
		rate int64
		want time.Duration
	}{{0, 100, 500}, {250, 100, 750}, {1000, 100, 500}, {1001, 100, 500}, {1001, 200, 250}, {1001, 0, 0}} {
		check.Equal(t, fmt.Sprint(c), p.pause(50, c.rate, at(c.ms)), c.want*time.Millisecond)
	}
}
