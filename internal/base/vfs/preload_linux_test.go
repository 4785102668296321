package vfs

import (
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestPreloadFetchesWhatWasEvicted(t *testing.T) {
	const size = 4 << 20
	path := filepath.Join(t.TempDir(), "a")
	must(t, OS{}.WriteFileAtomic(path, make([]byte, size)))
	f, err := OS{}.Open(path)
	must(t, err)
	defer func() { must(t, f.Close()) }()
	isWhole := func() bool {
		resident, err := SampleResident(f, size, 1)
		must(t, err)
		return !slices.Contains(resident, false)
	}
	if f.DontNeed(size/2, size/2); isWhole() {
		t.Skip("this file system keeps its files in memory")
	}
	Preload(path, size)
	for deadline := time.Now().Add(time.Minute); !isWhole(); time.Sleep(time.Millisecond) { // Reads can overtake.
		if time.Now().After(deadline) {
			t.Fatal("pages are missing")
		}
	}
}
