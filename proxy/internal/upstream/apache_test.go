package upstream_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// addApacheBroker adds the broker group "java", which tells no clock. It answers each request with an empty
// success, whose remark is the encoding of that request and whose body is its body. Its log
// holds one record.
func addApacheBroker(w *fake.World, record string) {
	addr := listen(w, func(conn net.Conn) { answerAll(conn, record) })
	w.SetUsers("inner", "local All Topic:t@"+fake.ClientHost+" Group:g")
	w.Pass(time.Second)
	w.SetBroker("java", addr)
	w.Pass(time.Minute)
}

// listen serves each connection to a broker's port in a goroutine of its own, and returns the address.
func listen(w *fake.World, serve func(net.Conn)) string {
	const addr = fake.ClientHost + ":10911"
	port := check.Must(w.Client.Listen(addr))
	w.Cleanup(func() { _ = port.Close() })
	go func() {
		for conn, err := port.Accept(); err == nil; conn, err = port.Accept() {
			go serve(conn)
		}
	}()
	return addr
}

func answerAll(conn net.Conn, record string) {
	const responseFlag = 1
	defer func() { _ = conn.Close() }()
	var size uint32
	for binary.Read(conn, binary.BigEndian, &size) == nil {
		var request remoting.Command
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil || request.Parse(frame) != nil {
			return
		}
		if code.Request(request.Code) == code.ViewMessageByID {
			request.Body = []byte(record)
		}
		reply := remoting.Command{Flag: responseFlag, Opaque: request.Opaque, Remark: fmt.Append(nil, request.Enc)}
		if _, err := conn.Write(remoting.AppendCommand(nil, &reply, nil, request.Body)); err != nil {
			return
		}
	}
}

// askApache sends a request of a user for which the proxy signs, and which has the topic t and the group g.
func askApache(w *fake.World, rc code.Request, fields fake.Fields, body string) (*remoting.Reply, error) {
	caller := &upstream.Caller{Identity: identity(w, "local"), Signs: true}
	request := upstream.Request{Caller: caller, Code: rc, Header: fields, Body: []byte(body)}
	return w.Cluster.Shared.Do(w.Context(), "java", request)
}

func TestApachesBrokersGetNoSendWithTwoValuesForAField(t *testing.T) {
	for name, c := range map[string]struct {
		fields  fake.Fields
		reaches bool
	}{
		"a plain send":           {fake.Fields{"b": "t"}, true},
		"both names, one topic":  {fake.Fields{"b": "t", "topic": "t"}, true},
		"two topics":             {fake.Fields{"b": "other", "topic": "t"}, false},
		"two sets of properties": {fake.Fields{"b": "t", "i": "", "properties": "a\x01b\x02"}, false},
		"a batch and none":       {fake.Fields{"b": "t", "m": "false", "batch": "true"}, false},
	} {
		fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
			addApacheBroker(w, "")
			reply, err := askApache(w, code.SendMessageV2, c.fields, "text")
			check.Equal(w, fmt.Sprint(name, ": ", err), upstream.HasCode(err, code.InvalidParameter), !c.reaches)
			if c.reaches {
				check.Equal(w, name, fmt.Sprintf("%s %s", reply.Remark, reply.Body), fmt.Sprint(header.JSON, " text"))
			}
		})
	}
}

func TestApachesBrokersGetOnlyTheBodyThatWasJudged(t *testing.T) {
	const plain = `{"clientID":"c","consumerDataSet":[{"groupName":"g","subscriptionDataSet":[],"unitMode":false}],` +
		`"heartbeatFingerprint":0,"producerDataSet":[],"withoutSub":false}`
	for _, body := range []string{
		`{"clientID":"c","consumerDataSet":[{"groupName":"g","Group-Name":"other"}]}`,
		`{"clientID":"c","consumerDataSet":[{"groupName":"g"}],"consumer_data_set":[{"groupName":"other"}]}`,
		`{"clientID":"c","x":[{"topic":"other"}],` +
			`"consumerDataSet":[{"groupName":"g","subscriptionDataSet":{"$ref":"$['x']"}}]}`,
	} {
		fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
			addApacheBroker(w, "")
			check.Equal(w, body, string(check.Must(askApache(w, code.HeartBeat, nil, body)).Body), plain)
		})
	}
}

func TestOnlyAHalfMessageEndsATransactionAtApachesBrokers(t *testing.T) {
	for topic, reaches := range map[string]bool{rocketmq.HalfTopic: true, "t": false} {
		fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
			props := message.AppendProp(nil, message.PropRealTopic, "t")
			addApacheBroker(w, fake.Record(message.Draft{Topic: topic, Properties: props}, 1))
			_, err := askApache(w, code.EndTransaction, fake.Fields{"topic": "t", "commitLogOffset": "100"}, "")
			check.Equal(w, fmt.Sprint(topic, ": ", err), err == nil, reaches)
		})
	}
}
