package compact

import (
	"bytes"
	"math"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/message"
)

// rowHeader is what bbolt adds to a row.
const rowHeader = 16

// rowFunc gets a row of the table at a place. The bytes are borrowed.
type rowFunc func(place byte, key, value []byte) error

func ignoreRow(byte, []byte, []byte) error { return nil }

// Scrub implements projection.Compactor.
func (s *State) Scrub(limit int) (read int, more bool) {
	f := &s.file
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.view(func(tx tables) (err error) {
		read, more, err = tx.walk(&f.scrubbed, limit, ignoreRow)
		return err
	})
	if err != nil || !more { // The view has reported any damage.
		f.scrubbed = progress{}
		return read, false
	}
	return read, true
}

// walk checks and visits about limit bytes of rows, and advances p. At the end it compares the sum
// of all rows with the seal.
func (t tables) walk(p *progress, limit int, visit rowFunc) (read int, more bool, _ error) {
	for content := t.content(); int(p.place) < len(content); p.place, p.key = p.place+1, nil {
		rows := content[p.place]
		err := rows.scan(p.key, nil, func(key, value []byte) (bool, error) {
			if read >= limit {
				p.key = bytes.Clone(key)
				more = true
				return false, nil
			}
			if err := t.checkRow(rows, key, value); err != nil {
				return false, err
			}
			read += rowHeader + len(key) + len(value)
			p.sum += uint64(rows.checksum(key, value))
			return true, visit(rows.place, key, value)
		})
		if err != nil || more {
			return read, more, err
		}
	}
	if t.sealed && p.sum != t.tally.sum {
		return read, false, tablefile.Damagedf("the checksums of the compaction file's rows add up to %x instead of %x",
			p.sum, t.tally.sum)
	}
	return read, false, nil
}

// checkRow makes the checks that a scan does not make.
func (t tables) checkRow(rows *table, key, value []byte) error {
	// A scan does not use the keys of branch pages, but a lookup does.
	lacksSum := rows.sums != nil && rows.sums.Get(key) == nil
	if rows.rows.Get(key) == nil || lacksSum {
		return rows.damaged(key)
	}
	if rows == t.records && !t.sealed {
		return verifyRecord(key, value, new(message.View))
	}
	return nil
}

// verifyRecord checks a row of the table of records with the checksums inside the record.
func verifyRecord(key, value []byte, v *message.View) error {
	err := v.Parse(value)
	if err == nil {
		err = v.Verify(v.PhyOffset())
	}
	if err != nil {
		return tablefile.Damagedf("the compacted message [%.8x]: %w", key, err)
	}
	if !bytes.Equal(key, number(v.PhyOffset())) || v.Size() != len(value) {
		return tablefile.Damagedf("the compacted message [%.8x] has %d bytes, and states %d at log offset %d",
			key, len(value), v.Size(), v.PhyOffset())
	}
	return nil
}

// walkAll checks and visits all rows, and returns the sum of their checksums. After an error the
// caller must discard what it was given.
func (t tables) walkAll(visit rowFunc) (sum uint64, _ error) {
	var p progress
	var survivors, records, offsets int64
	_, _, err := t.walk(&p, math.MaxInt, func(place byte, key, value []byte) error {
		switch place {
		case t.queues.place:
			stats, err := decodeStats(key, value)
			if err != nil {
				return err
			}
			survivors += stats.Survivors
		case t.records.place:
			records++
		case t.offsets.place:
			offsets++
		}
		return visit(place, key, value)
	})
	countsAgree := records == survivors && offsets == survivors
	if err == nil && !t.sealed && !countsAgree {
		err = tablefile.Damagedf("the compaction file has %d records and %d offsets, but should have %d of each",
			records, offsets, survivors)
	}
	return p.sum, err
}
