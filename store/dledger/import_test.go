package dledger

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
)

const testSegment, testBase, firstOffset = 4096, 8 * 4096, 5_000_000

// oldStore has 2 plain records and 20 entries in one queue. Retention has deleted earlier ones.
type oldStore struct {
	testing.TB
	Options
	cfg     store.Config
	log     []byte
	offsets []int64
}

func (s *oldStore) write(name string, data []byte) {
	path := filepath.Join(s.Root, name)
	check.NoError(s, os.MkdirAll(filepath.Dir(path), 0o755))
	check.NoError(s, os.WriteFile(path, data, 0o644))
}

func (s *oldStore) room() int { return testSegment - len(s.log)%testSegment }

func (s *oldStore) pad(first, second uint32) {
	rest := make([]byte, s.room()-prefixSize)
	s.log = append(be.AppendUint32(be.AppendUint32(s.log, first), second), rest...)
}

func (s *oldStore) queue(topic string, next, phy int64) {
	unit := be.AppendUint32(be.AppendUint64(nil, uint64(phy)), 100)
	s.write(fmt.Sprintf("consumequeue/%s/0/%020d", topic, (next-1)*20), append(unit, make([]byte, 28)...))
}

func (s *oldStore) writeLog() {
	for at, dir := 0, "commitlog"; at < len(s.log); at, dir = at+testSegment, "dledger-n0/data" {
		s.write(fmt.Sprintf("%s/%020d", dir, testBase+at), s.log[at:at+testSegment])
	}
}

func newOldStore(t testing.TB) *oldStore {
	s, root := &oldStore{TB: t}, t.TempDir()
	s.Root = t.TempDir()
	s.CommitLogDirs = []string{filepath.Join(s.Root, "commitlog")}
	s.cfg = store.Config{
		MoreCommitLogDirs: []string{t.TempDir()},

		Root: root, CommitLogDir: filepath.Join(root, "commitlog"), SegmentSize: 2 * testSegment, QueueFile: 2000,
		IndexSlots: 10, IndexItems: 100, Retention: store.Retention{MaxUsed: 100, CleanForced: 100, WarningLevel: 100},
	}
	host := netip.MustParseAddrPort("127.0.0.1:1")
	for i := range int64(22) {
		d := message.Draft{Topic: "T", BornHost: host, StoreHost: host, Body: fmt.Appendf(nil, "%500d", i), CRC: i < 2}
		check.NoError(s, d.Prepare())
		if i == 2 {
			s.pad(uint32(s.room()), message.MagicBlank)
		} else if s.room() < headerSize+d.Size()+prefixSize {
			s.pad(paddingMagic, uint32(s.room()))
		}
		if i >= 2 {
			for _, word := range []int{entryMagic<<32 | (headerSize + d.Size()), int(i), 1, testBase + len(s.log), 0} {
				s.log = be.AppendUint64(s.log, uint64(word))
			}
			s.log = be.AppendUint64(s.log, uint64(d.Size()))
		}
		s.offsets = append(s.offsets, int64(testBase+len(s.log)))
		s.log = d.Encode(s.log, firstOffset+i, s.offsets[i], 1000+i)
	}
	s.pad(0, 0)
	s.writeLog()
	s.write("dledger-n0/checkpoint", []byte("endIndex=21\ncommittedIndex=15\n"))
	s.write("config/consumerOffset.json", []byte(`{"offsetTable":{"T@G":{0:5000003}}}`))
	s.queue("Expired", 42, 500)
	return s
}

func (s *oldStore) wantImport(count int64) {
	s.Helper()
	result, err := Import(s.Context(), s.Options, s.cfg, zap.NewNop())
	check.NoError(s, err)
	st, err := store.Open(s.cfg, vfs.OS{}, clock.Real{}, zap.NewNop())
	check.NoError(s, err)
	defer func() { check.NoError(s, st.Close()) }()
	q, expired := st.Queues.Get("T", 0), st.Queues.Get("Expired", 0)
	consumed, _ := st.State.Offset("G", "T", 0)
	got := [...]int64{result.Records, q.Min(), q.Max(), expired.Min(), expired.Max(), consumed}
	if want := [...]int64{count, firstOffset, firstOffset + count, 42, 42, firstOffset + 3}; got != want {
		s.Fatalf("got %v, want %v", got, want)
	}
	for i := range count {
		var v message.View
		unit, err := q.At(firstOffset + i)
		check.NoError(s, err)
		_, err = st.Record(unit.Phy, nil, &v)
		check.NoError(s, err)
		check.NoError(s, v.Verify(unit.Phy))
		if string(v.Body()) != fmt.Sprintf("%500d", i) || v.StoreTimestamp() != 1000+i || unit.Phy <= s.offsets[21] {
			s.Errorf("message %d at %d is %q", i, unit.Phy, bytes.TrimSpace(v.Body()))
		}
	}
}

func (s *oldStore) damage(record int) {
	s.log[s.offsets[record]-testBase+200]++
	s.writeLog()
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func TestImportsCommittedEntries(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*oldStore)
		count  int64
	}{
		"checkpoint":       {func(*oldStore) {}, 16},
		"stale checkpoint": {func(s *oldStore) { s.queue("T", firstOffset+19, s.offsets[18]) }, 19},
		"tail":             {func(s *oldStore) { s.Tail = true }, 22},
		"torn tail":        {func(s *oldStore) { s.Tail = true; s.damage(21) }, 21},
	} {
		t.Run(name, func(t *testing.T) {
			s := newOldStore(t)
			c.change(s)
			s.wantImport(c.count)
		})
	}
}

func TestRefusals(t *testing.T) {
	for text, change := range map[string]func(*oldStore){
		"after index 9":             func(s *oldStore) { s.damage(10) },
		"after index -1":            func(s *oldStore) { s.damage(1) },
		"does not end where":        func(s *oldStore) { s.write(fmt.Sprintf("commitlog/%020d", 0), []byte{1}) },
		"no valid committedIndex":   func(s *oldStore) { s.write("dledger-n0/checkpoint", []byte("x")) },
		"overlaps":                  func(s *oldStore) { s.cfg.Root = filepath.Join(s.Root, "new") },
		"storePathDLedgerCommitLog": func(s *oldStore) { s.DataDirs = []string{s.TempDir()} },
		"not empty":                 func(s *oldStore) { s.wantImport(16) },
	} {
		s := newOldStore(t)
		change(s)
		_, err := Import(t.Context(), s.Options, s.cfg, zap.NewNop())
		wantError(t, err, text)
	}
}

func TestImportThatWouldHideDataIsRefused(t *testing.T) {
	s := newOldStore(t)
	s.write("kvStore/1.sst", []byte("x"))
	_, err := Import(t.Context(), s.Options, s.cfg, zap.NewNop())
	wantError(t, err, "folder kvStore")
	s.cfg.DespiteLosses = true
	check.Must(Import(t.Context(), s.Options, s.cfg, zap.NewNop()))
}

// compactionReader stands for the converter of compacted topics.
type compactionReader struct {
	store.JavaConverter
	read []byte
}

func (c *compactionReader) ImportJava(s *store.Store) (err error) {
	c.read, err = os.ReadFile(s.Dir("compaction/compactionLog/State/0/00000000000000000000"))
	return err
}

func TestImportShowsTheCompactionLogToTheTakeOver(t *testing.T) {
	s, reader := newOldStore(t), new(compactionReader)
	s.write("compaction/compactionLog/State/0/00000000000000000000", []byte("x"))
	s.cfg.Converters = []store.JavaConverter{reader}
	check.Must(Import(t.Context(), s.Options, s.cfg, zap.NewNop()))
	check.Equal(t, "read", string(reader.read), "x")
	_, err := os.Lstat(filepath.Join(s.cfg.Root, "compaction"))
	check.Equal(t, "the link is removed", os.IsNotExist(err), true)
}

func TestInterruptedImport(t *testing.T) {
	s, c := newOldStore(t), conf.Default[conf.Broker]()
	c.StorePathRootDir = s.Root
	wantError(t, CheckStore(vfs.OS{}, c), "castor store import")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := Import(ctx, s.Options, s.cfg, zap.NewNop())
	wantError(t, err, "canceled")
	c.StorePathRootDir = s.cfg.Root
	wantError(t, CheckStore(vfs.OS{}, c), "has not finished")
	check.NoError(s, os.WriteFile(filepath.Join(s.cfg.Root, "state.db"), []byte("left by a killed import"), 0o644))
	s.wantImport(16)
	check.NoError(s, CheckStore(vfs.OS{}, c))
}

func FuzzScan(f *testing.F) {
	log := newOldStore(f).log
	f.Add(log[:testSegment], false)
	f.Add(log[testSegment:2*testSegment], true)
	f.Fuzz(func(t *testing.T, data []byte, wrapped bool) {
		file := segment{base: testBase, size: int64(len(data))}
		if wrapped {
			file.base += testSegment
		}
		s := &scanner{index: -1, visit: func(offset int64, v *message.View) error {
			if !bytes.HasPrefix(data[offset-file.base:], v.Bytes()) {
				t.Errorf("there is no such record at %d", offset)
			}
			return nil
		}}
		if err := s.scan(bufio.NewReader(bytes.NewReader(data)), file, wrapped); err != nil && err != errEnd {
			t.Error(err)
		}
	})
}
