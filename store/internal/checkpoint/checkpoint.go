// Package checkpoint keeps the file that says from where the next start has to read the log.
//
// The file is written every second but synced far less often, and a power loss can tear a write
// that was not synced. It therefore has two slots, each with a checksum. One slot is always durable
// and whole. Every write goes to the other, and the two swap roles only after a sync. A start syncs
// the file before it writes, because the slot that it has read may be only in the page cache.
//
// Format: docs/internals/format/checkpoint.md.
package checkpoint

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/store/internal/layout"
)

// Record is the content of a slot. Soft holds after the death of the process, and Hard and Durable
// also after a power loss. Boot tells the two cases apart. The index keeps its own offset.
type Record struct {
	Seq       int64 // It counts the writes.
	Soft      int64 // The state is written up to here.
	Hard      int64 // Queues and state are synced up to here.
	Durable   int64 // The log is synced up to here, or -1 if that is unknown.
	StoreTime int64 // Of the last record, in ms.
	Sound     int64 // A Dubious log holds what was appended below it.
	Damaged   int64 // One above the highest damaged offset of the log, or 0.

	Clean     bool // Everything was flushed and closed.
	Importing bool // A Java store is being taken over.
	Grouped   bool // A member of a group wrote it, so records above Soft need not be confirmed.
	Wiping    bool // Everything is being dropped.
	Joining   bool // The state came from a snapshot, and is ahead of the log.
	Lazy      bool // Confirmed records need not have been synced here.
	Torn      bool // The log may lack records that this replica has acknowledged.
	Dubious   bool // Records from Sound on may have holes that no checksum covers.

	Boot string // See File.CacheID.
	// These are 0 if an earlier release wrote the record.
	SegmentSize int64
	Confirmed   int64        // The highest Soft that a start has lowered.
	Start       int64        // Unless Grouped is set, retention has deleted no segment from here on.
	Level       format.Level // A copy of the store's.
	// LostPower means that the log may lack records that were written and not synced. Like Torn, it holds
	// until the replica has caught up.
	LostPower bool

	slot int64 // The slot that it was read from, or that was synced last.
}

const (
	magic     = 0x43534352 // CSCR
	slotSize  = 512        // One sector.
	fixedSize = 4 + 7*8 + 1 + 1
)

// ErrNone means that the file is missing, or has no whole slot.
var ErrNone = errors.New("no checkpoint: the store's checkpoint file is missing or damaged")

// numbers lists the numbers in the order of the format.
func (c *Record) numbers() []*int64 {
	return []*int64{&c.Seq, &c.Soft, &c.Hard, &c.Durable, &c.StoreTime, &c.Sound, &c.Damaged}
}

// flags lists the flags from the lowest bit up.
func (c *Record) flags() []*bool {
	return []*bool{&c.Clean, &c.Importing, &c.Grouped, &c.Wiping, &c.Joining, &c.Lazy, &c.Torn, &c.Dubious}
}

// Encode returns the bytes of a slot.
func (c *Record) Encode() []byte {
	be := binary.BigEndian
	b := be.AppendUint32(nil, magic)
	for _, n := range c.numbers() {
		b = be.AppendUint64(b, uint64(*n))
	}
	var flags byte
	for bit, set := range c.flags() {
		if *set {
			flags |= 1 << bit
		}
	}
	b = append(b, flags, byte(len(c.Boot)))
	b = append(b, c.Boot...)
	b = be.AppendUint32(b, crc32.ChecksumIEEE(b))
	if c.SegmentSize > 0 { // Earlier releases read no further than the first checksum.
		b = be.AppendUint64(be.AppendUint64(b, uint64(c.SegmentSize)), uint64(c.Confirmed))
		b = append(be.AppendUint64(b, uint64(c.Start)), byte(c.Level))
		b = be.AppendUint32(b, crc32.ChecksumIEEE(b))
		if c.LostPower {
			b = append(b, 1)
		}
	}
	return append(b, make([]byte, slotSize-len(b))...)
}

func (c *Record) decode(b []byte) bool {
	be := binary.BigEndian
	if len(b) < slotSize || be.Uint32(b) != magic {
		return false
	}
	end := fixedSize + int(b[fixedSize-1])
	if crc32.ChecksumIEEE(b[:end]) != be.Uint32(b[end:]) {
		return false
	}
	for i, n := range c.numbers() {
		*n = int64(be.Uint64(b[4+8*i:]))
	}
	for bit, set := range c.flags() {
		*set = b[fixedSize-2]&(1<<bit) != 0
	}
	c.Boot = string(b[fixedSize:end])
	if sizeAt := end + crc32.Size; crc32.ChecksumIEEE(b[:sizeAt+25]) == be.Uint32(b[sizeAt+25:]) {
		c.SegmentSize = int64(be.Uint64(b[sizeAt:]))
		c.Confirmed = int64(be.Uint64(b[sizeAt+8:]))
		c.Start = int64(be.Uint64(b[sizeAt+16:]))
		c.Level = format.Level(b[sizeAt+24])
		c.LostPower = b[sizeAt+25+crc32.Size] != 0
	}
	return true
}

// Read returns the newer of the two slots, or ErrNone. It changes nothing.
func Read(dir *layout.Dir) (newest Record, _ error) {
	b, err := dir.ReadFile(layout.CheckpointFile)
	if layout.IgnoreMissing(err) != nil {
		return newest, err
	}
	err = ErrNone
	for slot := range int64(len(b) / slotSize) {
		c := Record{slot: slot}
		if !c.decode(b[slot*slotSize:]) {
			continue
		}
		if isFirst := err != nil; isFirst || c.Seq > newest.Seq {
			newest = c
			err = nil
		}
	}
	return newest, err
}

// File is the checkpoint of an open store. The caller serializes its methods and the use of Last.
type File struct {
	*layout.Dir
	// LogDirs and SegmentSize describe the log.
	LogDirs     []string
	SegmentSize int64
	// Lazy reports whether records are now confirmed before they are synced.
	Lazy func() bool

	// Last is the record that was read or written last.
	Last Record
	// Written is a copy of the last write, for readers that must not wait for the disk.
	Written atomic.Pointer[Record]
	// Damaged is one above the highest damaged offset of the log, or 0. Every write records it.
	Damaged atomic.Int64

	cacheID string // The first result of CacheID that was not empty.
}

// Load reads Last, and makes it durable. It can return ErrNone.
func (file *File) Load() (err error) {
	file.Last, err = Read(file.Dir)
	if err != nil {
		return err
	}
	file.Damaged.Store(file.Last.Damaged)
	f, err := file.FS.Open(file.Path(layout.CheckpointFile))
	if err != nil {
		return err
	}
	return errors.Join(f.SyncData(), f.Close())
}

// Write puts c into the slot that is not the durable one. It fills in Seq, Damaged,
// SegmentSize and Level.
func (file *File) Write(c Record, sync bool) error {
	path := file.Path(layout.CheckpointFile)
	f, err := file.FS.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		sync = true // with the directory
		f, err = file.FS.Create(path)
		if err == nil {
			err = file.SyncRoot()
		}
	}
	if err != nil {
		return err
	}
	c.Lazy = c.Lazy || file.Lazy()
	c.Damaged = file.Damaged.Load()
	c.Seq = file.Last.Seq + 1
	c.SegmentSize = file.SegmentSize
	c.Level = file.Level()
	slot := 1 - file.Last.slot
	c.slot = file.Last.slot
	_, err = f.WriteAt(c.Encode(), slot*slotSize)
	if err == nil && sync {
		err = f.SyncData()
		c.slot = slot
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		file.Last = c
		file.Written.Store(&c)
	}
	return err
}

// CacheID names the page cache that holds the store's unsynced writes. It is empty if that is unknown.
// Only an equal name shows that those writes have survived the death of the process.
func (file *File) CacheID() string {
	if file.cacheID == "" {
		file.cacheID = vfs.CacheID(file.FS, append([]string{file.Root}, file.LogDirs...))
	}
	return file.cacheID
}
