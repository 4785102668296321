package clustercmd

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli/applycmd"
	"github.com/castor-mq/castor/app/console"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// toolbox has every tool that changes definitions. The console needs real time.
type toolbox struct {
	*daily
	console string
}

func startTools(t *testing.T) *toolbox {
	d := &daily{start(t, testcluster.Options{}), map[string]*testcluster.Server{}}
	for _, name := range []string{"a", "b"} {
		d.groups[name] = d.AddBroker(testcluster.Keys{"brokerName": name})
		d.AwaitRoute(name)
	}
	web := check.Must(console.New(console.Config{Admin: d.admin().Config, Listen: "127.0.0.1:0", Log: zap.NewNop()}))
	done := make(chan error, 1)
	go func() { done <- web.Run(t.Context()) }()
	t.Cleanup(func() { check.NoError(t, <-done) })
	return &toolbox{d, web.URL()}
}

func (b *toolbox) file(text string) string {
	path := filepath.Join(b.t.TempDir(), "file")
	check.NoError(b.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Each of these returns whether its tool reports a success, and what it tells a person.

func (b *toolbox) castor(line string) (bool, string) {
	exit, _, stderr := b.run(line, "")
	return exit == 0, stderr
}

func (b *toolbox) script(line string) (bool, string) {
	var stderr output
	exit := b.runMqadmin(line+" -c DefaultCluster", io.Discard, &stderr)
	return exit == 0, stderr.String()
}

func (b *toolbox) apply(text string) (bool, string) {
	var out output
	err := applycmd.ApplyCommand(b.toolEnv(nil, &out, &out)).Run(b.t.Context(), []string{"-yes", "-f", b.file(text)})
	return err == nil, fmt.Sprint(&out, err)
}

func (b *toolbox) browse(method, path, form string) (bool, string) {
	req := check.Must(http.NewRequest(method, b.console+path, strings.NewReader(form)))
	req.Header.Set("Origin", b.console)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response := check.Must(http.DefaultClient.Do(req))
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK, html.UnescapeString(string(check.Must(io.ReadAll(response.Body))))
}

func (b *toolbox) setQueues(tool, name string, read, write int32) (bool, string) {
	line := func(text string) string { return fmt.Sprintf(text, name, read, write) }
	switch tool {
	case "topic":
		return b.castor(line("topic update %s -queues %d -write-queues %d"))
	case "apply":
		return b.apply(line("topics: {%s: {readQueueNums: %d, writeQueueNums: %d}}"))
	case "mqadmin":
		return b.script(line("updateTopic --keep -t %s -r %d -w %d"))
	case "list":
		return b.script("updateTopicList -f " +
			b.file(line(`[{"topicName":%q,"readQueueNums":%d,"writeQueueNums":%d}]`)))
	}
	form := line("topic=%s&read=%d&write=%d&perm=6&confirmed=yes")
	ok, page := b.browse("POST", "/topic/edit", form+"&accepted=") // The browser's form has this field.
	field := regexp.MustCompile(`name="accepted" value="(.*?)"`).FindStringSubmatch(page)
	if field != nil && tool == "anyway" {
		ok, _ = b.browse("POST", "/topic/edit", form+"&accepted="+field[1])
	}
	return ok, page
}

// says returns a check of a tool's result.
func (b *toolbox) says(success bool, want string) func(bool, string) {
	return func(ok bool, text string) {
		b.t.Helper()
		if ok != success || !strings.Contains(text, want) {
			b.t.Errorf("the success is %v, want %v and %q in:\n%s", ok, success, want, text)
		}
	}
}

func TestAllToolsJudgeAChangeAlike(t *testing.T) {
	b := startTools(t)
	const lenient = "mqadmin list anyway" // The last is the console, after a person has seen the harm.
	const all = "topic apply console " + lenient
	b.expect("consumer create ledger -ordered", 0)
	for _, c := range []struct {
		name, attribute, value string
		read, write            int32
		finding, savers        string
	}{
		{"More", "message.type", "NORMAL", 8, 8, "", all},
		{"FewerEmpty", "message.type", "NORMAL", 3, 3, "", all},
		{"Unread", "message.type", "NORMAL", 4, 8, "would read only 4 queues of 8 on a", lenient},
		{"Fewer", "message.type", "NORMAL", 2, 2, "fewer read queues on b would strand", lenient},
		{"Fifo", "message.type", "FIFO", 8, 8, "would move to other queues, and its type is FIFO", lenient},
		{"Orderly", "message.type", "NORMAL", 8, 8, `the orderly consumer group "ledger" reads it`, lenient},
		{"Held", "message.type", "NORMAL", 8, 8, "castor group add c holds the sends", lenient},
		{"Table", "cleanup.policy", "COMPACTION", 8, 8, "holds keys, which must stay", ""},
	} {
		for tool := range strings.FieldsSeq(all) {
			name, addr := c.name+"-"+tool, b.groups["b"].Addr
			b.mqadmin(fmt.Sprintf("updateTopic -c DefaultCluster -t %s -r 4 -w 4 -a +%s=%s", name, c.attribute,
				c.value))
			b.OK(addr, code.SendMessage, testcluster.Send(name, 2, "KEYS", "k"), []byte("x"))
			switch c.name {
			case "Held":
				check.NoError(t, b.admin().PutKV(t.Context(), routeext.HoldNamespace, name, "add c"))
			case "Orderly":
				check.NoError(t, b.admin().CommitOffset(t.Context(), adminclient.Broker{Addr: addr}.Queue(name, 2),
					"ledger", 1))
			}
			saves := strings.Contains(c.savers, tool)
			b.says(saves, c.finding)(b.setQueues(tool, name, c.read, c.write))
			for group, server := range b.groups {
				stored := check.Must(b.admin().TopicConfig(t.Context(), server.Addr, name))
				check.Equal(t, name+" is saved on "+group, stored.WriteQueueNums == c.write, saves)
			}
		}
	}

	const stranded = "would read only 2 queues of 4"
	b.says(false, stranded)(b.browse("POST", "/topic/edit",
		"topic=New&read=2&write=4&perm=6&confirmed=yes&accepted=held"))
	b.says(true, stranded)(b.script("updateTopicList -f " +
		b.file(`{"topicConfigTable":{"New":{"readQueueNums":4,"writeQueueNums":8}},"exportTime":1}`)))
	b.says(true, "holds the sends")(b.script("updateTopicPerm -t Held-topic -p 4"))
	b.says(true, "read only 4 of its 8")(b.browse("GET", "/topic?topic=Unread-list", ""))
	b.says(true, "消费者只读取其 8 个写队列中的 4 个")(b.browse("GET", "/topic?topic=Unread-list&lang=zh", ""))

	mixed := b.says(false, "enableMixedMessageType=true")
	mixed(b.castor("topic create M -type MIXED"))
	mixed(b.apply("topics: {M: {attributes: {message.type: MIXED}}}"))
	mixed(b.script("updateTopic -t M -a +message.type=MIXED"))
	mixed(b.browse("POST", "/topic/edit", "topic=M&read=1&write=1&perm=6&type=MIXED&accepted="))

	retries := b.says(true, "the limit of 2 retries applies to gRPC consumers")
	retries(b.castor("consumer create g1 -retries 2"))
	retries(b.castor("consumer update ledger -retries 2"))
	retries(b.apply("consumerGroups: {g2: {retryMaxTimes: 2}}"))
	retries(b.script("updateSubGroup -g g3 -r 2"))
	retries(b.script("updateSubGroupList -f " + b.file(`[{"groupName":"g4","retryMaxTimes":2}]`)))
	retries(b.browse("POST", "/group/edit", "group=g5&retries=2"))
	retries(b.browse("GET", "/group?group=g5", ""))
	retries(b.browse("GET", "/group/edit?group=g5", ""))

	broadcasts := b.says(true, "remoting consumers divide the messages")
	broadcasts(b.castor("consumer update g1 -attribute message.model=BROADCASTING"))
	broadcasts(b.apply("consumerGroups: {g2: {attributes: {message.model: BROADCASTING}}}"))
	broadcasts(b.script("updateSubGroup -g g3 --attributes +message.model=BROADCASTING"))
}

func TestTheConsoleAndCastorCountATopicAlike(t *testing.T) {
	b := startTools(t)
	b.mqadmin("updateTopic -c DefaultCluster -t Uneven -r 3 -w 5")
	b.await("topic list", "^Uneven NORMAL 6 ")
	for _, server := range b.groups {
		b.OK(server.Addr, code.SendMessage, testcluster.Send("Uneven", 0), []byte("x"))
	}
	b.expect("topic list", 0, "^Uneven NORMAL 6 2 ")
	tags := regexp.MustCompile(`(\s|<[^>]*>)+`)
	pages := map[string]string{"/topics": " Uneven 6 2 ", "/topic?topic=Uneven": " Queues 6 Messages 2 "}
	for path, want := range pages {
		ok, page := b.browse("GET", path, "")
		b.says(true, want)(ok, tags.ReplaceAllString(page, " "))
	}
}

func TestShowSaysWhatIsInForce(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create T -retention 3d", 0, "!warning")
		d.expect("config set fileReservedTime=24 -broker b", 0, `warning: topic "T": .* after 24 hours`)
		d.expect("topic show T", 0, "^Retention: 1d$", "^Note: .* after 24 hours.*fileReservedTime=72$")
		d.expect("topic list -json", 0, `"retentionHours": 24`, `"notes"`)
		d.expect("config set fileReservedTime=72", 0, "!warning")
		d.expect("topic show T", 0, "^Retention: 3d$", "!Note")

		d.expect("consumer create g -attribute order.by=key", 0, "warning: .*castor consumer update g -ordered")
		d.expect("consumer show g", 0, "^Note: order.by=key gives no order")
		d.expect("consumer update g -ordered", 0, "!warning")
		d.expect("consumer show g", 0, "!Note")
		d.join("g", "java")
		d.mqadmin("updateSubGroup -g g --keep -s false -b " + d.groups["b"].Addr)
		d.expect("consumer show g", 0, "orderly listener", "maxReconsumeTimes",
			"consumeEnable is true on a, false on b")
	})
}

func TestMqadminSaysThatATraceIsCutShort(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, a, _ := startTwoGroups(t)
		for i := range 3 {
			h := testcluster.Send("Both", 0, message.PropKeys, "id", message.PropUniqueKey, fmt.Sprint(i))
			s.OK(a, code.SendMessage, h, []byte("SubAfter\x01request\x01id\x011\x01true"))
		}
		const words = "a lists only its newest trace messages"
		s.adminShows("queryMsgTraceById -t Both -i id -c 2", words)
		whole := s.adminShows("queryMsgTraceById -t Both -i id", "success")
		check.Equal(t, whole, strings.Contains(whole, words), false)
	})
}

func TestTheTraceTopicCanBeCreatedAndGivenARetention(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create RMQ_SYS_TRACE_TOPIC -queues 1", 0)
		d.AddBroker(testcluster.Keys{"brokerName": "c", "traceTopicEnable": "true"})
		d.AwaitRoute("c")
		d.expect("topic update RMQ_SYS_TRACE_TOPIC -retention 2h", 0)
		d.expect("topic show RMQ_SYS_TRACE_TOPIC", 0, "^Retention: 2h$", "^c 1 1")
	})
}

func TestRightsThatAreNotInForce(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("user create u -produce Orders,Ord*,Other -consume Stock", 0, "warning: .*-group gives")
		d.expect("user show u", 0, "^Note: .*without a consumer group")
		d.expect("user update u -group g -revoke Topic:Other", 0, "!cannot consume|still allows")
		d.expect("user update u -revoke Topic:Orders", 0,
			`"Topic:Ord\*" also applies to "Topic:Orders", and still allows Pub`)
		d.expect("user update u -revoke Topic:Stock", 0, "-consume gives")
		d.expect("user update u -super", 0, "whatever its rules say")
	})
}

func TestConfigSpeaksOfProxies(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{shell: start(t, testcluster.Options{Brokers: 1})}
		announce := func(p adminext.Proxy) { d.OK(d.Brokers[0].Addr, code.AnnounceProxy, nil, fastjson.Marshal(&p)) }
		d.expect("config get grpcTraceTopic", 1, "the brokers list none")
		d.expect("config set grpcTraceTopic=T", 1, "edit their files")
		d.expect("config set maxDelayTimeMills=1", 1, "set timerMaxDelaySec")
		d.expect("config set traceOn=false", 0, "grpcTraceTopic")

		announce(adminext.Proxy{Host: "p", MaxMessageSize: 4 << 20})
		time.AfterFunc(time.Second, func() { announce(adminext.Proxy{Host: "p", MaxMessageSize: 5 << 20}) })
		d.expect("config set maxMessageSize=5MB", 0, "!warning")
		d.expect("config set maxMessageSize=6MB", 0, "p:0 has not taken maxMessageSize over")

		announce(adminext.Proxy{
			Host: "p", MaxMessageSize: 9, SizeKey: "proxyBufferBytes", MaxDelayMs: 7000, DelayKey: "maxDelayTimeMills",
			TraceTopic: "T",
		})
		d.expect("config set timerMaxDelaySec=30d", 0, "is only 7 .*remove maxDelayTimeMills")
		d.expect("config get maxMessageSize grpcTraceTopic", 0, "only 9 .*raise proxyBufferBytes",
			"^grpcTraceTopic T .*proxy p:0")
		announce(adminext.Proxy{Host: "old"})
		d.expect("config get maxMessageSize maxDelayTimeMills", 3, "old:0 are unknown", "7000 ms", "does not tell")
	})
}

func TestStatusNamesSettingsThatNoServerKnows(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{shell: start(t, testcluster.Options{
			Brokers: 1, Keys: testcluster.Keys{"flushDiskTyp": "SYNC_FLUSH", "grpcServerPort": "1"},
			NamesKeys: testcluster.Keys{"listenPrt": "1"},
		})}
		d.expect("status", 0, "setting flushDiskTyp; .*"+d.Brokers[0].Addr, "setting listenPrt; .*"+d.Names,
			"!all is well")
		d.OK(d.Brokers[0].Addr, code.AnnounceProxy, nil, []byte(`{"host":"p","port":1,"unknownKeys":"colour"}`))
		d.await("status", "setting colour; .*p:1")
	})
}
