package console

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestALiteGroupShowsItsLagAndTheStateOfAMessage(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Brokers: 1})
	cfg := adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport, Timeout: check.Timeout}
	addr, parent := c.Brokers[0].Addr, testcluster.NewTopic("Chats", 1)
	parent.Attributes = "+message.type=LITE"
	c.OK(addr, code.UpdateAndCreateTopic, parent, nil)
	c.OK(addr, code.UpdateAndCreateSubscriptionGroup, nil,
		[]byte(`{"groupName":"G","attributes":{"+lite.bind.topic":"Chats","+lite.sub.wildcard":"true"}}`))
	var sent header.SendMessageResponse
	for range 37 {
		reply := c.OK(addr, code.SendMessage, testcluster.Send("Chats", 0, "__LITE_TOPIC", "a"), []byte("x"))
		check.NoError(t, reply.Decode(&sent))
	}
	_, position, err := message.ParseID(sent.MsgID)
	check.NoError(t, err)
	ages := check.Must(adminclient.New(cfg).LagAges(t.Context(), addr, "G", "Chats"))
	check.Equal(t, "ages taken from the parent's queues", len(ages), 0)
	v := visit(t, Config{Admin: cfg})
	for page, want := range map[string]string{
		"/group?group=G": ">37<", "/groups": ">37<",
		fmt.Sprint("/message?topic=Chats&broker=broker-a&position=", position): ">Not consumed yet<",
	} {
		v.await("GET "+page, "", want)
	}
}
