package clustercmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/cli/mqadmin"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// TestFindingAnOrderFromTheManual runs the commands of the page in their order, and compares its
// samples with the real output.
func TestFindingAnOrderFromTheManual(t *testing.T) {
	page := manual.Pages(t, "../../..")["docs/operate/find.md"]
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
