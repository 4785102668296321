package check

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// MemoryDir is like t.TempDir, but the folder is in memory if the machine has room for it there.
//
// It is for servers that must answer within their timeouts. While other programs write much, a disk can stop
// the creation of a file or a write to a mapped page for seconds, even for a server that never syncs.
func MemoryDir(t testing.TB) string {
	const parent, room = "/dev/shm", 4 << 30
	var fs unix.Statfs_t
	if unix.Statfs(parent, &fs) != nil || fs.Bavail*uint64(fs.Bsize) < room {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(parent, "castor-test")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { NoError(t, os.RemoveAll(dir)) })
	return dir
}
