package admin

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (c *cluster) createTopic(name string) {
	c.t.Helper()
	c.must("updateTopic -c DefaultCluster -r 1 -w 1 -t "+name, "success")
	c.until("the route", "topicRoute -t "+name, "broker-a")
}

func TestArgumentsAreUsedOrNamed(t *testing.T) {
	c := start(t)
	c.createTopic(`"A"`)
	c.createTopic("B\t")
	c.refused("deleteTopic -c  -t A", "-c wants a name")
	c.warns("deleteTopic -c DefaultCluster -t A\r -t B", "-t is repeated")
	c.refused("topicRoute -t A", "CODE: 17")
	c.must("topicRoute -lt B", "Total:")
	c.warns("deleteTopic -c DefaultCluster -t Typo", `had no topic "Typo"`)
	c.warns("deleteSubGroup -b $BROKER -g Typo", `there is no consumer group "Typo" on`)
	c.warns("deleteKvConfig -s S -k Typo", `has no key "Typo"`)
	c.warns("updateSubGroup -b $BROKER -c DefaultCluster -g G", "-c had no effect")
	c.warns("consumerProgress -t B", "-t had no effect")
	c.must("exportMetadata -c DefaultCluster -t -f $DIR", `topic\.json`)
	c.must("updateBrokerConfig -b $BROKER -k vipChannelEnabled -v false", "success")
	c.refused("updateControllerConfig -a ; -k k -v v", "lists no controller")
	c.refused("wipeWritePerm -b nosuch", `no broker name "nosuch"`)
	c.refused("addWritePerm -b nosuch", `no broker name "nosuch"`)

	c.must("sendMessage -t B -p \xd6\xd0\xce\xc4", "SEND_OK")
	c.until("the message", "printMsg -t B -c GBK", "BODY: 中文")
	t.Setenv("TMPDIR", t.TempDir())
	c.must("queryMsgByOffset -t B -b broker-a -i 0 -o 0 -f GBK", "Message Body: +中文")
	if exit, out, _ := c.run("printMsg -t B -c nosuch"); exit != 1 || out != "" {
		t.Errorf("an unknown charset: exit %d after the output %q", exit, out)
	}
	c.must("wipeWritePerm -b broker-a", "OK")
	c.refused("status", "broker-a cannot take sends: it is drained")
}

func TestResetsSkipOnlyRequestedMessages(t *testing.T) {
	const reset = "resetOffsetByTime -g G -t T -s "
	c := start(t)
	wantLag := func(lag string) {
		t.Helper()
		c.until("the lag", "consumerProgress -g G -s true", "Diff Total: "+lag+"\n")
	}
	c.createTopic("T")
	c.must("updateSubGroup -c DefaultCluster -g G", "success")
	c.must("sendMessage -t T -p x", "SEND_OK")
	c.until("the message", "printMsg -t T", "BODY: x")
	c.must(reset+"-1", "broker-a +0 +1")
	wantLag("0") // The group has never been online, so it has no retry topic.
	c.refused("cloneGroupOffset -s Typo -d G -t T", "Typo has no offsets")
	c.refused(reset+"0 -b $BROKER -q 0 -o 99", "CODE: ")
	wantLag("0")
	c.must(reset+"0 -f false", "broker-a +0 +0")
	c.must(reset+"-1 -f false", "broker-a +0 +0")
	c.refused(reset+"0 -b $BROKER -q -1 -o 0", "negative")
	wantLag("1")

	t.Setenv("TZ", "CST-8")
	c.must(reset+"2020-1-1#8:0:0:0", `\[1577836800000\]`)
	c.must(reset+"1970-01-01#00:00:00:000", "broker-a +0 +0")
	t.Setenv("TZ", "Asia/Beijing")
	if exit, _, stderr := c.run(reset + "2020-1-1#8:0:0:0"); exit != 1 || !strings.Contains(stderr, "Asia/Beijing") {
		t.Errorf("an unknown zone: exit %d, %q", exit, stderr)
	}
	t.Setenv("JAVA_OPT_EXT", "-Xmx1g -Duser.timezone=GMT+08")
	c.must(reset+"2020-1-1#8:0:0:0", `\[1577836800000\]`)
}

// A resend must arrive at once, whatever held the original back or would drop a repetition of it.
func TestResendArrives(t *testing.T) {
	c := start(t)
	m := c.join()
	c.createTopic("R")
	c.must("updateTopic -c DefaultCluster -r 1 -w 1 -t R -a +dedup.window.seconds=600", "success")
	for i, props := range []string{"", "TRAN_MSG\x01true\x02PGROUP\x01P\x02"} {
		key := fmt.Sprintf("%032X", i)
		var sent header.SendMessageResponse
		check.NoError(t, m.call(c, code.SendMessage, &header.SendMessageRequest{
			ProducerGroup: "P", Topic: "R", Properties: props + "UNIQ_KEY\x01" + key,
		}, []byte("body")).Decode(&sent))
		if props != "" {
			m.call(c, code.EndTransaction, &header.EndTransactionRequest{
				ProducerGroup: "P", TranStateTableOffset: sent.QueueOffset, MsgID: key, CommitOrRollback: 8,
				CommitLogOffset: check.Must(strconv.ParseInt(sent.MsgID[16:], 16, 64)),
			}, nil)
		}
		id := c.must(fmt.Sprintf("queryMsgByOffset -t R -b broker-a -i 0 -o %d", 2*i), `OffsetID: +(\w+)`)[0]
		c.must("queryMsgById -t R -s true -i "+id, "SEND_OK")
		c.must("topicStatus -t R", fmt.Sprintf(`broker-a +0 +0 +%d `, 2*i+2))
	}
}

func TestDeletingAGroupWarnsOnlyIfNoBrokerHadIt(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Brokers: 1})
		c := attach(t, servers)
		servers.AddBroker(testcluster.Keys{"brokerName": "second"})
		servers.AwaitRoute("second")
		// A group that a pull has created exists only on that broker.
		pull := &header.PullMessageRequest{ConsumerGroup: "G", Topic: "broker-a"}
		servers.Reply(c.broker, code.PullMessage, pull, nil)
		exit, _, errs := c.run("deleteSubGroup -c DefaultCluster -g G")
		check.Equal(t, "the exit code and the warnings", fmt.Sprint(exit, errs), "0")
		c.warns("deleteSubGroup -c DefaultCluster -g Typo", `there is no consumer group "Typo" on`)
	})
}
