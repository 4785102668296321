package message

import (
	"encoding/binary"
	"fmt"
	"testing"
)

func TestHexDigits(t *testing.T) {
	for _, n := range []uint32{0, 0x01234567, 0x89ABCDEF, 0xFEDCBA98, 0x9A9AA9A9, 0xFFFFFFFF} {
		if got := string(binary.BigEndian.AppendUint64(nil, hexDigits(n))); got != fmt.Sprintf("%08X", n) {
			t.Errorf("%08X is written as %s", n, got)
		}
	}
}
