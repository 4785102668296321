package find

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// shop is a cluster with the topic T, whose consumers are the group G.
type shop struct {
	*testcluster.Cluster
	admin *adminclient.Client
}

func startShop(t *testing.T, o testcluster.Options) shop {
	c := testcluster.Start(t, o)
	cfg := adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport, Timeout: check.Timeout}
	return shop{c, adminclient.New(cfg)}
}

func (s shop) createTopics(addr string, topics ...string) {
	for _, topic := range topics {
		s.Served(addr, code.UpdateAndCreateTopic, testcluster.NewTopic(topic, 1), nil)
		check.Eventually(s.T, "the route", func() bool {
			brokers, _ := s.admin.TopicBrokers(s.T.Context(), topic)
			return strings.Contains(fmt.Sprint(brokers), addr)
		})
	}
}

// order sends a message to T, and returns its offset id.
func (s shop) order(addr, key string, props ...string) string {
	props = append(props, message.PropKeys, key, message.PropUniqueKey, "ID-"+key)
	id, _ := s.OK(addr, code.SendMessage, testcluster.Send("T", 0, props...), []byte(key)).Ext("msgId")
	return id
}

// fail sends a message to T, and makes it a dead letter of G.
func (s shop) fail(addr, key string) string {
	id := s.order(addr, key)
	_, position, _ := message.ParseID(id)
	back := &header.ConsumerSendMsgBackRequest{Group: "G", Offset: position, DelayLevel: -1}
	s.OK(addr, code.ConsumerSendMsgBack, back, nil)
	return id
}

func (s shop) letters() (spans []adminclient.Span) {
	check.Succeeds(s.T, func() (err error) {
		spans, err = s.admin.Spans(s.T.Context(), "%DLQ%G", 0, adminclient.Latest)
		return err
	}, testcluster.NoRoute)
	return spans
}

func (s shop) await(q Query, pattern string) {
	s.T.Helper()
	check.Until(s.T, fmt.Sprintf("%+v gives %s", q, pattern), func() (any, bool) {
		report, err := Search(s.T.Context(), s.admin, q)
		if err != nil { // The route may still name a master that has crashed.
			return err, false
		}
		var text strings.Builder
		check.NoError(s.T, report.WriteText(&text, time.UTC))
		return &text, regexp.MustCompile(pattern).MatchString(text.String())
	})
}

func TestATraceThatIsCutShortSaysSo(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := startShop(t, testcluster.Options{Brokers: 1})
		addr := s.Brokers[0].Addr
		s.createTopics(addr, "Traces")
		write := func(key string, n int) {
			for i := range n {
				h := testcluster.Send("Traces", 0, message.PropKeys, key, message.PropUniqueKey, fmt.Sprint(key, i))
				s.OK(addr, code.SendMessage, h, []byte("SubAfter\x01request\x01"+key+"\x011\x01true"))
			}
		}
		for key, written := range map[string]int{"short": maxTraceMessages - 1, "long": maxTraceMessages + 1} {
			write(key, written)
			var r Report
			check.Eventually(t, "the events", func() bool {
				r = Report{}
				check.NoError(t, r.AddTraces(t.Context(), s.admin, "Traces", key))
				return len(r.Traces[0].Events) == min(written, maxTraceMessages)
			})
			var text strings.Builder
			check.NoError(t, r.WriteText(&text, time.UTC))
			saysSo := strings.Contains(text.String(), "lists only its newest trace messages of an id")
			check.Equal(t, text.String(), saysSo, written > maxTraceMessages)
		}
	})
}

func TestATraceThatTheBrokersLimitCutsShortSaysSo(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := startShop(t, testcluster.Options{Brokers: 1, Keys: testcluster.Keys{"maxMsgsNumBatch": "2"}})
		addr := s.Brokers[0].Addr
		s.createTopics(addr, "Traces")
		for i := range 3 {
			h := testcluster.Send("Traces", 0, message.PropKeys, "id", message.PropUniqueKey, fmt.Sprint(i))
			s.OK(addr, code.SendMessage, h, []byte("SubAfter\x01request\x01id\x011\x01true"))
		}
		var r Report
		check.NoError(t, r.AddTraces(t.Context(), s.admin, "Traces", "id"))
		check.Equal(t, "events and gaps", [2]int{len(r.Traces[0].Events), len(r.Gaps)}, [2]int{2, 1})
	})
}

func TestAMessageBehindAFullQueueSaysWhyItWaits(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := startShop(t, testcluster.Options{Brokers: 1})
		addr := s.Brokers[0].Addr
		s.createTopics(addr, "T")
		s.OK(addr, code.UpdateAndCreateSubscriptionGroup, nil,
			[]byte(`{"groupName":"G","attributes":{"+order.by":"key"}}`))
		for range 10_100 {
			s.OK(addr, code.SendMessage, testcluster.Send("T", 0), []byte("x"))
		}
		s.order(addr, "last", message.PropShardingKey, "other")
		for range 12 { // One pop reads about a thousand messages.
			s.Reply(addr, code.PopMessage, &header.PopMessageRequest{
				ConsumerGroup: "G", Topic: "T", MaxMsgNums: 1, InvisibleTime: 600_000, Order: true,
				BornTime: time.Now().UnixMilli(),
			}, nil)
		}
		s.await(Query{Key: "last"}, "G +stored .*no consumer of the group is online")
		s.OK(addr, code.HeartBeat, nil, []byte(`{"clientID":"c","consumerDataSet":[{"groupName":"G",`+
			`"subscriptionDataSet":[{"topic":"T","subString":"*"}]}]}`))
		s.await(Query{Key: "last"}, "G +stored .*its queue delivers no further keys")
	})
}

func TestStatesSurviveAFailoverToAWipedReplica(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := startShop(t, testcluster.Options{Controllers: 1, Brokers: 3})
		ctx, master := t.Context(), s.AwaitMaster("")
		s.createTopics(master, "T", "%RETRY%G")
		s.order(master, "timer", message.PropTimerDelaySec, "3600")
		oldID := s.fail(master, "resent")
		s.fail(master, "dismissed")
		s.fail(master, "dead")
		all := s.letters()[0]
		one := func(at int64) []adminclient.Span {
			return []adminclient.Span{{Queue: all.Queue, Begin: at, End: at + 1}}
		}
		check.NoError(t, s.admin.ResendDeadLetters(ctx, adminclient.Resend{Group: "G", Spans: one(0)}, func() {}))
		check.NoError(t, s.admin.DismissDeadLetters(ctx, "G", one(1)))

		var first *testcluster.Server
		for _, b := range s.Brokers {
			if b.Addr == master {
				first = b
				continue
			}
			s.Crash(b)
			s.Wipe(b)
			s.Restart(b)
			s.AwaitInSync(3)
		}
		s.Crash(first)
		s.AwaitMaster(master)
		s.await(Query{Key: "timer"},
			`^ID-timer in T, keys timer\n  waiting until 20\S+Z \(stored at \S+ on broker-a\)\n$`)
		s.await(Query{Key: oldID},
			`\n    G  resent  it was a dead letter, and was sent again; no consumer .* online\n$`)
		s.await(Query{Key: " ID-dismissed\n"}, `\n    G  dismissed  .*\n$`)
		s.await(Query{Key: "dead", Topic: "T"},
			`\n    G  dead  it is a dead letter since \S+, after 1 failed attempt\n$`)
		open, err := s.admin.OpenDeadLetters(ctx, "G", s.letters())
		check.NoError(t, err)
		if len(open) != 1 || open[0].Begin != 2 || open[0].End != 3 {
			t.Fatalf("the open letters are %v", open)
		}
	})
}

func TestCopiesOnOtherGroupsAreJoined(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := startShop(t, testcluster.Options{Controllers: 1, Brokers: 1})
		ctx, a := t.Context(), s.AwaitMaster("")
		other := s.AddBroker(testcluster.Keys{"brokerName": "broker-b"})
		s.createTopics(a, "T")
		s.createTopics(other.Addr, "T", "%RETRY%G")
		id := s.fail(a, "k")
		s.OK(a, code.UpdateConsumerOffset, testcluster.Commit("G", "T", 0, 1), nil)
		time.Sleep(time.Millisecond) // The store times of the copies order them, and have milliseconds.
		check.NoError(t, s.admin.ResendDeadLetters(ctx, adminclient.Resend{Group: "G", Spans: s.letters()}, func() {}))
		s.OK(other.Addr, code.UpdateConsumerOffset, testcluster.Commit("G", "%RETRY%G", 0, 1), nil)
		const consumed = `^ID-k in T, keys k\n  stored at \S+ on broker-a, queue 0, offset 0\n` +
			`    G  consumed  .*; it was resent from the dead letters\n$`
		s.await(Query{Key: "k"}, consumed)
		s.await(Query{Key: id}, consumed)
		letter := check.Must(s.admin.Pull(ctx, s.letters()[0].Queue, adminclient.PullOptions{Limit: 1})).Messages[0]
		m := check.Must(Explain(ctx, s.admin, letter))
		check.Equal(t, "the letter's message", fmt.Sprint(m.StoredIn, " ", m.Groups[0].Copy.Broker), "T broker-b")
		s.await(Query{Key: "k", EndMs: m.StoredMs}, consumed)

		_, err := Search(ctx, s.admin, Query{Key: "k", Topic: "Misspelt"})
		check.Equal(t, "a topic that does not exist", adminclient.Code(err), code.TopicNotExist)
		_, err = Search(ctx, s.admin, Query{Key: "k", BeginMs: 2, EndMs: 1})
		check.Equal(t, "a query that all refuse", adminclient.Code(err), code.InvalidParameter)
		s.await(Query{Key: "absent"}, `^$`)

		// The other group has so many later copies with the key that it does not list this one.
		for i := range adminext.MaxMatches + 1 {
			props := []string{message.PropKeys, "k", message.PropUniqueKey, fmt.Sprint(i), message.PropRetryTopic, "T"}
			s.OK(other.Addr, code.SendMessage, testcluster.Send("%RETRY%G", 0, props...), []byte("x"))
		}
		s.await(Query{Key: "k"}, `\n    G  consumed  .*; it was resent .*\n\nIncomplete: broker-b has more`)

		// Name servers forget a group when its last broker stops.
		s.Crash(other)
		check.Eventually(t, "the name server forgets", func() bool {
			return len(check.Must(brokerGroups(ctx, s.admin))) == 1
		})
		s.await(Query{Key: "absent"}, `^Incomplete: broker-b was not searched`)
		s.await(Query{Key: "k"}, `(?s)^ID-k in T.*\nIncomplete: broker-b was not searched`)
	})
}

// lacking answers Castor's own requests as Apache RocketMQ does.
type lacking struct{ adminclient.Transport }

func (l lacking) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if rc == code.FindMessages || rc == code.GetDeadLetters || rc == code.MarkDeadLetters {
		rc = 29999
	}
	return l.Transport.Call(ctx, addr, rc, h, data)
}

func TestABrokerWithoutStatesSaysSo(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := startShop(t, testcluster.Options{Brokers: 1})
		ctx, addr := t.Context(), s.Brokers[0].Addr
		s.admin.Transport = lacking{s.Transport}
		s.createTopics(addr, "T", "%RETRY%G")
		id := s.fail(addr, "k")
		s.await(Query{Key: "k"},
			`^Incomplete: broker-a runs a release that finds only stored messages of a named topic`)
		s.OK(addr, code.UpdateConsumerOffset, testcluster.Commit("G", "T", 0, 1), nil)
		for _, key := range []string{"k", "ID-k", id} {
			s.await(Query{Key: key, Topic: "T"},
				`offset 0: this broker does not tell .*\n    G  unknown  the group's offset is past it.*\n\nIncomplete`)
		}
		s.order(addr, "unread")
		brokers := check.Must(s.admin.TopicBrokers(ctx, "T"))
		unread := check.Must(Explain(ctx, s.admin, check.Must(s.admin.MessageByID(ctx, brokers, "T", "ID-unread"))))
		check.Equal(t, "a message after the offset", unread.Groups[0].State, adminext.Stored)
		check.NoError(t, s.admin.ResendDeadLetters(ctx, adminclient.Resend{Group: "G", Spans: s.letters()}, func() {}))
		_, err := s.admin.OpenDeadLetters(ctx, "G", s.letters())
		for _, err := range []error{err, s.admin.DismissDeadLetters(ctx, "G", s.letters())} {
			check.Equal(t, "the refusal", strings.Contains(fmt.Sprint(err), "broker-a does not remember"), true)
		}
	})
}

func TestAStoppedResendMarksWhatItHasSent(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := startShop(t, testcluster.Options{Brokers: 1})
		addr := s.Brokers[0].Addr
		s.createTopics(addr, "T", "%RETRY%G")
		for i := range 100 {
			s.fail(addr, fmt.Sprint(i))
		}
		ctx, stop := context.WithCancel(t.Context())
		sent := 0
		err := s.admin.ResendDeadLetters(ctx, adminclient.Resend{Group: "G", Spans: s.letters()}, func() {
			if sent++; sent == 70 {
				check.Equal(t, "open during the resend", check.Must(s.admin.DeadLetterCounts(ctx, addr, ""))["G"].Open,
					36)
				stop()
			}
		})
		check.Equal(t, "the resend was stopped", errors.Is(err, context.Canceled), true)
		counts := check.Must(s.admin.DeadLetterCounts(t.Context(), addr, ""))["G"]
		check.Equal(t, "the letters", fmt.Sprint(counts.Open, " of ", counts.Total), "30 of 100")
	})
}

func TestAMovedMessageIsShownWhereItIsNow(t *testing.T) {
	at := func(broker string, ms int64) adminext.Place { return adminext.Place{Broker: broker, StoredMs: ms} }
	letter := func(state adminext.State, p adminext.Place) []GroupState {
		return []GroupState{{Group: "G", State: state, Copy: &p}}
	}
	joined := join([]Match{ // The heir's clock is behind.
		{ID: "timer", Place: at("old", 9), State: adminext.Moved},
		{ID: "timer", Place: at("heir", 8), State: adminext.Waiting},
		{ID: "dead", Place: at("old", 1), State: adminext.Stored, Groups: letter(adminext.Moved, at("old", 5))},
		{
			ID: "dead", Place: at("heir", 4), State: adminext.Unknown, Reason: adminext.NoOriginal,
			Groups: letter(adminext.Dead, at("heir", 4)),
		},
	})
	check.Equal(t, "matches", len(joined), 2)
	check.Equal(t, "the timer", joined[0].Broker, "heir")
	check.Equal(t, "the letter", fmt.Sprint(joined[1].Broker, " ", joined[1].Groups[0].State), "old dead")
}

func TestTextIsSafeForATerminal(t *testing.T) {
	const hostile = "a\x1b[2J\tb\n"
	report := Report{
		Matches: []Match{{
			ID: hostile, Topic: hostile, Keys: hostile, Tag: hostile, State: adminext.Undecided, ProducerGroup: hostile,
			Groups: []GroupState{{Group: hostile, State: adminext.Filtered, Filter: hostile}, {State: hostile}},
		}},
		Gaps: []adminext.Gap{{Broker: hostile, Cause: hostile, Detail: hostile}},
	}
	var text strings.Builder
	check.NoError(t, report.WriteText(&text, time.UTC))
	if strings.ContainsAny(text.String(), "\x1b\t") || strings.Count(text.String(), "\n") != 6 {
		t.Errorf("the text is %q", &text)
	}
}

func TestAStoppedGroupWithoutControllersIsAGap(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := startShop(t, testcluster.Options{Brokers: 1})
		other := s.AddBroker(testcluster.Keys{"brokerName": "broker-b"})
		s.createTopics(s.Brokers[0].Addr, "T")
		s.createTopics(other.Addr, "U")
		s.order(s.Brokers[0].Addr, "k")
		s.Crash(other)
		check.Eventually(t, "the group is in no route", func() bool {
			return len(check.Must(brokerGroups(t.Context(), s.admin))) == 1
		})
		for _, key := range []string{"k", "absent"} {
			report := check.Must(Search(t.Context(), s.admin, Query{Key: key}))
			check.Equal(t, "the gaps", fmt.Sprint(report.Gaps),
				"[{broker-b unreachable no broker of broker-b is running 0 0}]")
		}
	})
}

func TestASearchOfEverythingListsEachMessageOfEachGroupOnce(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := startShop(t, testcluster.Options{Brokers: 1})
		other := s.AddBroker(testcluster.Keys{"brokerName": "broker-b"})
		for addr, n := range map[string]int{s.Brokers[0].Addr: 200, other.Addr: 70} {
			s.createTopics(addr, "T")
			for i := range n { // Some sends are repeated.
				h := testcluster.Send("T", 0, message.PropKeys, "hot", message.PropUniqueKey, fmt.Sprint(addr, i*9/10))
				s.OK(addr, code.SendMessage, h, []byte("x"))
			}
		}
		var shown, rounds int
		o := Options{All: true, Show: func(matches []Match, _ []adminext.Gap) error {
			shown += len(matches)
			rounds++
			return nil
		}}
		r := check.Must(o.Search(t.Context(), s.admin, Query{Key: "hot"}))
		check.Equal(t, "the counts", fmt.Sprint(rounds, shown, len(r.Matches), r.Gaps), "4 270 270 []")
	})
}
