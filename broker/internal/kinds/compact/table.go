package compact

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/castor-mq/castor/internal/base/tablefile"
)

// table is a bucket that notices changed and lost rows. It is valid within one transaction.
//
// A checksum inside a row would not show that a damaged page hides the row, and earlier releases
// could not read it. So a second bucket has the same keys, with the checksums of the rows as its
// values. The two share no leaf or branch, so damage of either makes them disagree.
type table struct {
	// place identifies the table in snapshots and in checksums.
	place byte
	rows  *tablefile.Bucket
	// sums is nil in a file without a seal, and for the table of keys.
	sums  *tablefile.Bucket
	tally *tally
}

// tally follows the changes of one transaction.
type tally struct {
	// sum adds up the checksums of all rows. It means nothing in a file without a seal.
	sum uint64
	// scrubbed is the progress of the scrubber, whose pass spans many transactions.
	scrubbed progress
}

// progress is the position of a walk through all tables. The zero value is the beginning.
type progress struct {
	place byte
	key   []byte
	// sum adds up the checksums of the rows before that position.
	sum uint64
}

func (t *table) checksum(key, value []byte) uint32 {
	return crc32.Update(crc32.Update(uint32(t.place), tablefile.Castagnoli, key), tablefile.Castagnoli, value)
}

func (t *table) damaged(key []byte) error {
	return tablefile.Damagedf("the row [%.28x] of the table %s is changed or lost", key, tableNames[t.place])
}

func (t *table) matches(key, value, sum []byte) bool {
	return len(sum) == crc32.Size && binary.BigEndian.Uint32(sum) == t.checksum(key, value)
}

// get returns the value of a row, or nil if the row was never put or has been deleted.
func (t *table) get(key []byte) ([]byte, error) {
	value := t.rows.Get(key)
	if t.sums == nil {
		return value, nil
	}
	sum := t.sums.Get(key)
	exists := value != nil || sum != nil
	if exists && !t.matches(key, value, sum) {
		return nil, t.damaged(key)
	}
	return value, nil
}

// scan visits the rows from a key on, for as long as their keys have a prefix and visit wants more.
func (t *table) scan(from, prefix []byte, visit func(key, value []byte) (more bool, _ error)) error {
	var sums *tablefile.Cursor
	var sumKey, sum, previous []byte
	if t.sums != nil {
		sums = t.sums.Cursor()
		sumKey, sum = sums.Seek(from)
	}
	for key, value := range tablefile.Scan(t.rows, from, prefix) {
		intact := bytes.Compare(key, from) >= 0 && bytes.Compare(key, previous) > 0
		if intact && sums != nil {
			intact = bytes.Equal(key, sumKey) && t.matches(key, value, sum)
		}
		if !intact {
			return t.damaged(key)
		}
		if more, err := visit(key, value); err != nil || !more {
			return err
		}
		previous = key
		if sums != nil {
			sumKey, sum = sums.Next()
		}
	}
	if sumKey != nil && bytes.HasPrefix(sumKey, prefix) {
		return t.damaged(sumKey)
	}
	return nil
}

// put stores a row. The transaction keeps the bytes of value.
func (t *table) put(key, value []byte) error {
	sum := t.checksum(key, value)
	t.account(key, sum)
	if t.sums == nil {
		return t.rows.Put(key, value)
	}
	return errors.Join(t.rows.Put(key, value), t.sums.Put(key, binary.BigEndian.AppendUint32(nil, sum)))
}

func (t *table) delete(key []byte) error {
	t.account(key, 0)
	if t.sums == nil {
		return t.rows.Delete(key)
	}
	return errors.Join(t.rows.Delete(key), t.sums.Delete(key))
}

// account replaces the checksum of a row in the tally. It subtracts the stored checksum if there
// is one, so that the replacement of a damaged value leaves an intact file.
func (t *table) account(key []byte, sum uint32) {
	change := uint64(sum)
	if t.sums != nil {
		if old := t.sums.Get(key); len(old) == crc32.Size {
			change -= uint64(binary.BigEndian.Uint32(old))
		}
	} else if old := t.rows.Get(key); old != nil {
		change -= uint64(t.checksum(key, old))
	}
	t.tally.sum += change
	p := &t.tally.scrubbed
	scrubbedInThisTable := t.place == p.place && bytes.Compare(key, p.key) < 0
	if t.place < p.place || scrubbedInThisTable {
		p.sum += change
	}
}
