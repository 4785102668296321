package objstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestObjectsInAFolderAreClosedToOtherUsers(t *testing.T) {
	for mode, closed := range map[fs.FileMode]fs.FileMode{0o755: 0o077, 0o775: 0o007} {
		dir := t.TempDir()
		check.NoError(t, os.Chmod(dir, mode))
		check.NoError(t, folder(dir).Put(t.Context(), "a/b", strings.NewReader("x"), 1))
		for _, name := range []string{"a", "a/b"} {
			perm := check.Must(os.Stat(filepath.Join(dir, name))).Mode().Perm()
			check.Equal(t, name+" is open to others", perm&closed, 0)
			check.Equal(t, name+" is open to the group", perm&0o040 != 0, closed == 0o007)
		}
	}
}
