package longlock

import "testing"

// countingLock records the most visits for which it has been held.
type countingLock struct {
	isHeld       bool
	visits, most int
}

func (l *countingLock) Lock()   { l.isHeld, l.visits = true, 0 }
func (l *countingLock) Unlock() { l.isHeld, l.most = false, max(l.most, l.visits) }

func TestWalkHoldsItsLockForOneBatchAtATime(t *testing.T) {
	m := map[int]bool{}
	for i := range 1000 {
		m[i] = true
	}
	var lock countingLock
	seen := map[int]bool{}
	for k := range Walk(&lock, &m) {
		seen[k] = lock.isHeld
		lock.visits++
	}
	for k := range m {
		if !seen[k] {
			t.Fatalf("%d was not visited under the lock", k)
		}
	}
	if lock.isHeld || lock.most != walkBatch {
		t.Errorf("held: %t, for up to %d visits; want it free, and %d", lock.isHeld, lock.most, walkBatch)
	}
}
