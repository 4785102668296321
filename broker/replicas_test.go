package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/controller"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// testGroup is a master and a replica that a controller in this process has made so.
type testGroup struct {
	controller      string
	master, replica *testBroker
}

func startGroup(t *testing.T, keys map[string]string) *testGroup {
	t.Helper()
	g := &testGroup{controller: startController(t)}
	var brokers []*testBroker
	for range 2 {
		own := map[string]string{"enableControllerMode": "true", "controllerAddr": g.controller, "haListenPort": "0", "minInSyncReplicas": "1"}
		maps.Copy(own, keys)
		brokers = append(brokers, startBroker(t, own))
	}
	whole := func(m, r *testBroker) bool {
		s := m.ha.Status()
		return m.journal.Accepting() != nil && len(s.Role.SyncStateSet) == 2 && r.ha.Status().From != ""
	}
	brokers[0].until("a master and a replica in sync", func() bool { return whole(brokers[0], brokers[1]) || whole(brokers[1], brokers[0]) })
	if g.master, g.replica = brokers[0], brokers[1]; !whole(g.master, g.replica) {
		g.master, g.replica = g.replica, g.master
	}
	return g
}

// startController runs a quorum of one and returns its address.
func startController(t *testing.T) string {
	t.Helper()
	host, network := newHost(t)
	addr := host + ":9878"
	if network == nil {
		addr = check.Must(freeport.Addrs(1))[0]
	}
	cfg := conf.Default[conf.Controller]()
	cfg.BindAddress, cfg.ControllerDLegerGroup = host, "group1"
	cfg.ControllerDLegerSelfId, cfg.ControllerDLegerPeers = "n0", "n0-"+addr
	cfg.ControllerStorePath, cfg.ConfigStorePath = filepath.Join(t.TempDir(), "data"), "/controller.properties"
	s, err := controller.New(cfg, controller.Options{
		Log: zap.NewNop(), Clock: clock.Real{}, FS: vfs.NewMem(clock.Real{}), Net: network,
	})
	check.NoError(t, err)
	run := lifecycle.New(context.Background())
	run.Go("controller", s.Run)
	t.Cleanup(func() {
		if err := run.Stop(); err != nil {
			t.Error(err)
		}
	})
	return addr
}

func TestForwardedSendKeepsTheClientsAddress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"autoCreateTopicEnable": "true"})
		g.replica.client.send("T", 0, "by the replica")
		c, err := g.replica.client.Conn(t.Context(), g.replica.Addr())
		check.NoError(t, err)
		list := g.master.all("T", 0)
		if len(list) != 1 || list[0].BornHost().String() != c.LocalAddr() {
			t.Fatalf("stored %d messages, born at %v, want %s", len(list), list[0].BornHost(), c.LocalAddr())
		}
		g.master.client.send("T", 0, "at the master")
		c, err = g.master.client.Conn(t.Context(), g.master.Addr())
		check.NoError(t, err)
		if got := g.master.all("T", 0)[1].BornHost().String(); got != c.LocalAddr() {
			t.Errorf("born at %s, want %s", got, c.LocalAddr())
		}
	})
}

func TestReplicaServesWhoHasAnOldRoute(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"autoCreateTopicEnable": "true"})
		r := g.replica.client
		r.send("T", 0, "one")
		r.send("T", 0, "two")
		for _, p := range []*peer{r, g.master.client} { // consumers send their heartbeats to every broker of a group
			p.ok(code.HeartBeat, nil, body.HeartbeatData{ClientID: "c", ConsumerDataSet: []body.ConsumerData{{
				GroupName: "G", ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
				SubscriptionDataSet: []body.SubscriptionData{{Topic: "T", SubString: "*"}},
			}}})
		}
		r.ok(code.GetConsumerListByGroup, &header.GetConsumerListByGroupRequest{ConsumerGroup: "G"}, nil)
		g.replica.until("both messages pulled from the replica", func() bool {
			_, list := r.pull("G", "T", 0, 0)
			return len(list) == 2
		})
		g.master.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		commit := header.UpdateConsumerOffsetRequest{
			ConsumerGroup: "G", Topic: "T", QueueID: header.Some[int32](0), CommitOffset: header.Some[int64](2),
		}
		r.ok(code.UpdateConsumerOffset, &commit, nil)
		for name, p := range map[string]*peer{"master": g.master.client, "replica": r} {
			var got header.QueryConsumerOffsetResponse
			query := &header.QueryConsumerOffsetRequest{ConsumerGroup: "G", Topic: "T", QueueID: 0}
			if err := p.ok(code.QueryConsumerOffset, query, nil).Decode(&got); err != nil || got.Offset != 2 {
				t.Errorf("offset at the %s: %v, %v", name, got.Offset, err)
			}
		}
	})
}

// A consumer that still comes to a replica must not be sent back with every pull: only the master can note that it has been.
func TestReplicaLeavesResetsToTheMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"autoCreateTopicEnable": "true"})
		m, r := g.master.client, g.replica.client
		for i := range 4 {
			m.send("T", 0, fmt.Sprint(i))
		}
		m.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		m.ok(code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{
			Topic: "T", Group: "G", IsForce: true, Offset: header.Some[int64](1), QueueID: header.Some[int32](0),
		}, nil)
		g.replica.until("the reset at the replica", func() bool {
			_, ok := g.replica.store.State.Reset("G", "T", 0)
			return ok
		})
		if rc, _ := r.pull("G", "T", 0, 3); rc != code.PullOffsetMoved {
			t.Errorf("the first pull gets %s", rc)
		}
		for range 2 {
			if rc, list := r.pull("G", "T", 0, 1); rc != code.Success || len(list) != 3 {
				t.Fatalf("the replica answers %s with %d messages, want those from offset 1 on", rc, len(list))
			}
		}
		poll := pullRequest("G", "T", 0, 4)
		poll.SysFlag, poll.SuspendTimeoutMillis = poll.SysFlag|pullSuspend, 60_000
		time.Sleep(time.Second)
		held := r.post(code.PullMessage, poll, nil)
		time.Sleep(time.Second)
		m.resetQueue(0, 0)
		m.send("T", 0, "wakes the pull")
		check.Equal(t, "a pull that was held before a reset", code.Response((<-held).Code), code.PullRetryImmediately)
	})
}

// Replies find requesters that are connected to any replica.
func TestReplyAtReplica(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		requesters := map[string]*peer{"at the master": g.master.connect(), "at the replica": g.replica.connect()}
		for name, requester := range requesters {
			requester.beat(producerBeat(name))
			if r := g.replica.client.call(code.SendReplyMessageV2, replyTo(name), "answer"); r.Err() != nil {
				t.Errorf("a reply to a requester %s: %v", name, r.Err())
				continue
			}
			if got := <-requester.pushed; got.code != code.PushReplyMessageToClient || got.body != "answer" {
				t.Errorf("pushed %s %q", got.code, got.body)
			}
		}
		g.master.until("the master knows its replica", func() bool { return g.master.readiness.KnownPeers() > 0 })
		g.master.client.ok(code.SendReplyMessageV2, replyTo("at the replica"), "from the master")
		check.Equal(t, "pushed", (<-requesters["at the replica"].pushed).body, "from the master")
		g.replica.client.refused(code.SendReplyMessageV2, replyTo("nobody"), "answer",
			code.SystemError, "channel of <nobody> not found")
		if warned := g.replica.logs.FilterMessageSnippet("a reply message could not be stored").Len(); warned > 0 {
			t.Errorf("%d warnings about replies that a replica does not store", warned)
		}
	})
}

func TestToolsSeeWhoIsMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		for b, active := range map[*testBroker]string{g.master: "true", g.replica: "false"} {
			info := decode[body.KVTable](t, b.client.ok(code.GetBrokerRuntimeInfo, nil, nil).Body)
			if got := info.Table["brokerActive"]; got != active {
				t.Errorf("brokerActive is %s, want %s", got, active)
			}
		}
		before := time.Now().Add(-time.Minute).UnixMilli()
		info := decode[body.HARuntimeInfo](t, g.replica.client.ok(code.GetBrokerHAStatus, nil, nil).Body)
		c := info.HAClientRuntimeInfo
		if info.Master || c.MasterAddr != g.master.ha.HAAddr() || c.LastReadTimestamp < before ||
			c.LastWriteTimestamp < before {
			t.Errorf("a replica tells of its master %+v, want the address %s", c, g.master.ha.HAAddr())
		}
		info = decode[body.HARuntimeInfo](t, g.master.client.ok(code.GetBrokerHAStatus, nil, nil).Body)
		if !info.Master || info.InSyncSlaveNums != 1 || len(info.HAConnectionInfo) != 1 {
			t.Errorf("the master tells %+v", info)
		}
		for _, want := range []string{
			"", "the log is damaged: this broker reports itself unhealthy until its CommitLog is repaired",
		} {
			info := decode[body.KVTable](t, g.replica.client.ok(code.GetBrokerRuntimeInfo, nil, nil).Body)
			got := info.Table["sick"]
			if got != want || g.replica.ha.(*ha.Controlled).Vitals().Healthy != (want == "") {
				t.Errorf("a replica says that it is sick: %q, want %q; healthy %t",
					got, want, g.replica.ha.(*ha.Controlled).Vitals().Healthy)
			}
			g.replica.store.Unreadable(0, errors.New("a test"))
		}
	})
}
