package index

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sort"
	"sync"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// A run file is a sequence of blocks. Only the last may have fewer than blockEntries entries.
const (
	entrySize    = 24
	checksumSize = 4
	blockEntries = 128
	blockSize    = blockEntries*entrySize + checksumSize
	streamBuffer = 32 * blockSize
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	blockBuffers = sync.Pool{New: func() any { return new([blockSize]byte) }}
	errChecksum  = tablefile.Damagedf("wrong checksum")
)

func appendChecksum(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func stripChecksum(b []byte) ([]byte, error) {
	n := len(b) - checksumSize
	if n <= 0 || binary.BigEndian.Uint32(b[n:]) != crc32.Checksum(b[:n], castagnoli) {
		return nil, errChecksum
	}
	return b[:n], nil
}

func appendEntry(b []byte, e Entry) []byte {
	be := binary.BigEndian
	b = be.AppendUint64(be.AppendUint64(b, uint64(e.DueMs)), uint64(e.Phy))
	b = be.AppendUint16(be.AppendUint32(b, e.Hash), e.Era)
	if e.tombstone {
		return append(b, 0, 1)
	}
	return append(b, 0, 0)
}

// decodeBlock overwrites buf with the entries of a block, of which there is at least one.
func decodeBlock(block []byte, buf []Entry) ([]Entry, error) {
	b, err := stripChecksum(block)
	if err != nil || len(b)%entrySize != 0 {
		return buf[:0], errChecksum
	}
	be := binary.BigEndian
	for buf = buf[:0]; len(b) > 0; b = b[entrySize:] {
		key := Key{int64(be.Uint64(b)), int64(be.Uint64(b[8:]))}
		buf = append(buf, Entry{key, be.Uint32(b[16:]), be.Uint16(b[20:]), b[23] != 0})
	}
	return buf, nil
}

// writeMerged writes the merged sources from a key on, in the format of a run file.
func writeMerged(w io.Writer, sources []source, from Key) error {
	out := bufio.NewWriterSize(w, streamBuffer)
	block := make([]byte, 0, blockSize)
	flush := func() bool {
		_, err := out.Write(appendChecksum(block)) // Flush returns the error again.
		block = block[:0]
		return err == nil
	}
	err := new(merger).each(sources, from, func(e Entry) bool {
		block = appendEntry(block, e)
		return len(block) < blockEntries*entrySize || flush()
	})
	if len(block) > 0 {
		flush()
	}
	return errors.Join(err, out.Flush())
}

// runInfo is the manifest's description of a run.
type runInfo struct {
	Name string
	Size int64
	From Key // Earlier entries of the file are obsolete.
}

// run is an immutable sorted file.
type run struct {
	runInfo
	file   vfs.File
	fences []fence // one per block
}

type fence struct {
	last Key
	net  int64 // netCount of all blocks up to and including this one
}

// load verifies the file and builds the fences.
func (r *run) load() (err error) {
	var entries []Entry
	var net int64
	for i := 0; int64(i)*blockSize < r.Size; i++ {
		if entries, err = r.block(i, entries); err != nil {
			return err
		}
		net += netCount(entries)
		r.fences = append(r.fences, fence{entries[len(entries)-1].Key, net})
	}
	return nil
}

func (r *run) block(i int, buf []Entry) ([]Entry, error) {
	raw := blockBuffers.Get().(*[blockSize]byte)
	defer blockBuffers.Put(raw)
	at := int64(i) * blockSize
	b := raw[:min(blockSize, r.Size-at)]
	n, err := r.file.ReadAt(b, at)
	if n == len(b) {
		buf, err = decodeBlock(b, buf)
	} else if errors.Is(err, io.EOF) {
		err = tablefile.Damagedf("the file has fewer than the expected %d bytes", r.Size)
	}
	if err != nil {
		return buf[:0], fmt.Errorf("read the timer index %s at byte %d: %w", r.Name, at, err)
	}
	return buf, nil
}

// find returns the first block that has a key at or after k.
func (r *run) find(k Key) int {
	return sort.Search(len(r.fences), func(i int) bool { return !r.fences[i].last.Less(k) })
}

func (r *run) clamp(k Key) Key {
	if k.Less(r.From) {
		return r.From
	}
	return k
}

func (r *run) read(from Key, buf []Entry) ([]Entry, error) {
	from = r.clamp(from)
	i := r.find(from)
	if i == len(r.fences) {
		return buf[:0], nil
	}
	buf, err := r.block(i, buf)
	return buf[:copy(buf, buf[search(buf, from):])], err
}

func (r *run) countBefore(k Key) (int64, error) {
	obsolete, err := r.rank(r.From)
	if err != nil {
		return 0, err
	}
	n, err := r.rank(r.clamp(k))
	return n - obsolete, err
}

// rank is countBefore including the obsolete entries.
func (r *run) rank(k Key) (int64, error) {
	i := min(r.find(k), len(r.fences)-1)
	entries, err := r.block(i, make([]Entry, 0, blockEntries))
	return r.fences[i].net - netCount(entries[search(entries, k):]), err
}

func (r *run) liveBlocks() int { return len(r.fences) - r.find(r.From) }
