package index

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func open(t testing.TB, fsys vfs.FS, dir string) *Index {
	x := new(Index)
	check.NoError(t, x.Open(fsys, dir, nil))
	t.Cleanup(func() { check.NoError(t, x.Close()) })
	return x
}

func expect(t *testing.T, x *Index, model []Entry, fromMs int64) {
	t.Helper()
	var got []Entry
	check.NoError(t, x.Scan(Key{DueMs: fromMs}, func(e Entry) bool {
		got = append(got, e)
		return true
	}))
	count, err := x.CountBefore(fromMs)
	check.NoError(t, err)
	if at := search(model, Key{DueMs: fromMs}); count != int64(at) || !slices.Equal(got, model[at:]) {
		t.Fatalf("%d timers before %d and %d after, want %d and %d", count, fromMs, len(got), at, len(model)-at)
	}
}

func TestAgainstSortedSlice(t *testing.T) {
	for seed := range uint64(6) {
		rng, disk := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem(clock.Real{})
		x := open(t, disk, "/")
		var model []Entry
		var phy int64
		for range 50 {
			for range rng.IntN(4 << rng.IntN(10)) {
				phy++
				e := Entry{Key: Key{rng.Int64N(1000), phy}, Hash: rng.Uint32(), Era: uint16(phy)}
				x.Add(e)
				model = slices.Insert(model, search(model, e.Key), e)
			}
			for range min(rng.IntN(300), len(model)) {
				i := rng.IntN(len(model)) * rng.IntN(2)
				x.Remove(model[i].Key)
				model = slices.Delete(model, i, i+1)
			}
			switch rng.IntN(8) {
			case 0:
				x.Checkpoint(nil) // The store may never write it.
			case 1:
				var snapshot bytes.Buffer
				check.NoError(t, x.Snapshot()(&snapshot))
				check.NoError(t, x.Install(&snapshot, nil))
			case 2, 3, 4, 5:
				check.NoError(t, x.Checkpoint(nil)())
				expect(t, open(t, disk, "/"), model, 0)
			}
			expect(t, x, model, rng.Int64N(1000))
		}
		for _, e := range model {
			x.Remove(e.Key)
		}
		check.NoError(t, x.Checkpoint(nil)())
		if files, err := disk.ReadDir("/"); err != nil || len(files) != 1 {
			t.Errorf("an empty index has the files %v (%v)", files, err)
		}
	}
}

func TestDamageIsReported(t *testing.T) {
	dir := t.TempDir()
	x := open(t, vfs.OS{}, dir)
	for i := range int64(2 * blockEntries) {
		x.Add(Entry{Key: Key{i, i}})
	}
	check.NoError(t, x.Checkpoint(nil)())
	for _, name := range []string{manifestFile, x.runs[0].Name} {
		path := filepath.Join(dir, name)
		good, err := os.ReadFile(path)
		check.NoError(t, err)
		flipped := slices.Clone(good)
		flipped[len(good)/2] ^= 1
		for _, bad := range [][]byte{nil, good[:len(good)/2], flipped} {
			check.NoError(t, os.WriteFile(path, bad, 0o600))
			if new(Index).Open(vfs.OS{}, dir, nil) == nil {
				t.Errorf("a damaged %s of %d bytes was accepted", name, len(bad))
			}
		}
		check.NoError(t, os.WriteFile(path, good, 0o600))
	}
}

func FuzzDecodeBlock(f *testing.F) {
	f.Add(appendEntry(nil, Entry{Key: Key{1, 2}, tombstone: true}))
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := decodeBlock(appendChecksum(slices.Clone(data)), nil)
		if err == nil && (len(entries) == 0 || len(entries)*entrySize != len(data)) {
			t.Errorf("%d entries from %d bytes", len(entries), len(data))
		}
	})
}

func TestRemovedRunIsMissing(t *testing.T) {
	disk := vfs.NewMem(clock.Real{})
	x := open(t, disk, "/")
	for phy := range int64(3) { // Runs are merged.
		x.Add(Entry{Key: Key{1, phy}})
		check.NoError(t, x.Checkpoint(nil)())
		check.Equal(t, "after a checkpoint", x.Missing(), "")
	}
	path := x.path(x.runs[0].Name)
	check.NoError(t, disk.Remove(path))
	check.Equal(t, "after the removal", x.Missing(), path)
}
