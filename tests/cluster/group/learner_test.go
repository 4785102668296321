package group

import (
	"bytes"
	"slices"
	"testing"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// TestLearner: a replica with asyncLearner gets everything, is in no set, holds nothing up, and is not elected
// (the slave with asyncLearner of RocketMQ's AutoSwitchHATest).
func TestLearner(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, map[string]string{"minInSyncReplicas": "2"}) // By default, a pair goes on with one copy.
		const topic = "Learning"
		master := f.AwaitMaster("")
		f.makeTopic(master, topic)
		i := slices.IndexFunc(f.Brokers, func(b *dev.Server) bool { return b.Addr != master })
		learner := f.Brokers[i]
		f.Kill(learner)
		learner.Conf["asyncLearner"] = "true"
		f.Restart(learner)
		f.AwaitInSync(dev.Replicas - 1)
		check.NoError(t, f.send(f.AwaitMaster(""), topic, 0, "to all"))
		has := func(text string) func() bool {
			return func() bool {
				r, err := f.Call(learner.Addr, code.PullMessage, testcluster.Pull("c", topic, 0, 0), nil)
				// before it has the topic it says that there is none
				return err == nil && bytes.Contains(r.Body, []byte(text))
			}
		}
		f.until("the learner has it", has("to all"))

		f.Kill(f.Broker(master))
		next := f.AwaitMaster(master)
		if next == learner.Addr {
			t.Fatal("the learner was elected")
		}
		f.until("sends are refused: a learner is no second copy", func() bool {
			return f.send(next, topic, 0, "to nobody") != nil
		})
		f.Restart(f.Broker(master))
		f.AwaitInSync(dev.Replicas - 1)
		f.until("sends are taken again", func() bool {
			return f.send(f.AwaitMaster(""), topic, 0, "to all again") == nil
		})
		f.until("the learner has it", has("to all again"))
	})
}
