//go:build !linux && !darwin

package clock

import "time"

// readSleep returns 0, because no server runs on this system.
func readSleep() time.Duration { return 0 }
