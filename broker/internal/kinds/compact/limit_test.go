package compact

import (
	"fmt"
	"math"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestSizeLimit(t *testing.T) {
	for _, c := range []struct{ configured, disk, others, want int64 }{
		{0, 1000, 0, 100}, {0, 1000, 150, 100}, {0, 1000, 200, 50}, {0, 1000, 255, 10}, {0, 1000, 600, 1},
		{500, 1000, 0, 500}, {500, 1000, 400, 100}, {5, 1000, 255, 5}, {0, 0, 0, math.MaxInt64}, {500, 0, 600, 500},
	} {
		check.Equal(t, fmt.Sprint(c), sizeLimit(c.configured, c.disk, c.others), c.want)
	}
}

func TestManyTopicsAtTheirLimitsDoNotFillTheDisk(t *testing.T) {
	const disk, topics = 1 << 30, 200
	for _, configured := range []int64{0, disk / 20, disk / 4} {
		var total int64
		for range topics {
			total += sizeLimit(configured, disk, total)
		}
		if peak := total * 7 / 2; peak >= disk { // That is the size of the file during its rewrite.
			t.Errorf("with a limit of %d, the topics take %d bytes of %d", configured, peak, disk)
		}
	}
}
