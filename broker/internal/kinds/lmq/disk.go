package lmq

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/store/queue"
)

// FileName is the name of the database in the root of a store.
const FileName = "lmq.db"

// rowsPerCommit bounds the memory of a transaction, which holds a page for each row at worst.
const rowsPerCommit = 8192

// growth is added to the file whenever it is too small.
const growth = 1 << 20

// bucketOf returns the bucket of a kind of rows, which is nil until the first of them is stored.
func bucketOf(tx *tablefile.Tx, kind rowKind) *tablefile.Bucket { return tx.Bucket([]byte{byte(kind)}) }

// merge stores encoded rows, in several transactions. The last one records the offset of the checkpoint
// that they complete. It may be repeated.
func merge(file *tablefile.File, encoded []byte, applied int64) error {
	var rows []row
	for in := codec.NewReader(encoded, errRow); in.Len() > 0; {
		for rows = rows[:0]; in.Len() > 0 && len(rows) < rowsPerCommit; {
			rows = append(rows, readRow(&in))
		}
		if err := in.Err(); err != nil {
			return err
		}
		// bbolt splits a page only at the commit, and until then moves the rows behind a new one.
		slices.SortStableFunc(rows, compareRows)
		if err := update(file, func(l *tally) error {
			if in.Len() == 0 {
				l.merged = applied
			}
			return putRows(l, rows)
		}); err != nil {
			return err
		}
	}
	return nil
}

func putRows(l *tally, rows []row) (err error) {
	var bucket *tablefile.Bucket
	var buf []byte // bbolt keeps the values until the commit.
	for i := 0; err == nil && i < len(rows); i++ {
		r := &rows[i]
		if r.kind == tombstone {
			err = deleteQueue(l, r.created)
			continue
		}
		if i == 0 || r.kind != rows[i-1].kind {
			bucket, err = l.tx.CreateBucketIfNotExists([]byte{byte(r.kind)})
			if err != nil {
				return err
			}
			bucket.FillPercent = 0.85 // New queues come last, and old ones grow slowly.
		}
		if cap(buf)-len(buf) < len(r.value)+32 {
			buf = make([]byte, 0, len(r.value)+64<<10)
		}
		key := r.appendKey(buf[len(buf):])
		sealed := r.appendSealed(key[len(key):], key)
		buf = buf[:len(buf)+len(key)+len(sealed)]
		err = l.put(bucket, key, sealed)
	}
	return err
}

// deleteQueue deletes all rows of a queue.
func deleteQueue(l *tally, created int64) error {
	prefix := tablefile.Numbers(created)
	for _, kind := range []rowKind{nameRow, queueRow, unitsRow} {
		var keys [][]byte // A cursor that deletes would skip rows.
		for key := range tablefile.Scan(bucketOf(l.tx, kind), prefix, prefix) {
			keys = append(keys, key)
		}
		if err := l.delete(kind, keys); err != nil {
			return err
		}
	}
	return nil
}

// eachRow calls f for the rows of a kind, in the order of their keys.
func eachRow(tx *tablefile.Tx, kind rowKind, f func(row) error) error {
	for key, sealed := range tablefile.Scan(bucketOf(tx, kind), nil, nil) {
		r, err := unseal(kind, key, sealed)
		if err == nil {
			err = f(r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachRun calls f for the unitsRows of a queue that may hold an offset or later ones, until it
// returns false.
func eachRun(tx *tablefile.Tx, created, offset int64, f func(key []byte, r *row) (bool, error)) error {
	bucket := bucketOf(tx, unitsRow)
	if bucket == nil {
		return nil
	}
	from := tablefile.Numbers(created, offset)
	prefix := from[:8]
	c := bucket.Cursor()
	key, sealed := c.Seek(from)
	if offset > 0 && !bytes.Equal(key, from) {
		if key == nil {
			key, sealed = c.Last()
		} else {
			key, sealed = c.Prev()
		}
		if !bytes.HasPrefix(key, prefix) {
			key, sealed = c.Seek(from)
		}
	}
	for ; bytes.HasPrefix(key, prefix); key, sealed = c.Next() {
		r, err := unseal(unitsRow, key, sealed)
		if err != nil {
			return err
		}
		if more, err := f(key, &r); !more || err != nil {
			return err
		}
	}
	return nil
}

// readUnits fills dst with the units of a queue from an offset on. Those that are missing are gaps.
func readUnits(file *tablefile.File, created, offset int64, dst []queue.Unit) error {
	fillGap(dst)
	last := offset + int64(len(dst)) - 1
	opened := false
	err := file.View(func(tx *tablefile.Tx) error {
		opened = true
		return eachRun(tx, created, offset, func(_ []byte, r *row) (bool, error) {
			more := true
			err := r.eachUnit(func(at int64, u queue.Unit) bool {
				if at >= offset && at <= last {
					dst[at-offset] = u
				}
				more = at < last
				return more
			})
			return more, err
		})
	})
	if err == nil && !opened {
		return fmt.Errorf("the index of the light message queues cannot be used: %s is not open", file.Path)
	}
	return err
}

// trimmed says where a queue begins after trim. found is false if the file has none of its units left.
type trimmed struct {
	id                slot
	created, min, phy int64
	found             bool
}

// trimUnits deletes the rows whose units all lie below a log offset, and fills in queues.
func trimUnits(file *tablefile.File, queues []trimmed, floor int64) error {
	return update(file, func(l *tally) error {
		var expired [][]byte
		for i := range queues {
			q := &queues[i]
			if err := eachRun(l.tx, q.created, 0, func(key []byte, r *row) (bool, error) {
				err := r.eachUnit(func(offset int64, u queue.Unit) bool {
					q.min = offset
					q.phy = u.Phy
					q.found = u.Phy >= floor
					return !q.found
				})
				if !q.found {
					expired = append(expired, key)
				}
				return !q.found, err
			}); err != nil {
				return err
			}
		}
		return l.delete(unitsRow, expired)
	})
}
