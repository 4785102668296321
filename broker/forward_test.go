package broker

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func commitOf(offset int64) *header.UpdateConsumerOffsetRequest {
	return &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: "G", Topic: "T", QueueID: header.Some[int32](0), CommitOffset: header.Some(offset),
	}
}

// holdBack keeps what b sends to another broker in the network until release is called.
func (b *testBroker) holdBack(to *testBroker) (release func()) {
	from, dest := netip.MustParseAddrPort(b.Addr()).Addr(), netip.MustParseAddrPort(to.Addr()).Addr()
	networkOf(b.t).Cut(from, dest)
	release = sync.OnceFunc(func() { networkOf(b.t).Restore(from, dest) })
	b.t.Cleanup(release)
	return release
}

func TestForwardedRequestDoesNotTakeEffectAfterALaterOne(t *testing.T) {
	for name, cut := range map[string]func(g *trio) (heal func()){
		"refused": func(g *trio) func() {
			g.follower.cutOff(g.other.Addr())
			return g.follower.holdBack(g.master)
		},
		"repeated by a detour": func(g *trio) func() { return g.follower.cutOff(g.master.Addr()) },
		"held on its way to the detour": func(g *trio) func() {
			g.takeDetour()
			return g.follower.holdBack(g.other)
		},
		"held behind the detour": func(g *trio) func() {
			g.takeDetour()
			return g.other.holdBack(g.master)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				g := startTrio(t, map[string]string{"groupAddress": "", "minInSyncReplicas": "1"})
				g.master.client.pull("G", "T", 0, 0)
				g.follower.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
				heal := cut(g)
				check.Must(g.follower.client.conn().Call(t.Context(), code.UpdateConsumerOffset, commitOf(2), nil))
				g.master.until("the later commit succeeds", func() bool {
					reply, err := g.master.client.conn().Call(t.Context(), code.UpdateConsumerOffset, commitOf(4), nil)
					return err == nil && reply.Err() == nil
				})
				heal()
				time.Sleep(2 * time.Second)
				check.Equal(t, "offset", g.master.client.startOffset("G", "T", 0), 4)
			})
		})
	}
}

func TestSendWaitsForASlowLinkToTheNewMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		epoch := g.other.ha.Role().Epoch
		release := g.other.holdBack(g.follower)
		g.beginSwitch()
		g.other.until("the switch", func() bool { return g.other.ha.Role().Epoch > epoch })
		time.AfterFunc(700*time.Millisecond, release)
		g.other.client.send("T", 1, "text")
		check.Equal(t, "messages", len(g.follower.all("T", 1)), 1)
	})
}

// takeDetour makes the follower reach the master through the other replica.
func (g *trio) takeDetour() {
	g.follower.cutOff(g.master.Addr())
	g.follower.until("the follower takes the detour", func() bool { return g.follower.readiness.Detour() != "" })
	g.follower.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
}

type joinedFields []header.Appender

func (j joinedFields) AppendFields(w *header.Writer) {
	for _, h := range j {
		h.AppendFields(w)
	}
}

func TestMasterRejectsACopyOfAnEarlierEpoch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		master := g.master
		master.client.pull("G", "T", 0, 0)
		deadline := check.Must(master.client.conn().Deadline(t.Context(), time.Minute))
		inEpoch := func(epoch int32) header.Appender {
			return joinedFields{commitOf(1), deadline, fieldList{rocketmq.EpochField, fmt.Sprint(epoch)}}
		}
		epoch := master.ha.Role().Epoch
		master.client.refused(code.UpdateConsumerOffset, inEpoch(epoch-1), nil, code.ServiceNotAvailable, "too late")
		master.client.ok(code.UpdateConsumerOffset, inEpoch(epoch), nil)
		g.follower.client.refused(code.UpdateConsumerOffset, inEpoch(epoch), nil, code.ServiceNotAvailable, "forward")
	})
}

func TestRequestIsRepeatedOnlyAfterItsDeadline(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"groupAddress": ""})
		g.master.client.pull("G", "T", 0, 0)
		g.follower.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		// The first copy takes 200 ms. Its connection ends at once, and the link is fast again.
		from, to := netip.MustParseAddrPort(g.follower.Addr()).Addr(), netip.MustParseAddrPort(g.master.Addr()).Addr()
		networkOf(t).AddDelay(from, to, 200*time.Millisecond)
		time.AfterFunc(time.Millisecond, func() {
			networkOf(t).AddDelay(from, to, -200*time.Millisecond)
			g.follower.Broker.client.Drop(g.master.Addr())
		})
		g.follower.client.ok(code.UpdateConsumerOffset, commitOf(2), nil)
		g.master.client.ok(code.UpdateConsumerOffset, commitOf(4), nil)
		time.Sleep(time.Second)
		check.Equal(t, "offset", g.master.client.startOffset("G", "T", 0), 4)
	})
}

func TestFollowerStoresASendOnceAlthoughItRepeatsIt(t *testing.T) {
	breakLink := func(g *trio) { g.follower.Broker.client.Drop(g.master.Addr()) }
	stopMaster := func(g *trio) { g.master.stop() }
	for name, c := range map[string]struct {
		fault    func(*trio)
		property string
	}{
		"the link breaks":                 {breakLink, "UNIQ_KEY"},
		"the master stops":                {stopMaster, "UNIQ_KEY"},
		"the link breaks, without a key":  {breakLink, "TAGS"},
		"the master stops, without a key": {stopMaster, "TAGS"},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				g := startTrio(t, map[string]string{"groupAddress": ""})
				// The master's answer is lost, and its log is not.
				from := netip.MustParseAddrPort(g.master.Addr()).Addr()
				networkOf(t).AddDelay(from, netip.MustParseAddrPort(g.follower.Addr()).Addr(), 100*time.Millisecond)
				var faulty sync.WaitGroup
				defer faulty.Wait()
				faulty.Go(func() {
					time.Sleep(150 * time.Millisecond)
					c.fault(g)
				})
				sent := g.follower.client.send("T", 0, "second", c.property, "b")
				check.Equal(t, "the offset", sent.QueueOffset, 1)
				time.Sleep(time.Second)
				check.Equal(t, "messages", len(g.other.all("T", 0)), 2)
			})
		})
	}
}

// The Go client gives the messages of a batch no keys.
func TestFollowerStoresABatchWithoutKeysOnceAlthoughItRepeatsIt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"groupAddress": ""})
		from := netip.MustParseAddrPort(g.master.Addr()).Addr()
		networkOf(t).AddDelay(from, netip.MustParseAddrPort(g.follower.Addr()).Addr(), 100*time.Millisecond)
		var faulty sync.WaitGroup
		defer faulty.Wait()
		faulty.Go(func() {
			time.Sleep(150 * time.Millisecond)
			g.follower.Broker.client.Drop(g.master.Addr())
		})
		h := sendToQueueZero("T")
		h.Batch = header.Some(true)
		h.Properties = propText("UNIQ_KEY", "of the batch alone")
		g.follower.client.ok(code.SendMessage, h, bytes.Repeat(message.AppendBatchItem(nil, 0, []byte("21.5"), nil), 3))
		time.Sleep(time.Second)
		check.Equal(t, "messages", len(g.other.all("T", 0)), 1+3)
	})
}

func TestRepeatedSendIsStoredAgainInATopicThatWasDeleted(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	h := sendToQueueZero("T")
	h.Properties = propText("UNIQ_KEY", "a")
	for range 2 {
		b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 4), nil)
		for range 2 {
			b.client.ok(code.SendMessage, rocketmq.WithFields(h, rocketmq.ToolRepeatedField, "true"), "x")
			b.wantStored("T", 1)
		}
		b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	}
}

func TestRepeatedSendThatIsRefusedMayBeStored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"groupAddress": ""})
		// The master stores the first copy, whose answer is lost, and then finds such a message too large.
		from, to := netip.MustParseAddrPort(g.master.Addr()).Addr(), netip.MustParseAddrPort(g.follower.Addr()).Addr()
		networkOf(t).AddDelay(from, to, 100*time.Millisecond)
		time.AfterFunc(50*time.Millisecond, func() {
			g.follower.Broker.client.Drop(g.master.Addr())
			g.master.client.ok(code.UpdateBrokerConfig, nil, "maxMessageSize=1024")
		})
		send, text := sendToQueueZero("T"), strings.Repeat("x", 2000)
		g.follower.client.refused(code.SendMessage, send, text, code.ServiceNotAvailable, "may have stored")
		g.follower.client.refused(code.SendMessage, send, text, code.MessageIllegal, "")
		check.Equal(t, "messages", len(g.master.all("T", 0)), 2)
	})
}

// A send can also wait for the append lock, and a later send can get that lock first.
func TestSendThatWaitsBeyondItsDeadlineIsNotStored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		master := g.master
		for _, replica := range []*testBroker{g.follower, g.other} { // The creation of the topic waits for them.
			time.AfterFunc(100*time.Millisecond, replica.holdBack(master))
		}
		deadline := check.Must(master.client.conn().Deadline(t.Context(), 50*time.Millisecond))
		send := joinedFields{sendToQueueZero("New"), deadline}
		master.client.refused(code.SendMessage, send, "late", code.ServiceNotAvailable, "too late")
		master.client.send("New", 0, "later")
		_, got := master.client.pull("G", "New", 0, 0)
		check.Equal(t, "messages", fmt.Sprint(bodies(got)), "[later]")
	})
}

func TestLateBatchIsNotStoredBehindADuplicate(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.createDedupTopic("T")
	b.client.sendBatch("T", propText("UNIQ_KEY", "first"))
	late := &brokerapi.SendRequest{ProducerGroup: "p", Topic: "T", Batch: true, Deadline: time.Now()}
	for _, key := range []string{"first", "second"} {
		late.Body = message.AppendBatchItem(late.Body, 0, []byte("x"), message.Props(propText("UNIQ_KEY", key)))
	}
	err := b.producer.Send(brokerapi.Call{MayBlock: true, Peer: netip.AddrPortFrom(loopback, 1)}, late,
		brokerapi.CompletionFunc[brokerapi.SendResult](func(*brokerapi.SendResult, error) {}))
	check.Equal(t, "the refusal", err, brokerapi.ErrNotMaster)
}

// Such a request would occupy one of the few workers that forward for all clients.
func TestFollowerRefusesALateRequestAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.pull("G", "T", 0, 0)
		late, began := joinedFields{commitOf(1), fieldList{rocketmq.DeadlineField, "1"}}, time.Now()
		g.follower.client.refused(code.UpdateConsumerOffset, late, nil, code.ServiceNotAvailable, "too late")
		check.Equal(t, "it was refused at once", time.Since(began) < 100*time.Millisecond, true)
	})
}

func TestSlaveWithoutItsMasterRefusesALateCommit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		master := startBroker(t, map[string]string{"brokerRole": "SYNC_MASTER", "haListenPort": "0"})
		slave := startBroker(t, map[string]string{
			"brokerRole": "SLAVE", "brokerId": "1", "haMasterAddress": master.ha.HAAddr(),
		})
		slave.until("the slave hears its master", slave.ha.HearsMaster)
		master.client.send("T", 0, "m")
		master.client.pull("G", "T", 0, 0)
		time.Sleep(time.Second)
		master.stop()
		slave.until("the master is away", func() bool { return slave.ha.Role().MasterAway })
		late := joinedFields{commitOf(0), check.Must(slave.client.conn().Deadline(t.Context(), 0))}
		slave.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		slave.client.refused(code.UpdateConsumerOffset, late, nil, code.ServiceNotAvailable, "too late")
	})
}

func TestMasterServesAOnewayRequestOfAnEarlierEpoch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		master := startTrio(t, nil).master
		master.client.pull("G", "T", 0, 0)
		h := joinedFields{commitOf(3), fieldList{rocketmq.EpochField, fmt.Sprint(master.ha.Role().Epoch - 1)}}
		check.NoError(t, master.client.conn().Oneway(code.UpdateConsumerOffset, h, nil))
		time.Sleep(time.Second)
		check.Equal(t, "offset", master.client.startOffset("G", "T", 0), 3)
	})
}

// Such a pop would hide messages that nobody gets, and void the acknowledgements of an ordered batch.
func TestForwardedPollTakesNothingAfterItsAnswer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"groupAddress": "", "minInSyncReplicas": "1"})
		pop := func(b *testBroker, pollMs int64) code.Response {
			h := popHeader(popAtMost(1), func(h *header.PopMessageRequest) { h.PollTime = pollMs })
			return code.Response(check.Must(b.client.conn().Call(t.Context(), code.PopMessage, h, nil)).Code)
		}
		g.master.client.send("T", 0, "first")
		check.Equal(t, "the first pop", pop(g.follower, 500), code.Success)
		g.master.client.send("T", 0, "second")
		release := g.follower.holdBack(g.master)
		check.Equal(t, "the pop that is held back", pop(g.follower, 500), code.PollingTimeout)
		release()
		time.Sleep(2 * time.Second)
		check.Equal(t, "the group's offset", g.master.client.startOffset("G", "T", 0), 1)
		check.Equal(t, "the next pop", pop(g.master, 0), code.Success)
	})
}

// Its progress is lost if another replica becomes master, and no consumer would repeat this change.
func TestMasterBelowItsMinimumCreatesNoGroupForAnOperator(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.follower.stop()
		g.other.stop()
		g.master.until("the master keeps progress aside", g.master.journal.Forked)
		g.master.client.refused(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"New","retryMaxTimes":3}`,
			code.ServiceNotAvailable, "too few replicas")
		g.master.client.beat(consumerBeat("c", "Automatic", "T"))
		check.Equal(t, "a consumer's group exists", g.master.meta.Group("Automatic") != nil, true)
	})
}
