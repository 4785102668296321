package tablefile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// Castagnoli is the table of CRC-32C, the checksum of rows and of their streams.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Seal returns a copy of data with its checksum before it.
func Seal(data []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, Castagnoli)), data...)
}

// Unseal reverses Seal. The result aliases sealed.
func Unseal(sealed []byte) ([]byte, error) {
	if len(sealed) < crc32.Size || binary.BigEndian.Uint32(sealed) != crc32.Checksum(sealed[crc32.Size:], Castagnoli) {
		return nil, fmt.Errorf("cannot load the broker's or controller's saved state: wrong checksum [%.4x] in a "+
			"value of %d bytes", sealed, len(sealed))
	}
	return sealed[crc32.Size:], nil
}

var keyHead, keyTotals = []byte("meta"), []byte("ledger")

// Tally is a table of sealed rows that notices lost ones. It is valid within one transaction.
//
// A checksum proves only that a row was once written. A damaged branch page can hide rows, or lead to
// a freed page with outdated ones, and each of those is intact. So every transaction also stores the
// number of all rows and the sum of their checksums, and Each compares them with what it finds.
type Tally struct {
	// Head is the owner's description of the rows, with their applied offset. It is nil in a new file.
	Head []byte

	rows, meta *Bucket // They are nil in a view of a new file.
	totals     totals
}

type totals struct{ rows, sum int64 }

// add counts a row n times.
func (t *totals) add(n int64, sealed []byte) {
	if len(sealed) >= crc32.Size {
		t.rows += n
		t.sum += n * int64(binary.BigEndian.Uint32(sealed))
	}
}

// OpenTally returns the tally of a file that holds nothing else.
func OpenTally(tx *Tx) (l Tally, _ error) {
	isNew := IsNew(tx)
	if isNew && !tx.Writable() {
		return l, nil
	}
	buckets, err := Buckets(tx, "rows", "meta")
	l.rows = buckets[0]
	l.meta = buckets[1]
	if err != nil || isNew {
		return l, err
	}
	l.Head, err = Unseal(l.meta.Get(keyHead))
	if err != nil && !tx.Writable() { // A write replaces the head.
		return l, Damagedf("meta: %w", err)
	}
	data, err := Unseal(l.meta.Get(keyTotals))
	if err != nil || len(data) != 16 {
		return l, Damagedf("the stored count and checksum of the rows [%.32x] are invalid", l.meta.Get(keyTotals))
	}
	l.totals = totals{Number(data), Number(data[8:])}
	return l, nil
}

// UpdateTally runs a write transaction that stores the changes of write together with a new head.
func (f *File) UpdateTally(head []byte, write func(*Tally) error) error {
	return f.Update(func(tx *Tx) error {
		l, err := OpenTally(tx)
		if err == nil {
			err = write(&l)
		}
		if err != nil {
			return err
		}
		sealed := Seal(Numbers(l.totals.rows, l.totals.sum))
		return errors.Join(l.meta.Put(keyTotals, sealed), l.meta.Put(keyHead, Seal(head)))
	})
}

// Put stores a copy of a row, or deletes the row if value is nil.
func (t *Tally) Put(key, value []byte) error {
	t.totals.add(-1, t.rows.Get(key))
	if value == nil {
		return t.rows.Delete(key)
	}
	sealed := Seal(value)
	t.totals.add(1, sealed)
	return t.rows.Put(key, sealed)
}

// Each calls f for every row in order. At the end it fails if those were not the rows last written.
func (t *Tally) Each(f func(key, value []byte) error) error {
	var found totals
	for key, sealed := range Scan(t.rows, nil, nil) {
		value, err := Unseal(sealed)
		if err != nil {
			return Damagedf("row %.256q: %w", key, err)
		}
		if err := f(key, value); err != nil {
			return err
		}
		found.add(1, sealed)
	}
	if found != t.totals {
		return Damagedf("rows are missing or outdated: found %d, expected %d", found.rows, t.totals.rows)
	}
	return nil
}
