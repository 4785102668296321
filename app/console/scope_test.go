package console

import (
	"context"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// neighbor makes one broker answer like Apache's, and counts its requests.
type neighbor struct {
	adminclient.Transport
	addr               string
	requests, statuses atomic.Int32
}

func (n *neighbor) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if addr == n.addr {
		n.requests.Add(1)
		switch rc {
		case code.GetBacklogs, code.GetDeadLetters, code.GetReconciliation, code.ListDeletions, code.ListProxies,
			code.GetSamples:
			rc = math.MaxInt16
		case code.GetBrokerRuntimeInfo:
			n.statuses.Add(1)
			reply := new(remoting.Reply)
			reply.Body = []byte(`{"table":{"brokerVersionDesc":"V5_5_0"}}`)
			return reply, nil
		}
	}
	return n.Transport.Call(ctx, addr, rc, h, data)
}

// besideApache starts the broker group a in the cluster Castor, and b in Old. Both have a topic and a
// consumer group named moved, and only b has those named stayed.
func besideApache(t *testing.T) (*testcluster.Cluster, *neighbor, Config) {
	t.Parallel()
	c := testcluster.Start(t, testcluster.Options{})
	a := c.AddBroker(testcluster.Keys{"brokerName": "a", "brokerClusterName": "Castor"}).Addr
	b := c.AddBroker(testcluster.Keys{"brokerName": "b", "brokerClusterName": "Old"}).Addr
	n := &neighbor{Transport: c.Transport, addr: b}
	cfg := adminclient.Config{NameServers: []string{c.Names}, Transport: n, Timeout: check.Timeout}
	for name, addrs := range map[string][]string{"moved": {a, b}, "stayed": {b}} {
		for _, addr := range addrs {
			c.OK(addr, code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"`+name+`"}`))
			c.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic(name, 1), nil)
			c.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic("%DLQ%"+name, 1), nil)
			c.OK(addr, code.UpdateConsumerOffset, testcluster.Commit(name, name, 0, 0), nil)
		}
		check.Eventually(t, "the routes", func() bool {
			brokers, _ := adminclient.New(cfg).TopicBrokers(t.Context(), "%DLQ%"+name)
			return len(brokers) == len(addrs)
		})
	}
	return c, n, Config{Admin: cfg, Cluster: "Castor"}
}

const liveUpdates = `id="live" checked`

func TestHealthAndChangesLeaveTheNeighborAlone(t *testing.T) {
	_, n, cfg := besideApache(t)
	v := visit(t, cfg)
	for _, path := range ownPaths {
		v.get(path)
	}
	v.expect("GET /", "", liveUpdates)

	const refusal, form = "has queues in the cluster Old", "read=1&write=1&confirmed=yes&perm="
	v.expect("POST /topic/delete?topic=moved", "", refusal)
	v.expect("POST /topic/delete?topic=stayed", "confirmed=yes", refusal)
	v.expect("GET /topic/edit?topic=stayed", "", refusal)
	v.expect("POST /topic/edit?topic=stayed", form+"6", refusal)
	v.expect("POST /topic/edit?topic=stayed&broker=b", form+"4", "no broker b")
	v.expect("POST /quotas", "subject=Topic:moved&quota=bytesIn&limit=9&confirmed=yes", "Done")
	v.createTopic("new")
	check.Equal(t, "requests to the neighbor", n.requests.Load(), 0)

	v.expect("POST /topic/edit?topic=moved", form+"4", "Done")
	v.expect("POST /topic/edit?topic=moved", form+"6", refusal)
	v.expect("POST /group/delete?group=stayed", "confirmed=yes", "no consumer group stayed")
	v.expect("POST /group/delete?group=moved", "", "only the cluster Castor")
	v.expect("POST /group/delete?group=moved", "confirmed=yes", "Done")
	v.shows("/group?group=moved", "Unknown .*Client moved b 0")
}

func TestPagesFollowTheRoute(t *testing.T) {
	c, n, cfg := besideApache(t)
	v := visit(t, cfg)
	v.hides(v.shows("/groups", "moved Idle .*not counted on b"), "stayed", "Some data is missing")
	v.hides(v.shows("/topics", "moved 2"), "stayed")
	for _, addr := range []string{c.Brokers[0].Addr, n.addr, n.addr} {
		c.OK(addr, code.SendMessage, testcluster.Send("moved", 0), []byte("x"))
		c.OK(addr, code.SendMessage, testcluster.Send("%DLQ%moved", 0), []byte("x"))
	}
	for path, want := range map[string]string{
		"/groups": "dismiss: 3", "/group?group=moved": "Lag 3 .*Open dead letters 3", "/dead": "moved To do 3",
		"/dead/group?group=moved": "on b, which cannot mark them: 2", "/topic?topic=moved": "Messages 3",
		"/reset?group=moved&topic=moved&to=end": "Skipped 3", "/topics?show=all": "stayed",
	} {
		v.shows(path, want)
		v.hides(v.get(path), liveUpdates, "Some data is missing")
	}
	check.Equal(t, "exported letters", strings.Count(v.get("/dead/export?group=moved"), "\n"), 3)
	v.expect("POST /dead/resend?group=moved", "", "Resend 1 dead")
	v.expect("POST /dead/dismiss?group=moved", "confirmed=yes", "Done")
	check.Equal(t, "requests for the neighbor's status", n.statuses.Load(), 0)

	cfg.Cluster = "Forgotten"
	visit(t, cfg).shows("/group?group=moved", "no broker of Forgotten is running.*Lag ≥ 3")
}

func TestAConsoleOfAllClustersSparesApache(t *testing.T) {
	_, _, cfg := besideApache(t)
	v := visit(t, Config{Admin: cfg.Admin})
	for _, path := range []string{"/", "/brokers", "/disks", "/groups", "/group?group=moved", "/producers"} {
		v.expect("GET "+path, "", `id="live">`)
	}
	for _, path := range []string{"/", "/group?group=moved"} {
		v.shows(path, "No samples from b: Apache RocketMQ and Castor up to 0.7.0 keep none")
	}
	v.expect("POST /topic/delete?topic=moved", "", "lost for good")
}
