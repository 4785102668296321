package derived

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestSpreadStep(t *testing.T) {
	f := func(name string, all, left int, grown float64, want string) {
		check.Equal(t, name, fmt.Sprint(spreadStep(all, left, grown)), want)
	}
	f("over the whole time", 400, 400, 0, "8 400ms")
	f("the last queues", 400, 3, 0, "3 400ms")
	f("at the highest rate", 40_000, 40_000, 0, "8 16ms")
	f("ahead of the log", 400, 200, 0.25, "8 400ms")
	f("behind the log", 400, 300, 0.25, "100 0s")
	f("far behind", 40_000, 40_000, 9, "256 0s")
}
