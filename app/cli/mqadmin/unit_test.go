package mqadmin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestMainReportsFailures(t *testing.T) {
	t.Setenv("NAMESRV_ADDR", "")
	for _, c := range []struct {
		args   []string
		exit   int
		stdout string // The prefix.
		stderr string // The whole text.
	}{
		{nil, 0, "usage: mqadmin COMMAND", ""},
		{[]string{"help"}, 0, "usage: mqadmin COMMAND", ""},
		{[]string{"help", "TOPICroute"}, 0, "usage: mqadmin topicRoute -t <topic> [-l]", ""},
		{[]string{"topicRoute", "-h"}, 0, "usage: mqadmin topicRoute", ""},
		{[]string{"topicRoute"}, 1, "usage: mqadmin topicRoute", "mqadmin topicRoute: missing required option: t\n"},
		{[]string{"nothing"}, 1, "", "mqadmin nothing: there is no command \"nothing\"; mqadmin help lists them\n"},
		{[]string{"rocksDBConfigToJson"}, 1, "",
			"mqadmin rocksDBConfigToJson: rocksDBConfigToJson " +
				"is a command of RocketMQ's tool that this one does not have\n"},
		{[]string{"topicList", "x"}, 1, "", "mqadmin topicList: \"x\" belongs to no option and has no effect\n" +
			"mqadmin topicList: no name server is known: give -n HOST:PORT or set NAMESRV_ADDR, " +
			"or set CASTOR_PROFILE to the cluster's profile\n"},
	} {
		var stdout, stderr bytes.Buffer
		exit := Main(context.Background(), c.args, &stdout, &stderr)
		if exit != c.exit || !strings.HasPrefix(stdout.String(), c.stdout) || stderr.String() != c.stderr ||
			(c.stdout == "") != (stdout.Len() == 0) {
			t.Errorf("%q: %d %.60q %q", c.args, exit, stdout.String(), stderr.String())
		}
	}
}

func TestMainCannotWrite(t *testing.T) {
	var stderr bytes.Buffer
	if exit := Main(context.Background(), nil, brokenPipe{}, &stderr); exit != 1 ||
		stderr.String() != "mqadmin: broken pipe\n" {
		t.Errorf("%d %q", exit, stderr.String())
	}
}

type brokenPipe struct{}

func (brokenPipe) Write([]byte) (int, error) { return 0, errors.New("broken pipe") }

func TestJSONOutput(t *testing.T) {
	for _, c := range []struct {
		line    string
		want    any
		answers responses
	}{
		{"clusterList --json -m", []any{map[string]any{"clusterName": "DefaultCluster", "brokerName": "broker-a",
			"inTotalYest": 0., "outTotalYest": 0., "inTotalToday": 7., "outTotalToday": 0.},
			map[string]any{"clusterName": "DefaultCluster", "brokerName": "broker-a", "inTotalYest": 0.,
				"outTotalYest": 0., "inTotalToday": 7., "outTotalToday": 0.}},
			responses{code.GetBrokerClusterInfo: clusters,
				code.GetBrokerRuntimeInfo: body.KVTable{Table: map[string]string{"msgPutTotalTodayNow": "7"}}}},
		{"clusterList --json -c None", []any{}, responses{code.GetBrokerClusterInfo: clusters}},
		{"topicList --json", []any{"A", "B"},
			responses{code.GetAllTopicListFromNameserver: body.TopicList{TopicList: []string{"B", "A"}}}},
		{"topicStatus --json -t T", []any{map[string]any{"brokerName": "broker-a", "qid": 3., "minOffset": 1.,
			"maxOffset": 2., "lastUpdated": "1970-01-01 00:00:00,001"}},
			responses{code.GetRouteInfoByTopic: route,
				code.GetTopicStatsInfo: body.TopicStatsTable{OffsetTable: map[body.MessageQueue]body.TopicOffset{
					queueIn("T", 3): {MinOffset: 1, MaxOffset: 2, LastUpdateTimestamp: 1}}}}},
		{"brokerStatus --json -b B", map[string]any{"B": map[string]any{"k": "v"}},
			responses{code.GetBrokerRuntimeInfo: body.KVTable{Table: map[string]string{"k": "v"}}}},
		{"getBrokerConfig --json -b B", map[string]any{"B": map[string]any{"k": "v"}},
			responses{code.GetBrokerConfig: []byte("k=v\n")}},
	} {
		text, _, err := runLine(t, c.line, c.answers)
		if err != nil {
			t.Fatal(err)
		}
		var got any
		if err := json.Unmarshal([]byte(text), &got); err != nil {
			t.Fatalf("%s: %v\n%s", c.line, err, text)
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: -want +got:\n%s", c.line, diff)
		}
	}
}

func TestJSONKey(t *testing.T) {
	for column, want := range map[string]string{"#Broker Name": "brokerName", "#QID": "qid", "#InTPS(LOAD)": "inTPS",
		"#PCWait(ms)": "pcWait", "#brokerName": "brokerName", "#RT": "rt"} {
		if got := jsonKey(column); got != want {
			t.Errorf("%s: %s, want %s", column, got, want)
		}
	}
}

// A failure on one broker does not keep the others from being updated.
func TestPartialFailure(t *testing.T) {
	out, _, err := runLine(t, "updateBrokerConfig -c DefaultCluster -a true -k deleteWhen -v 04",
		responses{code.GetBrokerClusterInfo: clusters,
			code.UpdateBrokerConfig: func(addr string, _ map[string]string) any {
				if addr == master {
					return &refusal{code: code.NoPermission, remark: "no\nway"}
				}
				return nil
			}})
	if want := "failed on 1 of 2 servers: CODE: 16  DESC: no BROKER: " + master; err == nil || err.Error() != want {
		t.Errorf("error %v, want %s", err, want)
	}
	if want := "update broker config success, " + slave + "\n"; out != want {
		t.Errorf("output %q, want %q", out, want)
	}
}

func TestUnknownClusterIsNamed(t *testing.T) {
	_, _, err := runLine(t, "updateTopic -c None -t T", responses{code.GetBrokerClusterInfo: clusters})
	if err == nil || !strings.Contains(err.Error(),
		`no broker of a cluster "None", but the clusters ["DefaultCluster"]`) {
		t.Errorf("error %v", err)
	}
}

// record is the message of 067-printMsgByQueue.
func record(t *testing.T, sysFlag int32, data []byte) []byte {
	t.Helper()
	var props []byte
	for _, p := range [][2]string{{"MSG_REGION", "DefaultRegion"}, {"__SHARDINGKEY", "0"},
		{"UNIQ_KEY", "0A000001022B4E0E2F2A939553B90030"}, {"CLUSTER", "DefaultCluster"},
		{"TAGS", "Order"}, {"KEYS", "order-0"}, {"WAIT", "true"}, {"TRACE_ON", "true"}} {
		props = message.AppendProp(props, p[0], p[1])
	}
	d := message.Draft{Topic: "TopicOrder", SysFlag: sysFlag, BornTimestamp: 1795967237049,
		BornHost:  netip.MustParseAddrPort("127.0.0.1:38496"),
		StoreHost: netip.MustParseAddrPort(master), Body: data, Properties: props}
	if err := d.Prepare(); err != nil {
		t.Fatal(err)
	}
	return d.Encode(nil, 0, 81693, 1795967237085)
}

func pullAnswers(data []byte) responses {
	return responses{code.GetRouteInfoByTopic: route, code.GetMinOffset: &header.GetMinOffsetResponse{},
		code.GetMaxOffset: &header.GetMaxOffsetResponse{Offset: 1},
		code.PullMessage:  headerAndBody{&header.PullMessageResponse{NextBeginOffset: 1, MaxOffset: 8}, data}}
}

func TestMessageLineMatchesApache(t *testing.T) {
	got, _, err := runLine(t, "printMsgByQueue -t TopicOrder -a broker-a -i 0 -p true -d true",
		pullAnswers(record(t, 0, []byte("step 0"))))
	if err != nil {
		t.Fatal(err)
	}
	byName := func(line string) string {
		return regexp.MustCompile(`\{[^{}]*=[^{}]*=[^{}]*\}, body`).ReplaceAllStringFunc(line, func(m string) string {
			items := strings.Split(m[1:strings.IndexByte(m, '}')], ", ")
			slices.Sort(items)
			return strings.Join(items, ", ")
		})
	}
	assertOutput(t, byName(strings.Split(golden(t, "067-printMsgByQueue"), "\n")[0]), byName(got))
}

func TestCountsMatchApache(t *testing.T) {
	got, _, err := withTool(t, nil, func(tool *tool) error {
		tool.printTagCounts(map[string]int{"TagA": 6, "TagH": 5, "TagC": 4, "TagB": 4})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	assertOutput(t, sortLines(golden(t, "068-printMsgByQueue")), sortLines(got))
}

// Producers choose message ids, which become file names.
func TestHostileIDsStayInTheirFolder(t *testing.T) {
	for _, id := range []string{"../../etc/passwd", "..", ".", "", "a/b", "a\x00b", strings.Repeat("x", 1000),
		"10.0.0.1@group"} {
		name := safeFileName(id)
		if name == "" || name != filepath.Base(name) || name == ".." || name == "." || len(name) > 255 ||
			strings.ContainsAny(name, "/\x00") {
			t.Errorf("%.40q becomes %.60q", id, name)
		}
	}
	if got := safeFileName("10.0.0.1@group"); got != "10.0.0.1@group" {
		t.Errorf("a harmless name becomes %q", got)
	}
}

func TestWriteFileDoesNotFollowLinks(t *testing.T) {
	dir := t.TempDir()
	victim, link := filepath.Join(dir, "victim"), filepath.Join(dir, "sub", "id")
	if err := errors.Join(os.WriteFile(victim, []byte("old"), 0o600), os.Mkdir(filepath.Dir(link), 0o755),
		os.Symlink(victim, link)); err != nil {
		t.Fatal(err)
	}
	if err := cli.WriteFile(link, []byte("new")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{victim: "old", link: "new"} {
		if got, _ := os.ReadFile(path); string(got) != want {
			t.Errorf("%s holds %q, want %q", path, got, want)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "sub", ".castor-*")); len(left) > 0 {
		t.Errorf("left behind: %q", left)
	}
}

func TestJavaDouble(t *testing.T) {
	for f, want := range map[float64]string{0: "0.0", 1: "1.0", 0.25: "0.25", 1e7: "1.0E7", 12345678.5: "1.23456785E7",
		1e-4: "1.0E-4", 0.001: "0.001", -3: "-3.0", 9999999: "9999999.0"} {
		if got := javaDouble(f); got != want {
			t.Errorf("%g: %s, want %s", f, got, want)
		}
	}
	if got := javaDouble(math.NaN()); got != "NaN" {
		t.Errorf("NaN: %s", got)
	}
}

func TestAttributes(t *testing.T) {
	got, err := parseAttributes("+a=b, -c,+d=")
	if err != nil || !cmp.Equal(got, map[string]string{"+a": "b", "-c": "", "+d": ""}) {
		t.Errorf("%v, %v", got, err)
	}
	for _, bad := range []string{"a=b", "+a", "-a=b", "+", "x"} {
		if got, err := parseAttributes(bad); err == nil {
			t.Errorf("%q is read as %v", bad, got)
		}
	}
}

func TestAllocate(t *testing.T) {
	var queues []body.MessageQueue
	for id := range int32(5) {
		queues = append(queues, queueIn("T", id))
	}
	got := allocate(slices.Clone(queues), []string{"c", "a", "b"})
	want := map[string][]body.MessageQueue{"a": queues[:2], "b": queues[2:4], "c": queues[4:]}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if got := allocate(queues[:1:1], []string{"a", "b"}); len(got["a"]) != 1 || len(got["b"]) != 0 {
		t.Errorf("one queue for two: %v", got)
	}
}

func TestSubscriptionsAndQueuesOfMembersAreCompared(t *testing.T) {
	info := func(sub string, queues ...int32) *body.ConsumerRunningInfo {
		i := &body.ConsumerRunningInfo{SubscriptionSet: []body.SubscriptionData{{Topic: "T", SubString: sub}},
			MqTable: map[body.MessageQueue]body.ProcessQueueInfo{}}
		for _, q := range queues {
			i.MqTable[queueIn("T", q)] = body.ProcessQueueInfo{}
		}
		return i
	}
	for _, c := range []struct {
		a, b         *body.ConsumerRunningInfo
		same, shared bool
	}{{info("*", 0), info("*", 1), true, false}, {info("*", 0), info("A", 0), false, true}, {info("*"), info("*"), true,
		false}} {
		infos := map[string]*body.ConsumerRunningInfo{"a": c.a, "b": c.b}
		if same, shared := sameSubscriptions(infos), hasSharedQueue(infos); same != c.same || shared != c.shared {
			t.Errorf("same %t, shared %t, want %t and %t", same, shared, c.same, c.shared)
		}
	}
}

// The test extracts the values from Apache's output and formats them again.
func TestRunningInfoMatchesApache(t *testing.T) {
	text := golden(t, "042-consumerStatus")
	info := body.ConsumerRunningInfo{Properties: map[string]string{},
		MqTable:     map[body.MessageQueue]body.ProcessQueueInfo{},
		StatusTable: map[string]body.ConsumeStatus{"TopicTest": {}, "%RETRY%CG-hold": {}},
		SubscriptionSet: []body.SubscriptionData{onlineGroup.SubscriptionTable["TopicTest"],
			onlineGroup.SubscriptionTable["%RETRY%CG-hold"]}}
	for _, m := range regexp.MustCompile(`(?m)^(\w+) *: (.*)$`).FindAllStringSubmatch(text, -1) {
		info.Properties[m[1]] = m[2]
	}
	ms := func(digits string) int64 {
		at, err := time.Parse("20060102150405.000", digits[:14]+"."+digits[14:])
		if err != nil {
			t.Fatal(err)
		}
		return at.UnixMilli()
	}
	line := regexp.MustCompile(`(?m)^(\S+) +broker-a +(\d) +ProcessQueueInfo ` +
		`\[commitOffset=(\d+),.*lastLockTimestamp=(\d+),.*lastPullTimestamp=(\d+), lastConsumeTimestamp=(\d+)\]$`)
	for _, m := range line.FindAllStringSubmatch(text, -1) {
		id, _ := strconv.Atoi(m[2])
		offset, _ := strconv.ParseInt(m[3], 10, 64)
		info.MqTable[queueIn(m[1], int32(id))] = body.ProcessQueueInfo{CommitOffset: offset, Locked: true,
			LastLockTimestamp: ms(m[4]), LastPullTimestamp: ms(m[5]), LastConsumeTimestamp: ms(m[6])}
	}
	if len(info.MqTable) != 5 || len(info.Properties) < 50 {
		t.Fatalf("the golden text was not understood: %d queues, %d properties", len(info.MqTable),
			len(info.Properties))
	}
	got, _, err := runLine(t, "consumerStatus -g CG-hold -i 10.0.0.1@push-CG-hold -b 127.0.0.1:40911",
		responses{code.GetConsumerRunningInfo: info})
	if err != nil {
		t.Fatal(err)
	}
	properties := func(text string) string { // Java prints them in hash order.
		head, rest, _ := strings.Cut(text, "\n\n\n")
		return sortLines(head) + "\n\n\n" + rest
	}
	assertOutput(t, properties(text), properties(got))
}

func TestConsumerStatusMatchesApache(t *testing.T) {
	want := golden(t, "041-consumerStatus")
	t.Chdir(t.TempDir())
	got, _, err := runLine(t, "consumerStatus -g CG-hold -b 127.0.0.1:40911",
		responses{code.GetConsumerConnectionList: onlineGroup, code.GetConsumerRunningInfo: runningInfo})
	if err != nil {
		t.Fatal(err)
	}
	folder := strconv.FormatInt(goldenTime.UnixMilli(), 10)
	assertOutput(t, strings.ReplaceAll(want, "1795968043027", folder), got)
	if text, err := os.ReadFile(filepath.Join(folder, "10.0.0.1@push-CG-hold")); err != nil ||
		!strings.HasPrefix(string(text), "#Consumer Properties#\n") {
		t.Errorf("file %.30q, %v", text, err)
	}
}

func TestSendMatchesApache(t *testing.T) {
	got, _, err := runLine(t, "sendMessage -t TopicTest -p hello -k admin-key -c AdminTag",
		responses{code.GetRouteInfoByTopic: route, code.GetTopicConfig: []byte("{}"),
			code.SendMessageV2: func(_ string, fields map[string]string) any {
				props := message.Props(fields["i"])
				if got := []string{string(props.Lookup("KEYS")), string(props.Lookup("TAGS")),
					string(props.Lookup("WAIT"))}; !slices.Equal(got, []string{"admin-key", "AdminTag", "true"}) {
					t.Errorf("properties %q", got)
				}
				return &header.SendMessageResponse{MsgID: "X", QueueID: 3}
			}})
	if err != nil {
		t.Fatal(err)
	}
	id := regexp.MustCompile(`[0-9A-F]{32}`)
	assertOutput(t, id.ReplaceAllString(golden(t, "054-sendMessage"), "ID"), id.ReplaceAllString(got, "ID"))
}

func TestPullWithoutProgressFails(t *testing.T) {
	answers := pullAnswers(nil)
	answers[code.GetMaxOffset] = &header.GetMaxOffsetResponse{Offset: 5}
	answers[code.PullMessage] = headerAndBody{&header.PullMessageResponse{NextBeginOffset: 0}, record(t, 0, nil)}
	if _, _, err := runLine(t, "printMsg -t TopicOrder", answers); err == nil || !strings.Contains(err.Error(),
		"pull at offset 0 without a later offset") {
		t.Errorf("a broker that stays at an offset: %v", err)
	}
}

// If a broker leaves resets to consumers and none is online, the tool commits the offsets.
func TestOfflineGroupIsReset(t *testing.T) {
	committed := map[string]string{}
	got, _, err := runLine(t, "resetOffsetByTime -g CG-hold -t TopicTest -s 2026-11-29#16:00:00:000",
		responses{code.GetRouteInfoByTopic: route,
			code.InvokeBrokerToResetOffset: &refusal{code: code.ConsumerNotOnline},
			code.SearchOffsetByTimestamp:   &header.SearchOffsetResponse{Offset: 7},
			code.GetConsumeStats: body.ConsumeStats{OffsetTable: map[body.MessageQueue]body.OffsetWrapper{
				queueIn("TopicTest", 2): {}}},
			code.UpdateConsumerOffset: func(_ string, fields map[string]string) any {
				committed[fields["queueId"]] = fields["commitOffset"]
				return nil
			}})
	if err != nil || !cmp.Equal(committed, map[string]string{"2": "7"}) ||
		!regexp.MustCompile(`(?m)^broker-a +2 +7 *$`).MatchString(got) {
		t.Errorf("committed %v, %v, printed\n%s", committed, err, got)
	}
}

func TestGroupTextOfAllMembers(t *testing.T) {
	got := groupText(&body.SubscriptionGroupConfig{GroupName: "G",
		SubscriptionDataSet: []body.SimpleSubscriptionData{{Topic: "T", ExpressionType: "TAG", Expression: "*",
			Version: 1}},
		GroupRetryPolicy: body.GroupRetryPolicy{Type: body.RetryCustomized,
			CustomizedRetryPolicy: &body.CustomizedRetryPolicy{Next: []int64{1000, 5000}}}})
	for _, want := range []string{"customizedRetryPolicy=CustomizedRetryPolicy{next=[1000, 5000]}}",
		"subscriptionDataSet=[SimpleSubscriptionData{topic='T', expressionType='TAG', expression='*', version=1}]"} {
		if !strings.Contains(got, want) {
			t.Errorf("%s\nlacks %s", got, want)
		}
	}
}
