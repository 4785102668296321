package broker

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (p *peer) oneway(rc code.Request, h header.Appender, content any) {
	p.b.t.Helper()
	check.NoError(p.b.t, p.Oneway(p.b.t.Context(), p.b.Addr(), rc, h, textOf(content)))
}

// beginSwitch orders a planned switch to g.follower, and returns when the master holds requests back.
// The switch then takes a further 100 ms or more.
func (g *trio) beginSwitch() {
	t := g.master.t
	host := func(addr string) netip.Addr { return netip.MustParseAddrPort(addr).Addr() }
	networkOf(t).AddDelay(host(g.master.Addr()), host(g.controller), 100*time.Millisecond)
	elect := &header.ElectMasterRequest{
		ClusterName: "DefaultCluster", BrokerName: "b", BrokerID: g.follower.ha.ReplicaID(), DesignateElect: true,
	}
	check.NoError(t, g.master.client.Oneway(t.Context(), g.controller, code.ControllerElectMaster, elect, nil))
	g.master.until("the master hands over", func() bool { return g.master.journal.Accepting() == nil })
}

// atEachReplica runs a test with a client of the old master, of its successor and of the third replica.
func atEachReplica(t *testing.T, test func(t *testing.T, g *trio, p *peer)) {
	for i, name := range []string{"old master", "next master", "other follower"} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				g := startTrio(t, nil)
				test(t, g, []*testBroker{g.master, g.follower, g.other}[i].client)
				check.Equal(t, "the switch has happened", g.follower.ha.Role().IsMaster, true)
			})
		})
	}
}

func TestPlannedSwitchDropsNoOnewayRequest(t *testing.T) {
	atEachReplica(t, func(t *testing.T, g *trio, p *peer) {
		const n = 200
		var commits []*header.EndTransactionRequest
		for i := range n {
			commits = append(commits, p.begin(fmt.Sprint("key", i)))
		}
		g.beginSwitch()
		for _, commit := range commits {
			p.oneway(code.EndTransaction, commit, nil)
			p.sendOneway("T", "text")
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		check.Equal(t, "committed messages", len(g.follower.all("T", 1)), n)
		check.Equal(t, "sent messages", len(g.follower.all("T", 0)), n+1)
	})
}

// A proxy, and a replica of an earlier release, pass a request on as one-way.
func TestPlannedSwitchDropsNoOnewayRequestOfAnotherServer(t *testing.T) {
	atEachReplica(t, func(t *testing.T, g *trio, p *peer) {
		hop := fieldList{rocketmq.HopField, "10.0.0.1:1", rocketmq.EpochField, fmt.Sprint(g.master.ha.Role().Epoch)}
		g.beginSwitch()
		p.oneway(code.SendMessage, joinedFields{sendToQueueZero("T"), hop}, "second")
		time.Sleep(time.Second)
		check.Equal(t, "messages", fmt.Sprint(bodies(g.follower.all("T", 0))), "[first second]")
	})
}

func TestRepeatedOnewayCommitUndoesNoLaterOne(t *testing.T) {
	atEachReplica(t, func(t *testing.T, g *trio, p *peer) {
		g.master.client.pull("G", "T", 0, 0)
		g.beginSwitch()
		last := int64(0)
		for served := false; !served; time.Sleep(time.Millisecond) {
			served = g.follower.journal.Accepting() != nil
			last++
			p.oneway(code.UpdateConsumerOffset, commitOf(last), nil)
		}
		check.Equal(t, "the offset that the client reads back", p.startOffset("G", "T", 0), last)
		time.Sleep(time.Second)
		check.Equal(t, "the final offset", p.startOffset("G", "T", 0), last)
	})
}

func TestRepeatedOnewayUnlockUndoesNoLaterLock(t *testing.T) {
	atEachReplica(t, func(t *testing.T, g *trio, p *peer) {
		p.send(lockQueues(0)[0].Topic, 0, "text")
		p.lock("a", 0)
		g.beginSwitch()
		unlock := &body.UnlockBatchRequestBody{ClientID: "a", ConsumerGroup: "g", MqSet: lockQueues(0)}
		for ; g.follower.journal.Accepting() == nil; time.Sleep(time.Millisecond) {
			p.oneway(code.UnlockBatchMQ, nil, unlock)
		}
		granted := p.lock("a", 0) // A master refuses it while the unlock is unconfirmed.
		time.Sleep(time.Second)
		check.Equal(t, "consumers that hold the queue", len(granted)+len(p.lock("b", 0)), 1)
	})
}

func TestStoppingFollowerPassesOnWhatItHasRead(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		const n = 1000
		from, to := netip.MustParseAddrPort(g.other.Addr()).Addr(), netip.MustParseAddrPort(g.master.Addr()).Addr()
		networkOf(t).AddDelay(from, to, 20*time.Millisecond)
		for range n {
			g.other.client.sendOneway("T", "text")
		}
		g.other.client.ok(code.GetBrokerRuntimeInfo, nil, nil)
		g.other.stop()
		time.Sleep(5 * time.Second)
		check.Equal(t, "messages", len(g.master.all("T", 0)), n+1)
	})
}

// Nothing slows the sender of one-way requests, so a follower must keep up with more than it can await.
func TestFollowerKeepsUpWithAFloodOfOnewaySends(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"sendThreadPoolQueueCapacity": "2000"})
		const n = 6000
		from, to := netip.MustParseAddrPort(g.follower.Addr()).Addr(), netip.MustParseAddrPort(g.master.Addr()).Addr()
		networkOf(t).AddDelay(from, to, 10*time.Millisecond)
		for range n {
			g.follower.client.sendOneway("T", "text")
			time.Sleep(50 * time.Microsecond)
		}
		time.Sleep(3 * time.Second)
		check.Equal(t, "messages", len(g.master.all("T", 0)), n+1)
	})
}

func TestForwardedOnewaySendsWaitForTheirRateAtTheMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.setQuota("Topic:T", "messagesIn", 50)
		for range 300 {
			g.other.client.sendOneway("T", "text")
		}
		time.Sleep(200 * time.Millisecond)
		check.Equal(t, "they occupy the follower", g.other.server.Forwarder.Busy(), false)
		g.beginSwitch()
		g.follower.until("all are stored", func() bool { return len(g.follower.all("T", 0)) == 301 })
	})
}

// Their repetitions would take all workers from the other requests of the client.
func TestOnewaySendsThatTheMasterRefusesDelayNoConsumer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"minInSyncReplicas": "2"})
		g.master.client.pull("G", "T", 0, 0)
		g.master.client.ok(code.UpdateBrokerConfig, nil, "minInSyncReplicas=3")
		g.other.stop()
		time.Sleep(10 * time.Second)
		g.master.client.refused(code.SendMessage, sendToQueueZero("T"), "text", code.ServiceNotAvailable, "")
		for range 300 {
			g.follower.client.sendOneway("T", "text")
		}
		began := time.Now()
		g.follower.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		check.Equal(t, "a commit behind them takes less than a second", time.Since(began) < time.Second, true)
	})
}

func TestFollowerDoesNotVouchForAForgedClientAddress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		p := g.follower.client
		p.oneway(code.SendMessage, joinedFields{sendToQueueZero("T"), fieldList{rocketmq.HopField, "10.9.9.9:1"}}, "x")
		time.Sleep(time.Second)
		check.Equal(t, "the born host", g.master.all("T", 0)[1].BornHost().String(), p.conn().LocalAddr())
	})
}

func TestFrequentCommitsAtAFollowerDelayNothing(t *testing.T) {
	for _, pause := range []time.Duration{0, 5 * time.Millisecond} {
		t.Run(pause.String(), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				const commits = 400
				g := startTrio(t, nil)
				g.master.putGroupAt("G", "T", 0)
				host := func(b *testBroker) netip.Addr { return netip.MustParseAddrPort(b.Addr()).Addr() }
				networkOf(t).AddDelay(host(g.other), host(g.master), 10*time.Millisecond)
				for i := range int64(commits) {
					g.other.client.oneway(code.UpdateConsumerOffset, commitOf(i+1), nil)
					time.Sleep(pause)
				}
				began := time.Now()
				g.other.client.send("T", 0, "x")
				check.Equal(t, "the send is prompt", time.Since(began) < 100*time.Millisecond, true)
				time.Sleep(time.Second)
				check.Equal(t, "the offset", g.master.offset("G", "T", 0), commits)
				check.Equal(t, "errors in the log", g.other.logs.FilterLevelExact(zap.ErrorLevel).Len(), 0)
			})
		})
	}
}
