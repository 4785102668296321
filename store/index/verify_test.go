package index

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
)

func unpaced(int) bool { return true }

func TestIntactIndexIsNotRebuilt(t *testing.T) {
	cfg, fsys := Config{Dir: "/index", ListFile: "/list", Slots: 7, Entries: 10}, vfs.NewMem(newClock())
	x := open(t, cfg, fsys)
	fill(x, 0, 25)
	must(t, x.Close())
	list, err := fsys.ReadFile(cfg.ListFile)
	must(t, err)
	x = open(t, cfg, fsys)
	must(t, x.Truncate(x.Indexed()))
	first := x.files[1].hdr.BeginPhy
	must(t, x.RemoveBefore(first))
	if x.newest().sum == noSum || !x.Verify(first, unpaced) {
		t.Error("a cut has spoiled the checksum")
	}
	must(t, x.Close())
	must(t, fsys.WriteFileAtomic(cfg.ListFile, list))
	if x = open(t, cfg, fsys); !x.Verify(first, unpaced) {
		t.Error("a file that has expired counts as lost")
	}
	must(t, x.Close())
}

// FuzzList adds a valid checksum, so that mutations reach the rows.
func FuzzList(f *testing.F) {
	f.Add(make([]byte, 2*binary.Size(listedFile{})))
	f.Fuzz(func(t *testing.T, rows []byte) {
		cfg, fsys := Config{Dir: "/index", ListFile: "/list", Slots: 7, Entries: 10}, vfs.NewMem(newClock())
		x := open(t, cfg, fsys)
		fill(x, 0, 25)
		must(t, x.Close())
		must(t, fsys.WriteFileAtomic(cfg.ListFile, binary.BigEndian.AppendUint32(rows, crc32.ChecksumIEEE(rows))))
		x = open(t, cfg, fsys)
		if len(ask(t, x, "topic", "k3", 9, 0, math.MaxInt64)) != 1 {
			t.Error("the list hides a key")
		}
		must(t, x.Close())
	})
}

// A start cuts the index and puts the keys again, into files with new names. The list is from before.
func TestCrashAfterACutIsNoDamage(t *testing.T) {
	for _, kept := range []int{0, 5, 9, 14, 18, 22} {
		cfg := Config{Dir: "/index", ListFile: "/list", Slots: 7, Entries: 10}
		fsys := vfs.NewMem(newClock())
		x := open(t, cfg, fsys)
		fill(x, 0, 25)
		must(t, x.Close())
		x = open(t, cfg, fsys)
		must(t, x.Truncate(int64(kept)*10))
		fill(x, kept, 40-kept)
		_, err := x.Flush(false)
		must(t, err)
		restarted := open(t, cfg, fsys.CrashClone(nil, vfs.CrashKeep))
		if !restarted.Verify(0, unpaced) {
			t.Errorf("after a cut behind %d records, the index counts as damaged: %v", kept, restarted.faults)
		}
		must(t, restarted.Close())
		must(t, x.Close())
	}
}

func TestLostFileIsRememberedUntilItsRebuild(t *testing.T) {
	cfg := Config{Dir: "/index", ListFile: "/list", Slots: 7, Entries: 10}
	fsys := vfs.NewMem(newClock())
	x := open(t, cfg, fsys)
	fill(x, 0, 25)
	lost := x.files[1].path
	must(t, x.Close())
	must(t, fsys.Remove(lost))
	for start := range 3 {
		x = open(t, cfg, fsys)
		if len(x.faults) == 0 {
			t.Fatalf("start %d does not miss the file", start)
		}
		must(t, x.Truncate(200))
		fill(x, 20, 10)
		must(t, x.Close())
	}
	x = open(t, cfg, fsys)
	from, err := x.DropDamaged(0)
	must(t, err)
	fill(x, int(from/10), 30-int(from/10))
	must(t, x.Close())
	x = open(t, cfg, fsys)
	if !x.Verify(0, unpaced) {
		t.Error("the rebuilt index counts as damaged")
	}
	wantAll(t, x, 30)
	must(t, x.Close())
}

// A crash can come between a file's header and the list. The start then cuts the file back to its listed
// size, at which the header has only whole seconds in its time.
func TestCrashAfterACutToTheListedSizeIsNoDamage(t *testing.T) {
	cfg := Config{Dir: "/index", ListFile: "/list", Slots: 7, Entries: 10}
	fsys := vfs.NewMem(newClock())
	x := open(t, cfg, fsys)
	fill(x, 0, 13)
	_, err := x.Flush(true)
	must(t, err)
	list, err := fsys.ReadFile(cfg.ListFile)
	must(t, err)
	x.Put(HashTopic("topic"), []byte("late"), 130, startMs+5000)
	x.SetIndexed(140)
	must(t, x.Close())
	must(t, fsys.WriteFileAtomic(cfg.ListFile, list))

	x = open(t, cfg, fsys)
	must(t, x.Truncate(130))
	restarted := open(t, cfg, fsys.CrashClone(nil, vfs.CrashKeep))
	if !restarted.Verify(0, unpaced) {
		t.Errorf("the index counts as damaged: %v", restarted.faults)
	}
	must(t, restarted.Close())
	must(t, x.Close())
}
