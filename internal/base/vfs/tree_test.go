package vfs

import (
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
)

func TestTreeAgreesWithStat(t *testing.T) {
	dir := t.TempDir()
	must(t, OS{}.WriteFileAtomic(filepath.Join(dir, "a"), []byte("abc")))
	want, err := OS{}.Stat(filepath.Join(dir, "a"))
	must(t, err)
	for _, fsys := range []FS{OS{}, struct{ OS }{}} {
		tree := OpenTree(fsys, dir)
		if size, modified, err := tree.Stat("a"); err != nil || size != 3 || modified != want.ModTime().UnixNano() {
			t.Errorf("%T: size %d, time %d, %v", fsys, size, modified, err)
		}
		_, _, err := tree.Stat("b")
		wantErr(t, err, fs.ErrNotExist)
		if tree.SyncAll(slices.Values([]string{"a/no-directory"})) {
			t.Errorf("%T: a path on an unknown device counts as synced", fsys)
		}
		tree.Close()
	}
}

func TestDataEndIncludesDataAfterAHole(t *testing.T) {
	const size = 8 << 20
	f := create(t, OS{}, filepath.Join(t.TempDir(), "a"))
	must(t, f.Truncate(size))
	for _, at := range []int64{0, 4096, size / 2} {
		_, err := f.WriteAt([]byte{1}, at)
		must(t, err)
		if end := DataEnd(f, size); end <= at || end > size {
			t.Errorf("end %d with data at %d", end, at)
		}
	}
}
