package printable

import "testing"

func TestSize(t *testing.T) {
	for n, want := range map[int64]string{
		0: "0 B", 756: "756 B", 1024: "1.0 KiB", 1536: "1.5 KiB", 252 << 30: "252.0 GiB", 1<<63 - 1: "8.0 EiB",
	} {
		if got := Size(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}

func TestACellStaysInItsColumn(t *testing.T) {
	var table Table
	table.Add("NAME", "N")
	table.Add("a\tb\n", "1")
	const want = "NAME            N\n" + `a\u0009b\u000a  1` + "\n"
	if got := table.String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
