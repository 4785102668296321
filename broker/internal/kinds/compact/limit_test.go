package compact

import (
	"fmt"
	"math"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestSizeLimit(t *testing.T) {
	for _, c := range []struct{ configured, disk, others, want int64 }{
		{0, 1000, 0, 100}, {0, 1000, 150, 100}, {0, 1000, 200, 50}, {0, 1000, 600, 10},
		{500, 1000, 600, 500}, {0, 0, 0, math.MaxInt64},
	} {
		check.Equal(t, fmt.Sprint(c), sizeLimit(c.configured, c.disk, c.others), c.want)
	}
}
