package retention

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/storage/projection/pins"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOnlyAHarsherRuleRenewsTheGrace(t *testing.T) {
	const between = 4 * time.Minute
	harms := func() bool { return true }
	for second, ends := range map[time.Duration]time.Duration{
		time.Hour: between + pins.GraceTime, 7 * time.Hour: pins.GraceTime, 24 * time.Hour: pins.GraceTime,
	} {
		g := grace{accepted: &rule{Keep: 72 * time.Hour}}
		begin := time.Now()
		g.step(rule{Keep: 7 * time.Hour}, begin, harms)
		for _, after := range []time.Duration{between, ends - time.Second, ends} {
			waits := g.step(rule{Keep: second}, begin.Add(after), harms)
			check.Equal(t, fmt.Sprintf("%v waits after %v", second, after), waits, after < ends)
		}
	}
}
