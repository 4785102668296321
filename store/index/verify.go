package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"path/filepath"
	"slices"
	"syscall"

	"go.uber.org/zap"
)

// Java's format has no checksum, and nothing in it shows that a file is missing. So the index keeps a
// list of its files with their headers and a checksum of their entries. The slots follow from the
// entries. A list that is lost or outdated costs a check or a needless rebuild, and no key.

// ErrDamaged is wrapped by the error of a query that has met a broken chain.
var ErrDamaged = errors.New("the key index is damaged, so queries by key may fail until its automatic rebuild")

// noSum is the checksum of a file that the list does not describe.
const noSum = 0

// listedFile is a row of the list, with its fields in the order and the sizes of the format.
type listedFile struct {
	Name   int64
	Header header
	Sum    uint64
}

// entrySum is what entry n adds to the checksum of its file. A cut subtracts it again.
func entrySum(n int32, e entry) uint64 {
	mix := func(x uint64) uint64 {
		x = (x ^ x>>32) * 0x9E3779B97F4A7C15
		return x ^ x>>29
	}
	sum := mix(uint64(uint32(e.hash))<<32 | uint64(uint32(n)))
	sum = mix(sum ^ uint64(e.phy))
	return mix(sum ^ (uint64(uint32(e.seconds))<<32 | uint64(uint32(e.prev))))
}

// emptySum is the checksum of a file without entries.
const emptySum = 1

// addSums adds the encoded entries from number n on to the checksum of a file.
func (f *file) addSums(n int32, entries []byte) {
	for ; f.sum != noSum && len(entries) > 0; n, entries = n+1, entries[entrySize:] {
		f.sum += entrySum(n, decodeEntry(entries))
	}
}

func (f *file) number() int64 { return parseName(filepath.Base(f.path)) }

// saveList lists the files that are on disk. The caller holds io.
func (x *Index) saveList() {
	x.mu.Lock()
	files := x.files
	x.mu.Unlock()
	var rows []listedFile
	for _, f := range files {
		row := listedFile{f.number(), f.saved, f.sum}
		if f.written != f.saved.Count {
			row.Sum = noSum
		}
		if f.disk != nil {
			rows = append(rows, row)
		}
	}
	x.writeList(rows)
}

// unlistFrom drops the rows of the files that a truncation at logEnd is about to cut or remove. After
// a crash, such a row would make its file count as changed or lost. The caller holds io.
func (x *Index) unlistFrom(logEnd int64) {
	endPhy := map[int64]int64{} // A file can have grown since its row was written.
	x.mu.Lock()
	for _, f := range x.files {
		endPhy[f.number()] = f.hdr.EndPhy
	}
	x.mu.Unlock()
	x.writeList(slices.DeleteFunc(slices.Clone(x.listed), func(row listedFile) bool {
		return row.Header.Count == 1 || max(row.Header.EndPhy, endPhy[row.Name]) >= logEnd
	}))
}

// writeList replaces the list if it differs. A failure leaves the old one. The old one also stays until
// DropDamaged has dealt with all faults, because nothing else would tell the next start of a lost file.
func (x *Index) writeList(rows []listedFile) {
	if x.cfg.ListFile == "" || len(x.faults) > 0 || slices.Equal(rows, x.listed) {
		return
	}
	b, _ := binary.Append(nil, binary.BigEndian, rows) // It fails only for a type without a fixed size.
	if x.fs.WriteFileAtomic(x.cfg.ListFile, binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))) == nil {
		x.listed = rows
	}
}

// decodeList returns no rows for a damaged list.
func decodeList(b []byte) []listedFile {
	end := len(b) - crc32.Size
	if end < 0 || crc32.ChecksumIEEE(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return nil
	}
	rows := make([]listedFile, end/binary.Size(listedFile{}))
	_, _ = binary.Decode(b, binary.BigEndian, rows) // b is long enough.
	return rows
}

// compareWithList gives the loaded files their checksums, and notes those that are lost or changed.
func (x *Index) compareWithList() {
	// The start itself replays the keys behind the newest file.
	x.faults = slices.DeleteFunc(x.faults, func(f fault) bool {
		return x.newest() == nil || f.name > x.newest().number()
	})
	if x.cfg.ListFile == "" {
		return
	}
	data, _ := x.fs.ReadFile(x.cfg.ListFile) // Without a list, Verify checks the chains alone.
	x.listed = decodeList(data)
	for _, row := range x.listed {
		i := slices.IndexFunc(x.files, func(f *file) bool { return f.number() == row.Name })
		// A file that was full, or has got no entry since, must still have its listed header.
		mustMatch := func() bool {
			return row.Header.Count >= x.cfg.Entries ||
				row.Header.Count == x.files[i].hdr.Count
		}
		switch {
		case i >= 0 && x.files[i].hdr == row.Header:
			x.files[i].sum = row.Sum
		case i >= 0 && mustMatch():
			x.faults = append(x.faults, fault{row.Name, math.MaxInt64})
		case i < 0 && len(x.files) > 0 && row.Name < x.newest().number():
			x.faults = append(x.faults, fault{row.Name, row.Header.EndPhy})
		}
	}
}

// fault is a file whose keys are missing or wrong. They belong to records up to endPhy.
type fault struct{ name, endPhy int64 }

// Verify reports whether the index holds what was put for the records from a log offset on. If not,
// DropDamaged must follow. It calls pace with the bytes of each read, and gives up if that is false.
func (x *Index) Verify(logMin int64, pace func(bytes int) bool) (intact bool) {
	return x.VerifyFrom(logMin, 0, func(_ int64, bytes int) bool { return pace(bytes) })
}

// VerifyFrom is like Verify, but does not read the files that begin below a log offset. pace also gets the
// log offset at which the file begins.
func (x *Index) VerifyFrom(logMin, from int64, pace func(phy int64, bytes int) bool) (intact bool) {
	x.io.Lock()
	x.faults = slices.DeleteFunc(x.faults, func(f fault) bool { return f.endPhy < logMin })
	intact = len(x.faults) == 0
	x.io.Unlock()
	x.mu.Lock()
	files := x.files
	x.mu.Unlock()
	for i := 0; i < len(files) && intact; i++ {
		x.mu.Lock()
		phy := files[i].hdr.BeginPhy
		x.mu.Unlock()
		if phy < from {
			continue
		}
		err := x.verifyFile(files[i], func(bytes int) bool { return pace(phy, bytes) })
		if errors.Is(err, ErrDamaged) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.EIO) {
			x.log.Warn("a file of the key index is damaged; check the disk. Key queries may miss messages until the "+
				"broker has rebuilt it",
				zap.String("file", files[i].path), zap.Error(err))
			x.io.Lock()
			x.faults = append(x.faults, fault{files[i].number(), math.MaxInt64})
			intact = false
			x.io.Unlock()
		}
	}
	return intact
}

// verifyFile checks the written entries of a file against their checksum, and the slots against them.
func (x *Index) verifyFile(f *file, pace func(bytes int) bool) error {
	x.io.Lock()
	count := f.written
	want := f.sum
	onDisk := f.disk != nil
	sealed := f.slots == nil
	x.io.Unlock()
	if !onDisk {
		return nil
	}
	slots := make([]int32, f.slotCount)
	buf := make([]byte, ioSize)
	_, sum, err := f.readEntries(count, slots, buf, pace)
	if err != nil {
		return err
	}
	if want != noSum && sum != want {
		return fmt.Errorf("%w: the file's entries do not match their checksum", ErrDamaged)
	}
	if err := x.verifySlots(f, slots, count, sealed, buf); err != nil {
		return err
	}
	x.io.Lock()
	defer x.io.Unlock()
	if f.sum == noSum && f.written == count {
		f.sum = sum
	}
	return nil
}

// verifySlots compares the slots that queries use with those of the entries below count.
func (x *Index) verifySlots(f *file, want []int32, count int32, sealed bool, buf []byte) error {
	got := make([]int32, pageSlots)
	for at := 0; at < len(want); at += len(got) {
		got = got[:min(len(got), len(want)-at)]
		if sealed {
			if err := readFull(f, buf[:len(got)*slotSize], f.slotOffset(at)); err != nil {
				return err
			}
			for i := range got {
				got[i] = int32(binary.BigEndian.Uint32(buf[i*slotSize:]))
			}
		} else if !x.copyLiveSlots(f, at, got) {
			return nil
		}
		for i, n := range got {
			isNewerEntry := !sealed && n >= count
			if n != want[at+i] && !isNewerEntry {
				return fmt.Errorf("%w: hash slot %d points to entry %d instead of %d", ErrDamaged, at+i, n, want[at+i])
			}
		}
	}
	return nil
}

// copyLiveSlots reports false if the slots of a file have left the memory.
func (x *Index) copyLiveSlots(f *file, at int, dst []int32) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return f.slots != nil && copy(dst, f.slots[at:]) > 0
}

// Condemn makes DropDamaged remove all files. Keys are taken only in log order, so that is the only
// way to add those of records before the first one.
func (x *Index) Condemn() {
	x.io.Lock()
	defer x.io.Unlock()
	x.faults = append(x.faults, fault{0, math.MaxInt64})
}

// DropDamaged removes the oldest file that Verify has found fault with or whose sync has failed, and
// all later ones. It returns the log offset, at least logMin, from which keys must be put again.
// Nobody may call Put meanwhile.
func (x *Index) DropDamaged(logMin int64) (from int64, err error) {
	x.io.Lock()
	oldest := int64(math.MaxInt64)
	for _, f := range x.faults {
		oldest = min(oldest, f.name)
	}
	// Files that end below the log go too, so that no gap is left between them and the new keys.
	for f := x.newest(); f != nil && err == nil; f = x.newest() {
		if f.number() < oldest && f.hdr.EndPhy >= logMin {
			break
		}
		err = x.remove(f)
	}
	if err == nil {
		x.faults = nil
		x.poison = nil // A file whose sync has failed was among the faults.
		x.failing = false
		err = x.fs.SyncDir(x.cfg.Dir)
		x.saveList()
	}
	x.io.Unlock()
	_, from = x.LastUpdate()
	if err == nil {
		err = x.Truncate(from)
	}
	return max(min(from, x.Indexed()), logMin), err
}
