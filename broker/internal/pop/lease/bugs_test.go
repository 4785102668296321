//go:build bugs

package lease

import (
	"testing"

	"github.com/castor-mq/castor/internal/invariant/bugs"
)

func TestBugsAreCaught(t *testing.T) {
	for name, on := range bugs.Pop {
		t.Run(name, func(t *testing.T) {
			*on = true
			defer func() { *on = false }()
			for seed := range uint64(500) { // TestSimulation passes with the same seeds.
				if err := simulate(seed).violation; err != nil {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Error("no seed finds the bug")
		})
	}
}
