package unread

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/projection/pins"
)

func TestShareLeavesRoomForCopies(t *testing.T) {
	for others, want := range map[int64]int64{0: 200, 450: 200, 810: 40, 2000: 1} {
		check.Equal(t, fmt.Sprint("beside ", others), share(1200, others), want)
	}
	check.Equal(t, "of an unknown disk", share(pins.Unlimited, 0), pins.Unlimited/6)
}

func TestCutKeepsTheNewestPart(t *testing.T) {
	list := []stretch{{0, 10, 100}, {50, 70, 200}, {5, 5, 0}}
	for charged, want := range map[int64]string{0: "[0 50 5]", 150: "[5 60 5]", 900: "[10 70 5]"} {
		check.Equal(t, fmt.Sprint("beside ", charged), fmt.Sprint(cut(list, 400, charged)), want)
	}
}

func TestAGraceLeavesRoomForCopies(t *testing.T) {
	for others, want := range map[int64]int64{0: 400, 600: 300, 2000: 0} {
		check.Equal(t, fmt.Sprint("beside ", others), graceRoom(1200, others), want)
	}
}

func TestTheLargestGraceGivesWay(t *testing.T) {
	var all []*measured
	for _, n := range []int64{64, 8, 0} {
		all = append(all, &measured{backlog: backlog{from: n}, end: n, charge: &charge{}, released: 10 * n})
	}
	limit(all, 1200, 0)
	check.Equal(t, "kept from", fmt.Sprint(all[0].charge.from, all[1].charge.from), "32 0")
}
