// Package admin runs every command of Castor's mqadmin once against a name server and a broker in this process.
package admin

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestMain(m *testing.M) {
	// they serve the process
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/cloudwego/netpoll.(*defaultPoll).Wait"))
}

// cluster is a name server, a broker, and a client that produces and consumes.
type cluster struct {
	t      *testing.T
	names  string
	broker string
	dir    string
	words  *strings.Replacer // what $NAMES in a command line stands for
	ran    map[string]bool   // commands
}

func start(t *testing.T) *cluster {
	t.Helper()
	return attach(t, testcluster.Start(t, testcluster.Options{Brokers: 1}))
}

// attach waits for the first broker of some servers.
func attach(t *testing.T, servers *testcluster.Cluster) *cluster {
	t.Helper()
	dir := filepath.Dir(servers.Brokers[0].StorePath())
	c := &cluster{t: t, names: servers.Names, broker: servers.Brokers[0].Addr, dir: dir, ran: map[string]bool{}}
	c.words = strings.NewReplacer("$BROKER", c.broker, "$NAMES", c.names, "$DIR", dir)
	c.until("the broker to register", "topicList", "(?m)^TBW102$")
	return c
}

// patience bounds every wait of these tests.
const patience = 30 * time.Second

// getenv keeps the files of a test in virtual time, which cannot set variables, in its own folder.
func (c *cluster) getenv(name string) string {
	if name == "TMPDIR" && simnet.Of(c.t) != nil {
		return c.t.TempDir()
	}
	return os.Getenv(name)
}

// run runs a command line and returns what it printed.
func (c *cluster) run(line string) (exit int, stdout, stderr string) {
	var out, errs bytes.Buffer
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	words := strings.Split(c.words.Replace(line), " ")
	c.ran[words[0]] = true
	env := cli.Env{Getenv: c.getenv, Stdin: os.Stdin, Stdout: &out, Stderr: &errs}
	if n := simnet.Of(c.t); n != nil {
		env.Net = n.Endpoint(simnet.Loopback)
	}
	exit = mqadmin.MainIn(ctx, env, append(words, "-n", c.names))
	return exit, out.String(), errs.String()
}

// retriesHint matches the line that every new number of retries gets.
var retriesHint = regexp.MustCompile(`.* retries applies to gRPC consumers.*\n`)

// must runs a command that has to work, and checks what it prints. It returns the groups of the pattern.
func (c *cluster) must(line, pattern string) []string {
	c.t.Helper()
	exit, out, errs := c.run(line)
	errs = retriesHint.ReplaceAllString(undoHint.ReplaceAllString(errs, ""), "")
	found := regexp.MustCompile(c.words.Replace(pattern)).FindStringSubmatch(out)
	if exit != 0 || errs != "" || found == nil {
		c.t.Fatalf("%s\nexit %d, stderr %q, want output like\n%s\ngot\n%s", line, exit, errs, c.words.Replace(pattern), out)
	}
	return found[1:]
}

// warns runs a command that must succeed with one warning. It returns the standard output.
func (c *cluster) warns(line, warning string) string {
	c.t.Helper()
	exit, out, errs := c.run(line)
	errs = retriesHint.ReplaceAllString(undoHint.ReplaceAllString(errs, ""), "")
	if exit != 0 || strings.Count(errs, "\n") != 1 || !strings.Contains(errs, warning) {
		c.t.Errorf("%s: exit %d, stderr %q, want the warning %q", line, exit, errs, warning)
	}
	return out
}

// findsNothing runs a query that must succeed with a warning and no output.
func (c *cluster) findsNothing(line, warning string) {
	c.t.Helper()
	if out := c.warns(line, warning); out != "" {
		c.t.Errorf("%s printed %q", line, out)
	}
}

// refused runs a command that has to fail.
func (c *cluster) refused(line, pattern string) {
	c.t.Helper()
	exit, _, errs := c.run(line)
	if exit != 1 || strings.Count(errs, "\n") != 1 || !regexp.MustCompile(pattern).MatchString(errs) {
		c.t.Errorf("%s: exit %d, stderr %q, want one line like %s", line, exit, errs, pattern)
	}
}

// until repeats a command until its output is as wanted: routes follow a moment after the change.
func (c *cluster) until(what, line, pattern string) {
	c.t.Helper()
	check.Until(c.t, what, func() (any, bool) {
		exit, out, errs := c.run(line)
		seen := fmt.Sprintf("%s: exit %d, %s\n%s", line, exit, errs, out)
		return seen, exit == 0 && regexp.MustCompile(c.words.Replace(pattern)).MatchString(out)
	})
}

// member is a client that is online: a producer and a consumer, which answers what tools ask of it.
type member struct {
	client *remoting.Client
	info   body.ConsumerRunningInfo
}

func (m *member) Opened(*remoting.Conn)    {}
func (m *member) BurstEnd()                {}
func (m *member) Answered(remoting.Answer) {}
func (m *member) Closed(*remoting.Conn)    {}
func (m *member) Serve(r *remoting.Request) {
	switch code.Request(r.Code) {
	case code.GetConsumerRunningInfo:
		_ = r.OK(nil, fastjson.Marshal(&m.info))
	case code.ConsumeMessageDirectly:
		_ = r.OK(nil, fastjson.Marshal(&body.ConsumeMessageDirectlyResult{AutoCommit: true, ConsumeResult: body.CRSuccess, SpentTimeMills: 1}))
	default:
		r.Reply(code.Success, "", nil, nil)
	}
}

// join brings the member online in groups P and G, and has G read the topic T.
func (c *cluster) join() *member {
	c.t.Helper()
	m := &member{info: body.ConsumerRunningInfo{Properties: map[string]string{"messageModel": "CLUSTERING"}, SubscriptionSet: []body.SubscriptionData{{Topic: "T", SubString: "TagA"}},
		MqTable: map[body.MessageQueue]body.ProcessQueueInfo{}}}
	for id := range int32(2) {
		m.info.MqTable[body.MessageQueue{BrokerName: "broker-a", QueueID: id, Topic: "T"}] = body.ProcessQueueInfo{CommitOffset: 1}
	}
	m.client = remoting.NewClient(m, nil)
	c.t.Cleanup(m.client.Close)
	subscription := body.SubscriptionData{Topic: "T", SubString: "TagA", TagsSet: []string{"TagA"}, ExpressionType: "TAG", SubVersion: 1}
	m.call(c, code.HeartBeat, &header.HeartbeatRequest{}, fastjson.Marshal(&body.HeartbeatData{ClientID: "10.0.0.9@test", ProducerDataSet: []body.ProducerData{{GroupName: "P"}},
		ConsumerDataSet: []body.ConsumerData{{GroupName: "G", ConsumeType: body.ConsumePassively, MessageModel: body.Clustering, ConsumeFromWhere: body.ConsumeFromFirstOffset,
			SubscriptionDataSet: []body.SubscriptionData{subscription}}}}))
	return m
}

func (m *member) call(c *cluster, rc code.Request, h header.Appender, data []byte) *remoting.Reply {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r, err := m.client.Call(ctx, c.broker, rc, h, data)
	if err == nil {
		err = r.Err()
	}
	if err != nil {
		c.t.Fatalf("%s: %v", rc, err)
	}
	return r
}

// send sends a message to a queue of T and returns its two ids.
func (m *member) send(c *cluster, queue int32, tag, key, text string) (unique, offset string) {
	c.t.Helper()
	unique = fmt.Sprintf("%032X", len(text)+int(queue)<<8)
	props := message.AppendProp(message.AppendProp(message.AppendProp(nil, message.PropTags, tag), message.PropKeys, key), message.PropUniqueKey, unique)
	r := m.call(c, code.SendMessage, &header.SendMessageRequest{ProducerGroup: "P", Topic: "T", DefaultTopic: "TBW102", DefaultTopicQueueNums: 4, QueueID: queue, BornTimestamp: 1,
		Properties: string(props)}, []byte(text))
	var sent header.SendMessageResponse
	check.NoError(c.t, r.Decode(&sent))
	return unique, sent.MsgID
}

func (m *member) commit(c *cluster, queue int32, offset int64) {
	m.call(c, code.UpdateConsumerOffset, &header.UpdateConsumerOffsetRequest{ConsumerGroup: "G", Topic: "T", QueueID: header.Some(queue), CommitOffset: header.Some(offset)}, nil)
}

func TestEveryCommand(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Chdir(t.TempDir())
	c := start(t)
	topics(c)
	m := c.join()
	m.send(c, 0, "TagA", "k0", "zero")
	unique, offset := m.send(c, 1, "TagB", "k1 both", "first")
	m.send(c, 1, "TagA", "k2 both", "second")
	m.commit(c, 0, 1)
	m.commit(c, 1, 1)
	messages(c, unique, offset)
	groups(c)
	usersAndRules(c)
	quotas(c)
	servers(c)
	exports(c)
	traces(c, m)
	latencies(c)
	exportedMetrics(c)
	goodbye(c)
	transactions(c, m)
	recovery(c, m)
	coldReads(c)
	retention(c)
	compaction(c)
	liteTopics(c, m)
	c.warns("forgetProxy -p nobody", "no broker knows")
	c.refused("joinCluster -b broker-a -t nobody", "knows no other broker group")
	c.refused("assignBrokerName -b broker-a -a nobody:1", "has claimed the name")
	c.must("dismissConflicts", "conflicts dismissed: 0")
	c.must("finishUpgrade", "is at format level 8")
	c.covered()
}

// ofGroups are the commands about controllers, which this broker does not have: tests/clients/interop/ha runs them.
var ofGroups = []string{"getControllerMetaData", "getControllerConfig", "updateControllerConfig", "getSyncStateSet", "getBrokerEpoch", "electMaster", "cleanBrokerMetadata",
	"reviveSite", "reviveQuorum"}

// ofContainers are the commands that the tests of app/server/container run.
var ofContainers = []string{"addBroker", "removeBroker"}

// covered checks that every command of the table has run.
func (c *cluster) covered() {
	c.t.Helper()
	var out bytes.Buffer
	if exit := mqadmin.Main(context.Background(), []string{"help"}, &out, &out); exit != 0 {
		c.t.Fatal(out.String())
	}
	list := regexp.MustCompile(`(?m)^   (\w+) `).FindAllStringSubmatch(out.String(), -1)
	if len(list) < 40 {
		c.t.Errorf("the help lists %d commands", len(list))
	}
	for _, m := range list {
		if !c.ran[m[1]] && !slices.Contains(slices.Concat(ofGroups, ofContainers, ofStaticTopics), m[1]) {
			c.t.Errorf("no case runs %s", m[1])
		}
	}
}
