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
