package clustercmd

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

func TestConsumeSearches(t *testing.T) {
	withLostOrders(t, func(d *daily, addr string) {
		d.ok("produce Orders", "text\n{\"n\":1}\n{\"n\":2}\n{\"n\":3}\n")
		check.Equal(d.t, "-count counts matches", d.ok("consume Orders -where body.n>1 -count 1", ""), "{\"n\":2}\n")
		d.expect("consume Orders -where body.n>1", 0, "examined: 6. Matches: 2", "not searched: .* not JSON.*: 1$")
		d.expect("consume Orders -where body.n>1 -f -count 1", 0, "not searched so far: .* not JSON")
		d.expect("consume Orders -where n=1", 0, `property "n" was not found`, "!castor find")
		d.expect("consume Orders -where n=", 1, "-where: at character 3", "!examined")
		d.expect("consume Orders -where n=1 -group billing", 1, "leave out -group")
		damaged := testcluster.Send("Orders", 0)
		damaged.SysFlag = message.FlagCompressed
		d.OK(addr, code.SendMessage, damaged, []byte("x"))
		d.expect("consume Orders -where body.n=3", 3, `^{"n":3}`, "cannot be decompressed: 1")
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestALongSearchShowsProgressAndCanBeStopped(t *testing.T) {
	withLostOrders(t, func(d *daily, _ string) {
		d.ok("produce Orders -tag big", strings.Repeat(strings.Repeat("x", 5000)+"\n", 9))
		ctx, interrupt := context.WithCancel(d.t.Context())
		defer interrupt()
		var stderr output
		slow := writerFunc(func(p []byte) (int, error) {
			time.Sleep(fileProgress)
			if stderr.String() != "" {
				interrupt()
			}
			return len(p), nil
		})
		check.Equal(d.t, "exit code", d.main(ctx, "consume Orders -where TAGS='big'", nil, slow, &stderr), 1)
		want := regexp.MustCompile(`(?s)^27% searched. Examined: 4. Matches: 2.*examined: 4.*-from \S+Z\n.*interrupted`)
		check.Equal(d.t, stderr.String(), want.MatchString(stderr.String()), true)
	})
}

func TestFindSaysWhenTracingIsOff(t *testing.T) {
	withLostOrders(t, func(d *daily, _ string) {
		const line = "find order-1001 -trace -trace-topic Traces"
		d.expect(line, 1, "billing dead", "tracing is off, because the trace topic does not", "topic create Traces")
		d.topics("Traces")
		d.expect(line, 0, "tracing is off in all clients", "grpcTraceTopic=Traces")
		d.ok("produce Traces", "x")
		d.expect(line+" -json", 0, `"reason": "tracing is off in its clients`)
		d.expect("config set traceOn=false", 0)
		d.expect(line, 0, "broker-a has traceOn=false")
	})
}
