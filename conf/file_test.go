package conf

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// mountedFile is a disk whose files cannot be replaced.
type mountedFile struct{ *vfs.Mem }

func (mountedFile) WriteFileAtomic(string, []byte) error { return syscall.EBUSY }

func TestOverwriteIsDurableAfterAFailedSync(t *testing.T) {
	const path = "/broker.conf"
	disk := vfs.NewMem(clock.Real{})
	check.NoError(t, disk.WriteFileAtomic(path, []byte("a=1\n")))
	// An earlier edit has reached into a new block, and its sync has failed.
	long := "b=" + strings.Repeat("x", 5000) + "\n"
	f := check.Must(disk.Open(path))
	check.Must(f.WriteAt([]byte(long), 4))
	check.NoError(t, errors.Join(disk.FailWriteback(path), f.Close()))

	check.NoError(t, EditFile(mountedFile{disk}, path, map[string]string{"c": "3"}))
	stored := check.Must(disk.CrashClone(nil, vfs.CrashDrop).ReadFile(path))
	check.Equal(t, "the disk holds the edit", string(stored) == "a=1\n"+long+"c=3\n", true)
}
