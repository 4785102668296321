package codec

import (
	"bytes"
	"encoding/json"
	"testing"
)

func FuzzSealedJSON(f *testing.F) {
	for bit := range uint(300) {
		f.Add("timers", int64(1234), bit)
	}
	f.Add(`"crc":`, int64(0), uint(9))
	f.Fuzz(func(t *testing.T, name string, offset int64, bit uint) {
		type row struct {
			Name   string
			Offset int64
		}
		var want, got row
		plain, _ := json.Marshal(row{name, offset})
		sealed := SealJSON(plain)
		if json.Unmarshal(plain, &want) != nil || json.Unmarshal(sealed, &got) != nil || got != want {
			t.Fatalf("%s is read as %v", sealed, got)
		}
		if CheckJSON(plain) != nil || CheckJSON(sealed) != nil {
			t.Fatalf("%s is refused", sealed)
		}
		damaged := bytes.Clone(sealed)
		damaged[bit/8%uint(len(damaged))] ^= 1 << (bit % 8)
		got = row{}
		if CheckJSON(damaged) == nil && json.Unmarshal(damaged, &got) == nil && got != want {
			t.Fatalf("%s is accepted", damaged)
		}
	})
}
