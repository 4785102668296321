package metrics

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOnlyARecentCatchUpIsSpared(t *testing.T) {
	gaining, c := map[int64]time.Duration{2: 14 * time.Minute, 3: 15 * time.Minute}, conf.Default[conf.Broker]()
	check.Equal(t, "replicas", fmt.Sprint(sparedReplicas(gaining, c)), "[2]")
	c.DrainedHost = "mq3"
	check.Equal(t, "beside a drained host", len(sparedReplicas(gaining, c)), 0)
}
