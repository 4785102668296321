package broker

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/race"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// limitCase exhausts one limit as the user a.
type limitCase struct {
	keys map[string]string
	// lower makes the limit small, before the broker runs.
	lower func(*Broker)
	// use takes a further part of the limit for a team, and reports whether it was granted.
	use func(s *teams, p *peer, team string, n int) bool
}

func granted(r *remoting.Reply) bool { return r.Err() == nil }

// parks posts a request, and reports whether the count of waiting ones rises before it is answered.
func (s *teams) parks(p *peer, rc code.Request, h header.Appender, waiting func() int) bool {
	var content any
	if rc == code.SendMessage {
		content = "x"
	}
	before, answer := waiting(), p.post(rc, h, content)
	s.until("the request waits or ends", func() bool { return waiting() > before || len(answer) > 0 })
	select {
	case r := <-answer:
		s.t.Logf("%s is answered: %v", rc, r.Err())
		return false
	default:
		return true
	}
}

func waitingPop(team string) *header.PopMessageRequest {
	h := popHeader(popAs(team + "-g"))
	h.Topic, h.QueueID, h.PollTime = team+"-t", 3, 600_000
	return h
}

var limitCases = map[limits.Name]limitCase{
	limits.Connections: {
		lower: func(b *Broker) { b.server.Connections.Limit = 20 },
		use: func(s *teams, _ *peer, team string, _ int) bool {
			return granted(s.login(team).call(code.SendMessage, sendToQueueZero(team+"-t"), "x"))
		},
	},
	limits.Lanes: {
		keys: map[string]string{"adminBrokerThreadPoolQueueCapacity": "20"},
		use: func(s *teams, p *peer, team string, n int) bool {
			if team == "b" {
				return granted(p.call(code.HeartBeat, nil, consumerBeat("b", fmt.Sprint("b-", n))))
			}
			if n == 0 { // Creations share their syncs, so they fill a lane only if they have to wait.
				go func() {
					_ = s.meta.WhileTopicsStay(func() error { // The error is the function's own.
						s.until("the lane is full", func() bool { return s.refusals.Count(limits.Lanes) > 0 })
						return nil
					})
				}()
			}
			beat := &body.HeartbeatData{ClientID: "a"}
			groups := 300
			if race.Enabled { // The others' requests would otherwise wait ten times as long, and time out.
				groups = 30
			}
			for i := range groups {
				beat.ConsumerDataSet = append(beat.ConsumerDataSet,
					body.ConsumerData{GroupName: fmt.Sprint("a-", n, "-", i)})
			}
			p.post(code.HeartBeat, nil, beat)
			return s.refusals.Count(limits.Lanes) == 0
		},
	},
	limits.HeldPulls: {
		use: func(s *teams, p *peer, team string, _ int) bool {
			h := pullRequest(team+"-g", team+"-t", 3, 0)
			h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|pullSuspend, 600_000
			h.Subscription = strings.Repeat("x", 64<<10)
			return s.parks(p, code.PullMessage, h, s.polls.Len)
		},
	},
	limits.HeldPops: {
		keys: map[string]string{"maxPopPollingSize": "20"},
		use: func(s *teams, p *peer, team string, _ int) bool {
			return s.parks(p, code.PopMessage, waitingPop(team), func() int { return int(s.popper.Gauges().Waiting) })
		},
	},
	limits.Memberships: {
		lower: func(b *Broker) { b.refusals.Memory.Resize(2 << 20) },
		use: func(_ *teams, p *peer, _ string, n int) bool {
			groups := []body.ProducerData{{GroupName: fmt.Sprint(n)}}
			return granted(p.call(code.HeartBeat, nil, &body.HeartbeatData{ClientID: "c", ProducerDataSet: groups}))
		},
	},
	limits.Metadata: {
		lower: func(b *Broker) { b.meta.MaxEntries = 120 },
		use: func(_ *teams, p *peer, team string, n int) bool {
			name := fmt.Sprint(team, "-", n)
			switch n % 3 {
			case 0:
				return granted(p.call(code.SendMessage, sendToQueueZero(name), "x"))
			case 1:
				return granted(p.call(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"`+name+`"}`))
			}
			return granted(p.call(code.PullMessage, pullRequest(name, team+"-t", 0, 0), nil))
		},
	},
	limits.Transactions: {
		keys: map[string]string{"transactionMaxOpen": "20"},
		use: func(_ *teams, p *peer, team string, _ int) bool {
			return granted(p.call(code.SendMessage, halfSend(team+"-t"), "x"))
		},
	},
	limits.Timers: {
		keys: map[string]string{"mappedFileSizeCommitLog": fmt.Sprint(smallSegment), "maxMessageSize": "65536"},
		use: func(_ *teams, p *peer, team string, _ int) bool {
			return granted(p.call(code.SendMessage, timerSend(team+"-t"), bulk))
		},
	},
	limits.Delayed: {
		keys: map[string]string{"mappedFileSizeCommitLog": fmt.Sprint(smallSegment), "maxMessageSize": "65536"},
		use: func(_ *teams, p *peer, team string, _ int) bool {
			return granted(p.call(code.SendMessage, delayedSend(team+"-t"), bulk))
		},
	},
	limits.Kept: {
		keys: map[string]string{"mappedFileSizeCommitLog": fmt.Sprint(smallSegment), "maxMessageSize": "65536"},
		use: func(s *teams, p *peer, team string, n int) bool {
			if n == 0 {
				s.root.ok(code.UpdateAndCreateTopic, keptTopic(team+"-kept"), nil)
			}
			return granted(p.call(code.SendMessage, sendToQueueZero(team+"-kept"), bulk))
		},
	},
	limits.Throttled: {
		lower: func(b *Broker) { b.server.Adapter.Throttled.Limit = 40 << 10 },
		use: func(s *teams, p *peer, team string, n int) bool {
			if n == 0 {
				s.root.setQuota("Topic:"+team+"-slow", "bytesIn", 1)
				p.send(team+"-slow", 0, bulk)
			}
			before := s.refusals.Count(limits.Throttled)
			check.NoError(s.t, p.Oneway(s.t.Context(), s.Addr(), code.SendMessage, sendToQueueZero(team+"-slow"),
				[]byte("x")))
			p.call(code.GetMaxOffset, rawHeader{"topic": team + "-t", "queueId": "0"}, nil)
			return s.refusals.Count(limits.Throttled) == before
		},
	},
}

func timerSend(topic string) *header.SendMessageRequest {
	h := sendToQueueZero(topic)
	h.Properties = propText("TIMER_DELAY_SEC", "86400")
	return h
}

// startLimited starts a master on a small disk, and returns it with the keys for a further replica.
func startLimited(t *testing.T, c limitCase) (*teams, map[string]string) {
	keys := secured(c.keys)
	keys["enableControllerMode"], keys["controllerAddr"] = "true", startController(t)
	keys["haListenPort"], keys["minInSyncReplicas"] = "0", "1"
	b := newTestBroker(t, clock.Real{}, keys)
	if b.prepare = c.lower; c.keys["mappedFileSizeCommitLog"] != "" {
		disk := vfs.NewMem(clock.Real{})
		disk.SetFree(30 * smallSegment)
		b.disk = disk
	}
	b.start()
	b.until("it is master", func() bool { return b.journal.Accepting() != nil && b.ha.CheckSend() == nil })
	return addTeams(b), keys
}

func TestOneUserCannotUseUpALimit(t *testing.T) {
	t.Parallel()
	for _, name := range limits.OfBroker {
		c, found := limitCases[name]
		if !found {
			// Two need a replica, and have the tests below. Package remoting tests the third, and
			// limits_memory_test.go the fourth.
			check.Equal(t, string(name),
				slices.Contains([]limits.Name{
					limits.SendQueue, limits.ForwardedPolls, limits.RequestBytes, limits.Leases,
				}, name), true)
			continue
		}
		if name != limits.Lanes {
			t.Run(string(name), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) { checkThatOthersAreServed(t, name, c) })
			})
		}
	}
}

// A lane fills only if its work takes real time, so the tests in virtual time must not run beside this one.
func TestOneUserCannotUseUpALane(t *testing.T) {
	checkThatOthersAreServed(t, limits.Lanes, limitCases[limits.Lanes])
}

// checkThatOthersAreServed lets the user a use up its share of a limit. Then b, a new replica and root need the broker.
func checkThatOthersAreServed(t *testing.T, name limits.Name, c limitCase) {
	s, keys := startLimited(t, c)
	n := 0
	for n < 5000 && c.use(s, s.a, "a", n) {
		n++
	}
	if n < 10 || s.refusals.Count(name) == 0 {
		t.Fatalf("a was refused after %d uses, with %d counted refusals", n, s.refusals.Count(name))
	}
	s.until("the refusal is logged",
		func() bool { return s.logs.FilterField(zap.String("limit", string(name))).Len() > 0 })

	s.want("b gets a part", c.use(s, s.b, "b", 0), true)
	b := s.login("b")
	b.send("b-t", 0, "second")
	got := b.records(b.ok(code.PullMessage, pullRequest("b-g", "b-t", 0, 0), nil).Body)
	s.want("b's last message", bodies(got)[len(got)-1], "second")
	replica := startBroker(t, keys)
	s.until("a replica joins", func() bool { return len(s.ha.Status().Role.SyncStateSet) == 2 })
	replica.login("root").ok(code.AuthUpdateUser, rawHeader{"username": "a"},
		body.UserInfo{UserStatus: "disable"})
	s.login("a").cannotSend("a-t", "disabled")
}

func TestSilentConnectionsLockNobodyOut(t *testing.T) {
	t.Parallel()
	s, _ := startLimited(t, limitCase{lower: func(b *Broker) {
		b.server.Connections.Limit, b.server.Connections.Spare = 20, 8
	}})
	established := check.Must(s.b.Conn(t.Context(), s.Addr()))
	unsigned := remoting.AppendCommand(nil, &remoting.Command{Code: int32(code.SendMessage)}, nil, nil)
	for i := range 100 {
		nc := check.Must(net.Dial("tcp", s.Addr()))
		t.Cleanup(func() { _ = nc.Close() })
		if i%2 == 0 {
			check.Must(nc.Write(unsigned))
		}
	}
	s.login("b").send("b-t", 0, "x")
	s.login("root").ok(code.AuthUpdateUser, rawHeader{"username": "a"}, body.UserInfo{UserStatus: "disable"})
	s.want("an established connection is open", established.Alive(), true)
	s.want("most were closed", s.refusals.Count(limits.Connections) > 70, true)
}

func TestOneUserCannotUseUpTheForwardedPolls(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s, keys := startLimited(t, limitCase{})
		replica := newTestBroker(t, clock.Real{}, keys)
		replica.prepare = func(b *Broker) { b.server.Adapter.ForwardedPolls.Limit = 10 }
		replica.start()
		s.until("a replica joins", func() bool { return len(s.ha.Status().Role.SyncStateSet) == 2 })
		replica.until("the users arrive", func() bool { return replica.meta.Topic("b-t") != nil })
		polls := func() int { return int(replica.server.Adapter.ForwardedPolls.Used()) }
		a, n := replica.login("a"), 0
		for ; s.parks(a, code.PopMessage, waitingPop("a"), polls); n++ {
		}
		s.want("polls of a, and refusals", fmt.Sprint(n, replica.refusals.Count(limits.ForwardedPolls)), "10 1")
		s.want("b's poll waits", s.parks(replica.login("b"), code.PopMessage, waitingPop("b"), polls), true)
	})
}

func TestAForwardedPollIsChargedByItsHeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s, keys := startLimited(t, limitCase{})
		replica := startBroker(t, keys)
		replica.until("the users arrive", func() bool { return replica.meta.Topic("b-t") != nil })
		polls := func() int { return int(replica.server.Adapter.ForwardedPolls.Used()) }
		padded := rocketmq.WithFields(waitingPop("a"), "padding", strings.Repeat("x", 100<<10))
		s.want("it waits", s.parks(replica.login("a"), code.PopMessage, padded, polls), true)
		s.want("it counts as", polls(), 51)
	})
}

// If the follower signed such polls as its own, all users would have one share at the master.
func TestAForwardedPollReachesTheMasterAsItsUsers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s, keys := startLimited(t, limitCases[limits.HeldPops])
		replica := startBroker(t, keys)
		replica.until("the users arrive", func() bool { return replica.meta.Topic("b-t") != nil })
		held := func() int { return int(s.popper.Gauges().Waiting) }
		for a := replica.login("a"); s.parks(a, code.PopMessage, waitingPop("a"), held); {
		}
		s.want("b's poll waits", s.parks(replica.login("b"), code.PopMessage, waitingPop("b"), held), true)
	})
}

// startUnconfirming starts a broker that confirms no send until release is called.
func startUnconfirming(t *testing.T) (_ *teams, release func()) {
	b := newTestBroker(t, clock.Real{}, secured(map[string]string{
		"sendThreadPoolQueueCapacity": "20", "flushDiskType": "SYNC_FLUSH", "syncFlushTimeout": "600000",
		"maxMessageSize": "4194304", "mappedFileSizeCommitLog": "16777216",
	}))
	disk, resume := vfs.NewMem(clock.Real{}), make(chan struct{})
	var hang atomic.Bool
	disk.Inject(func(op vfs.Op, _ string, _, _ int64) error {
		if op == vfs.OpSyncData {
			time.Sleep(time.Millisecond) // A quick sync would run on the reader.
			if hang.Load() {
				<-resume
			}
		}
		return nil
	})
	b.disk = disk
	b.start()
	s := addTeams(b)
	hang.Store(true)
	return s, sync.OnceFunc(func() { close(resume) })
}

func TestUnconfirmedBytesAreBounded(t *testing.T) {
	t.Parallel()
	s, release := startUnconfirming(t)
	defer release()
	large := strings.Repeat("x", int(s.sendWindow()/3))
	for range 3 {
		s.a.post(code.SendMessage, sendToQueueZero("a-t"), large)
	}
	s.until("a's third send waits", func() bool { return s.server.Window.Usage().Waits > 0 })
	s.want("unconfirmed sends", s.store.Waiting(), 2)
	s.want("b's send passes", s.parks(s.b, code.SendMessage, sendToQueueZero("b-t"), s.store.Waiting), true)
	release()
	s.until("the window is empty", func() bool { return s.server.Window.Usage().Bytes == 0 })
}

func TestOneUserCannotUseUpTheSendQueue(t *testing.T) {
	t.Parallel()
	s, release := startUnconfirming(t)
	defer release()
	for s.parks(s.a, code.SendMessage, sendToQueueZero("a-t"), s.store.Waiting) {
	}
	s.want("waiting sends of a, and refusals", fmt.Sprint(s.store.Waiting(), s.refusals.Count(limits.SendQueue)),
		"20 1")
	answer := s.b.post(code.SendMessage, sendToQueueZero("b-t"), "x")
	s.until("b's send waits too", func() bool { return s.store.Waiting() == 21 })
	release()
	check.NoError(t, (<-answer).Err())
}

func TestLargeBodiesAreDecodedOffTheReader(t *testing.T) {
	t.Parallel()
	for _, keys := range []map[string]string{nil, secured(nil)} {
		b := startBroker(t, keys)
		root := b.login("root")
		large := []byte(`{"clientID":"c","unknown":[` + strings.Repeat("1,", 2<<20) + `1]}`)
		for _, rc := range []code.Request{
			code.HeartBeat, code.LockBatchMQ, code.UnlockBatchMQ, code.BatchAckMessage, code.CheckClientConfig,
		} {
			// The reader would answer in order. A lane can, if the next request is slow to arrive.
			b.until(rc.String()+" is overtaken", func() bool {
				order := make(chan string, 2)
				root.start(rc, nil, large, func(*remoting.Reply, error) { order <- "large" })
				root.start(code.UnregisterClient, rawHeader{"clientID": "c"}, nil,
					func(*remoting.Reply, error) { order <- "next" })
				return <-order+" "+<-order == "next large"
			})
		}
	}
}

func TestLogOnlyServesWhatTheChecksWouldRefuse(t *testing.T) {
	t.Parallel()
	s := startTeams(t, map[string]string{"authLogOnly": "true"})
	s.a.send("b-t", 0, "by a")
	audit := s.access.Audit
	s.want("counted", fmt.Sprint(audit.Unauthenticated.Load(), audit.Unauthorized.Load()), "0 1")
	s.client.beat(consumerBeat("c", "b-g", "b-t"))
	conn := check.Must(s.client.Conn(t.Context(), s.Addr()))
	s.root.setRule("a", "Deny", "All", "Topic:x") // This checks the open connections again.
	_, got := s.client.pull("b-g", "b-t", 0, 0)
	s.want("an unsigned consumer", fmt.Sprint(bodies(got), conn.Alive(), audit.Unauthenticated.Load() > 0),
		"[first by a] true true")
	for _, p := range []*peer{s.client, s.a} {
		for _, rc := range []code.Request{code.AuthListUser, code.AuthCreateUser, code.BeginBackup} {
			p.refused(rc, rawHeader{"username": "u"}, `{"password":"p"}`, code.NoPermission, "")
		}
	}
}

func TestReadingPasswordsIsAudited(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := newTestBroker(t, clock.Real{}, secured(nil))
		b.verbose = -1
		b.start()
		s := addTeams(b)
		s.root.setRule("a", "Allow", "Get", "Cluster:DefaultCluster")
		for _, p := range []*peer{s.a, s.root, s.root, s.login("root")} {
			p.ok(code.AuthListUser, nil, nil)
		}
		s.login("root").ok(code.AuthGetUser, rawHeader{"username": "a"}, nil)
		s.want("records, one for each connection of a super user",
			s.logs.FilterMessage("passwords read by a super user").Len(), 3)
	})
}

func TestConfiguredUsersCanBeFiles(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "inner")
	writePrivateFile(t, path, "\uFEFF"+`{"accessKey":"inner","secretKey":"inner-password"}`+"\r\n")
	b := startBroker(t, secured(map[string]string{"innerClientAuthenticationCredentials": "file:" + path}))
	inner := b.login("inner")
	inner.addUser("app")
	b.want("remark for another user", string(inner.ok(code.AuthDeleteUser, rawHeader{"username": "app"}, nil).Remark),
		"")
	r := inner.ok(code.AuthUpdateUser, rawHeader{"username": "inner"}, body.UserInfo{Password: "new"})
	b.want("a warning", strings.Contains(string(r.Remark), "innerClientAuthenticationCredentials"), true)
}

func startWithFewTopics(t *testing.T) *teams {
	b := newTestBroker(t, clock.Real{}, secured(nil))
	b.prepare = limitCases[limits.Metadata].lower
	b.start()
	return addTeams(b)
}

func (s *teams) useUpTopics() {
	for n := 0; granted(s.a.call(code.SendMessage, sendToQueueZero(fmt.Sprint("a-", n)), "x")); {
		n++
	}
}

func TestAHeartbeatIsToldThatItsGroupIsBeyondTheLimit(t *testing.T) {
	t.Parallel()
	s := startWithFewTopics(t)
	s.a.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"a-old"}`)
	s.useUpTopics()
	beat := consumerBeat("a", "a-new", "a-t")
	beat.ConsumerDataSet = append(beat.ConsumerDataSet, consumerBeat("a", "a-old", "a-t").ConsumerDataSet...)
	s.a.refused(code.HeartBeat, nil, beat, code.SystemBusy, "topics and groups")
	s.want("members of the group that exists", len(check.Must(s.sessions.ConsumerIDs("a-old", nil))), 1)
}

func TestFailedCreationsUseNoShareOfTheTopics(t *testing.T) {
	t.Parallel()
	s := startWithFewTopics(t)
	missing := sendToQueueZero("b-missing")
	missing.DefaultTopic = "none"
	for range 130 {
		s.b.refused(code.SendMessage, missing, "x", code.TopicNotExist, "")
		s.want("an invalid group is created",
			granted(s.b.call(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"b-in valid"}`)), false)
		s.b.refused(code.PullMessage, pullRequest("b-in valid", "b-t", 0, 0), nil, code.SubscriptionGroupNotExist, "")
	}
	s.useUpTopics()
	s.b.send("b-new", 0, "x")
}

// putLargeGroup configures a consumer group with so many steps of retries, each of which takes two bytes.
func putLargeGroup(p *peer, name string, steps int) bool {
	return granted(p.call(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"`+name+
		`","groupRetryPolicy":{"customizedRetryPolicy":{"next":[1`+strings.Repeat(",1", steps)+`]}}}`))
}

// A configuration takes memory by its size, whether it comes with a new consumer group or by an update.
func TestLargeConfigurationsCountAgainstTheLimitOfGroups(t *testing.T) {
	for _, isUpdate := range []bool{false, true} {
		eachInVirtualTime(t, func(t *testing.T) {
			const steps, groups = 4000, 30
			s := startWithFewEntries(t, 400)
			put := putLargeGroup
			for i := 0; isUpdate && i < groups; i++ {
				s.want("a small group", put(s.a, fmt.Sprint("a-", i), 0), true)
			}
			large := 0
			for large < groups && put(s.a, fmt.Sprint("a-", large), steps) {
				large++
			}
			if large < 5 || large > 12 || s.refusals.Count(limits.Metadata) == 0 {
				t.Fatalf("a was refused after %d large configurations, of which about 10 fit", large)
			}
			refused := fmt.Sprint("a-", large)
			s.want("the refused group exists", s.meta.Group(refused) != nil, isUpdate)
			s.want("an update of the same size", put(s.a, "a-0", steps+1), true)
			s.want("another user's group", put(s.b, "b-large", steps), true)
			s.want("an administrator's group", put(s.login("root"), "root-large", 7*steps), true)
			s.login("root").deleteGroupNamed("root-large", false)

			s.want("an update to a smaller size", put(s.a, "a-0", 0), true)
			s.a.deleteGroupNamed("a-1", false)
			s.want("the freed room is used", put(s.a, refused, steps), true)
		})
	}
}

func startWithFewEntries(t *testing.T, maxEntries int64) *teams {
	s, _ := startLimited(t, limitCase{lower: func(b *Broker) { b.meta.MaxEntries = maxEntries }})
	return s
}

func TestRequestModeCreatesGroupsOnlyWithinTheLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startWithFewEntries(t, 100)
		modeOf := func(topic, group string) *body.SetMessageRequestModeRequestBody {
			return &body.SetMessageRequestModeRequestBody{Topic: topic, ConsumerGroup: group, Mode: body.ModePop}
		}
		n := 0
		for n < 200 && granted(s.a.call(code.SetMessageRequestMode, nil, modeOf("a-t", fmt.Sprint("a-", n)))) {
			n++
		}
		if n < 10 || s.refusals.Count(limits.Metadata) == 0 {
			t.Fatalf("a has made %d groups, with %d refusals", n, s.refusals.Count(limits.Metadata))
		}
		s.a.ok(code.SetMessageRequestMode, nil, modeOf("a-t", "a-0"))
		s.a.refused(code.SetMessageRequestMode, nil, modeOf("a-mistyped", "a-new"), code.TopicNotExist, "")
		s.login("root").ok(code.SetMessageRequestMode, nil, modeOf("a-t", "a-new"))
		s.want("another user's group", putLargeGroup(s.b, "b-new", 0), true)
	})
}

func TestUserBeyondItsShareCanUndoADeletion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startWithFewEntries(t, 100)
		for n := 0; putLargeGroup(s.a, fmt.Sprint("a-", n), 0); n++ {
			s.want("a is refused in time", n < 100, true)
		}
		for n := range 3 {
			s.want("another user's group", putLargeGroup(s.b, fmt.Sprint("b-", n), 0), true)
		}
		s.a.dropTopic("a-t")
		s.a.restore(adminext.TopicSubject+"a-t", 0)
	})
}

func TestRestorationsOfAUserEndAtTheCeiling(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startWithFewEntries(t, 100)
		root := s.login("root")
		for n, size := range []int{5000, 10_000} { // Together with the other names, they count over 125 times.
			name := fmt.Sprint("a-", n)
			s.want("the administrator's group", putLargeGroup(root, name, size), true)
			root.deleteGroupNamed(name, false)
		}
		s.a.restore(adminext.GroupSubject+"a-0", 0)
		const second = adminext.GroupSubject + "a-1"
		s.a.refused(code.UndoDeletion, nil, restorationOf(root.deletions(second)[0]), code.SystemError,
			"ask an administrator")
		s.want("the refusal is counted", s.refusals.Count(limits.Metadata) > 0, true)
		root.restore(second, 0)
	})
}

func TestInterruptedRestorationNeedsNoFurtherRoom(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startWithFewEntries(t, 100)
		s.a.dropTopic("a-t")
		s.want("the administrator's group", putLargeGroup(s.login("root"), "root-large", 20_000), true)
		const subject = adminext.TopicSubject + "a-t"
		s.a.refused(code.UndoDeletion, nil, restorationOf(s.a.deletions(subject)[0]), code.SystemError, "its limit")
		check.NoError(t, s.journal.Active().Commit(state.RestoredPut("a-t", state.LogRanges{{From: 0, To: 1}})))
		s.a.restore(subject, 0)
	})
}

func TestAStoreAboveTheLimitOfTopicsServes(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.pop("")
	b.prepare = func(b *Broker) { b.meta.MaxEntries = 1 }
	b.restart()
	b.fill(0, "m")
	b.pop("m")
	b.client.refused(code.SendMessage, sendToQueueZero("Further"), "x", code.SystemBusy, "limit of 1 topics")
}
