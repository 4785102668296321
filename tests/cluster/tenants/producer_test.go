package tenants

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// A transaction stays open for long enough that the broker asks the producer group about it.
	openTime = 2 * time.Second
)

// transaction is one that the other team has not ended yet.
type transaction struct {
	facts       facts
	body        string
	began       time.Time
	isCommitted bool
}

func styleNamed(name string) *style {
	return &styles[slices.IndexFunc(styles, func(s style) bool { return s.name == name })]
}

// produce sends a message of each style, and some to the topics that the first team uses too.
func (app *application) produce() {
	app.steps++
	for i := range styles {
		at := []door{atFollower, atProxy, atMaster}[(app.steps+i)%3]
		if styles[i].name == "request" { // A reply goes to the connection that has sent the heartbeat.
			at = atFollower
		}
		app.sendMessage(at, otherTopic+styles[i].suffix, &styles[i])
	}
	app.sendMessage(atFollower, publicTopic, styleNamed("plain"))
	app.sendMessage(atFollower, rocketmq.TraceTopic, styleNamed("plain"))
	app.sendMessage(atSecondGroup, sharedTopic, styleNamed("plain"))
	app.sendMessage(atFollower, sharedTopic, styleNamed("transaction"))
	text, id := app.newMessage(sharedTopic, "gRPC")
	arrivals := app.expect(sharedTopic, text)
	if _, ok := app.callGRPC("SendMessage", `{"messages": [{"topic": {"name": %q}, "body": %q,
		"systemProperties": {"messageId": %q, "messageType": "NORMAL", "tag": %q}}]}`,
		sharedTopic, base64.StdEncoding.EncodeToString([]byte(text)), id, secret); !ok {
		app.expected.excuse(arrivals...)
	}
}

// newMessage returns a body and an id.
func (app *application) newMessage(topic, style string) (text, id string) {
	app.sent++
	text, id = fmt.Sprintf("%s %s %d", secret, style, app.sent), fmt.Sprintf("B00C%028X", app.sent)
	if topic == publicTopic {
		text = fmt.Sprintf("notice %d", app.sent)
	}
	return text, id
}

// expect says that all readers of a topic are to receive a message.
func (app *application) expect(topic, text string) (arrivals []arrival) {
	for _, r := range app.readers {
		if a := (arrival{r.name(), text}); r.topic == topic && !slices.Contains(arrivals, a) {
			app.expected.add(a)
			arrivals = append(arrivals, a)
		}
	}
	return arrivals
}

func (app *application) sendMessage(at door, topic string, s *style) {
	text, id := app.newMessage(topic, s.name)
	f := facts{
		topicName: topic, groupName: pullGroup, clientID: otherClient, producerGroup: otherProducers, messageID: id,
		brokerName: mainGroup, lightQueue: rocketmq.LMQPrefix + otherTopic, userName: otherUser,
		subject: "User:" + otherUser, liteTopic: s.facts[liteTopic],
	}
	if at == atSecondGroup {
		f[brokerName] = secondGroup
	}
	h := sendHeader(f, s)
	if s.suffix == staticSuffix {
		h.QueueID = int32(app.steps % 2)
	}
	var arrivals []arrival
	if h.SysFlag != message.FlagPrepared {
		arrivals = app.expect(topic, text)
	}
	if s.name == "light" {
		arrivals = append(arrivals, app.expect(f[lightQueue], text)...)
	}
	a := app.call(at, code.SendMessage, h, []byte(text))
	if a == nil {
		app.expected.excuse(arrivals...)
		return
	}
	stored, _ := factsOfSend(a)
	if h.SysFlag == message.FlagPrepared {
		f[transactionID] = id
		app.open = append(app.open, transaction{f.with(stored), text, time.Now(), app.steps%4 > 0})
	}
	app.known.add(f.with(stored))
}

func sendHeader(f facts, s *style) *header.SendMessageRequest {
	properties := message.AppendProp(nil, message.PropUniqueKey, f[messageID])
	properties = message.AppendProp(properties, message.PropKeys, "key")
	if f[topicName] != publicTopic && f[topicName] != firstTopic {
		properties = message.AppendProp(properties, message.PropTags, secret)
		properties = message.AppendProp(properties, "account", secret)
	}
	for i := 0; i < len(s.properties) && !s.isRetry(); i += 2 {
		name := s.properties[i]
		properties = message.AppendProp(properties, name, cmp.Or(s.properties[i+1], f[untyped(name).role]))
	}
	h := &header.SendMessageRequest{
		ProducerGroup: otherProducers, Topic: f[topicName], DefaultTopic: "TBW102", DefaultTopicQueueNums: 1,
		BornTimestamp: time.Now().UnixMilli(), Properties: string(properties), BName: f[brokerName],
	}
	if s.topicType == "TRANSACTION" {
		h.SysFlag = message.FlagPrepared
	}
	return h
}

// endTransactions commits most of the older transactions, and rolls the others back.
func (app *application) endTransactions() {
	for ; len(app.open) > 0 && (app.isFinishing || time.Since(app.open[0].began) > openTime); app.open = app.open[1:] {
		tx, outcome := app.open[0], message.FlagRollback
		var arrivals []arrival
		if tx.isCommitted {
			arrivals, outcome = app.expect(tx.facts[topicName], tx.body), message.FlagCommit
		}
		h := fields("topic", tx.facts[topicName], "producerGroup", otherProducers, "msgId", tx.facts[messageID],
			"tranStateTableOffset", tx.facts[queueOffset], "commitLogOffset", tx.facts[position],
			"commitOrRollback", strconv.Itoa(outcome), "transactionId", tx.facts[messageID])
		if app.call(atFollower, code.EndTransaction, h, nil) == nil {
			app.expected.excuse(arrivals...)
		}
	}
}
