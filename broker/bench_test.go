package broker

import (
	"bufio"
	"net"
	"strconv"
	"syscall"
	"testing"
	"time"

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
