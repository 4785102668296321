package state

import (
	"github.com/castor-mq/castor/internal/base/tablefile"
	sums "github.com/castor-mq/castor/store/projection/digest"
)

// Mark changes nothing. It asks each replica for digests of its store as of this record. It needs format
// level 4, and does not share a record with other kinds.
func Mark() Change { return Change{Kind: KindMark} }

// Digest captures the state, at little cost, while nothing is applied. The returned function commits
// that state, and reads the digest of its rows from the file. No other method of db may be called in
// between. The function is nil while a failed commit waits to be repeated.
func (db *DB) Digest() func() (uint64, error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.pending != nil {
		return nil
	}
	db.pending = db.tables.cut(db.spare)
	if db.pending != nil {
		db.spare = nil
	}
	return db.sumRows
}

func (db *DB) sumRows() (sum uint64, _ error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.pending != nil {
		if err := db.writePending(); err != nil {
			return 0, err
		}
	}
	var encoded []byte
	db.file.Preload()
	err := db.file.View(func(tx *tablefile.Tx) error {
		rows, err := openRows(tx, new(meta))
		if err != nil {
			return err
		}
		return eachRow(rows, func(c *Change, _ []byte) error {
			encoded = appendChange(encoded[:0], c) // The stored row may have the fields of an earlier release.
			sum += sums.Of(encoded)
			return nil
		})
	})
	return sum, db.explain("digest", err)
}
