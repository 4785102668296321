package mirror

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

var queue0 = destination{"broker-a", 0}

// startPair starts two clusters with equal names. The first has the topic T.
func startPair(t *testing.T, queues int32, targetKeys keys) (a, b *site) {
	t.Parallel()
	a, b = startSite(t, nil, "broker-a"), startSite(t, targetKeys, "broker-a")
	a.putTopic(shape{"broker-a": queues}, nil)
	return a, b
}

func TestCopiesKeepTheirContent(t *testing.T) {
	a, b := startPair(t, 2, nil)
	a.putTopic(shape{"broker-a": 2}, keys{"message.type": "FIFO"})
	kept := keys{"KEYS": "k1 k2", "TAGS": "A", "UNIQ_KEY": "U", "TIMER_OF_USER": "ü;=", rocketmq.PropPriority: "1"}
	props := message.AppendProp(message.AppendProp(nil, "DELAY", "18"), "TIMER_DELAY_SEC", "999")
	for name, value := range kept {
		props = message.AppendProp(props, name, value)
	}
	for i, texts := range [][]string{{"one"}, {""}, {"two", "three"}} {
		sent := batch{bornMs: int64(1000 + i), sysFlag: 0x301, reconsumeTimes: 2}
		for _, text := range texts {
			sent.items = append(sent.items, message.BatchItem{Flag: 7, Body: []byte(text), Properties: props})
		}
		_, err := a.queue("T", "broker-a", 0).send(t.Context(), sent)
		check.NoError(t, err)
		a.send(queue0, "filtered", keys{"TAGS": "C"})
	}
	a.mirrorTo(b, "-topics", "T:A || B")
	a.awaitLagZero(b)
	equal(t, [][]string{{"one", "", "two", "three"}, nil}, b.contents(4))
	for i, r := range b.records(queue0) {
		got := r.props.Map()
		delete(got, propOrigin)
		equal(t, kept, got)
		equal(t, int64(1000+min(i, 2)), r.bornMs)
		equal(t, []int32{7, 0x301, 2}, []int32{r.flag, r.sysFlag, r.reconsumeTimes})
	}
	config, err := b.topicConfig(t.Context(), "broker-a", "T")
	check.NoError(t, err)
	equal(t, keys{"message.type": "FIFO"}, config.Attributes)
}

func TestInnerBatchIsUnwrapped(t *testing.T) {
	d := message.Draft{Topic: "T", SysFlag: message.FlagNeedUnwrap | message.FlagInnerBatch}
	for _, text := range []string{"a", "b"} {
		d.Body = message.AppendBatchItem(d.Body, 0, []byte(text), nil)
	}
	check.NoError(t, d.Prepare())
	list, err := parseRecords(d.Encode(nil, 10, 0, 1))
	check.NoError(t, err)
	equal(t, []string{"a", "b"}, bodies(list, ""))
	equal(t, 11, list[1].offset)
}

func TestMappingSurvivesChangesOfTheRoute(t *testing.T) {
	t.Parallel()
	a, b, c := startSite(t, nil, "b1", "b2"), startSite(t, nil, "b0", "b1"), startSite(t, nil, "only")
	m := a.mirrorTo(b)
	eventually(t, "the missing topic", func() bool { return m.missingTopics.Load() == 1 })
	a.putTopic(shape{"b1": 2, "b2": 3}, nil)
	a.fill(2)
	equal(t, a.contents(10), b.contents(10))
	m.stop()

	b.stopBroker("b0")
	a.fill(1)
	m = a.mirrorTo(b)
	eventually(t, "the other group to continue", func() bool {
		return m.total(stalledQueues) == 2 && m.total(lagMessages) == 2 && m.total(copiedMessages) == 3
	})
	contains(t, a.command(b, "offsets"), "lacks the queue b0/0")
	b.startBroker("b0")
	a.putTopic(shape{"b1": 4}, nil)
	a.fill(1)
	equal(t, a.contents(22), b.contents(22))
	equal(t, shape{"b0": 4, "b1": 3}, b.shape())

	a.mirrorTo(c) // A second target has its own progress.
	equal(t, a.contents(22), c.contents(22))
}

func TestRingDoesNotLoop(t *testing.T) {
	a, b := startPair(t, 2, nil)
	ring := []*site{a, b, startSite(t, nil, "broker-a")}
	for i, s := range ring {
		renamed := *ring[(i+1)%3]
		renamed.addr = strings.Replace(renamed.addr, "127.0.0.1", "localhost", 1)
		s.contents(6 * i)
		s.fill(3)
		s.mirrorTo(&renamed)
	}
	for i := range 6 {
		ring[i%3].awaitLagZero(ring[(i+1)%3])
	}
	for _, s := range ring {
		all := slices.Concat(s.contents(18)...)
		equal(t, firstOccurrences(all), all)
	}
	renamed := site{addr: strings.Replace(a.addr, "127.0.0.1", "localhost", 1)}
	contains(t, a.command(&renamed), "the same cluster")
}

func TestMirrorsThatStartTogetherAgreeOnTheID(t *testing.T) {
	t.Parallel()
	s := startSite(t, nil, "b0", "b1")
	var group errgroup.Group
	clusters := make([]*cluster, 6)
	for i := range clusters {
		clusters[i] = newCluster("source", s.admin.Config)
		group.Go(func() error { return clusters[i].identify(t.Context(), true) })
	}
	check.NoError(t, group.Wait())
	check.NoError(t, s.identify(t.Context(), false))
	for _, c := range clusters {
		equal(t, s.id, c.id)
	}
}

func TestSecondInstanceWaitsAndTakesOver(t *testing.T) {
	a, b := startPair(t, 3, nil)
	first := a.mirrorTo(b)
	a.fill(1)
	b.contents(3)
	second := a.mirrorTo(b)
	a.fill(50)
	a.awaitLagZero(b)
	equal(t, 0, second.total(copiedMessages)+second.total(locksHeld))
	a.fill(50)
	first.kill()
	a.fill(10)
	a.awaitLagZero(b)
	equal(t, a.contents(333), b.contents(333))
	second.stop()
	a.fill(1)
	contains(t, a.command(b, "status", "-wait", "1ms"), "stopped Total lag: 3 error: the lag is still 3")
}

// lossyTransport loses some responses to sends, and reports some sends as stored without a replica
// on a master that then loses them.
type lossyTransport struct {
	adminclient.Transport
	sends atomic.Int64
}

func (l *lossyTransport) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if rc == code.SendMessageV2 || rc == code.SendBatchMessage {
		switch l.sends.Add(1) % 5 {
		case 1:
			_, _ = l.Transport.Call(ctx, addr, rc, h, data)
			return nil, context.DeadlineExceeded
		case 2:
			return &remoting.Reply{Command: remoting.Command{Code: int32(code.FlushSlaveTimeout)}}, nil
		}
	}
	return l.Transport.Call(ctx, addr, rc, h, data)
}

func TestFailedSendsAndRecreatedTopics(t *testing.T) {
	a, b := startPair(t, 2, nil)
	a.fill(5)
	m := a.prepare(b)
	m.target.admin.Transport = &lossyTransport{Transport: m.target.admin.Transport}
	m.start(t)
	a.awaitLagZero(b)
	before := a.contents(10)
	equal(t, before, b.contents(10))

	deletion := &header.DeleteTopicRequest{Topic: "T"}
	check.NoError(t, b.callJSON(t.Context(), b.master("broker-a"), code.DeleteTopicInBroker, deletion, nil, nil))
	a.awaitLagZero(b)
	equal(t, before, b.contents(10))

	m.stop()
	check.NoError(t, a.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
	a.putTopic(shape{"broker-a": 2}, nil)
	a.fill(7)
	a.mirrorTo(b)
	equal(t, append(before[0], a.contents(14)[0]...), b.contents(24)[0])
}

func TestRefusedMessageStopsOnlyItsQueue(t *testing.T) {
	a, b := startPair(t, 2, keys{"maxMessageSize": "2048"})
	a.fill(2)
	a.send(queue0, strings.Repeat("x", 3000), nil)
	a.fill(2)
	m := a.mirrorTo(b, "-share-born-time", "-metrics", "127.0.0.1:0")
	eventually(t, "the refusal", func() bool {
		return strings.Contains(a.command(b, "status"), "-skip T/broker-a/0/2") && m.total(lagMessages) == 3
	})
	equal(t, 2, len(b.contents(6)[0]))

	endpoint, err := m.openMetrics()
	check.NoError(t, err)
	defer endpoint.Close()
	background(t, endpoint.Run)
	response, err := http.Get(fmt.Sprintf("http://%s/metrics", endpoint.MetricsAddr()))
	check.NoError(t, err)
	text, err := io.ReadAll(response.Body)
	check.NoError(t, err)
	check.NoError(t, response.Body.Close())
	labels := fmt.Sprintf(`{broker_name="broker-a",source=%q,target=%q,topic="T"}`, m.source.id, m.target.id)
	for name, value := range map[string]int{"lag_messages": 3, "stalled_queues": 1, "copied_messages_total": 6} {
		contains(t, string(text), fmt.Sprintln(metricPrefix+name+labels, value))
	}

	m.stop()
	a.mirrorTo(b, "-skip", "T/broker-a/0/2")
	contains(t, a.command(b, "status", "-wait", "1m", "-accept-loss", "1"), "Total lost: 1 error: <nil>")
	equal(t, slices.Delete(a.contents(9)[0], 2, 3), b.contents(8)[0])
}

func TestCutOverAndBack(t *testing.T) {
	a, b := startPair(t, 1, keys{"autoCreateSubscriptionGroup": "false"})
	ctx, qa, qb := t.Context(), a.queue("T", "broker-a", 0), b.queue("T", "broker-a", 0)
	contains(t, a.command(b, "offsets"), "no mirror has run")
	for i := range 10 {
		a.send(queue0, fmt.Sprint(i), keys{"TAGS": fmt.Sprint(i % 2)})
	}
	config := body.SubscriptionGroupConfig{GroupName: "G", ConsumeEnable: true, RetryMaxTimes: 3}
	check.NoError(t, a.admin.PutGroup(ctx, a.master("broker-a"), &config))
	check.NoError(t, qa.commit(ctx, "G", 6))
	a.mirrorTo(b, "-topics", "T:0")
	b.mirrorTo(a)
	b.contents(5)

	contains(t, a.command(b, "offsets", "-groups", "typo"), "has no offsets in these topics")
	contains(t, a.command(b, "offsets", "-dry-run"), "G T broker-a/0 - 3 not consumed")
	check.NoError(t, expectOffset(ctx, qb, "G", noOffset))
	contains(t, a.command(b, "offsets"), "error: <nil>")
	check.NoError(t, expectOffset(ctx, qb, "G", 3))
	created, _, err := b.groupConfig(ctx, "broker-a", "G")
	check.NoError(t, err)
	equal(t, 3, created.RetryMaxTimes)

	// The group consumes everything at the target, which has never had message 7.
	b.fill(2)
	a.contents(12)
	check.NoError(t, qb.commit(ctx, "G", 7))
	contains(t, b.command(a, "offsets"), "G T broker-a/0 6 7 not known")
	contains(t, a.command(b, "offsets"), "G T broker-a/0 7 7 the group is ahead")
	contains(t, a.command(b, "offsets", "-rewind"), "G T broker-a/0 7 4 not consumed")

	check.NoError(t, qa.commit(ctx, "G", 12))
	check.NoError(t, b.callJSON(ctx, b.master("broker-a"), code.HeartBeat, nil, &body.HeartbeatData{
		ClientID: "reader", ConsumerDataSet: []body.ConsumerData{{GroupName: "G"}},
	}, nil))
	contains(t, a.command(b, "offsets"), `the consumer "reader" is online`)
	check.NoError(t, expectOffset(ctx, qb, "G", 4))
}

func TestBadCommandLines(t *testing.T) {
	a, b := startPair(t, 1, nil)
	for args, want := range (keys{
		"-topics %RETRY%G": "system topic", "-topics rmq_sys_wheel_timer": "system topic",
		"-topics DefaultCluster": "system topic", "-topics A,,B": "not a topic name", "-topics T:A": "given twice",
		"-skip T/0": "topic/broker/queue/offset", "-parallel 0": "-parallel must", "stats": "unexpected argument",
		"-from nowhere": "missing port", "-metrics 80": "HOST:PORT", "-to-cluster X": `cluster "X"`,
		"offsets -groups ,": "empty", "-topic T": `"-topics"?`, "offsets -ignore pop": "none of retries, pops",
		"status -ignore all": "need -wait", "status -accept-loss -1": "must not be negative",
	}) {
		contains(t, a.command(b, strings.Fields(args)...), want)
	}
}

func TestStateOfThousandsOfQueuesIsStored(t *testing.T) {
	a, b := startPair(t, 1, nil)
	s := &session{shard: &shard{mirror: a.prepare(b).mirror, topic: strings.Repeat("T", 127), broker: "broker-a"}}
	state := shardState{Owner: "owner", Groups: groupSet{}}
	for i := range 100 {
		state.Groups[fmt.Sprintf("%032d", i)] = false
	}
	for _, count := range []int{0, queuesPerPart, queuesPerPart + 1, 2000} {
		for len(state.Queues) < count {
			state.Queues = append(state.Queues, queueState{
				destination{strings.Repeat("b", 64), int32(len(state.Queues))},
				checkpoint{1 << 50, 1 << 42, 1 << 50, 1 << 50, 1 << 31, loss{1 << 47, 1 << 20}},
				strings.Repeat("<", 400),
			})
		}
		check.NoError(t, s.save(t.Context(), state))
		got, err := s.source.loadState(t.Context(), s.broker, s.topic, s.target)
		check.NoError(t, err)
		equal(t, count, len(got.Queues))
		equal(t, state.split(), got.split())
	}
	check.NoError(t, a.admin.DeleteGroup(t.Context(), a.master(s.broker), partGroup(s.target.id, s.topic, 3), true))
	_, err := s.source.loadState(t.Context(), s.broker, s.topic, s.target)
	contains(t, fmt.Sprint(err), "has lost its mirror state")
}
