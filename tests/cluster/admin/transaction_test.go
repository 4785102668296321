package admin

import (
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// transactions follows the recipes of docs/develop/sending.md#transactions.
func transactions(c *cluster, m *member) {
	c.must("updateTopic -c DefaultCluster -t orders -a +dedup.window.seconds=60", "success")
	m.call(c, code.SendMessage, &header.SendMessageRequest{
		ProducerGroup: "P", Topic: "orders", DefaultTopic: "TBW102",
		Properties: "TRAN_MSG\x01true\x02PGROUP\x01offline\x02UNIQ_KEY\x01order1",
	}, []byte("undecided"))
	discard := func() {
		m.call(c, code.UpdateBrokerConfig, nil,
			[]byte("transactionCheckMax=0\ntransactionTimeOut=0\ntransactionCheckInterval=10"))
		c.until("the discard", "brokerStatus -b $BROKER", `transactionsDiscarded\s*: 1`)
		m.call(c, code.UpdateBrokerConfig, nil, []byte("transactionCheckMax=15"))
	}
	discard()
	const list = "printMsg -t TRANS_CHECK_MAX_TIME_TOPIC"
	c.until("the route of the discard topic", list, "undecided")
	id := c.must(list, `msgId=(\w+)`)[0]
	c.must("resumeCheckHalfMessage -i "+id, "checked again")
	discard()
	c.refused("resumeCheckHalfMessage -t other", "no discarded transaction")
	c.must("resumeCheckHalfMessage -t orders", "checked again: 1")
	discard()
	c.must("resumeCheckHalfMessage -i order1", "checked again")
	c.must("brokerStatus -b $BROKER", `transactionsOpen\s*: 1`)
	c.refused("resumeCheckHalfMessage -i unknown", ".")
}
