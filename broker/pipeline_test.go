package broker

import (
	"bytes"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

// One-way sends have no limit in flight, and their refusal would go unnoticed.
func TestAProducerThatIsFarAheadIsSlowedAndNotRefused(t *testing.T) {
	for _, capacity := range []string{"1000", "5000"} {
		t.Run(capacity, func(t *testing.T) { floodWithOnewaySends(t, capacity) })
	}
}

func floodWithOnewaySends(t *testing.T, capacity string) {
	const messages, oneway = 20_000, 2
	b := startBroker(t, map[string]string{"sendThreadPoolQueueCapacity": capacity, "flushDiskType": "SYNC_FLUSH"})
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

// The producer is far ahead only for one read, and sends small bursts while the worker writes.
func TestAProducerIsSlowedAndNotRefusedWhileAWorkerWaitsForTheDisk(t *testing.T) {
	for _, capacity := range []string{"1000", "10000"} {
		t.Run(capacity, func(t *testing.T) {
			t.Parallel()
			sendDuringAStall(t, capacity)
		})
	}
}

// A new connection's first read holds all that has arrived before it had a handler.
func TestABurstAboveTheCapacityWaitsForAWorker(t *testing.T) {
	t.Parallel()
	const messages = 6000
	b, outcomes := stalledBroker(t, "5000"), make(sendOutcomes, messages)
	for range messages {
		check.NoError(t, b.producer.Send(apiCall, apiMessage("body"), outcomes))
	}
	b.producer.Flush()
	for range messages {
		check.NoError(t, <-outcomes)
	}
}

// stalledBroker returns a broker with two messages, whose worker takes a second to write the last.
func stalledBroker(t *testing.T, capacity string) *testBroker {
	keys := map[string]string{"sendThreadPoolQueueCapacity": capacity, "flushDiskType": "SYNC_FLUSH"}
	b := newTestBroker(t, clock.Real{}, keys)
	mem := vfs.NewMem(clock.Real{})
	b.disk = mem
	b.start()
	b.client.send("T", 0, "creates the topic")
	var once atomic.Bool
	stalled := make(chan struct{})
	mem.Inject(func(op vfs.Op, path string, _, _ int64) error {
		if op == vfs.OpWriteAt && strings.Contains(path, "commitlog") && !once.Swap(true) {
			close(stalled)
			time.Sleep(time.Second)
		}
		return nil
	})
	check.NoError(t, b.producer.Send(apiCall, apiMessage("stalls"), make(sendOutcomes, 1)))
	store.NewPipeline(b.store).Advance(1)
	<-stalled
	return b
}

func sendDuringAStall(t *testing.T, capacity string) {
	const messages, burst, oneway = 12_000, 100, 2
	b := stalledBroker(t, capacity)
	frame := remoting.AppendCommand(nil, &remoting.Command{Code: int32(code.SendMessageV2), Flag: oneway},
		&header.SendMessageRequestV2{ProducerGroup: "p", Topic: "T", DefaultTopic: "T"}, []byte("body"))
	conn := check.Must(net.Dial("tcp", b.Addr()))
	defer conn.Close()
	for range messages / burst {
		check.Must(conn.Write(bytes.Repeat(frame, burst)))
		time.Sleep(2 * time.Millisecond)
	}
	b.until("all are stored", func() bool { return b.store.Queues.Get("T", 0).Max() == 2+messages })
}
