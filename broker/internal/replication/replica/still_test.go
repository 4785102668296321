package replica

import (
	"bufio"
	"bytes"
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/removal"
)

var errDisk = errors.New("injected")

// still is a Node that does not run. The test calls its steps.
type still struct {
	*Node
	t    *testing.T
	disk *vfs.Mem
	logs *observer.ObservedLogs

	outdated, ableChanged, disowns atomic.Int32 // They count the callbacks.
}

func newStill(t *testing.T, id int64, options ...func(*store.Config)) *still {
	core, logs := observer.New(zap.WarnLevel)
	s := &still{t: t, disk: vfs.NewMem(clock.Real{}), logs: logs}
	cfg := store.Config{
		Root: "/store", CommitLogDir: "/store/commitlog", StateFile: filepath.Join(t.TempDir(), "state.db"),
		SegmentSize: testSegment, QueueFile: 1000, FlushInterval: time.Hour, Replicated: true,
		ReplicaTimeout: time.Minute, SyncTimeout: time.Minute,
		Retention: store.Retention{MaxUsed: 100, CleanForced: 100, WarningLevel: 100, Interval: time.Hour},
	}
	for _, option := range options {
		option(&cfg)
	}
	st := check.Must(store.Open(cfg, s.disk, clock.Real{}, zap.NewNop()))
	st.Removals = removal.NewLedger(zap.New(core))
	s.Node = check.Must(New(Config{
		Cluster: "c", Group: "g", ID: func() int64 { return id }, EpochFile: "/store/epochs",
		MinInSync: func(*Role) int { return 1 }, Copies: func() int { return 0 }, MaxRate: func() int64 { return 0 },
		MaxLag: func() time.Duration { return time.Hour }, SyncFlush: func() bool { return false },
		Life: func() int64 { return 5 }, Changed: func(Role, bool) {}, Outdated: func() { s.outdated.Add(1) },
		AbleChanged: func() { s.ableChanged.Add(1) }, Disown: func() error { s.disowns.Add(1); return nil },
	}, st, s.disk, zap.New(core)))
	t.Cleanup(func() {
		s.serving.Wait()
		_ = st.Close() // Some tests break the disk.
	})
	return s
}

// assume applies a role. Without the master's address, a replica does not connect.
func (s *still) assume(r Role) *still {
	s.t.Helper()
	s.SetRole(r)
	check.NoError(s.t, s.applyRole(s.t.Context(), r))
	return s
}

// stillMaster returns broker 1 as master of epoch 3 and set 4, with some messages.
func stillMaster(t *testing.T, rule election.Rule, messages int, set ...int64) *still {
	s := newStill(t, 1).assume(Role{Epoch: 3, Master: 1, SetEpoch: 4, SyncStateSet: append(set, 1), Rule: rule})
	s.write(messages)
	return s
}

// stillReplica returns broker 2 as a replica of broker 1 in epoch 3.
func stillReplica(t *testing.T, rule election.Rule, options ...func(*store.Config)) *still {
	return newStill(t, 2, options...).assume(Role{Epoch: 3, Master: 1, SetEpoch: 4, SyncStateSet: []int64{1, 2},
		Rule: rule})
}

var noRule election.Rule

// write appends messages of about 1 KiB, and returns the end of the log.
func (s *still) write(messages int) int64 {
	host := netip.MustParseAddrPort("127.0.0.1:10911")
	for range messages {
		d := &message.Draft{Topic: "T", Body: bytes.Repeat([]byte{7}, 1000), BornHost: host, StoreHost: host}
		check.NoError(s.t, d.Prepare())
		check.NoError(s.t, s.store.Append([]commitlog.Entry{{Draft: d, Next: &s.store.Queues.GetOrCreate("T", 0).Next}},
			nil))
	}
	check.NoError(s.t, s.store.Log.Write()) // Advance alone may leave that to another goroutine.
	s.store.Advance()
	return s.end()
}

func (s *still) end() int64 { return s.store.Log.End() }

// bytes returns a part of one segment.
func (s *still) bytes(from, to int64) []byte {
	return check.Must(s.store.Log.AppendRange(nil, from, int(to-from)))
}

// copyFrom appends a part of one segment of a master's log, without confirming it.
func (s *still) copyFrom(master *still, to int64) *still {
	part, _ := master.epochAt(s.end())
	check.NoError(s.t, s.appendFrame(&data{Part: part, Offset: s.end(), Body: master.bytes(s.end(), to)}))
	check.NoError(s.t, s.store.Log.Write())
	return s
}

// fail makes an operation fail from now on, on the files that match a pattern.
func (s *still) fail(failing vfs.Op, pattern string) {
	s.disk.Inject(func(op vfs.Op, name string, _, _ int64) error {
		if match, _ := filepath.Match(pattern, name); match && op == failing {
			return errDisk
		}
		return nil
	})
}

// tape is a connection that reads what it was given, and keeps what is written.
type tape struct {
	net.Conn
	in     *bufio.Reader
	out    bytes.Buffer
	deaf   bool // TryWrite takes a single byte.
	closed atomic.Bool
}

func newTape(frames ...[]byte) *tape {
	return &tape{in: bufio.NewReader(bytes.NewReader(bytes.Join(frames, nil)))}
}

func (c *tape) Read(p []byte) (int, error)       { return c.in.Read(p) }
func (c *tape) Write(p []byte) (int, error)      { return c.out.Write(p) }
func (c *tape) Close() error                     { c.closed.Store(true); return nil }
func (c *tape) RemoteAddr() net.Addr             { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
func (c *tape) SetDeadline(time.Time) error      { return nil }
func (c *tape) SetReadDeadline(time.Time) error  { return nil }
func (c *tape) SetWriteDeadline(time.Time) error { return nil }

func (c *tape) TryWrite(p []byte) (int, error) {
	if c.deaf {
		p = p[:1]
	}
	return c.Write(p)
}

// frames takes the frames that were written, with their lengths.
func (c *tape) frames() (all [][]byte) {
	for c.out.Len() > 0 {
		all = append(all, closeFrame(append(make([]byte, 4), check.Must(readFrame(&c.out, nil, maxData))...)))
	}
	return all
}

func dataFrame(d data) []byte {
	frame := append(make([]byte, 4+dataHead), d.Body...)
	d.putHeader(frame)
	return frame
}

func ackFrame(epoch int32, end int64) []byte {
	return (&ack{Epoch: epoch, End: end}).put(new([4 + maxAck]byte))
}

// wantError checks that err is an error, or contains a text. For nil it must be nil.
func wantError(t *testing.T, what string, err error, want any) {
	t.Helper()
	switch want := want.(type) {
	case string:
		if err != nil && strings.Contains(err.Error(), want) {
			return
		}
	case error:
		if errors.Is(err, want) {
			return
		}
	default:
		if err == nil {
			return
		}
	}
	t.Fatalf("%s: got %v, want %v", what, err, want)
}
