package broker

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Consumers keep a replica's address until their next route poll.
func TestReplicaOnAnotherGroupsStoreServesNoClient(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		keys := map[string]string{"autoCreateTopicEnable": "true"}
		test, production := startGroup(t, keys), startGroup(t, keys)
		test.master.client.send("T", 0, "of the test cluster")
		production.master.client.send("T", 0, "of production")
		test.replica.stop()
		test.master.stop()

		b := production.replica
		own := b.keys["storePathRootDir"]
		b.keys["storePathRootDir"] = test.master.keys["storePathRootDir"]
		b.restart()
		b.until("the replica knows of the mistake", func() bool {
			err := b.ha.CheckHealth()
			return err != nil && strings.Contains(err.Error(), "another group")
		})
		answer, messages := b.client.pull("G", "T", 0, 0)
		check.Equal(t, "pulled messages", len(messages), 0)
		check.Equal(t, "the answer to a pull", answer, code.ServiceNotAvailable)
		reply := b.client.call(code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: "T"}, nil)
		remark := string(reply.Remark)
		check.Equal(t, remark, strings.Contains(remark, "another group"), true)
		check.Equal(t, "it is ready", b.readiness.Ready() == nil, false)
		b.client.ok(code.GetBrokerRuntimeInfo, nil, nil) // The status must still learn the cause.

		b.keys["storePathRootDir"] = own
		b.restart()
		b.until("the replica serves its own store again", func() bool {
			_, messages := b.client.pull("G", "T", 0, 0)
			return len(messages) == 1 && string(messages[0].Body()) == "of production"
		})
	})
}
