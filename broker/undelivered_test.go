package broker

import (
	"testing"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestSendBackRefusesUndeliveredMessages(t *testing.T) {
	t.Parallel()
	p := startBroker(t, nil).client
	rolledBack := p.begin("rolled back")
	p.ok(code.EndTransaction, rollbackOf(rolledBack), nil)
	offsets := []int64{rolledBack.CommitLogOffset, p.begin("open").CommitLogOffset}
	for name, value := range map[string]string{message.PropDelay: "18", message.PropTimerDelaySec: "600"} {
		_, offset, _ := message.ParseID(p.send("T", 0, "not due", name, value).MsgID)
		offsets = append(offsets, offset)
	}
	for _, offset := range offsets {
		for _, level := range []int32{-1, 1} {
			back := &header.ConsumerSendMsgBackRequest{Group: "G", Offset: offset, DelayLevel: level}
			p.refused(code.ConsumerSendMsgBack, back, nil, code.SystemError, "is held in")
		}
	}
}

func TestAccessHidesHalfMessagesFromConsumers(t *testing.T) {
	t.Parallel()
	root := startBroker(t, secured(nil)).login("root")
	app := root.addUser("app", "Group:G")
	root.setRule("app", "Allow", "Sub", "Topic:T")
	id := root.send("T", 0, "half", "TRAN_MSG", "true", "PGROUP", "P", "UNIQ_KEY", "K").MsgID
	h, _ := requestAbout("T", "G", id)
	app.refused(code.ViewMessageByID, h, nil, code.NoPermission, "Topic:T")
	app.refused(code.ConsumeMessageDirectly, h, nil, code.NoPermission, "Topic:T")
	byKey := &header.QueryMessageRequest{Topic: "T", Key: "K", MaxNum: 1, EndTimestamp: 1 << 60}
	app.refused(code.QueryMessage, byKey, nil, code.QueryNotFound, "")
	root.setRule("app", "Allow", "Get", "Topic:T")
	app.ok(code.ViewMessageByID, h, nil)
}
