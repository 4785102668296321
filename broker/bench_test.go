package broker

import (
	"bufio"
	"fmt"
	"net"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/storage/locktime"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// BenchmarkBursts measures pipelined sends and pulls over a loopback connection. Its cpu-ns/request
// includes the client and, unlike ns/op, is comparable on a busy machine.
func BenchmarkBursts(b *testing.B) {
	const requests = 64
	broker := startBenchBroker(b)
	payload := make([]byte, 128)
	for range 32 {
		broker.client.send("T", 0, string(payload))
	}
	run := func(rc code.Request, h header.Appender, data []byte) func(*testing.B) {
		return func(b *testing.B) {
			broker.client.ok(rc, h, data)
			load := dialBurst(b, broker, requests, rc, h, data)
			start := processTime(b)
			for b.Loop() {
				load.run(b)
			}
			b.ReportMetric(float64(processTime(b)-start)/float64(b.N*requests), "cpu-ns/request")
		}
	}
	b.Run("send", run(code.SendMessageV2, benchSend(), payload))
	b.Run("pull", run(code.PullMessage, pullRequest("G", "T", 0, 0), nil))
}

// BenchmarkSerial measures the time per send of 1 KiB that only one processor can spend at once.
func BenchmarkSerial(b *testing.B) {
	locktime.Enabled.Store(true)
	defer locktime.Enabled.Store(false)
	for _, c := range []struct{ conns, inFlight int }{{1, 64}, {16, 16}, {256, 1}} {
		b.Run(fmt.Sprintf("conns=%d/inflight=%d", c.conns, c.inFlight), func(b *testing.B) {
			broker := startBenchBroker(b)
			broker.client.send("T", 0, "creates the topic")
			loads := make([]*burst, c.conns)
			for i := range loads {
				loads[i] = dialBurst(b, broker, c.inFlight, code.SendMessageV2, benchSend(), make([]byte, 1024))
			}
			rounds := b.N/(c.conns*c.inFlight) + 1
			locktime.Append.Take()
			locktime.Advance.Take()
			start := processTime(b)
			b.ResetTimer()
			var clients sync.WaitGroup
			for _, load := range loads {
				clients.Go(func() {
					for range rounds {
						load.run(b)
					}
				})
			}
			clients.Wait()
			b.StopTimer()
			sent := int64(rounds * c.conns * c.inFlight)
			if stored := broker.store.Queues.Get("T", 1).Max(); stored != sent {
				b.Fatalf("%d of %d messages were stored", stored, sent)
			}
			b.ReportMetric(float64(locktime.Append.Take())/float64(sent), "append-ns/msg")
			b.ReportMetric(float64(locktime.Advance.Take())/float64(sent), "advance-ns/msg")
			b.ReportMetric(float64(processTime(b)-start)/float64(sent), "cpu-ns/msg")
		})
	}
}

// startBenchBroker starts a broker whose files are large enough not to roll often.
func startBenchBroker(b *testing.B) *testBroker {
	return startBroker(b, map[string]string{
		"mappedFileSizeCommitLog": strconv.Itoa(256 << 20), "mappedFileSizeConsumeQueue": "6000000",
		"maxHashSlotNum": "5000000", "maxIndexNum": "20000000",
	})
}

func benchSend() *header.SendMessageRequestV2 {
	return &header.SendMessageRequestV2{
		ProducerGroup: "p", Topic: "T", DefaultTopic: "TBW102", QueueID: 1,
		Properties: propText("UNIQ_KEY", "7F0000010001ABCDEF0123456789ABCD", "WAIT", "true", "TAGS", "A"),
	}
}

// dialBurst opens a connection that sends count copies of a request at a time.
func dialBurst(t testing.TB, b *testBroker, count int, rc code.Request, h header.Appender, data []byte) *burst {
	conn, err := net.Dial("tcp", b.Addr())
	check.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	const maxReply = 16 << 10
	load := &burst{nc: bufferedConn{conn, bufio.NewReaderSize(conn, count*maxReply)}, count: count}
	load.buf = make([]byte, maxReply)
	for i := range int32(count) {
		command := &remoting.Command{Code: int32(rc), Opaque: i, Enc: header.JSON}
		load.frames = remoting.AppendCommand(load.frames, command, h, data)
	}
	return load
}

// bufferedConn keeps the client's system calls from dominating a measurement.
type bufferedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

func processTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
