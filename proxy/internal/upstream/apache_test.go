package upstream_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// addApacheBroker adds the broker group "java", which tells no clock. It answers each request with an empty
// success, whose remark is the encoding of that request.
func addApacheBroker(w *fake.World) {
	const addr = fake.ClientHost + ":10911"
	port := check.Must(w.Client.Listen(addr))
	w.Cleanup(func() { _ = port.Close() })
	go func() {
		for conn, err := port.Accept(); err == nil; conn, err = port.Accept() {
			go answerAll(conn)
		}
	}()
	w.SetBroker("java", addr)
	w.Pass(time.Minute)
}

func answerAll(conn net.Conn) {
	const responseFlag = 1
	defer func() { _ = conn.Close() }()
	var size uint32
	for binary.Read(conn, binary.BigEndian, &size) == nil {
		var request remoting.Command
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil || request.Parse(frame) != nil {
			return
		}
		reply := remoting.Command{Flag: responseFlag, Opaque: request.Opaque, Remark: fmt.Append(nil, request.Enc)}
		if _, err := conn.Write(remoting.AppendCommand(nil, &reply, nil, nil)); err != nil {
			return
		}
	}
}

func TestApachesBrokersGetOnlyWhatTheyReadAsTheProxyDoes(t *testing.T) {
	const beat = `{"clientID":"c",%q:[{"groupName":"g",%q:"other"}]}`
	for name, c := range map[string]struct {
		code    code.Request
		fields  fake.Fields
		body    string
		reaches bool
	}{
		"a plain send":          {code.SendMessageV2, fake.Fields{"b": "t"}, "", true},
		"both names, one topic": {code.SendMessageV2, fake.Fields{"b": "t", "topic": "t"}, "", true},
		"two topics":            {code.SendMessageV2, fake.Fields{"b": "other", "topic": "t"}, "", false},
		"two sets of properties": {
			code.SendMessage, fake.Fields{"topic": "t", "i": "", "properties": "a\x01b\x02"}, "", false,
		},
		"a batch and none":  {code.SendMessage, fake.Fields{"topic": "t", "m": "false", "batch": "true"}, "", false},
		"an unknown member": {code.HeartBeat, nil, fmt.Sprintf(beat, "consumerDataSet", "color"), true},
		"a second group":    {code.HeartBeat, nil, fmt.Sprintf(beat, "consumerDataSet", "Group-Name"), false},
		"a hidden consumer": {code.HeartBeat, nil, fmt.Sprintf(beat, "is_consumer_data_set", "color"), false},
	} {
		fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
			w.SetUsers("inner", "local All Topic:t@"+fake.ClientHost+" Group:g") // The proxy signs for it.
			caller := &upstream.Caller{Identity: identity(w, "local"), Signs: true}
			addApacheBroker(w)
			request := upstream.Request{Caller: caller, Code: c.code, Header: c.fields, Body: []byte(c.body)}
			reply, err := w.Cluster.Shared.Do(w.Context(), "java", request)
			if !c.reaches {
				check.Equal(w, fmt.Sprint(name, ": ", err), upstream.HasCode(err, code.InvalidParameter), true)
				return
			}
			check.NoError(w, err)
			check.Equal(w, name+": the encoding", string(reply.Remark), fmt.Sprint(header.JSON))
		})
	}
}
