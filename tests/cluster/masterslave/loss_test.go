package masterslave

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// readFrom pulls from an offset on as a running consumer does, and returns what it gets.
func (n *node) readFrom(offset int64) string {
	var texts []string
	for range 3 {
		var h header.PullMessageResponse
		reply := n.pull(topic, offset)
		check.NoError(n.T, reply.Decode(&h))
		if code.Response(reply.Code) == code.Success {
			texts = append(texts, testcluster.Texts(n.T, reply)...)
		}
		offset = h.NextBeginOffset
	}
	return fmt.Sprint(texts)
}

// afterALoss returns a single broker that had the messages "kept", "lost" and "lost", and has "kept", a, b and c.
func afterALoss(t *testing.T, hasOffset bool) *node {
	n := newCluster(t, keys{"flushDiskType": "ASYNC_FLUSH"}).broker("a", "ASYNC_MASTER", 0, nil)
	n.create()
	n.send(code.Success, "kept")
	if hasOffset {
		n.commit(1)
	}
	n.losePower(func() {
		n.send(code.Success, "lost")
		n.send(code.Success, "lost")
	})
	n.start(nil)
	for _, text := range []string{"a", "b", "c"} {
		n.send(code.Success, text)
	}
	return n
}

func TestRunningConsumerSkipsNothingAfterASingleBrokerHasLostPower(t *testing.T) {
	for name, hasOffset := range map[string]bool{"with an offset": true, "without one": false} {
		t.Run(name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				n := afterALoss(t, hasOffset)
				time.Sleep(time.Minute) // The store is no longer torn by then, so the restart depends on the log.
				n.stop()
				n.start(nil)
				check.Equal(t, "what the consumer gets", n.readFrom(3), "[a b c]")
				check.Equal(t, "what it gets when it seeks", n.readFrom(3), "[c]")
			})
		})
	}
}

func TestMarkOfALossEnds(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		n := afterALoss(t, false)
		time.Sleep(11 * time.Minute)
		n.send(code.Success, "d")
		n.stop()
		n.start(nil)
		n.send(code.Success, "e")
		check.Equal(t, "what a new group gets from its own offset", n.readFrom(6), "[]")
		check.Equal(t, "and from an earlier one", n.readFrom(5), "[e]")
	})
}
