package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/jsonline"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// shell runs commands against a cluster.
type shell struct {
	*testcluster.Cluster
	t   *testing.T
	env map[string]string
}

func start(t *testing.T, o testcluster.Options) *shell {
	c := testcluster.Start(t, o)
	if o.Brokers > 0 {
		c.AwaitRoute(cmp.Or(o.Keys["brokerName"], dev.Group))
	}
	return &shell{c, t, map[string]string{"NAMESRV_ADDR": c.Names, "TZ": "UTC", "ROCKETMQ_HOME": t.TempDir()}}
}

// output is a buffer that a running command writes to.
type output struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

func (s *shell) toolEnv(stdin io.Reader, stdout, stderr io.Writer) cli.Env {
	getenv := func(key string) string { return s.env[key] }
	return cli.Env{Getenv: getenv, Stdin: stdin, Stdout: stdout, Stderr: stderr, Net: s.Net}
}

func (s *shell) runMqadmin(line string, stdout, stderr io.Writer) int {
	return mqadmin.MainIn(s.t.Context(), s.toolEnv(nil, stdout, stderr), strings.Fields(line))
}

func (s *shell) main(ctx context.Context, line string, stdin io.Reader, stdout, stderr io.Writer) int {
	env := s.toolEnv(stdin, stdout, stderr)
	return (&cli.Command{Name: "castor", Sub: Commands(env)}).Main(ctx, strings.Fields(line), stdout, stderr)
}

func (s *shell) run(line, input string) (exit int, stdout, stderr string) {
	var out, errOut output
	return s.main(s.t.Context(), line, strings.NewReader(input), &out, &errOut), out.String(), errOut.String()
}

func (s *shell) ok(line, input string) string {
	s.t.Helper()
	exit, stdout, stderr := s.run(line, input)
	if exit != 0 {
		s.t.Fatalf("%s: exit code %d: %s", line, exit, stderr)
	}
	return stdout
}

func (s *shell) fails(line, input, want string) {
	s.t.Helper()
	if exit, _, stderr := s.run(line, input); exit == 0 || !strings.Contains(stderr, want) {
		s.t.Errorf("%s: exit code %d, stderr %q, want %q", line, exit, stderr, want)
	}
}

func (s *shell) mqadmin(line string) string {
	s.t.Helper()
	var out strings.Builder
	if s.runMqadmin(line, &out, &out) != 0 {
		s.t.Fatalf("%s: %s", line, &out)
	}
	return out.String()
}

func (s *shell) topics(names ...string) {
	for _, name := range names {
		s.mqadmin("updateTopic -c DefaultCluster -r 4 -w 4 -t " + name)
		s.AwaitRoute(name)
	}
}

func (s *shell) lines(args string) (list []jsonline.Line) {
	for text := range strings.Lines(s.ok("consume -json "+args, "")) {
		var l jsonline.Line
		check.NoError(s.t, json.Unmarshal([]byte(text), &l))
		list = append(list, l)
	}
	return list
}

func numbers(from, to int) string {
	var b strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintln(&b, i)
	}
	return b.String()
}

// This test runs in real time, because its commands share a cluster and write to real pipes.
func TestPipes(t *testing.T) {
	s := start(t, testcluster.Options{Brokers: 1, Keys: testcluster.Keys{"autoCreateTopicEnable": "false"}})
	s.topics("Plain", "Rich", "Copy", "Keyed", "Bad", "Later")
	step := func(name string, f func(t *testing.T, s *shell)) {
		t.Run(name, func(t *testing.T) { f(t, &shell{s.Cluster, t, s.env}) })
	}
	step("plain lines", testPlainLines)
	step("JSON lines", testJSONLines)
	step("queues are merged", testMerge)
	step("offsets", testOffsets)
	step("bad input", testBadInput)
	step("closed pipe", testClosedPipe)
	step("find", testFind)
	step("dead letters", testDeadLetters)
	step("compacted topic", testCompactedTopic)
	step("lines that name their topics", testOwnTopics)
	step("empty values", testEmptyValues)
	step("bundle", testBundleToStandardOutput)
}

func testOwnTopics(t *testing.T, s *shell) {
	s.topics("East", "West")
	const saved, typed = `{"topic":"East","id":"1","body":"a"}` + "\n", `{"topic":"West","body":"b"}` + "\n"
	_, _, summary := s.run("produce -json", saved+typed+saved+typed)
	check.Equal(t, "summary", summary, "Sent 3 messages to 2 topics.\n")
	check.Equal(t, "messages", s.ok("consume East", "")+s.ok("consume West", ""), "a\nb\nb\n")
	s.fails("produce", saved, "only with -json")
	s.fails("produce -json", `{"body":"c"}`, "with the member topic")
	s.fails("produce -json", `{"topic":"Eats","body":"c"}`, `there is no topic "Eats"`)
}

func testCompactedTopic(t *testing.T, s *shell) {
	s.mqadmin("updateTopic -c DefaultCluster -t State -a +cleanup.policy=COMPACTION")
	s.AwaitRoute("State")
	s.ok("produce State -key k -ordering-key k", "as over gRPC")
	for range 6 {
		s.ok("produce State -key k", "newer")
	}
	lines := s.lines("State")
	check.Equal(t, "messages", len(lines), 7)
	for _, l := range lines {
		check.Equal(t, "the queue of the key", l.Queue, lines[0].Queue)
	}
}

// A variable that a script has not set must not widen what a command reads.
func testEmptyValues(_ *testing.T, s *shell) {
	for _, name := range []string{"from", "until", "group", "g", "tag"} {
		s.fails("consume Plain -"+name+"=", "", "-"+name+" has an empty value")
	}
	s.fails("find k -topic=", "", "-topic has an empty value")
}

func testPlainLines(t *testing.T, s *shell) {
	s.ok("produce Plain -tag A", "\uFEFFone\r\n")
	_, _, stderr := s.run("produce Plain -tag B", "\n\x1b two\xe4\nlast")
	check.Equal(t, "the note", stderr, "Sent 2 messages to Plain, and skipped 1 empty line.\n")
	s.ok("produce Plain -tag C", "\xff\xfe\xe4\x00\r\x00\n\x00")
	check.Equal(t, "all", s.ok("consume Plain", ""), "one\n\x1b two\xe4\nlast\nä\n")
	check.Equal(t, "tags", s.ok("consume Plain -tag A||C", ""), "one\nä\n")
	check.Equal(t, "count", s.ok("consume Plain -count 1 -follow", ""), "one\n")
	check.Equal(t, "none", s.ok("consume Plain -count 0", "")+s.ok("consume Plain -until 1h", ""), "")
}

func testJSONLines(t *testing.T, s *shell) {
	s.ok("produce Rich -json -tag Default -property region=eu -key k0 -ordering-key o", `{"body":{"a": 1}}
		{"bodyBase64":"AP8K","keys":["k1",2],"tag":"T","orderingKey":"o","flag":7,"properties":{"n":1,"s":"<é>"}}`)
	s.ok("produce Copy -json", s.ok("consume Rich -json", ""))
	for _, topic := range []string{"Rich", "Copy"} {
		l := s.lines(topic)
		check.Equal(t, topic, fmt.Sprintln(len(l), *l[0].Body, l[0].Tag, l[0].Keys, l[0].Properties),
			`2 {"a": 1} Default [k0] map[region:eu]`+"\n")
		check.Equal(t, topic,
			fmt.Sprintln(hex.EncodeToString(l[1].BodyBase64), l[1].Tag, l[1].Keys,
				l[1].OrderingKey, l[1].Flag, l[1].Properties),
			"00ff0a T [k1 2] o 7 map[n:1 region:eu s:<é>]\n")
	}
	s.ok("produce Later -deliver-at 1h", "late")
	s.ok("produce Later -json", `{"body":"soon","deliverAt":"+50ms"}`)
	l := s.lines("Later -follow -count 1")
	if *l[0].Body != "soon" || l[0].DeliverAt == "" || len(s.lines("Later")) != 1 {
		t.Errorf("delivered %+v", l)
	}
}

func testMerge(t *testing.T, s *shell) {
	for i := range 200 { // One run would fill the queues side by side.
		s.ok("produce Keyed -json", fmt.Sprintf(`{"body":%d,"orderingKey":"key%d"}`, i, i%10))
	}
	check.Equal(t, "bodies", s.ok("consume Keyed", ""), numbers(0, 200))
	all, queues := s.lines("Keyed"), map[int32]bool{}
	for i, l := range all {
		check.Equal(t, "the queue of "+l.OrderingKey, l.Queue, all[i%10].Queue)
		queues[l.Queue] = true
	}
	check.Equal(t, "several queues", len(queues) > 1, true)
	at := all[100].StoredAt
	first := slices.IndexFunc(all, func(l jsonline.Line) bool { return l.StoredAt == at })
	check.Equal(t, "from", s.ok("consume Keyed -from "+at, ""), numbers(first, 200))
	check.Equal(t, "until", s.ok("consume Keyed -follow -until "+at, ""), numbers(0, first))
	check.Equal(t, "until the future", s.ok("consume Keyed -follow -until +200ms", ""), numbers(0, 200))
}

func testOffsets(t *testing.T, s *shell) {
	offsets := string(s.OK(s.Brokers[0].Addr, code.GetAllConsumerOffset, nil, nil).Body)
	check.Equal(t, "offsets without -group", strings.Contains(offsets, "Keyed"), false)
	check.Equal(t, "first part", s.ok("consume Keyed -group G -count 50", ""), numbers(0, 50))
	check.Equal(t, "the rest", s.ok("consume Keyed -group G", ""), numbers(50, 200))
	check.Equal(t, "nothing", s.ok("consume Keyed -group G", ""), "")
	s.fails("consume Keyed -group G -from 1h", "", "consumer reset")
	s.OK(s.Brokers[0].Addr, code.HeartBeat, &header.HeartbeatRequest{}, []byte(`{"clientID":"c","consumerDataSet":[
		{"groupName":"G","consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING","subscriptionDataSet":[]}]}`))
	s.fails("consume Keyed -group G", "", "running consumers")
}

func TestAGroupThatFollowsAnEmptyTopicHasAnOffsetInIt(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Brokers: 1})
		s.topics("Plain")
		s.ok("consume Plain -group g -follow -until "+time.Now().Add(5*time.Second).Format(time.RFC3339), "")
		offsets := string(s.OK(s.Brokers[0].Addr, code.GetAllConsumerOffset, nil, nil).Body)
		check.Equal(t, offsets, strings.Contains(offsets, `"Plain@g"`), true)
	})
}

func TestGroupThatConsumeCreatesRaisesNoAlert(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Brokers: 1})
		s.topics("Plain")
		s.ok("produce Plain", numbers(0, 20))
		s.ok("consume Plain -group trial -count 1", "")
		addr := s.Brokers[0].Addr
		s.OK(addr, code.GetSubscriptionGroupConfig, &header.GetSubscriptionGroupConfigRequest{Group: "crashed"}, nil)
		s.OK(addr, code.UpdateConsumerOffset, testcluster.Commit("crashed", "Plain", 0, 0), nil)
		s.ok("consume Plain -group crashed -count 1", "")
		time.Sleep(11 * time.Minute)
		_, stdout, _ := s.run("status", "")
		check.Equal(t, "the new group in "+stdout, strings.Contains(stdout, "trial is offline"), false)
		check.Equal(t, "the group in use in "+stdout, strings.Contains(stdout, "crashed is offline"), true)
	})
}

func testBadInput(t *testing.T, s *shell) {
	s.fails("produce Bad -json", "{\"body\":\"1\"}\n\n{\"body\":\"2\",\"tags\":\"A\"}\n{\"body\":\"3\"}",
		`line 3: the JSON message to send has the unknown member "tags" (did you mean "tag"?)`)
	s.fails("produce Later -json", "{\"body\":1}\n{", "sent 1 message before it")
	s.fails("produce Bad", "4\n"+strings.Repeat("x", 5<<20)+"\n5", "line 2: ")
	s.fails("produce Bad", strings.Repeat("x", 17<<20), "line 1: no broker takes")
	check.Equal(t, "stored", s.ok("consume Bad", ""), "1\n4\n")
	s.fails("produce Bad -deliver-at tomorrow", "", "-deliver-at")
	s.fails("produce Bad -property x", "", "name=value")
	s.fails("produce Plian", "x", `no topic "Plian" (did you mean "Plain"?)`)
	s.fails("consume Plian", "", `(did you mean "Plain"?)`)
	s.fails("consume Plain -from 1h -until 2h", "", "later than -from")
	_, _, stderr := s.run("produce Bad -property DELAY=3", "a\nb")
	check.Equal(t, "warnings", strings.Count(stderr, "DELAY is left out"), 1)
}

func testClosedPipe(t *testing.T, s *shell) {
	s.ok("consumer create H", "")
	for _, line := range []string{"consume Keyed -group H", "consume Keyed -from now -follow"} {
		r, w, err := os.Pipe()
		check.NoError(t, err)
		check.NoError(t, r.Close())
		var stderr output
		if exit := s.main(t.Context(), line, nil, w, &stderr); exit != 0 || stderr.String() != "" {
			t.Errorf("%s: exit code %d, %s", line, exit, &stderr)
		}
		check.NoError(t, w.Close())
	}
	check.Equal(t, "what was not written", s.ok("consume Keyed -group H", ""), numbers(0, 200))
}

func testFind(t *testing.T, s *shell) {
	s.ok("produce Later -key order-1 -deliver-at 1h", "x")
	check.Eventually(t, "the timer", func() bool {
		exit, text, _ := s.run("find order-1 -from 1m", "")
		return exit == 0 && strings.Contains(text, "waiting")
	})
	var report find.Report
	check.NoError(t, json.Unmarshal([]byte(s.ok("find order-1 -t Later -json", "")), &report))
	check.Equal(t, "state", report.Matches[0].State, adminext.Waiting)
	s.ok("find "+report.Matches[0].ID, "")
	s.fails("find order-1 -trace -trace-topic Absent", "", "reading traces from Absent")
	traced := s.ok("find order-1 -trace -trace-topic Plain", "")
	check.Equal(t, traced, strings.Contains(traced, "No trace of "+report.Matches[0].ID), true)
	s.fails("find order-1 -t Plain", "", `no message in the topic Plain has the key or id "order-1"`)
	s.fails("find order-1 -until 1h", "", "no message in that time")
	s.fails("find order-1 -t Latr", "", `(did you mean "Later"?)`)
	report.Gaps = []adminext.Gap{{}}
	exit, _ := errors.AsType[*cli.Exit](verdict(find.Query{}, &report))
	check.Equal(t, "the exit code of matches with a gap", exit.Code, incompleteCode)
}

func testDeadLetters(t *testing.T, s *shell) {
	s.mqadmin("updateSubGroup -c DefaultCluster -g D")
	s.ok("consume Plain -g D", "")
	s.mqadmin("updateTopic -c DefaultCluster -r 1 -w 1 -t %DLQ%D")
	s.AwaitRoute("%DLQ%D")
	die := func() {
		s.OK(s.Brokers[0].Addr, code.SendMessage, testcluster.Send("%DLQ%D", 0, "RETRY_TOPIC", "Plain"), []byte("dead"))
	}
	expect := func(line, want string) {
		if got := s.mqadmin(line + " -g D"); !strings.Contains(got, want) {
			t.Fatalf("%s: got %q, want %q", line, got, want)
		}
	}
	die()
	expect("resendDeadLetters -o true --open", "Resent 1 of 1")
	die()
	check.Equal(t, "open letters", strings.Count(s.mqadmin("exportDeadLetters -g D --open"), "\n"), 1)
	expect("dismissDeadLetters -e -1h", "Dismissed 0")
	expect("dismissDeadLetters", "Dismissed 1")
	expect("resendDeadLetters -o true --open", "Resent 0 of 0")
	expect("resendDeadLetters -o true", "2 of these dead letters were resent or dismissed before")
	s.ok("produce Copy -json", s.mqadmin("exportDeadLetters -g D"))
	check.Equal(t, "resent", strings.Count(s.ok("consume Plain", ""), "dead"), 3)
	check.Equal(t, "copied", strings.Count(s.ok("consume Copy", ""), "dead"), 2)
}

func TestFailover(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Controllers: 1, Brokers: 3})
		s.topics("T")
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var received, notes output
		consumed, produced := make(chan int, 1), make(chan int, 1)
		input, feed := io.Pipe()
		go func() { consumed <- s.main(ctx, "consume T -follow -group G", nil, &received, &notes) }()
		go func() { produced <- s.main(ctx, "produce T", input, &notes, &notes) }()
		go func() { _, _ = io.WriteString(feed, numbers(0, 300)) }()
		check.Eventually(t, "the first message", func() bool { return received.String() != "" })
		master := s.AwaitMaster("")
		s.Crash(s.Broker(master))
		check.Eventually(t, "the first part", func() bool { return strings.HasSuffix(received.String(), "299\n") })
		_, _ = io.WriteString(feed, numbers(300, 400))
		check.NoError(t, feed.Close())
		check.Equal(t, "the exit code of produce", <-produced, 0)
		check.Eventually(t, "the second part", func() bool { return strings.HasSuffix(received.String(), "399\n") })
		interrupt()
		check.Equal(t, "the exit code of consume", <-consumed, 0)
		var bodies []string
		for body := range strings.Lines(received.String()) {
			if !slices.Contains(bodies, body) { // The lines that were under way may be stored twice.
				bodies = append(bodies, body)
			}
		}
		check.Equal(t, "bodies", strings.Join(bodies, ""), numbers(0, 400))
		check.Equal(t, "a second reader", s.ok("consume T", ""), received.String())
		check.Equal(t, "the group's rest", s.ok("consume T -group G", ""), "")

		var report status.Status
		_, text, _ := s.run("status -json", "")
		check.NoError(t, json.Unmarshal([]byte(text), &report))
		replicas := report.Groups[0].Replicas
		dead := replicas[slices.IndexFunc(replicas, func(r status.ReplicaStatus) bool { return r.Addr == master })]
		check.Equal(t, "the dead replica is absent", dead.Error != "", true)
		s.mqadmin(fmt.Sprint("cleanBrokerMetadata -bn broker-a -b ", dead.ID)) // It looks up -a and -c.
		check.Equal(t, "the replica is gone", strings.Contains(s.mqadmin("getSyncStateSet"), master), false)
		check.Eventually(t, "a healthy cluster", func() bool { exit, _, _ := s.run("status", ""); return exit == 0 })

		r := &reader{topic: "T", timeout: time.Millisecond, remarkf: func(string, ...any) {}}
		client, closeAll, err := s.toolEnv(nil, nil, nil).Connect("")
		check.NoError(t, err)
		defer closeAll()
		r.client = client
		check.NoError(t, r.open(t.Context()))
		s.Crash(slices.DeleteFunc(slices.Clone(s.Brokers),
			func(b *testcluster.Server) bool { return b.Addr == master })...)
		check.Eventually(t, "a read gives up", func() bool {
			_, err := r.round(t.Context(), nil)
			return strings.Contains(fmt.Sprint(err), "the output is incomplete") && !r.done()
		})
		s.fails("status", "", "castor status: ")
	})
}
