package tablefile

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// The applied offset of derived state is the log offset from which a replay completes it. It must
// change atomically with that state. The stored formats keep it in one of three places: in a row of
// its own, in the head of a Tally, or in a checkpoint file.

var keyApplied = []byte("applied")

// SetApplied stores the applied offset in a bucket.
func SetApplied(meta *Bucket, applied int64) error { return meta.Put(keyApplied, Numbers(applied)) }

// Applied returns the offset of the last SetApplied, or 0.
func Applied(meta *Bucket) (int64, error) {
	stored := meta.Get(keyApplied)
	if stored == nil {
		return 0, nil
	}
	if len(stored) != 8 || Number(stored) < 0 {
		return 0, Damagedf("the applied offset is [%.32x]", stored)
	}
	return Number(stored), nil
}

// CheckpointHeader is the size of the fields before the content of a checkpoint file: a checksum of the
// rest, and the applied offset.
const CheckpointHeader = crc32.Size + 8

// WriteCheckpoint atomically writes a checkpoint file. data begins with room for the header, so that
// a large content need not be copied.
func WriteCheckpoint(fsys vfs.FS, path string, applied int64, data []byte) error {
	copy(data[crc32.Size:], Numbers(applied))
	binary.BigEndian.PutUint32(data, crc32.Checksum(data[crc32.Size:], Castagnoli))
	return fsys.WriteFileAtomic(path, data)
}

// ReadCheckpoint returns the applied offset and the content of a checkpoint file.
func ReadCheckpoint(fsys vfs.FS, path string) (applied int64, content []byte, _ error) {
	sealed, err := fsys.ReadFile(path)
	if err != nil {
		return 0, nil, err
	}
	data, err := Unseal(sealed)
	if err != nil || len(sealed) < CheckpointHeader {
		return 0, nil, fmt.Errorf("%s has a wrong checksum [%.4x], and is %w", path, sealed, ErrDamaged)
	}
	return Number(data), data[8:], nil
}
