package adminclient

import (
	"math/bits"
	"testing"
)

// Each bit of unacked stands for a popped message that is not acknowledged.
func TestMovesAgreeWithACountOfEachMessage(t *testing.T) {
	const popped = 6
	for unacked := range uint(1 << popped) {
		for to := range int64(popped + 3) {
			w := window{int64(bits.TrailingZeros(unacked)), popped, int64(bits.OnesCount(unacked))}
			m := OffsetMove{From: popped, To: to, window: w}
			var skipped, replayed int64
			for offset := range max(to, popped) {
				isOwed := offset >= popped || unacked>>offset&1 == 1
				if isOwed && offset < to {
					skipped++
				} else if !isOwed && offset >= to {
					replayed++
				}
			}
			isExact := m.Skipped() == skipped && m.Replayed() == replayed
			isBounded := m.IsUpperBound() && m.Skipped() >= skipped && m.Replayed() >= replayed
			if !isExact && !isBounded {
				t.Errorf("%b to %d: got %d and %d, want %d and %d",
					unacked, to, m.Skipped(), m.Replayed(), skipped, replayed)
			}
			if safe := m.withoutSkips(); safe.Skipped() > 0 || safe.Replayed() < replayed {
				t.Errorf("%b to %d: %+v is no pure replay", unacked, to, safe)
			}
		}
	}
}
