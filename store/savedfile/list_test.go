package savedfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func write(t *testing.T, dir, name, text string) string {
	path := filepath.Join(dir, name)
	check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestAFileWaitsUntilItIsSettled(t *testing.T) {
	dir := t.TempDir()
	restart := func() *List {
		b := Open(vfs.Unsynced{}, filepath.Join(dir, "store"))
		check.NoError(t, b.Refresh())
		return b
	}
	deleted := write(t, dir, Name(Saved, time.Now()), "1\n2\n")
	kept := write(t, dir, Name(Undecided, time.Now()), "3\n")
	write(t, dir, "saved-notes.jsonl", "4\n")
	check.Equal(t, "found", restart().Messages(), 3)
	check.NoError(t, os.Remove(deleted))
	check.Equal(t, "after a deletion", restart().Messages(), 3)
	check.NoError(t, restart().Settle([]string{deleted, kept}))
	check.Equal(t, "settled", restart().Messages(), 0)
	_, err := restart().Read(kept, 0)
	check.Equal(t, "a settled file is not served", err != nil, true)

	list := write(t, dir, filepath.Join("store", ListFile), "damaged")
	restart()
	b := restart()
	check.Equal(t, "a damaged list", strings.Contains(b.Waiting()[0].Trouble, "was damaged"), true)
	check.NoError(t, b.Settle([]string{list, kept}))
	check.Equal(t, "dismissed", restart().Messages(), 0)
}

func TestOnlySavedFilesAreRead(t *testing.T) {
	dir := t.TempDir()
	other := write(t, dir, "other", "text\n")
	path := write(t, dir, Name(Saved, time.Now()), "1\n")
	b := Open(vfs.Unsynced{}, filepath.Join(dir, "store"))
	check.NoError(t, b.Refresh(other))
	check.Equal(t, "the file", string(check.Must(b.Read(path, 0))), "1\n")
	check.NoError(t, os.Remove(path))
	check.NoError(t, os.Symlink(other, path))
	for _, refused := range []string{path, other, write(t, t.TempDir(), Name(Saved, time.Now()), "2\n")} {
		if data, err := b.Read(refused, 0); err == nil {
			t.Errorf("%s gave %q", refused, data)
		}
	}
}
