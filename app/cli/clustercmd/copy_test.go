package clustercmd

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// copies has the drawn messages of a seed in the topic T.
type copies struct {
	*daily
	addr      string
	originals []*message.View
	described []string
}

// forDrawn runs a test with an ordinary topic, and with a compacted one.
func forDrawn(t *testing.T, test func(c *copies)) {
	for seed, policy := range []string{"DELETE", "COMPACTION"} {
		t.Run(policy, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				c := &copies{daily: &daily{shell: start(t, testcluster.Options{Brokers: 1, FixedPorts: true})}}
				c.addr = c.Brokers[0].Addr
				c.mqadmin("updateTopic -c DefaultCluster -r 4 -w 4 -t T -a +cleanup.policy=" + policy)
				c.AwaitRoute("T")
				c.SendDrawn(c.addr, "T", testcluster.Draw(uint64(seed)))
				c.originals = c.all("T")
				c.described = c.DescribeTopic(c.addr, "T")
				check.Equal(t, "the stored messages", len(c.originals), len(testcluster.Draw(0)))
				test(c)
			})
		})
	}
}

func (c *copies) all(topic string) (list []*message.View) {
	for queue := range int32(testcluster.DrawnQueues) {
		list = append(list, c.Stored(c.addr, topic, queue)...)
	}
	return list
}

func sortedLines(list []string) string { return strings.Join(slices.Sorted(slices.Values(list)), "\n") }

// expectIn checks that another topic has a copy of each original.
func (c *copies) expectIn(path, topic string) {
	c.t.Helper()
	describe := func(records []*message.View) string {
		var list []string
		for _, v := range records {
			list = append(list, testcluster.Describe(v, message.IsRetryTopic(topic)))
		}
		return sortedLines(list)
	}
	check.Equal(c.t, path, describe(c.all(topic)), describe(c.originals))
}

// expectTimes checks that each original's queue has it so many times.
func (c *copies) expectTimes(path string, times int) {
	c.t.Helper()
	check.Equal(c.t, path, sortedLines(c.DescribeTopic(c.addr, "T")), sortedLines(slices.Repeat(c.described, times)))
}

func TestDrawnMessagesSurviveALine(t *testing.T) {
	forDrawn(t, func(c *copies) {
		lines := c.ok("consume T -json", "")
		c.ok("produce -json", lines)
		c.expectTimes("their own topic", 2)
		c.topics("Other")
		c.ok("produce Other -json", lines)
		c.expectIn("another topic", "Other")
	})
}

func TestDrawnMessagesAreRedeliveredAndResentByID(t *testing.T) {
	forDrawn(t, func(c *copies) {
		c.ok("consumer create G", "")
		client := c.admin()
		home := adminclient.Broker{Name: check.Must(client.Brokers(c.t.Context(), ""))[0].Name, Addr: c.addr}
		for _, v := range c.originals {
			m := check.Must(client.MessageAt(c.t.Context(), home, "T", v.PhyOffset()))
			plan := check.Must(client.PlanRedelivery(c.t.Context(), "G", "T", m))
			check.NoError(c.t, client.Redeliver(c.t.Context(), plan))
			c.mqadmin("queryMsgById -t T -s true -i " + m.OffsetID())
		}
		c.expectIn("redelivered", "%RETRY%G")
		c.expectTimes("resent by id", 2)
	})
}

func TestDrawnDeadLettersAreResentAndExported(t *testing.T) {
	forDrawn(t, func(c *copies) {
		c.ok("consume T -json -group G", "")
		for _, v := range c.originals {
			c.OK(c.addr, code.ConsumerSendMsgBack,
				&header.ConsumerSendMsgBackRequest{Group: "G", Offset: v.PhyOffset(), DelayLevel: -1}, nil)
		}
		c.AwaitRoute("%DLQ%G")
		c.topics("Other")
		c.ok("produce Other -json", c.mqadmin("exportDeadLetters -g G"))
		c.expectIn("exported", "Other")

		c.OK(c.addr, code.HeartBeat, &header.HeartbeatRequest{}, []byte(`{"clientID":"c","consumerDataSet":[
			{"groupName":"G","consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING",
			"subscriptionDataSet":[{"topic":"%RETRY%G","subString":"*"},{"topic":"T","subString":"*"}]}]}`))
		c.ok("deadletter resend G -all", "")
		c.expectIn("resent to the group", "%RETRY%G")
		if !c.admin().IsCompacted(c.t.Context(), adminclient.Broker{Addr: c.addr}.Queue("T", 0)) {
			c.ok("deadletter resend G -all -handled -to-topic", "")
			c.expectTimes("resent to the topic", 2)
		}
	})
}

func TestLinesOfTheLastReleaseAndEditedOnesAreSent(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Brokers: 1})
		s.topics("T", "Edited")
		old := fmt.Sprintf(`{"topic":"T","broker":"gone","queue":3,"offset":0,"id":"A",`+
			`"storedAt":"2027-01-02T20:49:54.000Z","body":%q}`, strings.Repeat("x", 5<<20))
		_, _, notes := s.run("produce -json", old)
		check.Equal(t, notes, strings.Contains(notes, `has no writable queue 3 on "gone"`), true)
		l := s.lines("T")[0]
		check.Equal(t, "the unpacked body", len(*l.Body), 5<<20)

		l.Body = new("edited")
		s.ok("produce Edited -json", string(check.Must(json.Marshal(l))))
		check.Equal(t, "an edited body", s.ok("consume Edited", ""), "edited\n")
	})
}

func TestProduceGoesOnAtALineWithoutADuplicate(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Brokers: 1})
		s.topics("T")
		s.mqadmin("updateTopic -c DefaultCluster -t State -a +cleanup.policy=COMPACTION")
		s.AwaitRoute("State")
		const file = `{"topic":"T","id":17,"body":"a"}` + "\n" + `{"topic":"T","id":"2","body":"b",}` + "\n" +
			`{"topic":"T","id":"3","body":"c"}` + "\n"
		s.fails("produce -json", file+file, "line 2: the line is not one JSON object: invalid character '}'")
		s.fails("produce -json -from-line 2", file+file, "-from-line 3 leaves it out")
		s.fails("produce -json -from-line 3", file+file, "line 5: ")
		s.ok("produce -json -from-line 6", file+file)
		check.Equal(t, "each once", sortedLines(strings.Fields(s.ok("consume T", ""))), "a\nc")
		s.fails("produce -json -from-line 8", file+file, "the input has 6 lines")

		s.fails("produce T -json", `{"body":""}`, "only deletes a key of a compacted topic")
		s.ok("produce State -json", `{"body":"","keys":"k"}`)
		_, _, notes := s.run("produce -json", s.ok("consume State -json", ""))
		check.Equal(t, notes, strings.Contains(notes, "replace newer values"), true)
	})
}
