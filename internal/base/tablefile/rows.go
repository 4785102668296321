package tablefile

import (
	"bytes"
	"encoding/binary"
	"iter"

	bolt "go.etcd.io/bbolt"
)

// These types of bbolt, and the keys and values that they return, are valid until their transaction
// ends. A value that is put must stay unchanged until then.
type (
	Tx     = bolt.Tx
	Bucket = bolt.Bucket
	Cursor = bolt.Cursor
)

// TransactionBytes is the size at which a transaction should end, since it is held in memory.
const TransactionBytes = 16 << 20

// IsNew reports whether nothing has ever been committed to the file. The absence of buckets would not
// prove that, because a damaged root page can hide them.
func IsNew(tx *Tx) bool { return tx.Size() == newPages*int64(tx.DB().Info().PageSize) }

// Buckets returns the buckets with the given names. The first write to a file creates them all, so
// one that is missing later has been lost.
func Buckets(tx *Tx, names ...string) (buckets []*Bucket, err error) {
	create := tx.Writable() && IsNew(tx)
	buckets = make([]*Bucket, len(names))
	for i := 0; i < len(names) && err == nil; i++ {
		buckets[i] = tx.Bucket([]byte(names[i]))
		if create {
			buckets[i], err = tx.CreateBucket([]byte(names[i]))
		} else if buckets[i] == nil {
			err = Damagedf("the bucket %q is missing", names[i])
		}
	}
	return buckets, err
}

// Numbers encodes each value in eight big-endian bytes, so that keys sort as their numbers do.
func Numbers[T int64 | uint64](values ...T) []byte {
	b := make([]byte, 0, 8*len(values))
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

// Number decodes the first of Numbers.
func Number(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }

// Scan yields the rows from a key on, for as long as their keys have a prefix. A nil bucket has none.
func Scan(b *Bucket, from, prefix []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		if b == nil {
			return
		}
		c := b.Cursor()
		key, value := c.Seek(from)
		for key != nil && bytes.HasPrefix(key, prefix) && yield(key, value) {
			key, value = c.Next()
		}
	}
}

// DeleteRange deletes the rows whose keys begin with a number in [low, end).
func DeleteRange(b *Bucket, low, end uint64) error {
	var keys [][]byte // A cursor that deletes would skip rows.
	for key := range Scan(b, Numbers(low), nil) {
		if uint64(Number(key)) >= end {
			break
		}
		keys = append(keys, key)
	}
	return Delete(b, keys)
}

// Delete deletes the rows with the given keys.
func Delete(b *Bucket, keys [][]byte) error {
	for _, key := range keys {
		if err := b.Delete(key); err != nil {
			return err
		}
	}
	return nil
}
