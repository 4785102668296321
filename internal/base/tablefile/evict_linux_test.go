package tablefile

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestPagesOfAFailedCommitAreEvicted(t *testing.T) {
	f, disk := oldFile(t), vfs.NewMem(clock.Real{})
	commit := func(size int) []byte {
		check.NoError(t, put(f, strings.Repeat("x", size)))
		content, err := os.ReadFile(f.Path)
		check.NoError(t, err)
		return content
	}
	synced := commit(2 * vfs.EvictionUnit)
	commit(1)
	failed := commit(3 * vfs.EvictionUnit)
	check.NoError(t, disk.WriteFileAtomic("/db", synced))
	file, err := disk.Open("/db")
	check.NoError(t, err)
	_, err = file.WriteAt(failed, 0)
	check.NoError(t, errors.Join(err, disk.FailWriteback("/db")))

	evictUnsynced(disk, "/db")
	left, err := disk.ReadFile("/db")
	check.NoError(t, err)
	check.Equal(t, "the meta pages are the disk's", string(left[:2*page]) == string(synced[:2*page]), true)
	check.Equal(t, "bytes in new blocks", len(strings.Trim(string(left[len(synced):]), "\x00")), 0)
}

func TestOpenEvictsTheEndOfTheFile(t *testing.T) {
	const size = 16 * vfs.EvictionUnit
	f := oldFile(t)
	check.NoError(t, f.Close())
	file, err := vfs.OS{}.Open(f.Path)
	check.NoError(t, err)
	defer func() { check.NoError(t, file.Close()) }()
	isCached := func() bool {
		pages, err := vfs.SampleResident(file, size, 1)
		check.NoError(t, err)
		return pages[len(pages)-1]
	}
	writeEnd := func() {
		_, err := file.WriteAt([]byte{1}, size-1)
		check.NoError(t, errors.Join(err, file.SyncData()))
	}
	writeEnd()
	if vfs.Evict(file, 0); isCached() {
		t.Skip("this file system evicts nothing")
	}
	writeEnd()
	f.Fault = func(vfs.Op) error { return os.ErrPermission } // Open would go on to read the whole file.
	check.Equal(t, "Open is stopped", errors.Is(f.Open(nothing), os.ErrPermission), true)
	check.Equal(t, "the end is cached", isCached(), false)
}
