//go:build bugs

package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/invariant/bugs"
)

// TestBugsAreCaught checks that the simulation finds the two leaders that StaleCommit causes.
func TestBugsAreCaught(t *testing.T) {
	bugs.StaleCommit = true
	defer func() { bugs.StaleCommit = false }()
	for seed := uint64(1); seed <= 500; seed++ {
		var err error
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { err = simulateMembership(t, seed) })
		if err != nil && strings.Contains(err.Error(), "both lead") {
			t.Logf("StaleCommit found by seed %d: %v", seed, err)
			return
		}
	}
	t.Error("StaleCommit was not found")
}
