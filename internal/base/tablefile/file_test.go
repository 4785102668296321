package tablefile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

var page = os.Getpagesize()

func fileIn(t *testing.T, dir string) *File {
	f := &File{Options: Options{Path: filepath.Join(dir, "db"), NextPath: filepath.Join(dir, "next"), Create: true}}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// oldFile returns an open file with the content "old".
func oldFile(t *testing.T) *File {
	f := fileIn(t, t.TempDir())
	check.NoError(t, errors.Join(f.Open(nothing), put(f, "old")))
	return f
}

func nothing(*Tx) error { return nil }

func put(f *File, text string) error {
	return f.UpdateTally(nil, func(l *Tally) error { return l.Put([]byte("key"), []byte(text)) })
}

func putNew(f *File) error { return put(f, "new") }

// content returns the values that View or Open shows.
func content(view func(func(*Tx) error) error) (text string, err error) {
	err = view(func(tx *Tx) error {
		l, err := OpenTally(tx)
		if err != nil {
			return err
		}
		return l.Each(func(_, value []byte) error {
			text += string(value)
			return nil
		})
	})
	return text, err
}

// fails checks that an error is of a kind and names the file.
func fails(t *testing.T, f *File, err, want error) {
	t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), f.Path) {
		t.Errorf("got %v, want %v for %s", err, want, f.Path)
	}
}

func failAt(step vfs.Op) func(vfs.Op) error {
	return func(op vfs.Op) error {
		if op == step {
			return syscall.EIO
		}
		return nil
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// ranInChild runs the test in a process of its own, unless this is that process. A test that uses
// withRoom needs one, because the limit would also hit the log that go test has a process write.
func ranInChild(t *testing.T) bool {
	const mark = "TABLEFILE_TEST_CHILD"
	if os.Getenv(mark) != "" {
		return false
	}
	t.Setenv(mark, "1")
	if out, err := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return true
}

// withRoom runs f while the kernel lets no file grow beyond a size.
func withRoom(t *testing.T, size int, f func() error) error {
	var old syscall.Rlimit
	check.NoError(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &old))
	check.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: uint64(size), Max: old.Max}))
	defer func() { check.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &old)) }()
	return f()
}

func TestDamagedFilesAreRefusedAndKept(t *testing.T) {
	source := oldFile(t)
	good := check.Must(os.ReadFile(source.Path))
	noBuckets := bytes.Clone(good)
	check.NoError(t, source.View(func(tx *Tx) error {
		const countAt = 10
		clear(noBuckets[int(tx.Cursor().Bucket().Root())*page+countAt:][:2])
		return nil
	}))
	for name, data := range map[string][]byte{
		"text":               []byte("x"),
		"zeros":              make([]byte, len(good)),
		"cut to one page":    good[:page],
		"cut to three pages": good[:3*page],
		"cut by one byte":    good[:6*page-1],
		"zeros after metas":  slices.Concat(good[:2*page], make([]byte, len(good))),
		"a changed value":    bytes.ReplaceAll(good, []byte("old"), []byte("odd")),
		"a lost bucket":      bytes.ReplaceAll(good, []byte("rows"), []byte("rowz")),
		"no buckets":         noBuckets,
	} {
		t.Run(name, func(t *testing.T) {
			f := fileIn(t, t.TempDir())
			check.NoError(t, os.WriteFile(f.Path, data, 0o600))
			for range 2 { // The first attempt must release the lock.
				_, err := content(f.Open)
				fails(t, f, err, ErrDamaged)
			}
			fails(t, f, f.View(nothing), ErrClosed)
			fails(t, f, f.Replace(putNew), ErrClosed)
			check.Equal(t, "unchanged", bytes.Equal(check.Must(os.ReadFile(f.Path)), data), true)
		})
	}
}

func TestMissingOrEmptyFileIsNewOnlyWithCreate(t *testing.T) {
	f := fileIn(t, t.TempDir())
	f.Create = false
	fails(t, f, f.Open(nothing), fs.ErrNotExist)
	check.NoError(t, os.WriteFile(f.Path, nil, 0o600))
	fails(t, f, f.Open(nothing), ErrDamaged)
	f.Create = true
	check.Equal(t, "content", check.Must(content(f.Open)), "")
}

func TestUnfinishedCreationIsRepeated(t *testing.T) {
	if ranInChild(t) {
		return
	}
	for pages := range newPages {
		f := fileIn(t, t.TempDir())
		err := withRoom(t, pages*page, func() error { return f.Open(nothing) })
		fails(t, f, err, syscall.EFBIG)
		check.Equal(t, "taken for damage", errors.Is(err, ErrDamaged), false)
		check.NoError(t, errors.Join(f.Open(nothing), putNew(f)))
	}
}

func TestFileThatAnotherIsCreatingIsLeftAlone(t *testing.T) {
	dir := t.TempDir()
	first, second := fileIn(t, dir), fileIn(t, dir)
	check.NoError(t, errors.Join(first.Open(nothing), os.Truncate(first.Path, int64(page))))
	fails(t, second, second.Open(nothing), ErrInUse)
	check.Equal(t, "size", len(check.Must(os.ReadFile(first.Path))), page)
}

func TestOpenSyncsTheFileAndItsName(t *testing.T) {
	f := fileIn(t, t.TempDir())
	for _, op := range []vfs.Op{vfs.OpSyncData, vfs.OpSyncDir} {
		f.Fault = failAt(op)
		fails(t, f, f.Open(nothing), syscall.EIO)
	}
}

func TestFullDiskLosesNothing(t *testing.T) {
	if ranInChild(t) {
		return
	}
	f := oldFile(t)
	large := func(f *File) error { return put(f, strings.Repeat("x", 1<<20)) }
	for _, write := range []func() error{func() error { return large(f) }, func() error { return f.Replace(large) }} {
		check.Equal(t, "refused", withRoom(t, int(f.Size()), write) != nil, true)
	}
	check.Equal(t, "a leftover takes room", exists(f.NextPath), false)
	check.NoError(t, f.Close())
	check.NoError(t, withRoom(t, 0, func() error { return f.Open(nothing) }))
	check.Equal(t, "content", check.Must(content(f.View)), "old")
	check.NoError(t, large(f))
}

func TestOnlyAnUnknownOutcomePoisons(t *testing.T) {
	for _, c := range []struct {
		cause             error
		poisoned, noSpace bool
	}{
		{syscall.ENOSPC, true, true},
		{errors.New("file sync error: input/output error"), true, false},
		{&os.PathError{Op: "write", Err: syscall.EIO}, false, false},
		{fmt.Errorf("file resize error: %s", syscall.ENOSPC.Error()), false, true},
		{Damagedf("one row"), false, false},
	} {
		f := oldFile(t)
		err := f.Update(func(*Tx) error { return c.cause })
		got := [...]bool{errors.Is(err, vfs.ErrSyncFailed), putNew(f) != nil, vfs.NoSpace(err)}
		check.Equal(t, c.cause.Error(), got, [...]bool{c.poisoned, c.poisoned, c.noSpace})
	}
}

func TestFailedSyncPoisons(t *testing.T) {
	f := oldFile(t)
	var file *os.File
	f.OpenFile = func(name string, flag int, perm os.FileMode) (_ *os.File, err error) {
		file, err = os.OpenFile(name, flag, perm)
		return file, err
	}
	check.NoError(t, errors.Join(f.Close(), f.Open(nothing)))
	null := check.Must(os.OpenFile(os.DevNull, os.O_RDWR, 0)) // It takes writes, but cannot be synced.
	check.NoError(t, errors.Join(unix.Dup2(int(null.Fd()), int(file.Fd())), null.Close()))
	fails(t, f, putNew(f), vfs.ErrSyncFailed)

	_ = f.Close() // Not every system can unlock the device.
	check.Equal(t, "content", check.Must(content(f.Open)), "old")
	fails(t, f, putNew(f), vfs.ErrSyncFailed)
	fails(t, f, f.Replace(putNew), vfs.ErrSyncFailed)
}

func TestFileThatIsCutWhileOpen(t *testing.T) {
	for _, pages := range []int{2, 0} {
		f := oldFile(t)
		check.NoError(t, os.Truncate(f.Path, int64(pages*page)))
		for range 2 {
			_, err := content(f.View)
			fails(t, f, err, ErrDamaged)
			fails(t, f, putNew(f), vfs.ErrSyncFailed)
		}
		fails(t, f, f.Close(), ErrDamaged)
	}
}

func TestFailedReplacement(t *testing.T) {
	for op, poisons := range map[vfs.Op]bool{
		vfs.OpRemove: false, vfs.OpOpen: false, vfs.OpWriteAt: false, vfs.OpSyncData: false,
		vfs.OpRename: true, vfs.OpSyncDir: true,
	} {
		t.Run(string(op), func(t *testing.T) {
			f, absent := oldFile(t), fileIn(t, t.TempDir())
			for _, f := range []*File{f, absent} {
				f.Fault = failAt(op)
				check.Equal(t, "reported", errors.Is(f.Replace(putNew), syscall.EIO), true)
				check.Equal(t, "a leftover", exists(f.NextPath), false)
				f.Fault = nil
			}
			check.Equal(t, "content", check.Must(content(f.View)), "old")
			check.Equal(t, "poisoned", errors.Is(putNew(f), vfs.ErrSyncFailed), poisons)
			check.NoError(t, absent.Replace(putNew))
		})
	}
}

func TestCrashDuringReplacement(t *testing.T) {
	f := oldFile(t)
	var found []string
	f.Fault = func(op vfs.Op) error {
		dir := t.TempDir()
		check.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Dir(f.Path))))
		restarted := fileIn(t, dir)
		found = append(found, fmt.Sprintf("%s: %s", op, check.Must(content(restarted.Open))))
		check.Equal(t, "a leftover", exists(restarted.NextPath), false)
		return nil
	}
	check.NoError(t, os.WriteFile(f.NextPath, []byte("of an earlier crash"), 0o600))
	check.NoError(t, f.Replace(func(next *File) error { return errors.Join(put(next, "half"), putNew(next)) }))
	check.Equal(t, "content before each step", strings.Join(found, ", "),
		"remove: old, open: old, write: old, write: old, sync data: old, rename: old, sync dir: new")
}

func TestReplacedFileSyncsItsWrites(t *testing.T) {
	f := oldFile(t)
	check.NoError(t, f.Replace(putNew))
	check.NoError(t, f.Update(func(tx *Tx) error {
		check.Equal(t, "later writes are unsynced", tx.DB().NoSync || tx.DB().NoGrowSync, false)
		return nil
	}))
	check.NoError(t, f.Close())
	check.Equal(t, "content", check.Must(content(f.Open)), "new")
}

func TestDiscardedFileIsAbsent(t *testing.T) {
	f := oldFile(t)
	check.NoError(t, f.Discard())
	check.Equal(t, "content", check.Must(content(f.View)), "")
	check.Equal(t, "present", exists(f.Path) || f.IsOpen() || f.Size() > 0, false)
	fails(t, f, putNew(f), ErrClosed)
}

func TestRepeatedRemovalIsSynced(t *testing.T) {
	f := oldFile(t)
	check.NoError(t, f.Close())
	fsys := vfs.Faulty(vfs.OS{}, func(op vfs.Op, _ string, _, _ int64) error { return failAt(vfs.OpSyncDir)(op) })
	for range 2 {
		check.Equal(t, "the sync fails", errors.Is(Remove(fsys, f.Path), syscall.EIO), true)
	}
	check.Equal(t, "present", exists(f.Path), false)
}
