package replica

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
)

// fixedMaster serves slaves, also those of Java, and waits for two copies.
func fixedMaster(t *testing.T) (m *FixedMaster, s *still, addr string) {
	s = newStill(t, 0, func(c *store.Config) { c.Replicated = false })
	s.cfg.AcceptJava = true
	rule := func() Quorum { return Quorum{Copies: 2, MinCopies: 2, MaxGap: 1 << 30, MaxLag: time.Hour} }
	m = check.Must(NewFixedMaster(s.cfg, rule, s.store, s.disk, s.log))
	s.Node = m.Node
	l, run := check.Must(net.Listen("tcp", "127.0.0.1:0")), lifecycle.New(context.Background())
	run.Go("master", func(ctx context.Context) error { return m.Serve(ctx, l) })
	t.Cleanup(func() { check.NoError(t, run.Stop()) })
	return m, s, l.Addr().String()
}

func TestFixedSlaveFollows(t *testing.T) {
	m, master, addr := fixedMaster(t)
	end := master.write(3)
	check.Equal(t, "alone", fmt.Sprint(m.Enough(), m.Replicated(), m.Status().Role.SyncStateSet), "false false [0]")
	s := newStill(t, 2)
	s.cfg.HAAddr = func(_ context.Context, addr string) (string, error) { return addr, nil }
	check.NoError(t, s.store.Disown())
	slave, run := check.Must(NewFixedSlave(s.cfg, s.store, s.disk, s.log)), lifecycle.New(t.Context())
	check.Equal(t, "torn", s.store.Torn(), false)
	run.Go("slave", func(ctx context.Context) error { return slave.Follow(ctx, addr) })
	defer func() { check.NoError(t, run.Stop()) }()
	check.Eventually(t, "the slave has the log", func() bool {
		return m.Enough() && m.Replicated() && s.store.Confirmed() == end &&
			fmt.Sprint(m.Status().Role.SyncStateSet) == "[0 2]"
	})
	connection := (*m.sources.Load())[0]
	for _, level := range []format.Level{format.Oldest, format.Current} {
		check.NoError(t, m.RaiseLevel(level))
		end = master.write(1)
		check.Eventually(t, "the slave has the next record", func() bool { return s.store.Confirmed() == end })
		check.Equal(t, "its level", s.store.Level(), level)
		check.Equal(t, "it has stayed connected", slices.Contains(*m.sources.Load(), connection), true)
	}
	check.Eventually(t, "the slave is a member",
		func() bool { member, least := m.standing(2); return member && least == 2 })
	member, _ := m.standing(3)
	check.Equal(t, "a stranger is a member", member, false)
}

// java encodes the fields of a frame of Apache RocketMQ.
func java(fields ...any) (frame []byte) {
	for _, f := range fields {
		frame = check.Must(binary.Append(frame, binary.BigEndian, f))
	}
	return frame
}

func TestJavaSlaveIsServed(t *testing.T) {
	m, master, addr := fixedMaster(t)
	first := master.write(1)
	dial := func(from int64) (net.Conn, *javaWire) {
		nc := check.Must(net.Dial("tcp", addr))
		t.Cleanup(func() { _ = nc.Close() })
		check.NoError(t, nc.SetDeadline(time.Now().Add(check.Timeout)))
		w := &javaWire{Reader: nc, Writer: nc}
		check.NoError(t, w.ack(from))
		return nc, w
	}
	receive := func(w *javaWire, from, to int64) {
		t.Helper()
		for from < to {
			if d := check.Must(w.data()); len(d.Body) > 0 {
				check.Equal(t, "offset", d.Offset, from)
				check.Equal(t, "bytes", bytes.Equal(d.Body, master.bytes(from, from+int64(len(d.Body)))), true)
				from += int64(len(d.Body))
			}
		}
	}
	acked := func(want ...int64) {
		t.Helper()
		check.Eventually(t, fmt.Sprint("the slaves have ", want), func() bool {
			all := m.Status().Acked
			for i, offset := range want {
				if got, ok := all[FirstJavaID+int64(i)]; !ok || got != offset {
					return false
				}
			}
			return len(all) == len(want)
		})
	}
	refused := func(nc net.Conn, reason string) {
		t.Helper()
		_, _ = io.Copy(io.Discard, nc) // It ends with the connection.
		check.Eventually(t, reason, func() bool {
			return bytes.Contains(fmt.Append(nil, master.logs.All()), []byte(reason))
		})
	}
	nc, w := dial(0)
	receive(w, 0, first)
	end := master.write(70)
	receive(w, first, end)
	check.NoError(t, w.ack(end-1))
	acked(testSegment)
	check.NoError(t, w.ack(end))
	check.Eventually(t, "the log is confirmed", func() bool { return master.store.Confirmed() == end })
	dial(end)
	acked(end, end)
	dial(end - 1)
	acked(end, end, testSegment)
	check.NoError(t, w.ack(end+1))
	refused(nc, "which it was not sent")
	nc, _ = dial(end + 1)
	refused(nc, "outside this master's")
}

// followsJava has a replica follow a Java master that sends these frames, and returns its answers.
func (s *still) followsJava(epoch int32, master JavaMaster, frames ...[]byte) ([]byte, error) {
	c := newTape(frames...)
	master.CopyMetadata = func(context.Context) {}
	s.cfg.InspectJava = func(context.Context, string) (*JavaMaster, error) { return &master, nil }
	s.cfg.DialJava = func(context.Context, string) (net.Conn, error) { return c, nil }
	s.cfg.HAAddr = func(context.Context, string) (string, error) { return "java", nil }
	err := (&sink{n: s.Node, role: Role{Epoch: epoch}}).follow(s.t.Context())
	return c.out.Bytes(), err
}

func TestClassicJavaMasterIsFollowed(t *testing.T) {
	m := stillMaster(t, noRule, 0)
	first, end := m.write(1), m.write(1)
	frame := func(from, to int64) []byte { return java(from, int32(to-from), m.bytes(from, to)) }
	flipped := func(frame []byte, at int) []byte { frame[at]++; return frame }
	for name, c := range map[string]struct {
		own    int64
		frames [][]byte
		want   any
		acks   []int64
	}{
		"in pieces": {0, [][]byte{frame(1, first+9), java(int64(0), int32(0)), frame(first+9, end)}, io.EOF,
			[]int64{1, first, first, end}},
		"a gap":             {0, [][]byte{frame(2, end)}, "sends offset 2 instead of 1", []int64{1}},
		"a damaged body":    {0, [][]byte{flipped(frame(1, end), 500)}, message.ErrCRC, []int64{1}},
		"a damaged length":  {0, [][]byte{flipped(frame(1, end), javaClassicHead)}, errFrame, []int64{1}},
		"the same tail":     {first, [][]byte{frame(1, 9), frame(9, end)}, io.EOF, []int64{1, 9, end}},
		"another tail":      {first, [][]byte{flipped(frame(1, end), 500)}, errStay, []int64{1}},
		"a negative length": {0, [][]byte{java(int64(1), int32(-1))}, errFrame, []int64{1}},
		"a huge frame":      {0, [][]byte{java(int64(1), int32(javaMaxFrame+1))}, errFrame, []int64{1}},
		"the largest frame": {0, [][]byte{java(int64(1), int32(javaMaxFrame))}, io.EOF, []int64{1}},
	} {
		r := newStill(t, 2)
		if c.own > 0 {
			check.NoError(t, r.appendFrame(&data{Body: m.bytes(0, c.own)}))
			check.NoError(t, r.store.Log.Write())
		}
		acks, err := r.followsJava(fixedEpoch, JavaMaster{End: end}, c.frames...)
		wantError(t, name, err, c.want)
		check.Equal(t, name+": acknowledged", fmt.Sprintf("%x", acks), fmt.Sprintf("%x", java(c.acks)))
		check.Equal(t, name+": copied", r.end() == end, c.acks[len(c.acks)-1] == end)
		check.Equal(t, "metadata is imported later", check.Must(r.store.JavaImportDeferred()), true)
	}
	r := newStill(t, 2)
	acks, err := r.followsJava(fixedEpoch, JavaMaster{Min: testSegment, End: 2 * testSegment})
	wantError(t, "a log that begins later", err, io.EOF)
	check.Equal(t, "begins", r.store.Log.Min() == testSegment && bytes.Equal(acks, java(int64(testSegment))), true)
	for _, failure := range []error{nil, errSilent} {
		r.cfg.InspectJava = func(context.Context, string) (*JavaMaster, error) { return nil, failure }
		isJava, err := (&sink{n: r.Node}).followJava(t.Context(), "")
		check.Equal(t, "a master of unknown kind is left alone", isJava && err == failure, failure != nil)
	}
}

func TestJavaMasterWithControllersIsFollowed(t *testing.T) {
	m := stillMaster(t, noRule, 0)
	first, end := m.write(1), m.write(1)
	answer := func(state int32, end int64, epochs ...Epoch) []byte {
		return java(state, int32(javaEpochSize*len(epochs)), end, int32(0), epochs)
	}
	frame := func(state int32, part Epoch, from, to, confirm int64) []byte {
		return java(state, int32(to-from), from, part, confirm, m.bytes(from, to))
	}
	three, four := Epoch{3, 0}, Epoch{4, first}
	for name, c := range map[string]struct {
		own, confirmed int64
		frames         [][]byte
		want           any
		result         string // The end, the confirm offset and the last epoch.
	}{
		"a new epoch": {0, 0, [][]byte{answer(1, end, three), frame(2, four, 0, end, end-1)}, io.EOF,
			fmt.Sprint(end, first, 4)},
		"an epoch inside a record": {0, 0, [][]byte{answer(1, end, three, Epoch{4, 9}), frame(2, three, 0, end, 0)},
			"inside a record", "0 0 0"},
		"a longer log":       {end, 0, [][]byte{answer(1, end, three, four)}, io.EOF, fmt.Sprint(first, 0, 3)},
		"confirmed and lost": {end, end, [][]byte{answer(1, end, three, four)}, errStay, fmt.Sprint(end, end, 3)},
		"no handshake":       {0, 0, [][]byte{answer(2, end, three)}, errFrame, "0 0 0"},
		"no data":            {0, 0, [][]byte{answer(1, 0, three), frame(1, three, 0, end, 0)}, errFrame, "0 0 0"},
		"a negative end":     {0, 0, [][]byte{answer(1, -1)}, errFrame, "0 0 0"},
		"a repeated epoch":   {0, 0, [][]byte{answer(1, end, three, Epoch{3, 9})}, errFrame, "0 0 0"},
		"a negative start":   {0, 0, [][]byte{answer(1, end, Epoch{3, -1})}, errFrame, "0 0 0"},
		"half an epoch":      {0, 0, [][]byte{java(int32(1), int32(4), end, int32(0), int32(3))}, errFrame, "0 0 0"},
	} {
		r := stillReplica(t, noRule)
		r.cfg.Learner, r.cfg.SyncFlush = true, func() bool { return true }
		if c.own > 0 {
			r.copyFrom(m, c.own).confirmTo(c.confirmed)
			check.NoError(t, r.store.Log.Flush())
			r.store.Advance()
		}
		sent, err := r.followsJava(4, JavaMaster{}, c.frames...)
		wantError(t, name, err, c.want)
		check.Equal(t, name, fmt.Sprint(r.end(), r.store.Confirmed(), r.LastEpoch()), c.result)
		check.Equal(t, name+": flushed", r.store.Log.Flushed(), r.end())
		check.Equal(t, "handshake", bytes.HasPrefix(sent, java(int32(1), int16(0), int16(1), int64(2))), true)
		check.Equal(t, name+": acknowledged", c.want != io.EOF || bytes.HasSuffix(sent, java(int32(2), r.end())), true)
	}
}

// The master's log begins after the slave's ends, so the two have no record to compare.
func TestFixedSlaveCopiesNoLogOfAnotherOrigin(t *testing.T) {
	s := newStill(t, 2)
	s.cfg.OtherOrigin = func() bool { return true }
	slave := check.Must(NewFixedSlave(s.cfg, s.store, s.disk, s.log))
	k := &sink{n: slave.Node, role: Role{Epoch: fixedEpoch}, kept: Unknown}
	own, master := net.Pipe()
	check.NoError(t, master.Close())
	err := k.startOver(t.Context(), own, bufio.NewReader(own), &logs{MasterMin: 1 << 30}, &welcome{}, false)
	check.Equal(t, fmt.Sprint(err), errors.Is(err, errStay), true)
}
