package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/state"
)

// history is a projection that lists the offset of every record that it has seen.
type history struct{ offsets []byte }

func (h *history) Apply(at int64, _ *message.View) (bool, error) {
	h.offsets = fmt.Appendf(h.offsets, "%d ", at)
	return true, nil
}
func (*history) Level() format.Level        { return format.Level2 }
func (h *history) Encode(dst []byte) []byte { return append(dst, h.offsets...) }
func (h *history) Decode(data []byte) error { h.offsets = slices.Clone(data); return nil }

func storeConfig(root string, h *history) store.Config {
	return store.Config{
		MoreCommitLogDirs: []string{root + "-disk2"},

		Root: root, CommitLogDir: filepath.Join(root, "commitlog"), SegmentSize: 4096, QueueFile: 2000,
		IndexSlots: 10, IndexItems: 100, FlushInterval: time.Second, SyncTimeout: time.Minute,
		Retention:   store.Retention{MaxUsed: 100, CleanForced: 100, WarningLevel: 100, Batch: 100},
		Projections: []projection.Projection{projection.InMemory("history", h)},
	}
}

type fixture struct {
	*Service
	t       *testing.T
	history history
	time    *clock.Manual
}

func open(t *testing.T, root string) *fixture {
	f := &fixture{t: t, time: clock.NewManual(time.Unix(1_800_000_000, 0))}
	st, err := store.Open(storeConfig(root, &f.history), vfs.OS{}, f.time, zap.NewNop())
	check.NoError(t, err)
	f.Service = NewService(st, vfs.OS{}, f.time, zap.NewNop())
	t.Cleanup(func() { f.dropIdle(0); check.NoError(t, st.Close()) })
	return f
}

func filled(t *testing.T) *fixture {
	f := open(t, t.TempDir())
	f.write()
	return f
}

// write appends a few segments of records.
func (f *fixture) write() {
	for i := range 80 {
		check.NoError(f.t, f.store.Propose(nil, state.Change{Kind: state.KindTopicDelete, Topic: fmt.Sprint("T", i)}))
	}
}

func (f *fixture) begin() string {
	id, err := f.Begin(Manifest{Cluster: "cluster", BrokerName: "group"})
	check.NoError(f.t, err)
	return id
}

func (f *fixture) readAll(id string) (file []byte) {
	for {
		data, err := f.Read(id, int64(len(file)))
		check.NoError(f.t, err)
		if len(data) == 0 {
			return file
		}
		file = append(file, data...)
	}
}

func restore(file []byte, root string, progress Progress) error {
	_, err := Restore(bytes.NewReader(file), storeConfig(root, &history{}), zap.NewNop(), progress, Hooks{})
	return err
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func TestProjectionOutlivesTheLogAndStopsAtTheConfirmOffset(t *testing.T) {
	f := filled(t)
	check.NoError(t, f.store.Clean(true))
	f.write()
	start, end, want := f.store.Log.Min(), f.store.Confirmed(), string(f.history.offsets)
	if start == 0 {
		t.Fatal("no segment has expired")
	}
	id := f.begin()
	f.write()
	check.NoError(t, f.store.Clean(true)) // The backup holds the log.
	root := t.TempDir()
	check.NoError(t, restore(f.readAll(id), root, nil))

	got := open(t, root)
	if st := got.store; st.Log.Min() != start || st.Confirmed() != end || st.Level() != format.Oldest {
		t.Errorf("log %d to %d at level %d, want %d to %d", st.Log.Min(), st.Confirmed(), st.Level(), start, end)
	}
	if string(got.history.offsets) != want {
		t.Errorf("projection %s, want %s", got.history.offsets, want)
	}
	if f.End(id, true); f.LastSaved() != f.time.Now().Unix() {
		t.Errorf("LastSaved = %d", f.LastSaved())
	}
	copied := t.TempDir()
	saved := check.Must(vfs.OS{}.ReadFile(f.store.Dir(lastSavedFile)))
	for text, want := range map[string]int64{
		string(saved): f.LastSaved(), "damaged": 0, "": 0, "-5": 0, "5" + string(saved[1:]): 0,
	} {
		t.Run("restart", func(t *testing.T) {
			check.NoError(t, vfs.OS{}.WriteFileAtomic(filepath.Join(copied, lastSavedFile), []byte(text)))
			check.Equal(t, "LastSaved with "+text, open(t, copied).LastSaved(), want)
			_, err := vfs.OS{}.ReadFile(filepath.Join(copied, lastSavedFile))
			check.Equal(t, "whether the file stays", err == nil, want != 0)
		})
	}
}

func TestSessionsAreLimitedAndExpire(t *testing.T) {
	f := filled(t)
	if f.End(f.begin(), true); f.LastSaved() != 0 {
		t.Error("an unread backup counts as saved")
	}
	var id string
	for range maxSessions {
		id = f.begin()
	}
	_, err := f.Begin(Manifest{Cluster: "cluster", BrokerName: "group"})
	wantError(t, err, "already running")
	_, err = f.Read(id, 7)
	wantError(t, err, "continues at byte 0")

	f.time.Advance(idleTimeout)
	f.dropIdle(idleTimeout)
	_, err = f.Read(id, 0)
	wantError(t, err, "unknown backup")
	if check.NoError(t, f.store.Clean(true)); f.store.Log.Min() == 0 {
		t.Error("expired backups still hold the log")
	}
}

func TestFailedRestoreLeavesNoStore(t *testing.T) {
	f, root := filled(t), t.TempDir()
	file := f.readAll(f.begin())
	wantError(t, restore(file[:len(file)-1], root, nil), "truncated")
	cfg := storeConfig(root, &history{})
	cfg.SegmentSize *= 2
	_, err := Restore(bytes.NewReader(file), cfg, zap.NewNop(), nil, Hooks{})
	wantError(t, err, "mappedFileSizeCommitLog=4096")

	check.NoError(t, restore(file, root, func(_, _ int64) error {
		wantError(t, CheckComplete(vfs.OS{}, root), "has not finished")
		return nil
	}))
	check.NoError(t, CheckComplete(vfs.OS{}, root))
	wantError(t, restore(file, root, nil), "not empty")
	if got := open(t, root).store.Confirmed(); got != f.store.Confirmed() {
		t.Errorf("the log ends at %d, want %d", got, f.store.Confirmed())
	}
}

func TestRestoreKeepsOtherFiles(t *testing.T) {
	f, root := filled(t), t.TempDir()
	path := filepath.Join(root, "notes")
	check.NoError(t, os.WriteFile(path, nil, 0o600))
	wantError(t, restore(f.readAll(f.begin()), root, nil), path)
	_, err := os.Stat(path)
	check.NoError(t, err)
}

func TestRestoreChecksAndUsesEveryLogFolder(t *testing.T) {
	f, root := filled(t), t.TempDir()
	file, progress := f.readAll(f.begin()), func(_, _ int64) error { return nil }
	check.NoError(t, restore(file, root, progress))
	check.NoError(t, os.RemoveAll(root))
	wantError(t, restore(file, root, progress), "not empty: "+root+"-disk2")
}

func smallFile(t testing.TB, level format.Level) []byte {
	var e encoder
	file, err := e.appendManifest(nil, Manifest{Level: level, SegmentSize: 8, SnapshotSize: 2, LogStart: 8, LogEnd: 14})
	check.NoError(t, err)
	for _, payload := range []string{"sn", "one", "two"} {
		file = e.appendFrame(file, []byte(payload))
	}
	return file
}

func TestVerifyFindsEveryChange(t *testing.T) {
	verify := func(file []byte) error { _, err := Verify(bytes.NewReader(file), nil); return err }
	file := smallFile(t, format.Level2)
	check.NoError(t, verify(file))
	for i := range file {
		changed := slices.Clone(file)
		changed[i] ^= 1
		if verify(changed) == nil || verify(file[:i]) == nil {
			t.Errorf("a change or a cut at byte %d was accepted", i)
		}
	}
	const frame = frameHeaderSize + len("one")
	last := len(file) - frame
	wantError(t, verify(slices.Concat(file[:last-frame], file[last:], file[last-frame:last])), "checksum")
	wantError(t, verify(append(file, 0)), "follows its end")
	if err := verify(smallFile(t, format.Current+1)); err == nil || errors.Is(err, ErrDamaged) {
		t.Errorf("a backup of a later release: %v", err)
	}
}

func FuzzVerify(f *testing.F) {
	f.Add(smallFile(f, format.Level2))
	f.Fuzz(func(t *testing.T, file []byte) {
		if m, err := Verify(bytes.NewReader(file), nil); err == nil && m.Size() >= int64(len(file)) {
			t.Errorf("accepted %d bytes as a backup of %d", len(file), m.Size())
		}
	})
}

func TestAStoreThatRootRestoresBelongsToTheOwnerOfItsParent(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user = 4321
	f, parent := filled(t), t.TempDir()
	check.NoError(t, os.Chown(parent, user, user))
	file := f.readAll(f.begin())
	checkOwner := func(path string, entry fs.DirEntry, err error) error {
		check.NoError(t, err)
		check.Equal(t, path, check.Must(entry.Info()).Sys().(*syscall.Stat_t).Uid, user)
		return nil
	}
	wantError(t, restore(file[:len(file)-1], filepath.Join(parent, "failed"), nil), "truncated")
	used := filepath.Join(parent, "used")
	check.NoError(t, os.Mkdir(used, 0o700))
	check.NoError(t, os.WriteFile(filepath.Join(used, "state.db"), nil, 0o600))
	check.NoError(t, errors.Join(os.Chown(used, user, user), os.Chown(filepath.Join(used, "state.db"), user, user)))
	wantError(t, restore(file, used, nil), "not empty")
	check.NoError(t, restore(file, filepath.Join(parent, "store"), nil))
	check.NoError(t, filepath.WalkDir(parent, checkOwner))
}
