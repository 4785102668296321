// Package masterslave tests groups with fixed roles as clients see them, in one process
// and in virtual time unless a test says why not.
package masterslave

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const topic, group = "Orders", "readers"

type keys = map[string]string

type cluster struct{ *testcluster.Cluster }

func newCluster(t *testing.T, common keys) *cluster {
	small := keys{"syncBrokerMemberGroupPeriod": "50", "mappedFileSizeCommitLog": "1048576", "maxHashSlotNum": "100"}
	return &cluster{testcluster.Start(t, testcluster.Options{
		Keys: testcluster.Merge(small, common), NamesKeys: keys{"supportActingMaster": "true"},
		SecretFile: common["clusterSecretFile"],
	})}
}

// node is a broker. Its address changes with each start.
type node struct {
	*cluster
	*testcluster.Server
}

func (c *cluster) broker(name, role string, id int, more keys) *node {
	c.T.Helper()
	own := keys{"brokerName": name, "brokerRole": role, "brokerId": fmt.Sprint(id)}
	return &node{c, c.AddBroker(testcluster.Merge(own, more))}
}

func (n *node) start(changes keys) {
	n.T.Helper()
	maps.Copy(n.Conf, changes)
	n.Restart(n.Server)
}

func (n *node) kill() { n.Crash(n.Server) }

func (n *node) stop() { n.Shutdown(n.Server) }

func (n *node) call(rc code.Request, h header.Appender, data []byte) *remoting.Reply {
	n.T.Helper()
	return n.Reply(n.Addr, rc, h, data)
}

// awaitStatus waits until a value of the broker's status contains a text.
func (n *node) awaitStatus(key, want string) {
	n.T.Helper()
	n.AwaitStatus(n.Addr, key, want)
}

// create creates the topic and the consumer group.
func (n *node) create() {
	n.T.Helper()
	h := testcluster.NewTopic(topic, 1)
	n.Served(n.Addr, code.UpdateAndCreateTopic, h, nil)
	config := fmt.Appendf(nil, `{"groupName":%q}`, group)
	check.NoError(n.T, n.call(code.UpdateAndCreateSubscriptionGroup, nil, config).Err())
}

// send sends a message with properties, given as names and values, and checks the response code.
func (n *node) send(want code.Response, text string, props ...string) *remoting.Reply {
	n.T.Helper()
	reply := n.call(code.SendMessage, testcluster.Send(topic, 0, props...), []byte(text))
	if got := code.Response(reply.Code); got != want {
		n.T.Fatalf("send %.20q: %v %s, want %v", text, got, reply.Remark, want)
	}
	return reply
}

func (n *node) pull(topic string, offset int64) *remoting.Reply {
	return n.call(code.PullMessage, testcluster.Pull(group, topic, 0, offset), nil)
}

// holds waits until a topic has exactly the given messages, in any order.
func (n *node) holds(topic string, want ...string) {
	n.T.Helper()
	slices.Sort(want)
	check.Until(n.T, fmt.Sprintf("%s holds %q", topic, want), func() (any, bool) {
		got := testcluster.Texts(n.T, n.pull(topic, 0))
		slices.Sort(got)
		return fmt.Sprintf("%q", got), slices.Equal(got, want)
	})
}

func (n *node) commit(offset int64) {
	n.T.Helper()
	h := testcluster.Commit(group, topic, 0, offset)
	n.Served(n.Addr, code.UpdateConsumerOffset, h, nil)
}

// wantOffset checks the first answer to a query of the group's offset.
func (n *node) wantOffset(want int64) {
	n.T.Helper()
	var got header.QueryConsumerOffsetResponse
	h := header.QueryConsumerOffsetRequest{ConsumerGroup: group, Topic: topic}
	check.NoError(n.T, n.Served(n.Addr, code.QueryConsumerOffset, &h, nil).Decode(&got))
	if got.Offset != want {
		n.T.Fatalf("the offset is %d, want %d", got.Offset, want)
	}
}
