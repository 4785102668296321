package retention

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOnlyUnreadMessagesWaitForAGrace(t *testing.T) {
	longer := func(_, milder *Policy) { milder.Keep = 9 * time.Hour }
	for name, test := range map[string]struct {
		change     func(present, milder *Policy)
		unreadFrom int64
		waitsBelow int64
		isMilder   bool
	}{
		"no change":       {func(_, _ *Policy) {}, 0, 0, false},
		"a shorter time":  {longer, 3, 4, true},
		"all is read":     {longer, 4, 0, false},
		"a further hour":  {func(p, _ *Policy) { p.Hours = []int{7} }, 0, 4, true},
		"a lower ratio":   {func(p, _ *Policy) { p.MaxUsed-- }, 0, 4, true},
		"forced sooner":   {func(p, _ *Policy) { p.CleanForced = -100 }, 0, 5, true},
		"never forced":    {func(p, m *Policy) { p.CleanForced, p.Force, m.Force = -100, false, false }, 0, 0, false},
		"newly forced":    {func(p, m *Policy) { p.CleanForced, m.CleanForced, m.Force = -99, -99, false }, 0, 5, true},
		"full either way": {func(p, m *Policy) { p.CleanForced, m.CleanForced = -100, -1 }, 0, 5, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newAgedCleaner(t)
			present := c.Policy.Load()
			present.Force, present.CleanForced, present.WarningLevel = true, 100, 100
			milder := *present
			milder.Interval = -1
			test.change(present, &milder)
			c.Milder = func() (Policy, int64) { return milder, time.Now().Add(time.Hour).UnixMilli() }
			c.Pins.HasUnread.Store(new(func(below int64) bool { return below > test.unreadFrom*segment }))
			p, waits := c.InForce()
			check.Equal(t, name, waits.Below/segment, test.waitsBelow)
			check.Equal(t, name+": the milder policy applies", p.Interval < 0, test.isMilder)
			check.Equal(t, name+": the batch of a request", c.inForceFor(100*segment).Batch, present.Batch)
			check.Equal(t, name+": the batch without one", c.inForceFor(0).Batch, p.Batch)
		})
	}
}
