package vfs

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestASyncIsSlowOnlyIfItsBytesDoNotExplainItsTime(t *testing.T) {
	for _, c := range []struct {
		took  time.Duration
		bytes int64
		want  bool
	}{
		{time.Millisecond, 1 << 10, false},
		{50 * time.Millisecond, 16 << 10, true},
		{200 * time.Millisecond, 50 << 20, false},
	} {
		if got := isSlowSync(c.took, c.bytes); got != c.want {
			t.Errorf("%v for %d bytes: got %t", c.took, c.bytes, got)
		}
	}
}

func TestFileOfASlowDiskWritesAndSyncs(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	raw, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	f := &osFile{f: raw}
	f.syncsSlowly.Store(true)
	if n, err := f.WriteAt([]byte("ab"), 1); n != 2 || err != nil {
		t.Errorf("the write: %d, %v", n, err)
	}
	if _, err := f.WriteAt([]byte("c"), -1); err == nil {
		t.Error("a write before the start has succeeded")
	}
	if err := f.SyncData(); err != nil {
		t.Error(err)
	}
	if got, _ := os.ReadFile(path); string(got) != "\x00ab" {
		t.Errorf("the file has %q", got)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}
