//go:build linux || darwin

package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// readSleep returns how long the machine has slept since its boot, or 0 if the kernel does not say.
func readSleep() time.Duration {
	var total, awake unix.Timespec
	if unix.ClockGettime(clockWithSleep, &total) != nil || unix.ClockGettime(clockWithoutSleep, &awake) != nil {
		return 0
	}
	return time.Duration(total.Nano() - awake.Nano())
}
