package broker

import (
	"net"
	"strconv"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// One-way sends have no limit in flight, and their refusal would go unnoticed.
func TestAProducerThatIsFarAheadIsSlowedAndNotRefused(t *testing.T) {
	for _, capacity := range []string{"1000", "5000"} {
		t.Run(capacity, func(t *testing.T) { floodWithOnewaySends(t, capacity) })
	}
}

func floodWithOnewaySends(t *testing.T, capacity string) {
	const messages, oneway = 20_000, 2
	b := startBroker(t, map[string]string{"sendThreadPoolQueueCapacity": capacity})
	b.client.send("T", 0, "0")
	var stream []byte
	for i := 1; i < messages; i++ {
		stream = remoting.AppendCommand(stream, &remoting.Command{Code: int32(code.SendMessageV2), Flag: oneway},
			&header.SendMessageRequestV2{ProducerGroup: "p", Topic: "T", DefaultTopic: "T"}, []byte(strconv.Itoa(i)))
	}
	conn := check.Must(net.Dial("tcp", b.Addr()))
	defer conn.Close()
	check.Must(conn.Write(stream))
	b.until("all are stored", func() bool { return b.store.Queues.Get("T", 0).Max() == messages })
	for i, v := range b.all("T", 0) {
		check.Equal(t, "body", string(v.Body()), strconv.Itoa(i))
	}
}
