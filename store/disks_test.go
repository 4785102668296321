package store

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
)

// diskRig is a store without goroutines in which each top folder is a disk of its own.
type diskRig struct {
	*vfs.Mem
	t     *testing.T
	cfg   Config
	used  map[byte]int64 // Percent of a disk that other files use. A segment adds 1.
	s     *testStore
	acked []stored
}

func newDiskRig(t *testing.T) *diskRig {
	r := &diskRig{Mem: vfs.NewMem(clock.Real{}), t: t, cfg: testConfig("/r/store", false), used: map[byte]int64{}}
	r.cfg.StateFile = filepath.Join(t.TempDir(), "state.db")
	r.cfg.CommitLogDir, r.cfg.MoreCommitLogDirs = "/c/log", []string{"/a/log/", "/b/log", "/a/log"}
	limits := &r.cfg.Retention
	limits.MaxUsed, limits.CleanForced, limits.WarningLevel, limits.Force = 75, 85, 90, true
	t.Cleanup(r.close)
	return r
}

func (r *diskRig) Usage(path string) (total, free int64, err error) {
	files, _ := r.ReadDir(path[:2] + "/log")
	used := (r.used[path[1]] + int64(len(files))) * r.cfg.SegmentSize
	if r.s != nil {
		used += r.s.Log.UnfreedIn(path[:2] + "/log")
	}
	total = 100*r.cfg.SegmentSize + int64(path[1])
	return total, total - used, nil
}

func (r *diskRig) open() *diskRig {
	r.t.Helper()
	r.close()
	s, err := Open(r.cfg, r, clock.Real{}, zap.NewNop())
	noErrors(r.t, err)
	r.s = &testStore{Store: s, t: r.t}
	for _, m := range r.acked {
		if m.entry.Phy >= s.Log.Min() {
			r.s.verifyOne(m)
		}
	}
	return r
}

func (r *diskRig) close() {
	if r.s != nil {
		noErrors(r.t, r.s.Close())
		r.s = nil
	}
}

// grow writes one message per segment until the log is as long as want, the disks of its segments.
func (r *diskRig) grow(want string) *diskRig {
	r.t.Helper()
	for len(r.s.Log.Segments()) < len(want) {
		key := fmt.Sprint("k", len(r.acked))
		r.acked = append(r.acked, stored{"T", 0, key, *r.s.put("T", 0, key, 40<<10)})
	}
	return r.want(want)
}

func (r *diskRig) want(want string) *diskRig {
	r.t.Helper()
	got := ""
	for _, segment := range r.s.Log.Segments() {
		got += segment.Path[1:2]
	}
	if got != want {
		r.t.Fatalf("the segments are on %s, want %s", got, want)
	}
	return r
}

func (r *diskRig) segment(disk string, n int64) string {
	return fmt.Sprintf("/%s/log/%020d", disk, n*r.cfg.SegmentSize)
}

func (r *diskRig) digest(path string) string {
	data, _ := r.ReadFile(path)
	text := fmt.Sprintln(path, crc32.ChecksumIEEE(data))
	entries, _ := r.ReadDir(path)
	for _, e := range entries {
		text += r.digest(filepath.Join(path, e.Name()))
	}
	return text
}

// refused checks that the broker and the tools name the cause and change nothing.
func (r *diskRig) refused(cause string) {
	r.t.Helper()
	before := r.digest("/")
	_, openErr := Open(r.cfg, r, clock.Real{}, zap.NewNop())
	_, inspectErr := Inspect(r.cfg, r, nil)
	for _, err := range []error{openErr, inspectErr, Export(r.cfg, r, zap.NewNop(), "/export")} {
		if err == nil || !strings.Contains(err.Error(), cause) {
			r.t.Fatalf("got %v, want an error with %q", err, cause)
		}
	}
	if after := r.digest("/"); after != before {
		r.t.Fatalf("the files changed from\n%s\nto\n%s", before, after)
	}
}

func (r *diskRig) fail(failing vfs.Op, prefix string, err error) {
	r.Inject(func(op vfs.Op, path string, _, _ int64) error {
		if op == failing && strings.HasPrefix(path, prefix) {
			return err
		}
		return nil
	})
}

func TestDisksTakeTurnsAndFullOnesAreSkipped(t *testing.T) {
	r := newDiskRig(t).open().grow("abca")
	r.used['b'] = 85
	r.grow("abca" + "acac")
	for i, err := range []error{vfs.ErrNoSpace, syscall.EIO} {
		r.fail(vfs.OpAllocate, "/a", err)
		r.grow("abcaacac" + strings.Repeat("cc", i+1))
	}
	if got := fmt.Sprint(r.s.LogFolders()); got != "[{/a/log/ 4 4 true} {/b/log 86 1 false} {/c/log 7 7 false}]" {
		t.Errorf("folders: %s", got)
	}
	r.used['c'] = 81
	if used, _ := r.s.DiskUsed(); used != 86 {
		t.Errorf("a failing empty disk hides full ones: %d %% used", used)
	}
	r.grow("abcaacaccccc" + "bb")
	r.fail(vfs.OpAllocate, "/", vfs.ErrNoSpace)
	if r.s.Log.Prepare(); !r.s.Log.Full() {
		t.Error("no disk has room, but the log is not full")
	}
	r.Inject(nil)
	r.s.Log.Prepare()
	r.grow("abcaacacccccbb" + "a").open()
}

func TestDisksLeaveRoomForQueues(t *testing.T) {
	r := newDiskRig(t)
	r.cfg.Root, r.used['a'], r.used['b'] = "/a/store", 76, 76
	r.open().grow("bcbc")
}

func TestDisksAreAddedAndDrained(t *testing.T) {
	r := newDiskRig(t)
	r.cfg.MoreCommitLogDirs = nil
	r.open().grow("cc")
	r.cfg.MoreCommitLogDirs = []string{"/a/log"}
	r.open().grow("ccac")
	r.cfg.ReadOnlyCommitLogDirs = []string{"/c/log"}
	r.open().grow("ccacaa")
	if total, free, _ := r.s.LogCapacity(); total/r.cfg.SegmentSize != 103 || free/r.cfg.SegmentSize != 97 {
		t.Errorf("capacity %d, free %d", total, free)
	}
	r.cfg.CommitLogDir, r.cfg.Retention.Keep, r.cfg.Retention.Batch = "/a/log", 0, 2
	noErrors(t, r.open().s.Clean(true))
	r.want("acaa").close()
	r.cfg.ReadOnlyCommitLogDirs = nil
	r.refused("segments of /c/log are missing")
	noErrors(t, r.Rename(r.segment("c", 3), r.segment("a", 3)))
	noErrors(t, r.open().want("aaaa").s.Clean(true))
	r.open().want("aa")
}

func TestDisksThatAreMissingAreRefused(t *testing.T) {
	r := newDiskRig(t)
	r.cfg.MoreCommitLogDirs = append(r.cfg.MoreCommitLogDirs, "/d/log")
	r.open().grow("abc").close()
	for _, dir := range []string{"/a/log", "/b/log", "/c/log"} { // The oldest, a middle and the newest.
		noErrors(t, r.Rename(dir, "/away"))
		r.refused("segments of " + dir)
		noErrors(t, r.MkdirAll(dir))
		r.refused("segments of " + dir)
		noErrors(t, r.Remove(dir), r.Rename("/away", dir))
	}
	noErrors(t, r.Remove("/d/log"))
	r.refused("/d/log is missing")
	noErrors(t, r.MkdirAll("/d/log"), r.WriteFileAtomic(r.segment("d", 2), nil))
	r.refused(r.segment("c", 2) + " and " + r.segment("d", 2))
	noErrors(t, r.Rename(r.segment("c", 2), "/away"))
	if _, err := Open(r.cfg, r, clock.Real{}, zap.NewNop()); !strings.Contains(fmt.Sprint(err), "has 0 bytes") {
		t.Fatalf("an empty copy of the newest segment: %v", err)
	}
	noErrors(t, r.Rename("/away", r.segment("d", 2)), r.WriteFileAtomic("/r/store/castor.segments", []byte("{}")))
	r.refused("castor.segments is damaged")
	noErrors(t, r.Remove("/r/store/castor.segments"))
	r.open().want("abd")
}

func TestDisksOfAJavaStore(t *testing.T) {
	r := newDiskRig(t)
	r.open().grow("abc").close()
	noErrors(t, r.Remove("/r/store/"+layout.CheckpointFile), os.Remove(r.cfg.StateFile), r.Rename("/c/log", "/away"),
		r.WriteFileAtomic("/r/store/"+layout.AbortBackup, nil), r.Remove(r.segment("a", 0))) // Java has expired it.
	r.cfg.Retention.Keep = -time.Minute // The second segment is as old as such a deletion implies.
	r.refused("/c/log is missing")
	noErrors(t, r.MkdirAll("/c/log"))
	if _, err := Open(r.cfg, r, clock.Real{}, zap.NewNop()); !strings.Contains(fmt.Sprint(err), "/c/log") {
		t.Fatalf("an empty mount point in place of the newest segment: %v", err)
	}
	noErrors(t, r.Remove("/c/log"), r.Rename("/away", "/c/log"))
	r.open().want("bc")
}

func TestDisksWithTwoNamesAreRefused(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	cfg.MoreCommitLogDirs = []string{filepath.Join(cfg.Root, "link")}
	noErrors(t, os.Symlink(cfg.CommitLogDir, cfg.MoreCommitLogDirs[0]))
	if _, err := Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop()); !strings.Contains(fmt.Sprint(err), "same folder") {
		t.Fatal(err)
	}
}

func TestDisksAndRetention(t *testing.T) {
	r := newDiskRig(t).open().grow("abcabc")
	clean := func(want string, full bool) {
		t.Helper()
		noErrors(t, r.s.Clean(false))
		if r.want(want); (r.s.retention.FullSince.Load() != 0) != full {
			t.Fatalf("sends are refused: %t", !full)
		}
	}
	r.used['a'], r.used['c'] = 95, 95
	clean("abcabc", false)
	r.used['b'] = 84
	clean("cabc", false) // Forced deletion ends when one disk has room.
	r.used['b'], r.cfg.ReadOnlyCommitLogDirs, r.cfg.Retention.Force = 0, []string{"/b/log"}, false
	r.open()
	clean("cabc", true)
	r.used['a'], r.cfg.Retention.Keep = 0, 0
	r.open().fail(vfs.OpRemove, "/a", syscall.EROFS)
	if err := r.s.Clean(false); !errors.Is(err, syscall.EROFS) { // One full disk starts the deletion.
		t.Fatal(err)
	}
	r.fail(vfs.OpWriteAt, "/r/store/castor.segments", vfs.ErrNoSpace)
	r.open().want("abc")
	clean("c", false)
	r.Inject(nil)
	r.s.dir.RestoreReserve(r.s.folders)
	r.close()
	noErrors(t, r.RemoveAll("/c"))
	r.refused("segments of /c/log")
}

// A power loss at any change of a folder must not look like a missing disk.
func TestDisksAfterAPowerLoss(t *testing.T) {
	r, rng := newDiskRig(t), rand.New(rand.NewPCG(1, 2))
	r.cfg.Retention.Keep, r.cfg.Retention.Batch = 0, 2
	var clones []*vfs.Mem
	r.open().Inject(func(op vfs.Op, path string, _, _ int64) error {
		if op == vfs.OpSyncDir && (strings.HasSuffix(path, "/log") || path == r.cfg.Root) {
			clones = append(clones, r.CrashClone(rng, vfs.CrashMix), r.CrashClone(rng, vfs.CrashDrop))
		}
		return nil
	})
	noErrors(t, r.grow("abcab").s.Clean(true))
	r.s.Log.Prepare()
	r.s.Demote(ErrNotMaster)
	noErrors(t, r.s.Reset(10*r.cfg.SegmentSize))
	check.Equal(t, "bytes of old segments that are still open", r.s.Log.Unfreed(), 0)
	r.open().want("b").close()
	r.acked, r.cfg.AcceptLoss = nil, true // The clones have no state.db.
	for _, clone := range clones {
		r.Mem, r.cfg.StateFile = clone, filepath.Join(t.TempDir(), "state.db")
		r.open().close()
	}
}

func TestForcedDeletionEndsOnceADiskHasRoom(t *testing.T) {
	r := newDiskRig(t)
	r.used['a'], r.used['c'] = 100, 100
	r.open().grow(strings.Repeat("b", 20))
	r.used['b'] = 80
	r.SetFree(0)
	if r.s.Log.Prepare(); !r.s.Log.Full() {
		t.Fatal("the allocation has not failed")
	}
	r.SetFree(1 << 30)
	noErrors(t, r.s.Clean(false), r.s.Clean(false))
	r.want("bbbbb")
}

func TestReplicaPassesAWrongListUnlessADiskMayBeUnmounted(t *testing.T) {
	const list = "/r/store/castor.segments"
	r := newDiskRig(t).open().grow("abca")
	old := check.Must(r.ReadFile(list))
	r.cfg.Retention.Keep, r.cfg.Retention.Batch = 0, 1
	noErrors(t, r.open().s.Clean(true))
	r.want("bca").close()
	good := check.Must(r.ReadFile(list))
	for cause, text := range map[string][]byte{"is damaged": good[:20], "segments of /a/log are missing": old} {
		noErrors(t, r.WriteFileAtomic(list, text))
		r.cfg.Replicated = false
		r.refused(cause)
		r.cfg.Replicated = true
		noErrors(t, r.Rename("/a/log", "/away"), r.MkdirAll("/a/log"))
		r.refused(cause)
		noErrors(t, r.Remove("/a/log"), r.Rename("/away", "/a/log"))
		r.open().want("bca").close()
		check.Equal(t, "the list", string(check.Must(r.ReadFile(list))), string(good))
	}
}
