package message

import (
	"encoding/binary"
	"testing"
)

// EMQX's client leaves the size itself out of the size.
func TestTheSizeOfAMessageInABatchIsIgnored(t *testing.T) {
	for _, size := range []uint32{0, 22, 1 << 31} {
		item := AppendBatchItem(nil, 0, []byte("21.5"), nil)
		binary.BigEndian.PutUint32(item, size)
		batch := Batch(append(item, item...))
		if n, err := batch.Count(); n != 2 || err != nil {
			t.Errorf("with the size %d: %d messages, %v", size, n, err)
		}
		if first, _, _ := batch.Next(); string(first.Body) != "21.5" {
			t.Errorf("with the size %d: the body is %q", size, first.Body)
		}
	}
}
