package vfs

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"sync"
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
		var turn countedLock
		for _, turn := range []sync.Locker{nil, &turn} {
			evict()
			m, err := f.Map(size)
			must(t, err)
			must(t, Load(f, m, offset, size-offset, turn))
			if !isWhole() {
				t.Errorf("with the bytes %v cached, Load has not brought the range", cached)
			}
			must(t, m.Close())
		}
		if turn > 3 {
			t.Errorf("with the bytes %v cached, Load has had %d turns for 3 whole huge pages", cached, turn)
		}
	}
	m, err := f.Map(size)
	must(t, err)
	defer func() { must(t, m.Close()) }()
	if turn := countedLock(0); Load(f, m, offset, size-offset, &turn) != nil || turn > 0 {
		t.Error("Load has failed, or has waited for a turn, for a range that was in the page cache")
	}
}

type countedLock int

func (c *countedLock) Lock() { *c++ }
func (*countedLock) Unlock() {}
