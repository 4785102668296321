//go:build bugs

package clustersim

import (
	"maps"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/invariant/bugs"
)

// catchers names the scenario that finds each fault. TestScenarios runs them without it.
var catchers = map[string]string{
	"ReportUnsealed":  "SealStopsAWorkingMaster",
	"FewReports":      "ElectionHearsEnoughReplicas",
	"TrustRestarted":  "OldSnapshotIsNotElected",
	"NoMajority":      "OldSnapshotIsNotElected",
	"TrustTorn":       "TornReplicasAreNoMajority",
	"ElectShorter":    "MajorityKeepsWhatItAcknowledged",
	"ShrinkUnproven":  "MemberLeavesWhenOthersHoldEverything",
	"WeakenAlone":     "DeposedMasterAcknowledgesNothing",
	"FoundAlone":      "NameServerKnowsTheSurvivor",
	"TrustEmptyStore": "EmptiedStoresAreNewReplicas",
}

// TestBugsAreCaught removes one part of the election rule after the other. The checks of a run must
// notice each within a few seeds.
func TestBugsAreCaught(t *testing.T) {
	const attempts = 10
	for _, name := range slices.Sorted(maps.Keys(bugs.Election)) {
		t.Run(name, func(t *testing.T) {
			*bugs.Election[name] = true
			defer func() { *bugs.Election[name] = false }()
			scenario := scenarios()[catchers[name]]
			for seed := uint64(1); seed <= attempts; seed++ {
				if s := simulate(t, seed, scenario.topology, scenario.script); len(s.failures) > 0 {
					t.Logf("seed %d finds it: %q", seed, slices.Sorted(maps.Keys(s.failures)))
					return
				}
			}
			t.Errorf("%d seeds of %s pass", attempts, catchers[name])
		})
	}
}
