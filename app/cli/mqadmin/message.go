package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/message"
)

// messageText formats a message as MessageExt.toString does.
func messageText(m *adminclient.Message, plain []byte) string {
	r := &m.Record
	return fmt.Sprintf("MessageExt [brokerName=%s, queueId=%d, storeSize=%d, queueOffset=%d, sysFlag=%d, "+
		"bornTimestamp=%d, bornHost=/%s, storeTimestamp=%d, storeHost=/%s, "+
		"msgId=%s, commitLogOffset=%d, bodyCRC=%d, reconsumeTimes=%d, preparedTransactionOffset=%d, "+
		"toString()=Message{topic='%s', flag=%d, properties=%s, body=%s, transactionId='null'}]",
		orNull(m.Broker.Name), r.QueueID(), r.Size(), m.QueueOffset(), m.SysFlag(),
		r.BornTimestamp(), r.BornHost(), r.StoreTimestamp(), r.StoreHost(),
		m.OffsetID(), r.PhyOffset(), message.BodyCRC(r.Body()), r.ReconsumeTimes(), r.PreparedOffset(),
		m.Topic(), r.Flag(), javaMap(m.Properties), javaBytes(plain))
}

// messageObject is a message for --json. A nil charset omits the body. One that is not text in the charset
// is in bodyBase64, so that no byte is lost.
func messageObject(m *adminclient.Message, plain []byte, charset encoding.Encoding) cli.Object {
	r := &m.Record
	o := cli.Object{
		"msgId": m.ID(), "offsetMsgId": m.OffsetID(), "topic": m.Topic(), "brokerName": cli.OrNull(m.Broker.Name),
		"queueId": r.QueueID(), "queueOffset": m.QueueOffset(), "commitLogOffset": r.PhyOffset(), "storeSize": r.Size(),
		"bornTimestamp": r.BornTimestamp(), "bornHost": r.BornHost().String(),
		"storeTimestamp": r.StoreTimestamp(), "storeHost": r.StoreHost().String(),
		"flag": r.Flag(), "sysFlag": m.SysFlag(), "reconsumeTimes": r.ReconsumeTimes(), "properties": m.Properties,
		"tag": cli.OrNull(m.Properties[message.PropTags]), "keys": cli.SplitList(m.Properties[message.PropKeys], " "),
	}
	if charset == nil {
		return o
	}
	if text := decodeText(charset, plain); strings.ContainsRune(text, utf8.RuneError) { // It finds invalid bytes too.
		o["bodyBase64"] = plain
	} else {
		o["body"] = text
	}
	return o
}

// javaBytes formats an array of Java's signed bytes.
func javaBytes(data []byte) string {
	if len(data) == 0 {
		return "null"
	}
	signed := make([]int8, len(data))
	for i, c := range data {
		signed[i] = int8(c)
	}
	return javaList(signed)
}

// bodyCharset returns the charset that an option names, or nil if bodies are not printed.
func (t *tool) bodyCharset(key string, printBody bool) (encoding.Encoding, error) {
	if !printBody {
		return nil, nil
	}
	return lookupCharset(t.opts.text(key))
}

// printMessageLine prints a message in one line. A nil charset omits the body's text.
func (t *tool) printMessageLine(m *adminclient.Message, charset encoding.Encoding) {
	plain, err := m.Body()
	if err != nil {
		t.skipped = cmp.Or(t.skipped, err)
		return
	}
	if t.wantsJSON() {
		t.printJSON(messageObject(m, plain, charset))
		return
	}
	text := "NOT PRINT BODY"
	if charset != nil {
		text = decodeText(charset, plain)
	}
	t.printf("MSGID: %s %s BODY: ", m.ID(), messageText(m, plain))
	t.printBody(text)
}

// printMessageDetails prints a message's fields and its state in each consumer group, and saves its
// body to a file. With -f it also prints the body.
func (t *tool) printMessageDetails(m *adminclient.Message, withOffsetID bool) error {
	charset, err := t.bodyCharset("f", t.opts.has("f"))
	if err != nil {
		return err
	}
	plain, err := m.Body()
	if err != nil {
		return err
	}
	path := filepath.Join(t.tempDir, "msgbodys", safeFileName(m.ID()))
	item := messageObject(m, plain, charset)
	item["bodyFile"] = path
	if err := cli.WriteFile(path, plain); err != nil {
		item["bodyFile"] = nil
		path = fmt.Sprintf("not written: %v", err)
		if t.wantsJSON() {
			t.warnf("the body is %s", path)
		}
	}
	field := func(name string, value any) { t.printf("%-20s %v\n", name+":", value) }
	if withOffsetID {
		field("OffsetID", m.OffsetID())
	}
	field("Topic", m.Topic())
	field("Tags", "["+orNull(m.Properties[message.PropTags])+"]")
	field("Keys", "["+orNull(m.Properties[message.PropKeys])+"]")
	field("Queue ID", m.Record.QueueID())
	field("Queue Offset", m.QueueOffset())
	field("CommitLog Offset", m.Record.PhyOffset())
	field("Reconsume Times", m.Record.ReconsumeTimes())
	field("Born Timestamp", t.formatTime(m.Record.BornTimestamp(), layoutMillis, ""))
	field("Store Timestamp", t.formatTime(m.Record.StoreTimestamp(), layoutMillis, ""))
	field("Born Host", m.Record.BornHost())
	field("Store Host", m.Record.StoreHost())
	field("System Flag", m.SysFlag())
	field("Properties", javaMap(m.Properties))
	field("Message Body Path", path)
	if charset != nil {
		t.printf("%-20s ", "Message Body:")
		t.printBody(decodeText(charset, plain))
	}
	tracks, err := t.printTracks(m)
	item["tracks"] = cli.Known(tracks, err == nil)
	t.collect(item)
	return err
}

// printTracks also returns the tracks for --json.
func (t *tool) printTracks(m *adminclient.Message) (list []cli.Object, _ error) {
	tracks, err := t.client.Tracks(t.ctx, m)
	if err != nil {
		return nil, err
	}
	t.printf("\n\n")
	if len(tracks) == 0 {
		t.printf("WARN: No Consumer\n")
	}
	for _, track := range tracks {
		cause := "null"
		if refusal, ok := errors.AsType[*adminclient.ResponseError](track.Err); ok {
			cause = fmt.Sprintf("CODE:%d DESC:%s", refusal.Code, refusal.Remark)
		} else if track.Err != nil {
			cause = track.Err.Error()
		}
		t.printf("MessageTrack [consumerGroup=%s, trackType=%s, exceptionDesc=%s]\n",
			track.Group, track.State, oneLine(cause))
		list = append(list, cli.Object{
			"consumerGroup": track.Group, "trackType": track.State, "error": cli.Known(cause, track.Err != nil),
		})
	}
	return list, nil
}

func transactionCommands() []command {
	return []command{{
		name: "resumeCheckHalfMessage", brief: "Restarts the checks of a discarded transaction.",
		example: "-i 7F00000100002A9F0000000000000000",
		run:     resumeCheckHalfMessage, oneOf: []string{"i", "t"},
		options: []option{
			opt("i", "msgId", kindName, "id of a message in TRANS_CHECK_MAX_TIME_TOPIC"),
			opt("t", "topic", kindName, "all discarded transactions of this topic"),
		},
	}}
}

func resumeCheckHalfMessage(t *tool) error {
	if t.opts.has("t") {
		n, err := t.client.ResumeChecks(t.ctx, t.opts.text("t"))
		t.printf("Transactions that will be checked again: %d\n", n)
		return err
	}
	if err := t.client.ResumeCheck(t.ctx, t.opts.text("i")); err != nil {
		return err
	}
	t.printf("The transaction will be checked again.\n")
	return nil
}
