package broker

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// trio is a group of three replicas behind a groupAddress, whose links can be cut.
type trio struct {
	controller              string
	master, follower, other *testBroker
}

func startTrio(t *testing.T, keys map[string]string) *trio {
	t.Helper()
	g := &trio{controller: startController(t)}
	all := map[string]string{
		"enableControllerMode": "true", "controllerAddr": g.controller, "haListenPort": "0",
		"autoCreateTopicEnable": "true", "groupAddress": "127.0.0.1:1",
	}
	maps.Copy(all, keys)
	for i, slot := range []**testBroker{&g.master, &g.follower, &g.other} {
		b := startBroker(t, all)
		*slot = b
		if keys["authenticationEnabled"] == "true" {
			b.client = b.login("root")
		}
		b.until("the replica is in sync", func() bool {
			return len(b.ha.Assigned().SyncStateSet) == i+1 && b.isReady()
		})
	}
	for _, b := range []*testBroker{g.follower, g.other} {
		b.until("the replica knows its peers", func() bool {
			return len(b.ha.Assigned().SyncStateSet) == 3 && b.readiness.KnownPeers() == 2
		})
	}
	g.master.until("the master knows its peers", func() bool { return g.master.readiness.KnownPeers() == 2 })
	g.follower.client.send("T", 0, "first")
	return g
}

func (b *testBroker) isReady() bool { return b.metrics.Ready() == nil }

func (p *peer) conn() *remoting.Conn {
	p.b.t.Helper()
	c, err := p.Conn(p.b.t.Context(), p.b.Addr())
	check.NoError(p.b.t, err)
	return c
}

// staysReady fails if one of the brokers is unready at any time in a period.
func staysReady(t *testing.T, period time.Duration, brokers ...*testBroker) {
	t.Helper()
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for _, b := range brokers {
			if err := b.metrics.Ready(); err != nil {
				t.Fatalf("replica %d: %v", b.ha.ReplicaID(), err)
			}
		}
	}
}

func TestFollowerCutOffFromItsMasterFailsNoSend(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		producer, consumer, tool := g.follower.client, g.follower.connect(), g.follower.connect()
		born, toolConn, consumerConn := producer.conn().LocalAddr(), tool.conn(), consumer.conn()
		tool.ok(code.GetBrokerRuntimeInfo, nil, nil)
		poll, released := pullRequest("G", "T", 1, 0), make(chan error, 1)
		poll.SysFlag, poll.SuspendTimeoutMillis = poll.SysFlag|2, 60_000
		consumerConn.Go(code.PullMessage, poll, nil, func(_ *remoting.Reply, err error) { released <- err })

		heal := g.follower.cutOff(g.master.Addr())
		want := []string{"first"}
		g.follower.until("the follower is unready", func() bool {
			want = append(want, fmt.Sprint("sent ", len(want)))
			producer.send("T", 0, want[len(want)-1])
			return !g.follower.isReady()
		})
		var got []string
		for _, m := range g.master.all("T", 0) {
			if got = append(got, string(m.Body())); m.BornHost().String() != born {
				t.Errorf("%s was born at %s, want %s", m.Body(), m.BornHost(), born)
			}
		}
		if !slices.Equal(got, want) || g.follower.server.Adapter.Detoured() == 0 {
			t.Errorf("%d detours stored %q, want %q", g.follower.server.Adapter.Detoured(), got, want)
		}

		g.follower.until("the consumer is dismissed", func() bool { return !consumerConn.Alive() })
		if err := <-released; err != nil {
			t.Errorf("the held pull was not answered: %v", err)
		}
		if !toolConn.Alive() || g.follower.readiness.Dismissed() < 2 || !g.master.isReady() || !g.other.isReady() {
			t.Errorf("tool connected: %t, dismissed: %d, master: %v, other follower: %v",
				toolConn.Alive(), g.follower.readiness.Dismissed(), g.master.metrics.Ready(), g.other.metrics.Ready())
		}
		heal()
		g.follower.until("the follower is ready again", g.follower.isReady)
	})
}

func TestMasterCutOffFromTheControllerPassesSendsOn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"groupAddress": ""})
		client := g.master.client
		client.send("T", 0, "second")
		conn := client.conn()
		g.master.cutOff(g.controller)
		g.master.until("the deposed master is unready", func() bool { return !g.master.isReady() })
		client.send("T", 0, "third")
		g.other.until("the group has the send", func() bool { return len(g.other.all("T", 0)) == 3 })
		staysReady(t, 2*time.Second, g.follower, g.other)
		if !conn.Alive() {
			t.Error("a client was dismissed although no groupAddress could lead it elsewhere")
		}
	})
}

func TestIsolatedMasterIsUnreadyAndTheOthersRideThrough(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.cutOff(g.controller, g.follower.Addr(), g.other.Addr())
		staysReady(t, 4*time.Second, g.follower, g.other)
		g.master.until("the isolated master is unready", func() bool { return !g.master.isReady() })
		g.follower.client.send("T", 0, "second")
	})
}

func TestMasterBelowTheMinimumStaysReady(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"minInSyncReplicas": "3"})
		g.other.cutOff(g.controller, g.master.Addr(), g.follower.Addr())
		g.master.until("sends are refused", func() bool { return g.master.ha.CheckSend() != nil })
		staysReady(t, 4*time.Second, g.master, g.follower)
	})
}

type fieldList []string

func (f fieldList) AppendFields(w *header.Writer) {
	for pair := range slices.Chunk(f, 2) {
		w.String(pair[0], pair[1])
	}
}

func TestOnlyAReplicaMayAskForADetour(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.replica.until("the replica knows its peer", func() bool { return g.replica.readiness.KnownPeers() == 1 })
		ask := func(from netip.Addr, extra ...string) error {
			fields := append(fieldList{"topic", "TBW102", "queueId", "0", rocketmq.HopField, "192.0.2.7:1"}, extra...)
			reply, err := newClientAt(t, from, nil).Call(t.Context(), g.replica.Addr(), code.GetMaxOffset, fields, nil)
			check.NoError(t, err)
			return reply.Err()
		}
		peer := netip.MustParseAddrPort(g.master.Addr()).Addr()
		if err := ask(peer, "castorHopDetour", "true"); err != nil {
			t.Errorf("the detour of a replica: %v", err)
		}
		if ask(peer) == nil {
			t.Error("a request without the mark was forwarded twice")
		}
		if ask(networkOf(t).NewHost(), "castorHopDetour", "true") == nil {
			t.Error("a stranger's detour was forwarded")
		}
	})
}

func TestClientPortAnswersHealthChecks(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	status := func() int {
		status, _ := httpGet(t, "http://"+b.Addr()+"/readyz")
		return status
	}
	b.until("the broker is ready", func() bool { return status() == http.StatusOK })
	if b.metrics.Stopping(); status() != http.StatusServiceUnavailable {
		t.Error("a stopping broker is ready")
	}
}
