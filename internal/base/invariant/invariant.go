// Package invariant checks invariants in builds with the tag "invariants" or the race detector.
//
// Guard a check with Enabled, so that other builds neither evaluate nor allocate its arguments.
package invariant

import "fmt"

// Check panics unless the invariant holds.
func Check(holds bool, format string, args ...any) {
	if !holds {
		panic("invariant violated: " + fmt.Sprintf(format, args...))
	}
}
