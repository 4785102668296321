package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/message"
)

func queryCommands() []command {
	const begin, end = "earliest store time: " + timeSyntax, "latest store time"
	group := opt("g", "consumerGroup", kindName, "with -d, deliver the message to a member of this group now")
	client := opt("d", "clientId", kindName, "with -g, the member")
	charset := opt("f", "bodyFormat", kindText, "print the body, decoded from this charset")
	return []command{{
		name: "queryMsgById", brief: "Shows a message by its offset id.",
		example: "-t Orders -i 7F00000100002A9F0000000000000000",
		run:     listing(queryMsgByID),
		options: []option{
			topicOption, required("i", "msgId", kindName, "ids, separated by commas"),
			group, client, charset, routeOption,
			opt("s", "sendMessage", kindBool, "send the message again"),
			opt("u", "unitName", kindText, "has no effect"),
		},
	}, {
		name: "queryMsgByKey", brief: "Finds messages by key.",
		example: "-t Orders -k order-42",
		run:     queryMsgByKey, json: true,
		options: []option{
			topicOption, required("k", "msgKey", kindName, "key"), routeOption,
			opt("b", "beginTimestamp", kindTime, begin), opt("e", "endTimestamp", kindTime, end),
			opt("m", "maxNum", kindInt32, "messages per broker (default 64)"),
			opt("p", "keyType", kindText, "K for keys, T for tags"),
			opt("l", "lastKey", kindText, "continue after this #IndexKey"),
		},
	}, {
		name: "queryMsgByUniqueKey", brief: "Shows a message by the id that its producer assigned.",
		example: "-t Orders -i 7F0000013A5C18B4AAC2054E61A90000",
		run:     listing(queryMsgByUniqueKey),
		options: []option{
			topicOption, required("i", "msgId", kindName, "message id"), group, client, routeOption,
			opt("a", "showAll", kindFlag, "show up to 32 messages with this id"),
			opt("s", "startTime", kindTime, begin), opt("e", "endTime", kindTime, end),
		},
	}, {
		name: "queryMsgByOffset", brief: "Shows the message at an offset of a queue.",
		example: "-t Orders -b broker-a -i 0 -o 42",
		run:     listing(queryMsgByOffset),
		options: []option{
			topicOption, required("b", "brokerName", kindName, "broker name"),
			required("i", "queueId", kindInt32, "queue"), required("o", "offset", kindInt64, "offset"),
			charset, opt("r", "routeTopic", kindText, "use the route of this topic"),
		},
	}, {
		name: "queryCq", brief: "Shows ConsumeQueue entries and the results of a consumer group's filter.",
		example: "-t Orders -q 0 -i 42",
		run:     queryCq,
		options: []option{
			topicOption, required("q", "queue", kindInt32, "queue"), required("i", "index", kindInt64, "first offset"),
			opt("c", "count", kindInt32, "number of entries (default 10)"),
			opt("b", "broker", kindText, "broker, as host:port"), opt("g", "consumer", kindText, "consumer group"),
		},
	}}
}

// query searches the topic of -t, from the time of an option until that of -e. The messages of an LMQ are
// indexed under its parent.
func (t *tool) query(q adminclient.KeyQuery, beginKey string) (_ []*adminclient.Message, err error) {
	q.Begin, q.End, err = t.timeRange(beginKey, "e")
	if err != nil {
		return nil, err
	}
	brokers, err := t.topicBrokers()
	if err != nil {
		return nil, err
	}
	topic := t.opts.text("t")
	q.Topic = adminclient.StoredIn(topic, t.opts.textOr(routeOption.key(), topic))
	return t.client.QueryMessages(t.ctx, brokers, q)
}

func queryMsgByKey(t *tool) error {
	q := adminclient.KeyQuery{
		Key: t.opts.text("k"), Type: adminclient.KeyType(cmp.Or(t.opts.text("p"), "K")), LastKey: t.opts.text("l"),
		Limit: t.opts.int32("m", 64),
	}
	if q.Type != adminclient.ByKey && q.Type != adminclient.ByTag {
		return fmt.Errorf("option -p wants K or T, not %q", q.Type)
	}
	found, err := t.query(q, "b")
	if err != nil {
		return err
	}
	tb := t.table("%-50v %4v %40v %-200v",
		"#Message ID", "#QID", "#Offset", "#IndexKey")
	for _, m := range found {
		hour := time.UnixMilli(m.Record.StoreTimestamp()).Truncate(time.Hour).UnixMilli()
		indexKey := fmt.Sprintf("%d@%s@%s@%s@%s@%d", hour, m.Topic(), q.Type, q.Key, m.ID(), m.Record.PhyOffset())
		tb.add(m.ID(), m.Record.QueueID(), m.QueueOffset(), indexKey)
	}
	tb.end(nil)
	return nil
}

func queryMsgByUniqueKey(t *tool) error {
	found, err := t.query(adminclient.KeyQuery{Key: t.opts.text("i"), Type: adminclient.ByUniqueID, Limit: 32}, "s")
	if err != nil {
		return err
	}
	if t.opts.has("d") {
		return t.consumeDirectly(found[0])
	}
	if !t.opts.has("a") {
		found = found[:1]
	}
	for _, m := range found {
		if err := t.printMessageDetails(m, false); err != nil {
			return err
		}
	}
	return nil
}

// messageByID asks the topic's brokers and then, like Apache's tool, the address inside the id.
func (t *tool) messageByID(id string) (m *adminclient.Message, _ error) {
	topic := t.opts.text("t")
	brokers, err := t.topicBrokers()
	if err == nil {
		m, err = t.client.MessageByID(t.ctx, brokers, topic, id)
	}
	if addr, position, idErr := message.ParseID(id); err != nil && idErr == nil {
		if m, err := t.client.MessageAt(t.ctx, adminclient.Broker{Addr: addr.String()}, topic, position); err == nil {
			return m, nil
		}
	}
	return m, err
}

func queryMsgByID(t *tool) error {
	ids := cli.SplitList(t.opts.text("i"), ",")
	if len(ids) == 0 {
		return errors.New("option -i lists no id")
	}
	return adminclient.ForEach(ids, func(id string) error {
		m, err := t.messageByID(id)
		switch {
		case err != nil:
			return err
		case t.opts.has("d"):
			return t.consumeDirectly(m)
		case t.opts.bool("s", false):
			return t.resend(m)
		}
		return t.printMessageDetails(m, true)
	})
}

func (t *tool) consumeDirectly(m *adminclient.Message) error {
	if err := t.opts.requires("d", "g"); err != nil {
		return err
	}
	r, err := t.client.ConsumeDirectly(t.ctx, m, t.opts.text("g"), t.opts.text("d"))
	if err != nil {
		return err
	}
	t.printf("ConsumeMessageDirectlyResult [order=%t, autoCommit=%t, consumeResult=%s, remark=%s, spentTimeMills=%d]\n",
		r.Order, r.AutoCommit, orNull(string(r.ConsumeResult)), orNull(r.Remark), r.SpentTimeMills)
	t.collect(cli.Members(r, cli.Object{"msgId": m.ID()}))
	return nil
}

func queryMsgByOffset(t *tool) error {
	topic := t.opts.text("t")
	offset := t.opts.int64("o", 0)
	q, err := t.client.TopicQueue(t.ctx, cmp.Or(t.opts.text("r"), topic), t.opts.text("b"), t.opts.int32("i", 0))
	if err != nil {
		return err
	}
	q.Topic = topic
	result, err := t.client.Pull(t.ctx, q, adminclient.PullOptions{Offset: offset, Limit: 1})
	if err != nil {
		return err
	}
	if len(result.Messages) == 0 {
		t.warnf("there is no message at offset %d: %s", offset, result.Status)
		return nil
	}
	return t.printMessageDetails(result.Messages[0], true)
}

func queryCq(t *tool) error {
	b := adminclient.Broker{Addr: t.opts.text("b")}
	if b.Addr == "" {
		brokers, err := t.topicBrokers()
		if err != nil {
			return err
		}
		b = brokers[0]
	}
	q := b.Queue(t.opts.text("t"), t.opts.int32("q", 0))
	first := t.opts.int64("i", 0)
	r, err := t.client.QueueEntries(t.ctx, q, first, t.opts.int32("c", 10), t.opts.text("g"))
	if err != nil {
		return err
	}
	rule := strings.Repeat("=", 38)
	if r.SubscriptionData != nil {
		subscription := fastjson.Encoder{Pretty: true}.Marshal(r.SubscriptionData)
		t.printText(fmt.Sprintf("Subscription data: \n%s\n%s\n", subscription, rule))
	}
	if r.SubscriptionData != nil || r.FilterData != "" {
		t.printf("Filter data: \n%s\n%s\n", orNull(r.FilterData), rule)
	}
	t.printf("Queue data: \nmax: %d, min: %d\n%s\n", r.MaxQueueIndex, r.MinQueueIndex, rule)
	var entries []cli.Object
	for i, e := range r.QueueData {
		entries = append(entries, cli.Members(e, cli.Object{"index": first + int64(i)}))
		t.printf("idx: %d\nConsumeQueueData{physicOffset=%d, physicSize=%d, tagsCode=%d, ",
			first+int64(i), e.PhysicOffset, e.PhysicSize, e.TagsCode)
		t.printf("extendDataJson='%s', bitMap='%s', eval=%t, msg='%s'}\n%s\n",
			orNull(e.ExtendDataJSON), orNull(e.BitMap), e.Eval, orNull(e.Msg), rule)
	}
	t.printJSON(cli.Members(r, cli.Object{"queueData": entries}))
	return nil
}
