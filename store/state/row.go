package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/remoting/body"
)

// formatVersion is that of state.db and of snapshots.
const formatVersion = 1

// decodeRow decodes a change that puts a row; it aliases data.
func decodeRow(data []byte, c *Change) error {
	if err := decodeChange(data, c); err != nil {
		return err
	}
	if !c.Kind.isRow() {
		return fmt.Errorf("cannot load the metadata: %w: %v is not a kind of row that state.db holds",
			ErrMalformed, c.Kind)
	}
	return nil
}

// openRows returns the rows of a state file, and reads its meta unless the file is new.
func openRows(tx *tablefile.Tx, m *meta) (tablefile.Tally, error) {
	rows, err := tablefile.OpenTally(tx)
	if rows.Head != nil { // A newer format is named even if its tally cannot be read.
		if err := m.decode(rows.Head); err != nil {
			return rows, undecodable("meta", rows.Head, err)
		}
	}
	return rows, err
}

// eachRow calls f for every row with its encoded form. Both are valid only during the call.
func eachRow(rows tablefile.Tally, f func(c *Change, encoded []byte) error) error {
	var c Change
	var want []byte
	return rows.Each(func(key, encoded []byte) error {
		if err := decodeRow(encoded, &c); err != nil {
			return undecodable("row", key, err)
		}
		want = appendStateKey(want[:0], c.Kind, c.rowKey())
		if !bytes.Equal(key, want) {
			return tablefile.Damagedf("the row under the key %q belongs under %q", key, want)
		}
		return f(&c, encoded)
	})
}

// undecodable returns the error for a stored field. It is damaged unless a newer release wrote it.
func undecodable(field string, value []byte, err error) error {
	err = fmt.Errorf("%s %q: %w", field, value, err)
	if errors.Is(err, ErrNewer) {
		return err
	}
	return tablefile.Damage{Cause: err}
}

func (m *meta) append(dst []byte) []byte {
	dst = append(dst, formatVersion)
	dst = binary.AppendVarint(dst, m.applied)
	dst = append(dst, byte(len(m.versions)))
	for _, v := range m.versions {
		dst = codec.AppendInts(dst, v.StateVersion, v.Timestamp, v.Counter)
	}
	return dst
}

func (m *meta) decode(data []byte) error {
	if len(data) == 0 {
		return fmt.Errorf("cannot load the broker's topics, groups and offsets (state.db): %w: empty "+
			"metadata header", ErrMalformed)
	}
	if v := data[0]; v != formatVersion {
		return fmt.Errorf("the metadata has format %d, but this release knows only %d: %w", v, formatVersion, ErrNewer)
	}
	d := codec.NewReader(data[1:], ErrMalformed)
	applied := d.UpTo(math.MaxInt64)
	d.Require(d.Uint() == uint64(len(m.versions)), "number of data versions")
	var versions [versionedEnd]body.DataVersion
	for i := range versions {
		versions[i] = body.DataVersion{StateVersion: d.Int(), Timestamp: d.Int(), Counter: d.Int()}
	}
	if err := d.Finish(); err != nil {
		return err
	}
	*m = meta{applied: applied, versions: versions}
	return nil
}
