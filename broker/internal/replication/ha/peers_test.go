package ha

import "testing"

// A master that stays names one successor for a reason, such as its zone.
func TestOnlyAMasterThatStopsOffersAlternatives(t *testing.T) {
	if ids := new(Controlled).Alternatives(); ids != nil {
		t.Error(ids)
	}
}

func TestMasterIsReplaceableOnlyIfSendsContinue(t *testing.T) {
	var s Status
	s.Role.SyncStateSet = []int64{1, 2, 3}
	s.Acked = map[int64]int64{2: 0, 4: 0} // Replica 3 is down, and 4 is not in sync.
	for minimum, want := range map[int]bool{1: true, 2: false} {
		if s.Guarantee.MinInSync = minimum; s.Replaceable() != want {
			t.Errorf("minInSyncReplicas=%d: want %v", minimum, want)
		}
	}
}
