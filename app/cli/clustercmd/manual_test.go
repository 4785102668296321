package clustercmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// findPage returns the page on finding messages, and apart from it the section on a stuck consumer.
func findPage(t *testing.T) (page, stuck string) {
	before, rest, _ := strings.Cut(manual.Pages(t, "../../..")["docs/operate/find.md"], "\n## A stuck consumer\n")
	stuck, after, _ := strings.Cut(rest, "\n## ")
	return before + "\n## " + after, stuck
}

// TestAStuckConsumerFromTheManual plays an orderly consumer that fails on the third of five payments.
func TestAStuckConsumerFromTheManual(t *testing.T) {
	const member = "10.0.0.31@7#1"
	_, section := findPage(t)
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Brokers: 1})
		addr := s.Brokers[0].Addr
		s.ok("topic create Payments -queues 1", "")
		s.ok("consumer create ledger", "")
		s.OK(addr, code.HeartBeat, nil, []byte(`{"clientID":"`+member+`","consumerDataSet":[{"groupName":"ledger",`+
			`"consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING","subscriptionDataSet":[`+
			`{"topic":"Payments","subString":"*"},{"topic":"%RETRY%ledger","subString":"*"}]}]}`))
		for i := range 5 {
			s.ok(fmt.Sprint("produce Payments -key payment-", i+1), `{"amount": "12,50"}`)
		}
		pull := func(topic string, offset int64) {
			h := testcluster.Pull("ledger", topic, 0, offset)
			h.SysFlag, h.CommitOffset = h.SysFlag|rocketmq.PullCommit, offset
			_, _ = s.Call(addr, code.PullMessage, h, nil) // An empty queue answers with an error.
		}
		pull("%RETRY%ledger", 0)
		pull("Payments", 0)
		pull("Payments", 2)
		time.Sleep(45 * time.Second)

		// The page shows a Java client, which tells its subscriptions and its queues when it is asked.
		told := strings.NewReplacer(" GO ", " JAVA ", "  ?\n", "  Payments: *\n",
			"0    -\n", "0 "+member+"\n", "3    -\n", "3 "+member+"\n")
		for _, step := range manual.Steps(section) {
			line := strings.TrimPrefix(step.Commands, "castor ")
			skips := strings.Contains(line, "-skip")
			if skips {
				time.AfterFunc(time.Second, func() { pull("Payments", 2); pull("Payments", 3) })
			}
			var printed output
			check.Equal(t, line, s.main(t.Context(), line, nil, &printed, &printed), 0)
			if err := manual.Match(step.Sample, told.Replace(printed.String())); err != nil {
				t.Error(err)
			}
			if skips {
				s.OK(addr, code.UpdateConsumerOffset, testcluster.Commit("ledger", "Payments", 0, 5), nil)
				time.Sleep(10 * time.Second)
			}
		}
	})
}

// TestFindingAnOrderFromTheManual runs the commands of the page in their order, and compares its
// samples with the real output.
func TestFindingAnOrderFromTheManual(t *testing.T) {
	page, _ := findPage(t)
	s := start(t, testcluster.Options{Brokers: 1})
	t.Setenv("NAMESRV_ADDR", s.Names)
	s.loseOrders()

	var printed strings.Builder
	for _, step := range manual.Steps(page) {
		begin := printed.Len()
		for line := range strings.Lines(step.Commands) {
			if rest, ok := strings.CutPrefix(line, "castor "); ok {
				printed.WriteString(s.ok(rest, ""))
			} else if exit := mqadmin.Main(t.Context(), strings.Fields(line)[1:], &printed, &printed); exit != 0 {
				t.Fatalf("%s%s", line, &printed)
			}
		}
		if err := manual.Match(step.Sample, printed.String()[begin:]); err != nil {
			t.Error(err)
		}
	}
	for _, want := range []string{"Resent 1 dead", "Dismissed 1", "repeats 1", fmt.Sprintf("%032d", 1002)} {
		check.Equal(t, "the commands print "+want, strings.Contains(printed.String(), want), true)
	}

	for key, state := range map[string]string{
		"order-1001": "resent", "order-1002": "waiting", "order-1003": "rolled-back",
		"order-1001 -group shipping": "filtered",
	} {
		answer := s.ok("find "+key, "")
		if !strings.Contains(answer, "  "+state) || !strings.Contains(page, "\n| `"+state+"`") {
			t.Errorf("%s is not %s, or the page does not explain that:\n%s", key, state, answer)
		}
	}
}

// loseOrders sends an order that billing gives up and shipping filters, a timer, and one that is rolled back.
func (s *shell) loseOrders() {
	addr := s.Brokers[0].Addr
	s.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic("Orders", 1), nil)
	send := func(number int, props ...string) int64 {
		props = append(props, message.PropKeys, fmt.Sprint("order-", number), message.PropTags, "paid",
			message.PropUniqueKey, fmt.Sprintf("%032d", number))
		id, _ := s.OK(addr, code.SendMessage, testcluster.Send("Orders", 0, props...), []byte("{}")).Ext("msgId")
		_, position, err := message.ParseID(id)
		check.NoError(s.t, err)
		return position
	}
	first := send(1001)
	send(1002, message.PropTimerDelaySec, "3600")
	s.OK(addr, code.EndTransaction, &header.EndTransactionRequest{
		CommitLogOffset: send(1003, message.PropTransaction, "true", message.PropProducerGroup, "p"),
		ProducerGroup:   "p", CommitOrRollback: message.FlagRollback,
	}, nil)
	for group, tags := range map[string]string{"billing": "*", "shipping": "shipped", "audit": "*"} {
		s.OK(addr, code.HeartBeat, nil, fmt.Appendf(nil, `{"clientID":"c","consumerDataSet":[{"groupName":%q,`+
			`"consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING","subscriptionDataSet":[`+
			`{"topic":"Orders","subString":%q},{"topic":"%%RETRY%%%s","subString":"*"}]}]}`, group, tags, group))
		s.OK(addr, code.UpdateConsumerOffset, testcluster.Commit(group, "Orders", 0, 1), nil)
	}
	s.OK(addr, code.ConsumerSendMsgBack,
		&header.ConsumerSendMsgBackRequest{Group: "billing", Offset: first, DelayLevel: -1}, nil)
	s.AwaitRoute("Orders", "%DLQ%billing", "%RETRY%billing", "%RETRY%shipping")
	send(1004)
	s.ok("consumer reset billing -topic Orders -to latest", "")
}
