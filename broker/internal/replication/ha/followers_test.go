package ha

import (
	"strings"
	"testing"
)

func TestSlaveThatLeftIsKeptUntilItsRecordsAreDurable(t *testing.T) {
	var f followers
	for i, step := range []struct {
		attached     []int64
		end, flushed int64
		want         string
	}{
		{[]int64{1, 2}, 10, 0, "1 2"},
		{[]int64{1}, 20, 10, "1 2"},
		{[]int64{1}, 30, 19, "1 2"},
		{nil, 40, 20, "1"},
		{nil, 50, 39, "1"},
		{[]int64{2}, 60, 40, "2"},
	} {
		f = f.observe(step.attached, step.end, step.flushed)
		if got := strings.Join(strings.Fields(string(f.encode())), " "); got != step.want {
			t.Fatalf("step %d: the slaves are %q, want %q", i, got, step.want)
		}
	}
}
