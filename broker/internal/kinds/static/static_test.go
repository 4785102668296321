package static_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const second = 1_000_000 // The logic offset of the second item.

func TestMappingIsMetadata(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{FixedPorts: true})
		a := w.Broker(w.addrs["a"])
		detail := func(lo bool) *body.TopicQueueMappingDetail {
			h := &header.GetTopicConfigRequest{Topic: topic}
			h.Lo = header.Some(lo)
			r := w.OK(a.Addr, code.GetTopicConfig, h, nil)
			return testcluster.Body[body.TopicConfigAndQueueMapping](t, r).MappingDetail
		}
		w.Crash(a)
		w.Restart(a)
		check.Equal(t, "items after a restart", slices.Equal(detail(true).HostedQueues[queue], w.items), true)
		check.Equal(t, "mapping without lo", detail(false), nil)
		listed := w.OK(a.Addr, code.GetAllTopicConfig, nil, nil)
		all := testcluster.Body[body.TopicConfigAndMappingSerializeWrapper](t, listed)
		check.Equal(t, "epoch among all topics", all.TopicQueueMappingDetailMap[topic].Epoch, w.epoch)

		w.refused("a", code.UpdateAndCreateTopic, testcluster.NewTopic(topic, 0), code.InvalidParameter)
		w.OK(a.Addr, code.UpdateAndCreateTopic, testcluster.NewTopic(topic, 1), nil)
		check.Equal(t, "offset after updateTopic", w.send("a", "m"), 0)

		w.OK(a.Addr, code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: topic}, nil)
		// The topic is still static on the other groups.
		w.refused("a", code.UpdateAndCreateTopic, testcluster.NewTopic(topic, 1), code.InvalidParameter)
		for _, at := range []string{"b", "c"} {
			w.OK(w.addrs[at], code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: topic}, nil)
		}
		// A change waits only 0.3 s for the news of other groups, so it may not have seen these deletions.
		check.Succeeds(t, func() error {
			_, err := w.Call(a.Addr, code.UpdateAndCreateTopic, testcluster.NewTopic(topic, 8), nil)
			return err
		}, testcluster.Refused(code.InvalidParameter))
		check.Equal(t, "mapping after a deletion", detail(true), nil)
	})
}

// Access control and the cluster secret are on, so that the brokers have to prove themselves.
func TestEveryGroupServesAMovedQueue(t *testing.T) {
	w := start(t, testcluster.Options{SecretFile: testcluster.SecretFile(t), Keys: guarded})
	w.send("a", "0")
	w.begin("b")
	check.Equal(t, "offset while the old group takes sends", w.send("b", "1"), 1)
	check.Equal(t, "old end", w.give(), 2)
	time.Sleep(2 * time.Millisecond) // Store times have milliseconds.
	moved := time.Now().UnixMilli()
	time.Sleep(2 * time.Millisecond)
	check.Equal(t, "undecided offset", w.send("a", "2"), -1)
	w.expect("a", "g", 0, "0", "1")
	w.decide()
	check.Equal(t, "offset through a third group", w.send("c", "3"), second+1)
	w.move("a")
	check.Equal(t, "offset after the return", w.send("b", "4"), 2*second)

	for at := range w.addrs {
		w.expect(at, "g", 0, "0", "1", "2", "3", "4")
		w.expect(at, "g", 500, "2", "3", "4")
		r := w.OK(w.addrs[at], code.PullMessage, testcluster.Pull("g", topic, queue, second+1), nil)
		check.Equal(t, "offsetDelta", field(r, "offsetDelta"), second)
		check.Equal(t, "end", w.number(at, code.GetMaxOffset,
			&header.GetMaxOffsetRequest{Topic: topic, QueueID: queue}, "offset"), 2*second+1)
		check.Equal(t, "start", w.number(at, code.GetMinOffset,
			&header.GetMinOffsetRequest{Topic: topic, QueueID: queue}, "offset"), 0)
		for boundary, want := range map[string]int64{"LOWER": second, "UPPER": 1} {
			h := &header.SearchOffsetRequest{Topic: topic, QueueID: queue, Timestamp: moved, BoundaryType: boundary}
			check.Equal(t, boundary, w.number(at, code.SearchOffsetByTimestamp, h, "offset"), want)
		}
		first := w.number(at, code.GetEarliestMsgStoreTime,
			&header.GetEarliestMsgStoretimeRequest{Topic: topic, QueueID: queue}, "timestamp")
		check.Equal(t, "the first message precedes the move", first > 0 && first < moved, true)
		w.refused(at, code.SendMessage, testcluster.Send(topic, 2), code.NotLeaderForQueue)
	}
	_, err := w.As("", "").Call(w.addrs["b"], code.SendMessage, testcluster.Send(topic, queue), []byte("x"))
	check.Equal(t, "a stranger's send is refused", err != nil, true)
	w.expect("a", "g", 2*second, "4")
}

// produce sends numbered messages from several goroutines, each in turn to all addresses, until the
// returned function is called. That returns the number of each key's messages.
func produce(w *world, addrs []string, tolerant bool) (progress func(), stop func() map[string]int) {
	var (
		done    atomic.Bool
		total   atomic.Int64
		running sync.WaitGroup
		counts  [4]int
	)
	for key := range counts {
		client := testcluster.NewClient(w.T, nil)
		running.Go(func() {
			for turn := key; !done.Load(); turn++ {
				text := fmt.Sprint(key, ":", counts[key])
				h := testcluster.Send(topic, queue)
				_, err := client.Call(addrs[turn%len(addrs)], code.SendMessage, h, []byte(text))
				if err == nil {
					counts[key]++
					total.Add(1)
				} else if !tolerant {
					w.T.Errorf("send %s: %v", text, err)
					return
				}
				if tolerant { // Without a pause, each second of virtual time would cost thousands of sends.
					time.Sleep(5 * time.Millisecond)
				}
			}
		})
	}
	w.T.Cleanup(func() { done.Store(true); running.Wait() })
	progress = func() {
		goal := total.Load() + 20
		check.Eventually(w.T, "sends succeed", func() bool { return total.Load() >= goal })
	}
	return progress, func() map[string]int {
		done.Store(true)
		running.Wait()
		sent := map[string]int{}
		for key, n := range counts {
			sent[strconv.Itoa(key)] = n
		}
		return sent
	}
}

// checkOrder fails unless each key's messages are all there and in order.
func checkOrder(t *testing.T, texts []string, sent map[string]int, mayRepeat bool) {
	t.Helper()
	next := map[string]int{}
	for _, text := range texts {
		key, number, _ := strings.Cut(text, ":")
		if n := check.Must(strconv.Atoi(number)); n == next[key] {
			next[key]++
		} else if !mayRepeat || n > next[key] {
			t.Fatalf("%s follows number %d", text, next[key]-1)
		}
	}
	for key, n := range sent {
		if next[key] < n {
			t.Fatalf("key %s has %d of %d messages", key, next[key], n)
		}
	}
}

// This test runs in real time, because sends must be under way while a fence is raised.
func TestNoSendFailsOrOvertakesDuringMoves(t *testing.T) {
	w := start(t, testcluster.Options{})
	progress, stop := produce(w, []string{w.addrs["a"], w.addrs["b"], w.addrs["c"]}, false)
	var ends []int64
	for _, to := range []string{"b", "c", "a", "c", "b", "a"} {
		w.begin(to)
		progress()
		ends = append(ends, w.give())
		progress()
		w.decide()
		progress()
	}
	sent := stop()
	for i, end := range ends {
		check.Equal(t, "end of a given queue", w.physicalEnd(w.items[i]), end)
	}
	texts, _ := w.read("a", "g", 0)
	checkOrder(t, texts, sent, false)
}

func TestMoveSurvivesTheFailoverOfBothGroups(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := newWorld(testcluster.Start(t, testcluster.Options{Controllers: 1, Keys: testcluster.Keys{
			"allAckInSyncStateSet": "true", "minInSyncReplicas": "1",
		}}))
		var addrs []string
		for _, name := range []string{"a", "b", "a", "b"} {
			addrs = append(addrs, w.AddBroker(testcluster.Keys{"brokerName": name}).Addr)
		}
		awaitMaster := func(name string, members int) {
			old := w.addrs[name]
			check.Eventually(t, "a master of "+name, func() bool {
				r, err := w.Call(w.Controllers[0], code.ControllerGetSyncStateData, nil,
					fastjson.Marshal([]string{name}))
				if err != nil {
					return false
				}
				info := testcluster.Body[body.BrokerReplicasInfo](t, r).ReplicasInfoTable[name]
				w.addrs[name] = info.MasterAddress
				return info.MasterAddress != "" && info.MasterAddress != old && len(info.InSyncReplicas) >= members
			})
		}
		failOver := func(name string) {
			w.Crash(w.Broker(w.addrs[name]))
			awaitMaster(name, 1)
		}
		awaitMaster("a", 2)
		awaitMaster("b", 2)
		w.create()
		progress, stop := produce(w, addrs, true)
		w.begin("b")
		progress()
		end := w.give()
		failOver("a")
		progress()
		failOver("b")
		progress()
		w.decide()
		progress()
		sent := stop()
		check.Equal(t, "old end after the failover", w.physicalEnd(w.items[0]), end)
		texts, _ := w.read("a", "g", 0)
		checkOrder(t, texts, sent, true)
	})
}

func TestHeldPullFollowsTheQueue(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		got := make(chan []string, 1)
		go func() {
			defer close(got)
			for offset := int64(0); ; {
				h := testcluster.Pull("g", topic, queue, offset)
				h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|rocketmq.PullSuspend, time.Hour.Milliseconds()
				r, err := w.Call(w.addrs["a"], code.PullMessage, h, nil)
				if err == nil {
					got <- testcluster.Texts(t, r)
				}
				if r == nil || err == nil {
					return
				}
				offset = field(r, "nextBeginOffset")
			}
		}()
		check.Eventually(t, "the pull has created its group", func() bool {
			return strings.Contains(string(w.OK(w.addrs["a"], code.GetAllSubscriptionGroupConfig, nil, nil).Body),
				`"g"`)
		})
		w.move("b")
		w.send("b", "m")
		check.Equal(t, "messages", fmt.Sprint(<-got), "[m]")
	})
}

func TestProgressHasNoGap(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		w.join("g")
		for _, text := range []string{"0", "1", "2"} {
			w.send("a", text)
		}
		w.commit("a", "g", 1)
		w.move("b")
		w.send("b", "3")
		w.send("b", "4")
		check.Eventually(t, "the new group shows its lag", func() bool { return w.lag("b", "g") == 2 })
		check.Equal(t, "position", w.position("a", "g"), 1)
		check.Equal(t, "old lag", w.lag("a", "g"), 2)
		w.refused("b", code.QueryConsumerOffset, offsetQuery("new"), code.QueryNotFound)

		for _, step := range []struct{ offset, onA, onB int64 }{{second + 1, 0, 1}, {second + 2, 0, 0}, {2, 1, 2}} {
			w.commit("a", "g", step.offset)
			check.Equal(t, "position", w.position("b", "g"), step.offset)
			check.Equal(t, "lags", [2]int64{w.lag("a", "g"), w.lag("b", "g")}, [2]int64{step.onA, step.onB})
		}

		w.commit("b", "g", second+2)
		w.OK(w.addrs["b"], code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{Group: "g", Topic: topic}, nil)
		w.expect("b", "g", second+2, "0", "1", "2", "3", "4")
	})
}

func TestAResetOutlastsALateCommitInAMovedQueue(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		w.join("g")
		w.send("a", "0")
		w.move("b")
		w.send("b", "1")
		w.send("b", "2")
		w.OK(w.addrs["b"], code.HeartBeat, nil,
			[]byte(`{"clientID":"c","consumerDataSet":[{"groupName":"g","messageModel":"CLUSTERING"}]}`))
		skip := &header.ResetOffsetRequest{Group: "g", Topic: topic, Timestamp: -1}
		w.OK(w.addrs["b"], code.InvokeBrokerToResetOffset, skip, nil)
		w.Reply(w.addrs["b"], code.PullMessage, testcluster.Pull("g", topic, queue, second+1), nil)
		time.Sleep(time.Second)
		late := rocketmq.WithFields(testcluster.Commit("g", topic, queue, second+1), rocketmq.OnewayField, "true")
		w.OK(w.addrs["b"], code.UpdateConsumerOffset, late, nil)
		check.Equal(t, "position", w.position("b", "g"), second+2)
	})
}

func TestConsumersGoOnAfterADroppedItem(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		w.join("late")
		w.send("a", "0")
		w.move("b")
		w.send("b", "1")
		w.move("c")
		w.send("c", "2")
		// Only the group that is dropped knows this consumer.
		h := testcluster.Commit("late", topic, 0, 1)
		h.Lo = header.Some(false)
		w.OK(w.addrs["a"], code.UpdateConsumerOffset, h, nil)

		w.items = w.items[1:]
		check.NoError(t, w.update("c", true))
		w.Crash(w.Broker(w.addrs["a"]))
		check.Equal(t, "position", w.position("c", "late"), second)
		r := w.Reply(w.addrs["c"], code.PullMessage, testcluster.Pull("late", topic, queue, 1), nil)
		check.Equal(t, "answer in the dropped item", code.Response(r.Code), code.PullRetryImmediately)
		w.expect("c", "late", 1, "1", "2")
		w.refused("c", code.QueryConsumerOffset, offsetQuery("new"), code.QueryNotFound)

		// A client that takes the physical queues for the topic's would miss messages.
		w.Client = testcluster.NewClient(t, nil)
		w.Transport.Represent(remoting.Origin{Language: code.Java, Version: code.V5_0_0 - 1})
		w.refused("c", code.PullMessage, testcluster.Pull("late", topic, 0, 0), code.VersionNotSupported)
	})
}

func TestLockExcludesAcrossAMove(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		holds := func(at, client string) bool { return w.lock(code.LockBatchMQ, at, client) }
		check.Equal(t, "first lock", holds("a", "x"), true)
		w.begin("b")
		check.Equal(t, "rival while both groups claim the queue", holds("b", "y"), false)
		w.give()
		w.decide()
		check.Equal(t, "rival at the new group", holds("b", "y"), false)
		check.Eventually(t, "x renews through the old group", func() bool { return holds("a", "x") })
		check.Equal(t, "rival at the old group", holds("a", "y"), false)
		check.Eventually(t, "y gets the released lock", func() bool {
			w.lock(code.UnlockBatchMQ, "a", "x")
			return holds("b", "y")
		})
		check.Equal(t, "former holder", holds("a", "x"), false)
	})
}

func TestHolderKeepsItsLockWhenTheOldGroupStops(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		check.Equal(t, "first lock", w.lock(code.LockBatchMQ, "a", "x"), true)
		w.move("b")
		w.items = w.items[1:]
		check.NoError(t, w.update("b", true))
		w.Crash(w.Broker(w.addrs["a"]))
		check.Equal(t, "rival", w.lock(code.LockBatchMQ, "b", "y"), false)
		check.Equal(t, "renewal", w.lock(code.LockBatchMQ, "b", "x"), true)
	})
}

func TestDueMessagesReachTheMovedQueue(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{FixedPorts: true, Keys: testcluster.Keys{"messageDelayLevel": "1s"}})
		w.join("g")
		w.commit("a", "g", 0)
		w.move("b")
		w.send("a", "level", message.PropDelay, "1")
		w.send("a", "timer", message.PropTimerDelayMs, "50")
		half := testcluster.Send(topic, queue, message.PropTransaction, "true", message.PropProducerGroup, "p",
			message.PropUniqueKey, "K")
		half.SysFlag = message.FlagPrepared
		var sent header.SendMessageResponse
		check.NoError(t, w.OK(w.addrs["a"], code.SendMessage, half, []byte("transaction")).Decode(&sent))
		_, logOffset, err := message.ParseID(sent.MsgID)
		check.NoError(t, err)

		b := w.Broker(w.addrs["b"])
		w.Crash(b)
		w.OK(w.addrs["a"], code.EndTransaction, &header.EndTransactionRequest{
			Topic: topic, ProducerGroup: "p", MsgID: "K", TransactionID: "K", CommitLogOffset: logOffset,
			TranStateTableOffset: sent.QueueOffset, CommitOrRollback: message.FlagCommit,
		}, nil)
		check.Eventually(t, "the old group owes the messages", func() bool { return w.lag("a", "g") == 3 })
		w.Restart(b)
		check.Eventually(t, "the old group owes nothing", func() bool { return w.lag("a", "g") == 0 })
		texts, _ := w.read("b", "g", second)
		slices.Sort(texts)
		check.Equal(t, "messages", fmt.Sprint(texts), "[level timer transaction]")
		check.Equal(t, "end of the old queue", w.physicalEnd(w.items[0]), 0)
	})
}

func TestDueMessagesFollowTheQueueThroughFurtherMoves(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{Keys: testcluster.Keys{
			"authenticationEnabled": "true", "authorizationEnabled": "true",
			"initAuthenticationUser": `{"username":"root","password":"secret-of-root"}`,
		}})
		arrives := func(at, want string) {
			t.Helper()
			check.Eventually(t, want+" at "+at, func() bool {
				texts, _ := w.read(at, "g", 0)
				return fmt.Sprint(texts) == want
			})
		}
		w.move("b")
		w.move("c")
		w.send("a", "first", message.PropTimerDelayMs, "1")
		arrives("c", "[first]")
		w.send("a", "second", message.PropTimerDelayMs, "300")
		w.move("a")
		arrives("a", "[first second]")

		user := fastjson.Marshal(&body.UserInfo{Username: "app", Password: "secret-of-app", UserType: "Normal"})
		w.OK(w.addrs["c"], code.AuthCreateUser, &header.CreateUserRequest{Username: "app"}, user)
		r := w.As("app", "secret-of-app").Reply(w.addrs["c"], code.TakeHandover, nil, []byte("0123456789abcdef0000"))
		check.Equal(t, "a user's handover: "+string(r.Remark), code.Response(r.Code), code.NoPermission)
		w.OK(w.addrs["c"], code.TakeHandover, nil, []byte("0123456789abcdef0000"))
	})
}

func (w *world) pop(at, group string, ordered bool, wait time.Duration) *remoting.Reply {
	return w.Reply(w.addrs[at], code.PopMessage, &header.PopMessageRequest{
		ConsumerGroup: group, Topic: topic, QueueID: -1, MaxMsgNums: 32, InvisibleTime: 60_000, InitMode: 1,
		Order: ordered, BornTime: time.Now().UnixMilli(), PollTime: wait.Milliseconds(),
	}, nil)
}

func TestOrderedPopFinishesTheOlderItemFirst(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		lease := func(at, want string) (ack func()) {
			leased := w.pop(at, "fifo", true, check.Timeout)
			check.Equal(t, "pop at "+at, fmt.Sprint(testcluster.Texts(t, leased)), want)
			handle := receipt.Handle{
				PopTimeMs: field(leased, "popTime"), InvisibleMs: 60_000, ReviveQueue: receipt.OrderedQueue,
				BrokerName: at,
			}
			h := &header.AckMessageRequest{ConsumerGroup: "fifo", Topic: topic, ExtraInfo: handle.String()}
			return func() { w.OK(w.addrs[at], code.AckMessage, h, nil) }
		}
		w.send("a", "old")
		ack := lease("a", "[old]")
		w.move("b")
		w.send("b", "new")
		for _, when := range []string{"after the move", "after a reset"} {
			check.Equal(t, "early pop "+when,
				len(testcluster.Texts(t, w.pop("b", "fifo", true, 400*time.Millisecond))), 0)
			ack()
			lease("b", "[new]")()
			reset := &header.ResetOffsetRequest{Group: "fifo", Topic: topic}
			w.OK(w.addrs["b"], code.InvokeBrokerToResetOffset, reset, nil)
			ack = lease("a", "[old]")
		}
	})
}

// A Java consumer that pops learns of new physical queues only when it rebalances.
func TestConsumersAreToldOfAMove(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		var notices atomic.Int32
		consumer := testcluster.NewServingClient(t, noticeCounter{&notices}).Transport
		_, err := consumer.Call(t.Context(), w.addrs["a"], code.HeartBeat, nil, fastjson.Marshal(&body.HeartbeatData{
			ClientID: "x", ConsumerDataSet: []body.ConsumerData{{
				GroupName: "g", ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
				SubscriptionDataSet: []body.SubscriptionData{{Topic: topic, SubString: "*", SubVersion: 1}},
			}},
		}))
		check.NoError(t, err)
		check.Eventually(t, "the notice of the new member", func() bool { return notices.Load() > 0 })
		before := notices.Load()
		w.move("b")
		check.Eventually(t, "a further notice", func() bool { return notices.Load() > before })
	})
}

func TestAPullWithoutAHeartbeatKeepsItsFilterAfterAMove(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		w.send("a", "first", "TAGS", "A")
		w.move("b")
		for i, tag := range []string{"A", "B"} {
			consumer := testcluster.NewServingClient(t, noticeCounter{new(atomic.Int32)}).Transport
			own := body.SubscriptionData{Topic: topic, SubString: tag, SubVersion: int64(i + 1)}
			group := body.ConsumerData{GroupName: "g", SubscriptionDataSet: []body.SubscriptionData{own}}
			beat := fastjson.Marshal(&body.HeartbeatData{ClientID: tag, ConsumerDataSet: []body.ConsumerData{group}})
			check.Must(consumer.Call(t.Context(), w.addrs["b"], code.HeartBeat, nil, beat))
		}
		h := &header.PullMessageRequest{ConsumerGroup: "g", Topic: topic, QueueID: queue, MaxMsgNums: 1, SubVersion: 1}
		check.Equal(t, "has a message", len(w.OK(w.addrs["b"], code.PullMessage, h, nil).Body) > 0, true)
	})
}

type noticeCounter struct {
	notices *atomic.Int32
}

func (noticeCounter) Opened(*remoting.Conn)    {}
func (noticeCounter) Closed(*remoting.Conn)    {}
func (noticeCounter) BurstEnd()                {}
func (noticeCounter) Answered(remoting.Answer) {}

func (c noticeCounter) Serve(r *remoting.Request) {
	if code.Request(r.Code) == code.NotifyConsumerIDsChanged {
		c.notices.Add(1)
	}
}

func TestPopSkipsNothingInTheNewItem(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{Keys: testcluster.Keys{"initPopOffsetByCheckMsgInMem": "false"}})
		w.send("a", "0")
		w.move("b")
		w.send("b", "1")
		w.send("b", "2")
		check.Equal(t, "old item", fmt.Sprint(testcluster.Texts(t, w.pop("a", "g", false, check.Timeout))), "[0]")
		check.Equal(t, "new item", fmt.Sprint(testcluster.Texts(t, w.pop("b", "g", false, check.Timeout))), "[1 2]")
	})
}

// The offsets of a consumer group follow its pops with a delay, and a pop need not reach every queue.
func TestPopSkipsNothingInTheNewItemWithoutAnOffsetInTheOld(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{Keys: testcluster.Keys{"initPopOffsetByCheckMsgInMem": "false"}})
		w.queues["a"]++ // A further physical queue.
		w.move("b")
		w.Reply(w.addrs["a"], code.PopMessage, &header.PopMessageRequest{
			ConsumerGroup: "g", Topic: topic, QueueID: 1, MaxMsgNums: 1, InvisibleTime: 60_000, InitMode: 1,
		}, nil)
		w.send("b", "1")
		w.send("b", "2")
		check.Equal(t, "new item", fmt.Sprint(testcluster.Texts(t, w.pop("b", "g", false, check.Timeout))), "[1 2]")
	})
}

func TestAssignmentIsLogicalForPullsAndPhysicalForPops(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		w.move("b")
		w.awaitListed("b")
		w.OK(w.addrs["a"], code.SetMessageRequestMode, nil, fastjson.Marshal(
			&body.SetMessageRequestModeRequestBody{Topic: topic, ConsumerGroup: "pops", Mode: body.ModePop}))
		for group, want := range map[string]string{
			"pulls": "__syslo__global__0 __syslo__global__1 ", "pops": "a0 b0 ",
		} {
			r := w.OK(w.addrs["a"], code.QueryAssignment, nil, fastjson.Marshal(
				&body.QueryAssignmentRequestBody{Topic: topic, ConsumerGroup: group, MessageModel: body.Broadcasting}))
			var got strings.Builder
			for _, a := range testcluster.Body[body.QueryAssignmentResponseBody](t, r).MessageQueueAssignments {
				fmt.Fprint(&got, a.MessageQueue.BrokerName, a.MessageQueue.QueueID, " ")
			}
			check.Equal(t, group, got.String(), want)
		}
	})
}

func TestEmptyItemsAreDropped(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w, now := newWorld(testcluster.Start(t, testcluster.Options{})), clock.NewManual(time.Now())
		w.addrs["a"] = w.AddBroker(testcluster.Keys{"brokerName": "a"}).Addr
		w.addrs["b"] = w.AddBroker(testcluster.Keys{"brokerName": "b"}).Addr
		c := w.NewBroker(testcluster.Keys{"brokerName": "c"})
		c.Clock = now
		w.Restart(c)
		w.addrs["c"] = c.Addr
		w.create()
		w.move("b")
		w.send("b", "kept")
		w.move("c")
		h := &header.GetTopicConfigRequest{Topic: topic}
		h.Lo = header.Some(true)
		check.Eventually(t, "only the empty item is dropped", func() bool {
			now.Advance(31 * time.Minute)
			time.Sleep(time.Second) // Each advance runs all of the broker's timers, so there must be few.
			m := testcluster.Body[body.TopicConfigAndQueueMapping](t, w.OK(c.Addr, code.GetTopicConfig, h, nil))
			return slices.Equal(m.MappingDetail.HostedQueues[queue], w.items[1:])
		})
		w.expect("c", "g", 0, "kept")
	})
}

var guarded = testcluster.Keys{
	"authenticationEnabled": "true", "authorizationEnabled": "true",
	"initAuthenticationUser": `{"username":"root","password":"secret-of-root"}`,
}

// The user decides who gets the reply to a request, and whose quota a timer takes.
func TestPassedSendKeepsItsUser(t *testing.T) {
	w := start(t, testcluster.Options{SecretFile: testcluster.SecretFile(t), Keys: guarded})
	var addresses []string
	for i, at := range []string{"a", "b"} {
		w.OK(w.addrs[at], code.AuthCreateUser, &header.CreateUserRequest{Username: "alice"}, fastjson.Marshal(
			&body.UserInfo{Username: "alice", Password: "secret-of-alice", UserType: "Normal"}))
		alice, h := w.As("alice", "secret-of-alice"), testcluster.Send(topic, queue, message.PropReplyToClient, "c")
		w.OK(w.addrs[at], code.AuthDeleteACL, &header.DeleteAclRequest{Subject: "User:alice"}, nil)
		check.Equal(t, "without a rule", code.Response(alice.Reply(w.addrs[at], code.SendMessage, h, []byte("x")).Code),
			code.NoPermission)
		w.OK(w.addrs[at], code.AuthCreateACL, &header.CreateAclRequest{Subject: "User:alice"}, []byte(
			`{"policies":[{"entries":[{"resource":"Topic:T","actions":["Pub"],"decision":"Allow"}]}]}`))
		alice.OK(w.addrs[at], code.SendMessage, h, []byte("x"))
		r := w.OK(w.addrs["a"], code.PullMessage, testcluster.Pull("g", topic, queue, int64(i)), nil)
		var v message.View
		check.NoError(t, v.Parse(r.Body))
		addresses = append(addresses, string(v.Properties().Lookup(message.PropReplyToClient)))
	}
	check.Equal(t, "reply address", addresses[1], addresses[0])
}

func TestRepeatedSendThatIsRefusedMayBeStored(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		w.send("c", "first")
		// The owner does not answer the first attempts, and then finds such a message too large.
		owner, text := w.Broker(w.addrs["a"]), strings.Repeat("x", 2000)
		w.Crash(owner)
		owner.Conf["maxMessageSize"] = "1024"
		var restart sync.WaitGroup
		defer restart.Wait()
		restart.Go(func() {
			time.Sleep(100 * time.Millisecond)
			w.Restart(owner)
		})
		for _, want := range []code.Response{code.SystemError, code.MessageIllegal} {
			r := w.Reply(w.addrs["c"], code.SendMessage, testcluster.Send(topic, queue), []byte(text))
			check.Equal(t, fmt.Sprintf("the answer %q", r.Remark), code.Response(r.Code), want)
		}
	})
}

func TestBatchIsPassedOnWhole(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		w.move("b")
		var batch []byte
		for _, text := range []string{"0", "1"} { // Size, magic, CRC, flag, body and properties.
			batch = append(batch, "\x00\x00\x00\x17"+strings.Repeat("\x00", 15)+"\x01"+text+"\x00\x00"...)
		}
		h := testcluster.Send(topic, queue)
		h.Batch = header.Some(true)
		check.Equal(t, "offset", field(w.OK(w.addrs["a"], code.SendBatchMessage, h, batch), "queueOffset"), second)
		w.expect("c", "g", 0, "0", "1")
	})
}

// The receiver has a message from the sender's log as it was before a restore, at a later offset and time.
func TestDueMessageOfARestoredGroupWhoseClockIsBehindArrives(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		sent := w.OK(w.addrs["a"], code.SendMessage,
			testcluster.Send(topic, queue, "TRAN_MSG", "true", "PGROUP", "P", "UNIQ_KEY", "k"), []byte("after"))
		w.move("b")

		d := message.Draft{Topic: topic, Body: []byte("before")}
		check.NoError(t, d.Prepare())
		record, outbox := d.Encode(nil, 0, 1<<40, time.Now().UnixMilli()+59_000), int32(rocketmq.MaxStaticQueues+queue)
		m := shipment.Message{QueueID: outbox}
		check.NoError(t, m.Record.Parse(record))
		stream := sha256.Sum256(fmt.Appendf(nil, "%q %q %d", "a", topic, outbox))
		w.OK(w.addrs["b"], code.TakeHandover, nil, m.Append(fmt.Appendf(nil, "%x", stream[:shipment.StreamSize/2])))

		id, _ := sent.Ext("msgId")
		_, at, err := message.ParseID(id)
		check.NoError(t, err)
		w.OK(w.addrs["a"], code.EndTransaction, &header.EndTransactionRequest{
			ProducerGroup: "P", CommitLogOffset: at, CommitOrRollback: message.FlagCommit, MsgID: "k",
		}, nil)
		check.Eventually(t, "both arrive", func() bool {
			texts, _ := w.read("b", "g", 0)
			return fmt.Sprint(texts) == "[before after]"
		})
	})
}

// Apache's admin library shows the offset of the newest item that has one.
func TestJavaSeesNoOffsetInAnItemThatTheGroupHasNotReached(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		w.join("g")
		w.send("a", "0")
		w.send("a", "1")
		java := testcluster.NewClient(t, nil).Transport
		java.Represent(remoting.Origin{Language: code.Java, Version: code.Current})
		offsets := func() (list []int64) {
			for _, name := range []string{"a", "b"} {
				h := &header.GetConsumeStatsRequest{ConsumerGroup: "g", Topic: topic}
				r := check.Must(java.Call(t.Context(), w.addrs[name], code.GetConsumeStats, h, nil))
				for _, row := range testcluster.Body[body.ConsumeStats](t, r).OffsetTable {
					list = append(list, row.ConsumerOffset)
				}
			}
			return list
		}
		w.move("b")
		next := w.send("b", "2") + 1
		check.Equal(t, "at the start", fmt.Sprint(offsets()), "[0 -1]")
		w.commit("b", "g", 1)
		check.Equal(t, "in the older item", fmt.Sprint(offsets(), w.lag("b", "g")), "[1 -1] 1")
		w.commit("b", "g", next)
		check.Equal(t, "in the newer item", offsets()[1], 1)
	})
}
