package checkpoint

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
)

func dirWith(t *testing.T, file []byte) *layout.Dir {
	dir := &layout.Dir{Root: "/", FS: vfs.NewMem(clock.Real{})}
	check.NoError(t, dir.FS.WriteFileAtomic(dir.Path(layout.CheckpointFile), file))
	return dir
}

func TestCheckpointSlots(t *testing.T) {
	older := Record{Seq: 4, Soft: 1, Hard: 2, Durable: -1, StoreTime: 5, Clean: true, Boot: "a"}
	newer := Record{Seq: 5, Soft: 1 << 40, Hard: 7, Durable: 9, Importing: true, Lazy: true, Torn: true,
		Dubious: true, Sound: 8, Damaged: 6, Boot: strings.Repeat("b", 255), slot: 1}
	two := append(older.Encode(), newer.Encode()...)
	if got, err := Read(dirWith(t, two)); err != nil || !reflect.DeepEqual(got, newer) {
		t.Fatalf("%+v %v", got, err)
	}
	for i := range two { // one damaged slot leaves the other
		b := append([]byte(nil), two...)
		b[i] ^= 0x40
		want := newer
		if used := fixedSize + len(newer.Boot) + 4; i >= slotSize && i < slotSize+used {
			want = older
		}
		if got, err := Read(dirWith(t, b)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("byte %d: %+v %v", i, got, err)
		}
	}
}

func FuzzCheckpoint(f *testing.F) {
	c := Record{Seq: 4, Soft: 1, Hard: 2, Durable: 3, Clean: true, Boot: "a"}
	f.Add(c.Encode())
	f.Add(c.Encode()[:100])
	f.Fuzz(func(t *testing.T, b []byte) {
		var c Record
		if !c.decode(b) {
			return
		}
		var again Record
		if !again.decode(c.Encode()) || again != c {
			t.Fatalf("%+v became %+v", c, again)
		}
	})
}

func TestFieldsKeepTheirPlaces(t *testing.T) {
	c := Record{Seq: 1, Soft: 2, Hard: 3, Durable: 4, StoreTime: 5, Sound: 6, Damaged: 7}
	for i := range byte(7) {
		check.Equal(t, "number", c.Encode()[4+8*i+7], i+1)
	}
	for flag, c := range map[byte]Record{
		1: {Clean: true}, 2: {Importing: true}, 4: {Grouped: true}, 8: {Wiping: true},
		16: {Joining: true}, 32: {Lazy: true}, 64: {Torn: true}, 128: {Dubious: true},
	} {
		check.Equal(t, "flags", c.Encode()[60], flag)
	}
}

// Writes that are not synced never replace the last one that was, whatever a power loss leaves of them.
func TestOneSlotIsAlwaysDurable(t *testing.T) {
	file := File{Dir: dirWith(t, nil), Lazy: func() bool { return false }}
	for i := range int64(8) {
		check.NoError(t, file.Write(Record{Soft: i}, i%4 == 0))
		for seed := range uint64(50) {
			after := file.FS.(*vfs.Mem).CrashClone(rand.New(rand.NewPCG(seed, uint64(i))), vfs.CrashTear)
			if c, err := Read(&layout.Dir{Root: "/", FS: after}); err != nil || c.Soft < i-i%4 {
				t.Fatalf("after write %d, seed %d: %+v, %v", i, seed, c, err)
			}
		}
	}
}
