package vfs_test

import (
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestCacheIDChangesWhenUnsyncedWritesCanBeLost(t *testing.T) {
	m, dirs := vfs.NewMem(clock.Real{}), []string{"/", "/missing"}
	check.Equal(t, "without a boot id", vfs.CacheID(m, dirs), "")
	boot := func(m *vfs.Mem, id string) string {
		check.NoError(t, m.MkdirAll("/proc/sys/kernel/random"))
		check.NoError(t, m.WriteFileAtomic("/proc/sys/kernel/random/boot_id", []byte(id)))
		return vfs.CacheID(m, dirs)
	}
	first := boot(m, "1")
	check.Equal(t, "the same after a kill", boot(m.CrashClone(nil, vfs.CrashKeep), "1") == first, true)
	check.Equal(t, "the same on a new mount", boot(m.CrashClone(nil, vfs.CrashDrop), "1") == first, false)
	check.Equal(t, "the same after a reboot", boot(m, "2") == first, false)
}
