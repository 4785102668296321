package robust

import (
	"strings"
	"sync"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// TestLongListsLeaveTheBrokerItsMemory sends lists that are too long to be decoded, and many at once
// that decode to nearly the most that one body may. The broker has as many workers as a large machine.
func TestLongListsLeaveTheBrokerItsMemory(t *testing.T) {
	t.Parallel()
	p, root := startCapped(t, 1024, "GOMAXPROCS=32")
	list := func(member, element string, n int) []byte {
		return []byte(`{"clientID":"c","` + member + `":[` + strings.Repeat(element+",", n) + "{}]}")
	}
	a := p.As("a", "pw")
	for rc, member := range map[code.Request]string{
		code.HeartBeat: "consumerDataSet", code.LockBatchMQ: "mqSet", code.BatchAckMessage: "acks",
	} {
		reply := a.Reply(p.addr(), rc, nil, list(member, "{}", 4<<20))
		if !strings.Contains(string(reply.Remark), "expands too much") {
			t.Errorf("%v: %v", rc, reply.Err())
		}
	}
	decodable := list("consumerDataSet", `{      }`, 300_000)
	var all sync.WaitGroup
	for range 20 {
		// Each is refused in the end, for its groups or because it has waited.
		c := testcluster.NewClient(t, nil).As("a", "pw")
		all.Go(func() { _, _ = c.Call(p.addr(), code.HeartBeat, nil, decodable) })
	}
	all.Wait()
	p.checkOthers(root)
}
