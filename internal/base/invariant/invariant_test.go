package invariant

import "testing"

func TestCheckPanicsOnlyOnAViolation(t *testing.T) {
	Check(true, "unused")
	defer func() {
		if got := recover(); got != "invariant violated: offset 7" {
			t.Errorf("recovered %v", got)
		}
	}()
	Check(false, "offset %d", 7)
}
