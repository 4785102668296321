package offset_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestPositionsOfBroadcastsAreChargedToTheirUser(t *testing.T) {
	f := start(t)
	f.Offsets.Refusals = limits.NewRefusals(f.Log)
	f.Offsets.Refusals.Memory = limits.NewLedger(limits.BrokerWeight, f.Log)
	f.Offsets.Refusals.Memory.Resize(1 << 20)
	b := offset.NewBroadcasts(f.Offsets, f.Config, func(string, string) bool { return false })
	fill := func(user string, idLen int) int {
		before := b.Len()
		for i := range 4000 {
			id := fmt.Sprintf("%s%0*d", user, idLen, i)
			b.Record(limits.Owner{User: user}, id, &brokerapi.PullRequest{GroupQueue: key}, 0)
		}
		return b.Len() - before
	}
	long := fill("a", 1000)
	check.Equal(t, "long ids fit into the memory", long > 0 && long*1000 < 1<<20, true)
	check.Equal(t, "another user has room", fill("b", 30) > 500, true)

	b.Sweep(f.Clock.NowMs() + time.Hour.Milliseconds())
	check.Equal(t, "expired positions are released", fill("a", 1000), long)
}
