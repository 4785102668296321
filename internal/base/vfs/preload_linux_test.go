package vfs

import (
	"bytes"
	"os"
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

func TestLoadsBringWholeRangesFromAnyStateOfThePageCache(t *testing.T) {
	const size, offset = 4*hugePage + 100, hugePage
	data := bytes.Repeat([]byte("a period of 23 letters."), size/23+1)[:size]
	path := filepath.Join(t.TempDir(), "a")
	must(t, OS{}.WriteFileAtomic(path, data))
	f, err := OS{}.Open(path)
	must(t, err)
	defer func() { must(t, f.Close()) }()
	SetReadAhead(f, false)
	isWhole := func() bool {
		resident, err := SampleResident(f, size, 1)
		must(t, err)
		return !slices.Contains(resident[offset/os.Getpagesize():], false)
	}
	for _, cached := range [][]int64{{}, {0}, {hugePage - 1}, {hugePage / 2}, {hugePage + 1, size - offset - 1}} {
		evict := func() {
			f.DontNeed(0, 0)
			for _, at := range cached {
				_, err := f.ReadAt(make([]byte, 1), offset+at)
				must(t, err)
			}
		}
		evict()
		m, err := Load(f, offset, size-offset)
		must(t, err)
		if !isWhole() || !bytes.Equal(m.Bytes(), data[offset:]) {
			t.Errorf("with the bytes %v cached, Load has not brought the range", cached)
		}
		must(t, m.Close())

		evict()
		var turn countedLock
		if FetchHuge(f, offset, size-offset, &turn) && (!isWhole() || turn != 4) {
			t.Errorf("with the bytes %v cached, FetchHuge has had %d turns of 4, or left pages out", cached, turn)
		}
	}
	Fetch(f, offset, size-offset)
	if turn := countedLock(0); FetchHuge(f, offset, size-offset, &turn) || turn > 0 {
		t.Error("FetchHuge has waited for a turn for a range that was in the page cache")
	}
}

type countedLock int

func (c *countedLock) Lock() { *c++ }
func (*countedLock) Unlock() {}
