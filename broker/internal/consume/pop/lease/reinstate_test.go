package lease

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func FuzzReinstate(f *testing.F) {
	before := NewTable()
	before.Apply(&Op{Kind: Take, Key: plainKey, Basis: 1, To: 3, PopTime: 1, Offsets: Bitmap{{Bits: 5}}})
	saved, _ := before.Save(plainKey)
	f.Add(saved.Saved)
	f.Add(saved.Saved + "x")
	f.Fuzz(func(t *testing.T, text string) {
		table := NewTable()
		op := &Op{Kind: Reinstate, Key: plainKey, Saved: text}
		applied := table.Apply(op)
		check.Equal(t, "the table has changed", len(table.Encode(nil)) > 0, applied)
		check.Equal(t, "a repetition is applied", table.Apply(op), false)
		if text == saved.Saved {
			check.Equal(t, "the table", string(table.Encode(nil)), string(before.Encode(nil)))
		}
	})
}
