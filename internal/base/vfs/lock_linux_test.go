package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// Java's FileChannel.tryLock is a POSIX record lock, which flock alone does not see.
func TestLockExcludesRecordLocks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	java, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = java.Close() }()
	tryLock := func() error {
		return unix.FcntlFlock(java.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Len: 1})
	}
	held, err := OS{}.Lock(path)
	if err != nil {
		t.Fatal(err)
	}
	if tryLock() == nil {
		t.Fatal("a record lock was granted on a locked file")
	}
	if err := errors.Join(held.Close(), tryLock()); err != nil {
		t.Fatal(err)
	}
	if _, err := (OS{}).Lock(path); !errors.Is(err, ErrLocked) {
		t.Fatalf("got %v, want ErrLocked", err)
	}
}
