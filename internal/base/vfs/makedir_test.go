package vfs_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestMakeDirSurvivesAPowerLoss(t *testing.T) {
	m := vfs.NewMem(clock.Real{})
	check.NoError(t, vfs.MakeDir(m, "/a/b/c"))
	check.Must(m.CrashClone(nil, vfs.CrashDrop).Stat("/a/b/c"))
}

func TestPrivateClosesEachNewDirectory(t *testing.T) {
	top := t.TempDir()
	check.NoError(t, os.Chmod(top, 0o755))
	check.NoError(t, vfs.MakeDir(vfs.Private{}, filepath.Join(top, "a", "b")))
	for dir, want := range map[string]os.FileMode{".": 0o755, "a": 0o700, "a/b": 0o700} {
		check.Equal(t, dir, check.Must(os.Stat(filepath.Join(top, dir))).Mode().Perm(), want)
	}
}
