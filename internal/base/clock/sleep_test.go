package clock

import (
	"testing"
	"time"
)

func TestOnlyASleepCountsAsOne(t *testing.T) {
	var kernel time.Duration
	asked := false
	m := sleepMeter{read: func() time.Duration { asked = true; return kernel }}
	for _, c := range []struct {
		name                 string
		offset, kernel, want time.Duration
		asks                 bool
	}{
		{"a step", time.Hour, time.Millisecond, 0, true},
		{"nothing", time.Hour + time.Millisecond, 0, 0, false},
		{"a sleep", 9 * time.Hour, 8 * time.Hour, 8 * time.Hour, true},
		{"a step back, and a slow reading", 0, 7 * time.Hour, 8 * time.Hour, true},
	} {
		kernel, asked = c.kernel, false
		if got := m.total(int64(c.offset)); got != c.want || asked != c.asks {
			t.Errorf("after %s it has slept for %v, and asked the kernel: %t", c.name, got, asked)
		}
	}
}
