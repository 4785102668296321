package lmq

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/castor-mq/castor/internal/base/tablefile"
)

// A checksum proves only that a row was once written. A damaged page can hide rows, and a reader takes
// missing units for a gap, so it would skip their messages. Each transaction therefore also stores an
// account of all rows, and verify compares it with what the file shows.
//
// An earlier release changes rows and leaves the account alone. So the totals count only if they name
// the last transaction, and are counted anew otherwise.

// accountBucket holds the account under its own name.
var accountBucket = []byte("m")

// storedKinds are the buckets of rows, in the order in which a snapshot needs them.
var storedKinds = []rowKind{ownersRow, nameRow, queueRow, unitsRow}

// account describes the whole database. It is zero in a file that has none.
type account struct {
	// merged is the log offset of the last checkpoint whose rows are all in the database.
	merged int64
	// transaction is the id of the one that has stored the totals.
	transaction int64
	totals
}

// totals holds the number of rows and the sum of their checksums.
type totals struct{ rows, sum int64 }

// add counts a row n times. A nil row does not count.
func (t *totals) add(n int64, sealed []byte) {
	if len(sealed) >= crc32.Size {
		t.rows += n
		t.sum += n * int64(binary.BigEndian.Uint32(sealed[len(sealed)-crc32.Size:]))
	}
}

func readAccount(tx *tablefile.Tx) (account, error) {
	bucket := tx.Bucket(accountBucket)
	if bucket == nil {
		return account{}, nil
	}
	b, err := tablefile.Unseal(bucket.Get(accountBucket))
	if err != nil || len(b) != 32 {
		return account{}, tablefile.Damagedf("the LMQ database's row count and checksum are unreadable: [%.40x]",
			bucket.Get(accountBucket))
	}
	number := tablefile.Number
	return account{number(b), number(b[8:]), totals{number(b[16:]), number(b[24:])}}, nil
}

// countRows reads every row, and checks its checksum.
func countRows(tx *tablefile.Tx) (found totals, _ error) {
	for _, kind := range storedKinds {
		for key, sealed := range tablefile.Scan(bucketOf(tx, kind), nil, nil) {
			if _, err := unseal(kind, key, sealed); err != nil {
				return found, err
			}
			found.add(1, sealed)
		}
	}
	return found, nil
}

// verify reads the whole database in a view, and returns account.merged.
func verify(tx *tablefile.Tx) (merged int64, _ error) {
	a, err := readAccount(tx)
	if err != nil {
		return 0, err
	}
	found, err := countRows(tx)
	if err == nil && a.transaction == int64(tx.ID()) && found != a.totals {
		err = tablefile.Damagedf("the LMQ database has missing or outdated rows: found %d, expected %d",
			found.rows, a.rows)
	}
	return a.merged, err
}

// tally is a write transaction that keeps the account.
type tally struct {
	tx *tablefile.Tx
	account
}

// update runs a write transaction, which stores the account together with the changes of write.
func update(file *tablefile.File, write func(*tally) error) error {
	return file.Update(func(tx *tablefile.Tx) (err error) {
		l := tally{tx: tx}
		id := int64(tx.ID())
		l.account, err = readAccount(tx)
		if err == nil && l.transaction != id-1 {
			l.totals, err = countRows(tx)
		}
		if err == nil {
			err = write(&l)
		}
		if err != nil {
			return err
		}
		bucket, err := tx.CreateBucketIfNotExists(accountBucket)
		if err != nil {
			return err
		}
		return bucket.Put(accountBucket, tablefile.Seal(tablefile.Numbers(l.merged, id, l.rows, l.sum)))
	})
}

func (l *tally) put(bucket *tablefile.Bucket, key, sealed []byte) error {
	l.add(-1, bucket.Get(key))
	l.add(1, sealed)
	return bucket.Put(key, sealed)
}

// delete deletes rows that exist.
func (l *tally) delete(kind rowKind, keys [][]byte) error {
	bucket := bucketOf(l.tx, kind)
	for _, key := range keys {
		l.add(-1, bucket.Get(key))
	}
	return tablefile.Delete(bucket, keys)
}
