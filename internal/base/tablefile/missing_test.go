package tablefile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOnlyAnotherProgramMakesAFileMissing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	f := &File{Options: Options{Path: path, NextPath: path + ".next", Create: true}}
	expect := func(when string, err error, missing string) {
		t.Helper()
		check.NoError(t, err)
		check.Equal(t, when, f.Missing(), missing)
	}
	expect("opened", f.Open(func(*Tx) error { return nil }), "")
	expect("replaced by its owner", f.Replace(func(*File) error { return nil }), "")
	expect("moved away", os.Rename(path, path+".away"), path)
	expect("another file", os.WriteFile(path, nil, 0o600), path)
	expect("moved back", os.Rename(path+".away", path), "")
	expect("discarded", f.Discard(), "")
}
