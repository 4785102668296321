package backup

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

func record(size int) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(size)), bytes.Repeat([]byte{1}, size-4)...)
}

func TestATailHasRecordsBeforeTheBlank(t *testing.T) {
	blank := make([]byte, 4*tailSize)
	binary.BigEndian.PutUint32(blank[4:], message.MagicBlank)
	records := bytes.Repeat(record(tailSize/2), 5)
	var b PieceBuilder
	b.Add(100, records)
	b.Add(100+int64(len(records)), blank)
	p := b.Piece()
	check.Equal(t, "the tail", p.Tail, 100+3*tailSize/2)
	all := slices.Concat(records, blank)
	check.Equal(t, "its own records", p.Describes(all), true)
	all[len(records)-1]++
	check.Equal(t, "other records", p.Describes(all), false)
}

func TestOnlyPiecesInOneSegmentOfTheLogAreReused(t *testing.T) {
	m := Manifest{SegmentSize: 100, LogStart: 100, LogEnd: 350}
	var offered []Piece
	for _, p := range [][2]int64{{0, 100}, {100, 250}, {100, 150}, {120, 200}, {200, 200}, {200, 300}, {300, 351}} {
		offered = append(offered, Piece{From: p[0], To: p[1], Tail: p[0]})
	}
	var reused []Piece
	m.Reused, reused = m.reuse(offered, func(Piece) bool { return true })
	check.Equal(t, "reused", fmt.Sprint(reused), "[{100 150 100 } {200 300 200 }]")
	check.Equal(t, "as the client sees them", fmt.Sprint(check.Must(m.reusedOf(offered))), fmt.Sprint(reused))

	m.Level = format.Level2
	m.SnapshotSize = 1
	file := check.Must(new(encoder).appendManifest(nil, m))
	_, err := Verify(bytes.NewReader(file), nil)
	wantError(t, err, "leaves out a piece")
}

func FuzzPieces(f *testing.F) {
	f.Add(slices.Concat(record(20), record(30)))
	f.Fuzz(func(t *testing.T, records []byte) {
		var b PieceBuilder
		b.Add(0, records)
		if len(records) > 0 && !b.Piece().Describes(records) {
			t.Errorf("%+v does not describe its records", b.Piece())
		}
		w := check.Must(NewWriter(new(bytes.Buffer), Manifest{}))
		check.NoError(t, w.Log(records))
	})
}
