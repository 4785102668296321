//go:build bugs

package timer

import (
	"testing"

	"github.com/castor-mq/castor/internal/invariant/bugs"
)

func TestBugsAreCaught(t *testing.T) {
	for name, on := range bugs.Timer {
		t.Run(name, func(t *testing.T) {
			*on = true
			defer func() { *on = false }()
			for seed := range uint64(500) {
				if err := simulate(seed); err != nil {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Error("the simulation did not find the bug")
		})
	}
}
