package metrics

import "testing"

func TestBinarySize(t *testing.T) {
	for n, want := range map[int64]string{
		0: "0 B", 756: "756 B", 1024: "1.0 KiB", 1536: "1.5 KiB", 252 << 30: "252.0 GiB", 1 << 62: "4.0 EiB",
	} {
		if got := binarySize(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}
