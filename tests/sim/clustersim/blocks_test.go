package clustersim

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
)

// This file holds what a medium does to single blocks and sectors.

const (
	sectorSize = 512
	blockSize  = 4096
)

// blockAt returns the block of that size which contains the byte at an offset. It is empty beyond the end.
func blockAt(data []byte, at, size int) []byte {
	at -= at % size
	return data[min(at, len(data)):min(at+size, len(data))]
}

func scramble(rng *rand.Rand, data []byte) {
	for i := range data {
		data[i] = byte(rng.Uint32())
	}
}

// damage flips a bit, zeroes a sector or misplaces a block, in the part of a file that has been written.
func (s *sim) damage(data []byte) {
	data = bytes.TrimRight(data, "\x00")
	if len(data) == 0 {
		return
	}
	switch at := s.rng.IntN(len(data)); s.rng.IntN(3) {
	case 0:
		data[at] ^= 1 << s.rng.IntN(8)
	case 1:
		clear(blockAt(data, at, sectorSize))
	default:
		copy(blockAt(data, at, blockSize), blockAt(data, s.rng.IntN(len(data)), blockSize))
	}
}

// changedBlocks returns the offsets of the blocks in which a file differs from an older version, which
// counts as zeros beyond its end.
func changedBlocks(data, old []byte) (offsets []int) {
	for at := 0; at < len(data); at += blockSize {
		trimmed := func(file []byte) []byte { return bytes.TrimRight(blockAt(file, at, blockSize), "\x00") }
		if !bytes.Equal(trimmed(data), trimmed(old)) {
			offsets = append(offsets, at)
		}
	}
	return offsets
}

// outdateBlock undoes the writes to one block, as a disk does that has confirmed and dropped them.
func (s *sim) outdateBlock(data, old []byte) {
	if changed := changedBlocks(data, old); len(changed) > 0 {
		at := pick(s.rng, changed...)
		clear(blockAt(data, at, blockSize))
		copy(blockAt(data, at, blockSize), blockAt(old, at, blockSize))
	}
}

// spoilBlockFault cuts the victim's power while it writes a block. That spoils the whole block, also the
// part that was synced before.
func (s *sim) spoilBlockFault() {
	b := s.victim()
	written := s.copyDisk(b)
	synced := (&disk{root: written.root, mem: b.disk.mem.CrashClone(nil, vfs.CrashDrop)}).files()
	files := (&disk{root: written.root, mem: written.mem}).files()
	s.releaseLater(s.cutPower(s.crashMode, b))
	s.mu.Lock()
	defer s.mu.Unlock()
	name := s.drawFile(files, func(name string) bool { return len(changedBlocks(files[name], synced[name])) > 0 })
	left := b.disk.files()[name]
	if left == nil {
		return
	}
	at := pick(s.rng, changedBlocks(files[name], synced[name])...)
	s.eventLocked("spoil the block at %d of the file %s of %s", at, name, b)
	scramble(s.rng, blockAt(left, at, blockSize))
	b.disk.replace(name, left)
	s.lastDamage = time.Now()
	s.exerciseLocked(survivesFile)
}

// scatterFault damages the logs of all replicas at once. Each record belongs to one replica for that, so
// the others keep it.
func (s *sim) scatterFault() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.acks) == 0 {
		return
	}
	confirmed := s.acks[len(s.acks)/2].Position // Every replica that has come this far has dispatched it.
	for _, b := range s.brokers {
		log := b.disk.log()
		owned := filter(recordsOf(log[:min(confirmed, int64(len(log)))]), func(r span) bool {
			return int(r.at/8)%s.replicas == b.index
		})
		for range min(len(owned), 1+s.rng.IntN(5)) {
			r := pick(s.rng, owned...)
			from := s.rng.Int64N(r.size)
			junk := make([]byte, 1+s.rng.Int64N(r.size-from))
			scramble(s.rng, junk)
			damaged := slices.Concat(log[r.at:r.at+from], junk, log[r.at+from+int64(len(junk)):r.at+r.size])
			if v := new(message.View); v.Parse(damaged) == nil && v.Verify(r.at) == nil {
				continue // Junk that begins in the marker of the seal leaves a valid record without a seal.
			}
			s.eventLocked("damage %d bytes from byte %d of the record at %d on %s", len(junk), from, r.at, b)
			b.disk.overwrite(b.disk.segment(r.at), r.at%segmentSize+from, junk)
		}
	}
	s.lastDamage = time.Now()
	s.exerciseLocked(survivesScatter)
}

type span struct{ at, size int64 }

// recordsOf lists the whole records of a log that begins at offset 0.
func recordsOf(log []byte) (records []span) {
	var record message.View
	for base := 0; base < len(log); base += segmentSize {
		segment := blockAt(log, base, segmentSize)
		for at := 0; record.Parse(segment[at:]) == nil; at += record.Size() {
			records = append(records, span{int64(base + at), int64(record.Size())})
		}
	}
	return records
}

// interruptCommits leaves each bbolt file of a server that has lost power in the middle of a further commit.
// Some sectors of its new pages have reached the disk. If all have, its meta page is torn.
func (d *disk) interruptCommits(rng *rand.Rand) {
	for _, name := range slices.Sorted(maps.Keys(d.boltFiles)) {
		before := d.boltFiles[name]
		if filepath.Ext(name) != ".db" || rng.IntN(2) == 0 {
			continue
		}
		after, pageSize := commitJunk(d.root+".interrupted", before, rng)
		left := slices.Concat(before, make([]byte, len(after)-len(before)))
		reachedMeta := rng.IntN(2) == 0
		for at := 0; at < len(after); at += sectorSize {
			from, to := blockAt(after, at, sectorSize), blockAt(left, at, sectorSize)
			switch isMeta := at < 2*pageSize; {
			case isMeta && reachedMeta:
				const checksumAt = 72 // With its checksum, the commit would have happened.
				copy(to, from[:rng.IntN(checksumAt)])
			case !isMeta && (reachedMeta || rng.IntN(2) == 0):
				copy(to, from)
			}
		}
		d.boltFiles[name] = left
	}
}

// commitJunk returns a bbolt file after one more commit, for which it uses the file at path.
func commitJunk(path string, file []byte, rng *rand.Rand) (after []byte, pageSize int) {
	must(os.WriteFile(path, file, 0o600))
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
	must(err)
	pageSize = db.Info().PageSize
	junk := make([]byte, rng.IntN(8*blockSize))
	scramble(rng, junk)
	must(errors.Join(db.Update(func(tx *bolt.Tx) error {
		bucket, err := tx.CreateBucket([]byte("interrupted"))
		must(err)
		return bucket.Put([]byte("junk"), junk)
	}), db.Close()))
	after, err = os.ReadFile(path)
	must(errors.Join(err, os.Remove(path)))
	return after, pageSize
}
