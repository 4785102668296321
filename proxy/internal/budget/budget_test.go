package budget

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTake(t *testing.T) {
	for _, c := range []struct {
		used, take int
		granted    bool
		after      int64
	}{{4, 6, true, 10}, {4, 7, false, 4}, {0, 11, true, 11}, {1, 11, false, 1}, {11, 1, false, 11}} {
		b := Budget{Limit: 10}
		b.Take(c.used)
		check.Equal(t, "granted", b.Take(c.take), c.granted)
		check.Equal(t, "used", b.Used(), c.after)
		b.Release(c.used)
		check.Equal(t, "used after a release", b.Used(), c.after-int64(c.used))
	}
}
