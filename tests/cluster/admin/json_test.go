package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// holds reports whether got has the members and the items of want. An empty array stands for itself,
// and "#" for any number.
func holds(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		members, ok := got.(map[string]any)
		for name, value := range want {
			member, present := members[name]
			ok = ok && present && holds(member, value)
		}
		return ok
	case []any:
		items, ok := got.([]any)
		for _, value := range want {
			ok = ok && slices.ContainsFunc(items, func(item any) bool { return holds(item, value) })
		}
		return ok && (len(want) > 0 || len(items) == 0)
	}
	_, isNumber := got.(float64)
	return got == want || isNumber && want == "#"
}

func documents(text string) (list []any, _ error) {
	for decoder := json.NewDecoder(strings.NewReader(text)); ; {
		var document any
		if err := decoder.Decode(&document); err == io.EOF {
			return list, nil
		} else if err != nil {
			return nil, err
		}
		list = append(list, document)
	}
}

// printsJSON runs a command with --json, which must succeed and print as many documents as want has.
func (c *cluster) printsJSON(line, want string) error {
	exit, out, errs := c.run(line + " --json")
	got, err := documents(out)
	wanted := check.Must(documents(c.words.Replace(want)))
	if exit != 0 || err != nil || !slices.EqualFunc(got, wanted, holds) {
		return fmt.Errorf("%s: exit %d, %v, stderr %q\nwant %s\ngot  %s", line, exit, err, errs, want, out)
	}
	return nil
}

// readingCases are command lines, each with what its JSON must have.
var readingCases = [][2]string{
	{"status", `{"healthy":true}`},
	{"clusterList", `[{"brokerName":"broker-a","bid":0,"addr":"$BROKER"}]`},
	{"topicList", `["T"]`},
	{"topicRoute -t T", `{"queueDatas":[{"readQueueNums":2}]}`},
	{"topicStatus -t T", `[{"qid":1,"maxOffset":2}]`},
	{"topicClusterList -t T", `["DefaultCluster"]`},
	{"allocateMQ -t T -i a,b,c", `{"result":{"b":[{"queueId":1}],"c":[]}}`},
	{"getConsumerConfig -g G", `[{"brokerName":"broker-a","retryMaxTimes":16,"subscriptionDataSet":[]}]`},
	{"getConsumerConfig -g None", `[]`},
	{"consumerProgress -g G", `[{"topic":"T","qid":1,"diff":1}]`},
	{"previewResetOffset -g G -t T -s 0", `[{"queueId":1,"replayed":1}]`},
	{"missedMessages -g G", `[]`},
	{"history -s Topic:T", `{"events":[{"broker":"broker-a"}]}`},
	{"consumerConnection -g G", `[{"clientId":"10.0.0.9@test"}]`},
	{"consumerStatus -g G", `{"sameSubscriptions":true,"rebalanced":true,"members":[{"state":{"mqPopTable":[]}}]}`},
	{"consumerStatus -g G -i 10.0.0.9@test",
		`{"jstack":null,"mqTable":[{"topic":"T","queueId":1,"commitOffset":1,"lastPullTimestamp":null}]}`},
	{"producerConnection -g P -t T", `[{"clientId":"10.0.0.9@test"}]`},
	{"producer -b $BROKER", `[{"group":"P"}]`},
	{"queryMsgById -t T -f UTF-8 -i $OFFSET", `[{"body":"first","keys":["k1","both"],"tag":"TagB","queueOffset":0,
		"storeTimestamp":"#","tracks":[{"consumerGroup":"G","trackType":"CONSUMED_BUT_FILTERED","error":null}]}]`},
	{"queryMsgById -t T -g G -d 10.0.0.9@test -i $OFFSET", `[{"consumeResult":"CR_SUCCESS","remark":null}]`},
	{"queryMsgByKey -t T -k both", `[{"offset":0},{"offset":1}]`},
	{"queryMsgByUniqueKey -t T -i $UNIQUE", `[{"msgId":"$UNIQUE","offsetMsgId":"$OFFSET"}]`},
	{"queryMsgByOffset -t T -b broker-a -i 0 -o 0 -f GBK", `[{"body":"中\n"}]`},
	{"queryMsgByOffset -t T -b broker-a -i 0 -o 9", `[]`},
	{"queryCq -t T -q 1 -i 1",
		`{"maxQueueIndex":2,"subscriptionData":null,"queueData":[{"index":1,"physicSize":"#"}]}`},
	{"queryMsgTraceById -t Trace -i ID", `[{"type":"Pub","group":"P","costMs":7,"eventTimestamp":1000,"success":true},
		{"type":"Sub","group":"G","costMs":12,"success":false}]`},
	{"queryMsgTraceById -t Trace -i none", `[]`},
	{"printMsg -t T", `{"bodyBase64":"1tAK"} {"body":"first"} {"body":"second","properties":{"TAGS":"TagA"}}`},
	{"printMsg -t T -s None", ``},
	{"printMsgByQueue -t T -a broker-a -i 1 -s TagB -p true -f true", `{"queueId":1} {"tagCounts":{"TagB":1}}`},
	{"consumeMessage -t T -b broker-a -i 1 -c 1", `{"body":"first"}`},
	{"dumpCompactionLog -f $DIR/log", `{"queueOffset":3,"brokerName":null} {"queueOffset":7}`},
	{"exportDeadLetters -g G", `{"body":"dead"}`},
	{"brokerStatus -b $BROKER", `{"$BROKER":{"brokerActive":"true"}}`},
	{"getBrokerConfig -b $BROKER", `{"$BROKER":{"brokerName":"broker-a"}}`},
	{"haStatus -c DefaultCluster", `[{"addr":"$BROKER","master":true,"slaves":[{"inSync":true,"diff":"#"}]}]`},
	{"haStatus -b $REPLICA", `[{"addr":"$REPLICA","master":false,"maxOffset":"#"}]`},
	{"getColdDataFlowCtrInfo -b $BROKER", `{"$BROKER":{"globalAcc":0}}`},
	{"statsAll -t T", `[{"consumerGroup":"G","accumulation":1}]`},
	{"brokerConsumeStats -b $BROKER", `[{"topic":"T","group":"G","diff":1}]`},
	{"getNamesrvConfig", `{"$NAMES":{"orderMessageEnable":"false"}}`},
	{"getControllerMetaData", `{"leaderAddress":"$CONTROLLER"}`},
	{"getControllerConfig", `{"$CONTROLLER":{"enableElectUncleanMaster":"false"}}`},
	{"getSyncStateSet -b broker-a", `{"replicasInfoTable":{"broker-a":{"masterAddress":"$BROKER"}}}`},
	{"getBrokerEpoch -b broker-a", `[{"brokerAddr":"$BROKER","epochList":[{"epoch":1,"endOffset":"#"}]},
		{"brokerAddr":"$REPLICA"}]`},
	{"getUser -b $BROKER -u bob", `[{"userName":"bob","password":"******"}]`},
	{"listUser -b $BROKER", `[{"userName":"bob","password":"******"}]`},
	{"getAcl -b $BROKER -s User:bob", `[{"resource":"Topic:T","actions":["Pub"]}]`},
	{"listAcl -b $BROKER", `[{"subject":"User:bob"}]`},
	{"explainAcl -b $BROKER -s User:bob -r Topic:T -a Pub", `[{"decision":"Allow"}]`},
	{"listQuota -b $BROKER", `[{"subject":"User:bob","limit":50}]`},
	{"getBrokerLiteInfo -c DefaultCluster", `[{"brokerAddr":"$BROKER","currentLmqNum":2,"topicMeta":{"Chats":60}}]`},
	{"getParentTopicInfo -p Chats", `[{"brokerName":"broker-a","ttl":60,"groups":["Agents"]}]`},
	{"getLiteTopicInfo -p Chats -l a", `[{"topicOffset":{"maxOffset":2},"subscriber":[{"clientId":"me"}]}]`},
	{"getLiteClientInfo -p Chats -g Agents -c me", `[{"liteTopicCount":1}]`},
	{"getLiteClientInfo -p Chats -g Agents -c none",
		`[{"liteTopicCount":null,"lastAccessTime":null,"liteTopicSet":[]}]`},
	{"getLiteGroupInfo -p Chats -g Agents -l a",
		`{"totalLagCount":1,"brokers":[{"brokerName":"broker-a","liteTopicOffsetWrapper":{"brokerOffset":2}}]}`},
	{"exportMetadata -c DefaultCluster -f $DIR",
		`{"file":"$DIR/metadata.json","content":{"topicConfigTable":{"T":{"readQueueNums":2}}}}`},
	{"exportConfigs -c DefaultCluster -f $DIR", `{"content":{"clusterScale":{"slaveBrokerSize":1}}}`},
	{"exportMetrics -c DefaultCluster -f $DIR", `{"content":{"totalData":{"totalTps":{"totalNormalInTps":"#"}}}}`},
}

// changingCases run once each, in this order.
var changingCases = [][2]string{
	{"exportDeadLetters -g G -f $DIR/dead", `{"done":1,"total":1}`},
	{"updateOrderConf -t T -m put -v a:1", `{"topic":"T","orderConf":"a:1"}`},
	{"updateOrderConf -t T -m get", `{"orderConf":"a:1"}`},
	{"updateOrderConf -t T -m delete", `{"orderConf":null}`},
	{"resetOffsetByTime -g G -t T -s 0", `[{"queueId":1,"offset":0}]`},
	{"undoResetOffset -g G -t T", `[{"queueId":1,"offset":1}]`},
	{"resetOffsetByTime -g G -t T -s 0 -b $BROKER -q 1", `{"offset":0}`},
	{"skipAccumulatedMessage -g G -t T", `[{"queueId":1,"offset":2}]`},
	{"dismissMissedMessages -g G", `[{"topic":"T","count":2}]`},
	{"sendMessage -t T -p x", `[{"sendResult":"SEND_OK"}]`},
	{"queryMsgById -t T -s true -i $OFFSET", `[{"originalMsgId":"$UNIQUE","sendResult":{"sendStatus":"SEND_OK"}}]`},
	{"checkMsgSendRT -t T -a 1", `[{"sendResult":true,"rt":"#"}]`},
	{"sendMsgStatus -b broker-a -c 1", `[{"rtMs":"#","sendResult":{"topic":"broker-a","queueOffset":1}}]`},
	{"clusterRT -a 2 -i 0", `[{"brokerName":"broker-a","rtMs":"#","successCount":2,"failCount":0}]`},
}

// startWithData starts a group of two replicas that has what the cases expect.
func startWithData(t *testing.T) *cluster {
	servers := testcluster.Start(t, testcluster.Options{Controllers: 1, Brokers: 2})
	c := attach(t, servers)
	c.until("the master", "getSyncStateSet -b broker-a", `#SyncStateSetNums\t2`)
	replica := servers.Brokers[1].Addr
	if c.must("getSyncStateSet -b broker-a", `#MasterAddr\t(\S+)`)[0] == replica {
		c.broker, replica = replica, c.broker
	}
	words := []string{"$BROKER", c.broker, "$NAMES", c.names, "$DIR", c.dir}
	c.words = strings.NewReplacer(words...)
	c.until("the topic", "updateTopic -c DefaultCluster -t T -r 2 -w 2", "success")
	c.until("the route", "topicRoute -t T", "broker-a")
	m := c.join()
	m.send(c, 0, "TagA", "k0", "\xd6\xd0\n")
	unique, offset := m.send(c, 1, "TagB", "k1 both", "first")
	m.send(c, 1, "TagA", "k2 both", "second")
	m.commit(c, 0, 1)
	m.commit(c, 1, 1)
	c.createTopic("%DLQ%G")
	m.call(c, code.SendMessage,
		&header.SendMessageRequest{ProducerGroup: "P", Topic: "%DLQ%G", DefaultTopic: "TBW102"}, []byte("dead"))
	traces(c, m)
	createLiteTopics(c, m)
	check.NoError(t, os.WriteFile(filepath.Join(c.dir, "log"), compactionLog(t), 0o600))
	c.must("createUser -b $BROKER -u bob -p bob-pw", "success")
	c.must("createAcl -b $BROKER -s User:bob -r Topic:T -a Pub -d Allow", "success")
	c.must("updateQuota -b $BROKER -s User:bob --messagesIn 50", "success")
	c.words = strings.NewReplacer(append(words,
		"$REPLICA", replica, "$CONTROLLER", servers.Controllers[0], "$UNIQUE", unique, "$OFFSET", offset)...)
	clear(c.ran)
	return c
}

func TestEveryCommandWithJSONPrintsIt(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Chdir(t.TempDir())
	c := startWithData(t)
	// Routes, indexes and the replica follow a moment after a change.
	check.Until(t, "all commands print their data", func() (any, bool) {
		var mismatches error
		for _, row := range readingCases {
			mismatches = errors.Join(mismatches, c.printsJSON(row[0], row[1]))
		}
		return mismatches, mismatches == nil
	})
	for _, row := range readingCases {
		if exit, _, errs := c.run(row[0]); exit != 0 {
			t.Errorf("%s fails without --json: %s", row[0], errs)
		}
	}
	for _, row := range changingCases {
		if err := c.printsJSON(row[0], row[1]); err != nil {
			t.Error(err)
		}
	}
	for _, command := range mqadmin.Commands() {
		takesJSON := slices.ContainsFunc(command.Options, func(o cli.Option) bool { return o.Name == "--json" })
		if takesJSON && !c.ran[command.Name] {
			t.Errorf("no case runs %s --json", command.Name)
		}
	}
	c.must("haStatus --json -h", "^usage: ")
	if out := c.warns("consumeMessage -t T -b broker-a -i 1 -o 99 --json", "no matched msg"); out != "" {
		t.Errorf("a note is on standard output: %s", out)
	}
	for _, line := range []string{"printMsg -t T -d false", "queryMsgById -t T -i $OFFSET"} {
		if out := c.must(line+" --json", `(?s)(.*"msgId".*)`)[0]; strings.Contains(out, `"body"`) {
			t.Errorf("%s prints a body: %s", line, out)
		}
	}
}
