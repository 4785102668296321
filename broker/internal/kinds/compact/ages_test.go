package compact

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// The log grows by one byte in each millisecond, so the exact answer is the time minus the
// retention.
func TestAgesAreNeverEarlyAndLittleLate(t *testing.T) {
	const keepMs = 3200
	var a ages
	for now := int64(1); now < 3*keepMs; now++ {
		a = a.with(sighting{Below: now, Ms: now}, keepMs)
		late := max(now-keepMs, 0) - a.olderThan(keepMs, now)
		if late < 0 || late > keepMs/agePrecision || len(a) > 2*agePrecision {
			t.Fatalf("at %d, %d sightings are %d ms late", now, len(a), late)
		}
	}
	check.Equal(t, "without retention", a.olderThan(0, 3*keepMs), 3*keepMs-1)
}
