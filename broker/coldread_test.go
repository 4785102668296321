package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/race"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

// flowBroker has three cold messages in t. One pull of them exceeds the default limit.
type flowBroker struct {
	*testBroker
	time *clock.Manual
}

func startFlowBroker(t *testing.T) flowBroker {
	clk := clock.NewManual(time.Now())
	b := startBrokerAt(t, clk, map[string]string{
		"coldDataFlowControlEnable": "true", "accessMessageInMemoryHotRatio": "0", "cgColdReadThreshold": "3000",
		"metricsExporterType": "PROM", "metricsPromExporterPort": "0", "metricsPromExporterHost": "127.0.0.1",
		"scrubBytesPerSecond": "0",
	})
	b.client.send("padding", 0, strings.Repeat("x", 64<<10)) // Fills the first page of the log.
	for range 3 {
		b.client.send("t", 0, strings.Repeat("x", 1000))
	}
	return flowBroker{b, clk}
}

// pushPull pulls as a push consumer.
func (b flowBroker) pushPull(group string, offset int64) code.Response {
	b.client.beat(consumerBeat("c", group, "t"))
	return code.Response(b.client.call(code.PullMessage, pullRequest(group, "t", 0, offset), nil).Code)
}

func (b flowBroker) expect(group string, want ...code.Response) {
	b.t.Helper()
	for i := range want {
		if got := b.pushPull(group, 0); got != want[i] {
			b.t.Fatalf("pull %d of %s: got %v, want %v", i, group, got, want[i])
		}
	}
}

func (b flowBroker) info() body.ColdDataFlowCtrInfo {
	return decode[body.ColdDataFlowCtrInfo](b.t, b.client.ok(code.GetColdDataFlowCtrInfo, nil, nil).Body)
}

func TestColdFlowRefusesPushConsumers(t *testing.T) {
	t.Parallel()
	b := startFlowBroker(t)
	b.expect("g", code.Success, code.SystemBusy)
	b.expect("TOOLS_CONSUMER", code.Success, code.Success)
	if info := b.info(); info.GlobalAcc < 3000 || info.RuntimeTable["g"].ColdAcc != info.GlobalAcc {
		t.Errorf("got %+v", info)
	}
	counted := false
	for name, value := range b.scraped() {
		counted = counted || strings.HasPrefix(name, "rocketmq_go_cold_flow_control_throttled_total") && value == "1"
	}
	if !counted {
		t.Error("the metric does not count one throttled pull")
	}
	if got := b.pushPull("g", 3); got != code.PullNotFound {
		t.Errorf("at the end of the queue: %v", got)
	}
	b.setKeys("accessMessageInMemoryHotRatio=26")
	b.expect("g", code.Success)
	b.setKeys("accessMessageInMemoryHotRatio=0", "coldDataFlowControlEnable=false")
	b.expect("g", code.Success)
	b.setKeys("coldDataFlowControlEnable=true")
	b.expect("g", code.SystemBusy)
	b.time.Advance(5 * time.Second)
	b.expect("g", code.Success, code.SystemBusy)
	b.setKeys("cgColdReadThreshold=1000000", "globalColdReadThreshold=9000")
	b.expect("other", code.Success, code.Success, code.SystemBusy)
	b.time.Advance(time.Minute)
	if info := b.info(); len(info.RuntimeTable) != 0 {
		t.Errorf("idle groups are remembered: %+v", info)
	}
}

func TestColdFlowDelaysPullConsumers(t *testing.T) {
	t.Parallel()
	b := startFlowBroker(t)
	b.client.pull("g", "t", 0, 0)
	answer := make(chan *remoting.Reply, 1)
	go func() {
		r, _ := b.client.Call(t.Context(), b.Addr(), code.PullMessage, pullRequest("g", "t", 0, 1), nil)
		answer <- r
	}()
	b.until("the pull is delayed", func() bool { return b.polls.Len() == 1 })
	b.time.Advance(2 * time.Second)
	if b.client.send("t", 0, "new"); b.polls.Len() != 1 {
		t.Fatal("the delay ended early")
	}
	b.until("the pull is answered", func() bool {
		b.time.Advance(100 * time.Millisecond)
		return len(answer) == 1
	})
	var h header.PullMessageResponse
	r := <-answer
	if r == nil || r.Decode(&h) != nil || h.NextBeginOffset != 2 || len(b.client.records(r.Body)) != 1 {
		t.Errorf("got %+v, want one message", h)
	}
}

func TestColdFlowGroupLimits(t *testing.T) {
	t.Parallel()
	b := startFlowBroker(t)
	b.client.ok(code.UpdateColdDataFlowCtrConfig, nil, "g=6000\r\ndeleted=0\n")
	for text, remark := range map[string]string{"h=1MB": "bytes", "h=-1": "bytes", "h": "bytes", "a/b=1": "a/b"} {
		b.client.refused(code.UpdateColdDataFlowCtrConfig, nil, "g=1\n"+text, code.InvalidParameter, remark)
	}
	b.client.ok(code.DeleteSubscriptionGroup, rawHeader{"groupName": "deleted"}, nil)
	b.restart()
	const want = `{"runtimeTable":{},"configTable":{"g":6000},"cgColdReadThreshold":3000,` +
		`"globalColdReadThreshold":104857600,"globalAcc":0}`
	if got := b.client.ok(code.GetColdDataFlowCtrInfo, nil, nil).Body; string(got) != want {
		t.Errorf("got %s", got)
	}
	b.expect("g", code.Success, code.Success, code.SystemBusy)
	for range 2 {
		b.client.ok(code.RemoveColdDataFlowCtrConfig, nil, "g")
	}
	b.time.Advance(5 * time.Second)
	b.expect("g", code.Success, code.SystemBusy)
}

func TestColdFlowDoesNotAllocate(t *testing.T) {
	if race.Enabled {
		t.Skip("the race detector allocates")
	}
	b := startFlowBroker(t)
	var plan store.Plan
	q, limits := b.store.Queues.Get("t", 0), store.Limits{Count: 3, Bytes: 1 << 20, ScanUnits: 3}
	check.NoError(t, b.store.Read(&plan, q, 0, limits, store.Filter{}, false))
	if n := testing.AllocsPerRun(10000, func() {
		b.coldReads.Record("g", &plan)
		if throttled, err := b.coldReads.Throttled("g", q, 0, true); !throttled {
			t.Fatalf("not throttled: %v", err)
		}
	}); n != 0 {
		t.Errorf("%v allocations per pull", n)
	}
}
