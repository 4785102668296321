package unread

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/storage/projection/pins"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestShareLeavesRoomForCopies(t *testing.T) {
	for others, want := range map[int64]int64{0: 200, 650: 200, 800: 80, 2000: 1} {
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
