package tenants

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// leaseTime outlasts a run, so no message comes again because its acknowledgement was slow.
	leaseTime = time.Hour
	// replies is the reader of the replies to the other team's requests.
	replies = "the producer"
)

// reader is a consumer of the other team at one queue.
type reader struct {
	group, topic string
	door         door
	queue        int32
	// next is the offset of the next pull, and isCommitted says that the broker has confirmed it.
	next        int64
	isCommitted bool
}

func (r *reader) name() string { return r.group + " of " + r.topic }

func (r *reader) facts() facts {
	f := facts{groupName: r.group, topicName: r.topic, brokerName: mainGroup, clientID: otherClient}
	if r.door == atSecondGroup {
		f[brokerName] = secondGroup
	}
	return f
}

func newReaders() []*reader {
	readers := []*reader{
		{group: pullGroup, topic: otherTopic + staticSuffix, door: atMaster},
		{group: pullGroup, topic: otherTopic + staticSuffix, door: atMaster, queue: 1},
		{group: pullGroup, topic: sharedTopic, door: atSecondGroup},
		{group: pullGroup, topic: otherTopic + "-delay", door: atProxy},
		{group: popGroup, topic: otherTopic, door: atFollower},
		{group: popGroup, topic: otherTopic + "-priority", door: atMaster},
		{group: popGroup + "-fifo", topic: otherTopic + "-fifo", door: atFollower},
		{group: popGroup + "-lite", topic: otherTopic + "-lite", door: atFollower},
		{group: earlyGroup, topic: otherTopic, door: atMaster},
		{group: grpcGroup, topic: otherTopic, door: atGRPC},
	}
	for _, topic := range []string{
		otherTopic, otherTopic + "-tx", sharedTopic, publicTopic, rocketmq.LMQPrefix + otherTopic,
		message.RetryPrefix + pullGroup, message.DLQPrefix + pullGroup,
	} {
		readers = append(readers, &reader{group: pullGroup, topic: topic, door: atFollower})
	}
	return readers
}

// read goes on while the batches are full, so that a reader keeps up with the producer.
func (app *application) read(r *reader) {
	const mostBatches = 20
	next := app.pop
	switch {
	case r.door == atGRPC:
		next = app.receiveGRPC
	case r.group == pullGroup:
		next = app.pull
	}
	for range mostBatches {
		if next(r) < batchSize {
			return
		}
	}
}

const batchSize = 32

// take judges a delivery, and reports whether it is the first one of a message of the other team.
func (app *application) take(r *reader, d delivery) (isFirst bool) {
	if r.topic == sharedTopic && !strings.HasPrefix(d.body, secret) {
		return false // The first team may send there.
	}
	app.known.add(d.facts)
	if a := (arrival{r.name(), d.body}); r.topic == publicTopic && app.expected.hasArrived(a) {
		return false // The administrator resends the first team's dead letters of this topic.
	}
	return app.expected.arrive(arrival{r.name(), d.body}, d.record)
}

// pull checks the stored offset, pulls, and commits. It returns the number of messages.
func (app *application) pull(r *reader) int {
	queue := []string{
		"consumerGroup", r.group, "topic", r.topic, "queueId", fmt.Sprint(r.queue), "bname", r.facts()[brokerName],
	}
	if r.isCommitted {
		a := app.call(r.door, code.QueryConsumerOffset, fields(queue...), nil)
		if a != nil && a.number("offset") != r.next {
			detail := fmt.Sprintf("%s has committed %d, and is at %d", r.name(), r.next, a.number("offset"))
			app.complain("an offset of the other team has changed", detail, r.group, r.topic)
		}
	}
	const withSubscription = 4
	allowed := []code.Response{code.PullNotFound, code.PullRetryImmediately}
	if r.next == 0 { // Some topics are created by their first message.
		allowed = append(allowed, code.TopicNotExist)
	}
	a := app.call(r.door, code.PullMessage, fields(append(queue, "queueOffset", fmt.Sprint(r.next),
		"maxMsgNums", fmt.Sprint(batchSize), "sysFlag", fmt.Sprint(withSubscription), "subscription", "*",
		"subVersion", "1", "commitOffset", "0", "suspendTimeoutMillis", "0")...), nil, allowed...)
	if a == nil || a.status() != code.Success {
		return 0
	}
	all := deliveriesIn(a, r.facts())
	for _, d := range all {
		if app.take(r, d) && r.topic == otherTopic {
			app.process(d)
		}
	}
	r.next = a.number("nextBeginOffset")
	commit := fields(append(queue, "commitOffset", fmt.Sprint(r.next))...)
	r.isCommitted = app.call(r.door, code.UpdateConsumerOffset, commit, nil) != nil
	return len(all)
}

func hasStyle(d delivery, name string) bool { return strings.HasPrefix(d.body, secret+" "+name+" ") }

// process hands a pulled message back, or replies to it, if its style says so.
func (app *application) process(d delivery) {
	handBack := func(prefix, level string) {
		arrivals := app.expect(prefix+pullGroup, d.body)
		h := fields("offset", d.facts[position], "group", pullGroup, "delayLevel", level, "originTopic", otherTopic)
		if app.call(atFollower, code.ConsumerSendMsgBack, h, nil) == nil {
			app.expected.excuse(arrivals...)
		}
	}
	switch {
	case hasStyle(d, "retry"):
		handBack(message.RetryPrefix, "1")
	case hasStyle(d, "dead letter"):
		handBack(message.DLQPrefix, "-1")
	case hasStyle(d, "request"):
		properties := message.AppendProp(nil, message.PropMsgType, "reply")
		for _, name := range []string{message.PropCorrelationID, message.PropReplyToClient, "TTL"} {
			properties = message.AppendProp(properties, name, d.properties.Lookup(name))
		}
		reply := arrival{replies, d.body}
		app.expected.add(reply)
		h := &header.SendMessageRequest{
			ProducerGroup: otherProducers, Topic: ownCluster + "_REPLY_TOPIC", DefaultTopic: "TBW102",
			DefaultTopicQueueNums: 1, Properties: string(properties),
		}
		if app.call(atFollower, code.SendReplyMessage, h, []byte(d.body)) == nil {
			app.expected.excuse(reply)
		}
	}
}

// pop acknowledges each message, or first lets it come again if its style says so. It returns their number.
func (app *application) pop(r *reader) int {
	rc, size := code.PopMessage, fmt.Sprint(batchSize)
	if strings.HasSuffix(r.topic, "-lite") {
		rc = code.PopLiteMessage
	}
	a := app.call(r.door, rc, fields("consumerGroup", r.group, "topic", r.topic, "queueId", "-1", "initMode", "0",
		"maxMsgNums", size, "maxMsgNum", size, "invisibleTime", fmt.Sprint(leaseTime.Milliseconds()), "pollTime", "0",
		"bornTime", fmt.Sprint(time.Now().UnixMilli()), "clientId", otherClient,
		"order", strconv.FormatBool(strings.HasSuffix(r.topic, "-fifo"))), nil, code.PullNotFound, code.PollingTimeout)
	if a == nil {
		app.giveUp(r)
		return 0
	}
	all := deliveriesIn(a, r.facts())
	for _, d := range all {
		handle, _ := receipt.Parse(d.facts[receiptHandle]) // The broker refuses the zero handle.
		lease := []string{
			"consumerGroup", r.group, "topic", handle.Source.Topic(r.group, r.topic), "queueId", d.facts[queueID],
			"offset", d.facts[queueOffset], "extraInfo", handle.String(),
		}
		if d.facts[liteTopic] != "" {
			lease = append(lease, "liteTopic", d.facts[liteTopic])
		}
		end := code.AckMessage
		if app.take(r, d) && hasStyle(d, "retry") {
			app.expected.add(arrival{r.name(), d.body})
			end, lease = code.ChangeMessageInvisibleTime, append(lease, "invisibleTime", "1000")
		}
		if app.call(r.door, end, fields(lease...), nil) == nil {
			app.giveUp(r)
		}
	}
	return len(all)
}

// giveUp excuses the messages that a reader may have leased without knowing. They block an ordered reader for good.
func (app *application) giveUp(r *reader) {
	app.expected.excuseReader(r.name(), r.group != popGroup && strings.HasPrefix(r.group, popGroup))
}

func (app *application) receiveGRPC(r *reader) (count int) {
	responses, ok := app.callGRPC("ReceiveMessage", `{"group": {"name": %q}, "batchSize": %d,
		"messageQueue": {"topic": {"name": %q}, "id": -1, "broker": {"name": %q}}, "longPollingTimeout": "0s",
		"filterExpression": {"type": "TAG", "expression": "*"}, "invisibleDuration": "%.0fs"}`,
		r.group, batchSize, r.topic, mainGroup, leaseTime.Seconds())
	var entries []string
	for _, response := range responses {
		if text := response.get("message", "body"); text.IsValid() {
			f := r.facts().with(response.facts())
			stored := record{
				id: f[messageID], position: f[position], offset: f[queueOffset],
				storeHost: response.text("message", "system_properties", "store_host"),
				bornMs:    response.timeMs("born_timestamp"), storedMs: response.timeMs("store_timestamp"),
			}
			app.take(r, delivery{facts: f, body: string(text.Bytes()), record: stored})
			entry := fmt.Sprintf(`{"messageId": %q, "receiptHandle": %q}`, f[messageID], f[receiptHandle])
			entries = append(entries, entry)
		}
	}
	if !ok {
		app.giveUp(r)
	}
	if len(entries) > 0 {
		app.callGRPC("AckMessage", `{"group": {"name": %q}, "topic": {"name": %q}, "entries": [%s]}`,
			r.group, r.topic, strings.Join(entries, ","))
	}
	return len(entries)
}
