package replica

import (
	"testing"
	"time"
)

func TestWarningIsLoggedOnceWhileItsConditionLasts(t *testing.T) {
	var w warnings
	for second := range int64(100) {
		for _, condition := range []string{"a", "b"} {
			if got := w.isNew(condition, time.Unix(second, 0)); got != (second == 0) {
				t.Fatalf("%s at second %d: %v", condition, second, got)
			}
		}
	}
	if !w.isNew("a", time.Unix(100, 0).Add(warningGap)) {
		t.Error("a condition that returns is not logged")
	}
}
