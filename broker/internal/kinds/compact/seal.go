package compact

import (
	"bytes"
	"slices"

	"github.com/castor-mq/castor/internal/base/tablefile"
)

// The seal is a row that every transaction writes. It vouches for the applied offset and for the
// checksums. An earlier release can still write to the file, and then leaves seal and checksums as
// they were. So the seal names its transaction, and counts only while that is the last one. A file
// without a seal gets the checks that its records allow, until it is rewritten.

var keySeal = []byte("seal")

// sealSize is that of a seal's content: transaction, generation, sum and applied offset.
const sealSize = 4 * 8

// openTables finds the tables of a transaction. The first write to a file creates them.
func openTables(tx *tablefile.Tx) (t tables, _ error) {
	isNew := tablefile.IsNew(tx)
	names := append(slices.Clip(tableNames), "meta")
	if isNew {
		names = append(names, sumNames...)
	}
	b, err := tablefile.Buckets(tx, names...)
	if err != nil {
		return t, err
	}
	t = tables{meta: b[len(tableNames)], tally: &tally{}, sealed: isNew}
	for place, p := range []**table{&t.topics, &t.queues, &t.records, &t.offsets, &t.keys, &t.markers} {
		*p = &table{place: byte(place), rows: b[place], tally: t.tally}
	}
	if isNew {
		err = t.openSums(tx)
	} else {
		err = t.readSeal(tx)
	}
	for _, growsAtEnd := range []*table{t.records, t.offsets, t.markers} {
		growsAtEnd.rows.FillPercent = 1
		if growsAtEnd.sums != nil {
			growsAtEnd.sums.FillPercent = 1
		}
	}
	return t, err
}

// sumNames are the buckets with the checksums of the tables that withSums returns.
var sumNames = []string{"topics.sums", "queues.sums", "records.sums", "offsets.sums", "markers.sums"}

// withSums leaves out the table of keys. Its rows are written in random order, which is the main
// cost of a checkpoint. They are checked against the records that they lead to, and by the sum in
// the seal.
func (t tables) withSums() []*table {
	return []*table{t.topics, t.queues, t.records, t.offsets, t.markers}
}

func (t tables) openSums(tx *tablefile.Tx) error {
	for i, summed := range t.withSums() {
		summed.sums = tx.Bucket([]byte(sumNames[i]))
		if summed.sums == nil {
			return tablefile.Damagedf("the bucket %q is missing", sumNames[i])
		}
	}
	return nil
}

func (t *tables) readSeal(tx *tablefile.Tx) error {
	stored := t.meta.Get(keySeal)
	if stored == nil {
		return nil
	}
	seal, err := tablefile.Unseal(stored)
	if err != nil || len(seal) != sealSize {
		return tablefile.Damagedf("the row with the file's overall checksum is invalid: [%.40x]", stored)
	}
	committed := int64(tx.ID())
	if tx.Writable() {
		committed--
	}
	if tablefile.Number(seal) != committed {
		return nil
	}
	applied, err := tablefile.Applied(t.meta)
	if err != nil {
		return err
	}
	if err := t.openSums(tx); err != nil {
		return err
	}
	if bytes.Equal(seal[24:], number(applied)) {
		t.sealed = true
		t.generation = uint64(tablefile.Number(seal[8:]))
		t.tally.sum = uint64(tablefile.Number(seal[16:]))
		return nil
	}
	// A rewrite numbers the transactions anew, so one of an earlier release can have the seal's
	// number. Unlike damage of the applied offset, that release has changed the statistics of a
	// queue as well.
	if t.queues.scan(nil, nil, func(_, _ []byte) (bool, error) { return true, nil }) == nil {
		return tablefile.Damagedf("the file's applied CommitLog offset is %d, but was written as %d",
			applied, tablefile.Number(seal[24:]))
	}
	for _, summed := range t.withSums() {
		summed.sums = nil
	}
	return nil
}

// finish ends a write transaction.
func (t tables) finish(tx *tablefile.Tx, generation uint64, applied int64) error {
	if err := tablefile.SetApplied(t.meta, applied); err != nil {
		return err
	}
	if !t.sealed {
		return t.meta.Delete(keySeal)
	}
	seal := tablefile.Numbers(uint64(tx.ID()), generation, t.tally.sum, uint64(applied))
	return t.meta.Put(keySeal, tablefile.Seal(seal))
}
