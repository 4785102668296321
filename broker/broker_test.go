package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/oldstore"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

func TestMain(m *testing.M) {
	check.Overlap(4)
	// they serve the process
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/cloudwego/netpoll.(*defaultPoll).Wait"))
}

// testBroker is a running broker with a client. It has small files, no name server and no second port.
type testBroker struct {
	markFile string // See Options.

	prepare func(*Broker) // It runs before Run, if it is set.
	*Broker
	t    testing.TB
	keys map[string]string // of its configuration
	clk  clock.Clock
	// clkIsOwn makes a step of clk one of this machine alone. Otherwise it is one of the group's time.
	clkIsOwn bool
	disk     vfs.FS       // nil for the real one
	network  netw.Network // nil for the real one
	client   *peer
	logs     *observer.ObservedLogs // warnings and errors
	verbose  zapcore.Level          // -1 adds the informational records to logs.

	group     *lifecycle.Group
	stopCause error // Run sees it as the cause of stop.
}

// startBroker runs a broker with these keys on top of the usual ones until the test ends.
func startBroker(t testing.TB, keys map[string]string) *testBroker {
	t.Helper()
	return startBrokerAt(t, clock.Real{}, keys)
}

func startBrokerAt(t testing.TB, clk clock.Clock, keys map[string]string) *testBroker {
	t.Helper()
	b := newTestBroker(t, clk, keys)
	b.start()
	return b
}

func newTestBroker(t testing.TB, clk clock.Clock, keys map[string]string) *testBroker {
	host, network := newHost(t)
	all := map[string]string{
		"listenPort": "0", "fastListenPort": "-1", "bindAddress": host, "brokerIP1": host, "brokerIP2": host,
		"brokerName": "b", "storePathRootDir": check.MemoryDir(t), "mappedFileSizeCommitLog": "4194304",
		"mappedFileSizeConsumeQueue": "20000", "maxHashSlotNum": "1000", "maxIndexNum": "4000",
		"maxMessageSize": "1048576", "deleteWhen": "",
	}
	if network == nil && keys["enableControllerMode"] == "true" {
		// In real time, a controller cannot tell a master that gets no processor from one that hangs.
		all["controllerHeartBeatTimeoutMills"] = "5000"
	}
	// Tests of a single broker look at once for records that no request has waited for. And a step of a manual
	// clock would time out whatever waits for a sync.
	if _, isManual := clk.(*clock.Manual); isManual || keys["enableControllerMode"] == "" {
		all["flushDiskType"] = "ASYNC_FLUSH"
	}
	maps.Copy(all, keys)
	if network != nil { // The keys may be those of another broker.
		all["bindAddress"], all["brokerIP1"], all["brokerIP2"] = host, host, host
	}
	b := &testBroker{t: t, keys: all, clk: clk, network: network}
	if _, isTest := t.(*testing.T); isTest {
		b.disk = vfs.Unsynced{}
	}
	t.Cleanup(b.showLogsAfterFailure)
	t.Cleanup(b.stop)
	return b
}

// showLogsAfterFailure prints the last warnings of a broker, because a test in real time may not fail again.
func (b *testBroker) showLogsAfterFailure() {
	if !b.t.Failed() || b.logs == nil {
		return
	}
	const shown = 60
	entries := b.logs.All()
	for _, e := range entries[max(0, len(entries)-shown):] {
		b.t.Logf("%s %s: %s %v", e.Time.Format(time.StampMilli), b.keys["storePathRootDir"], e.Message, e.ContextMap())
	}
}

func (b *testBroker) start() {
	b.t.Helper()
	check.NoError(b.t, b.tryStart())
}

func (b *testBroker) tryStart() error {
	b.t.Helper()
	cfg, _, err := conf.Load[conf.Broker]("", b.keys, nil)
	check.NoError(b.t, err)
	core, logs := observer.New(zap.WarnLevel + b.verbose)
	b.logs = logs
	clk := b.clk
	if _, isReal := clk.(clock.Real); !isReal && !b.clkIsOwn {
		clk = agreedClock{clk}
	}
	options := Options{Log: zap.New(core), Clock: clk, FS: b.disk, Net: b.network, MarkFile: b.markFile}
	if b.Broker, err = New(cfg, options); err != nil {
		return err
	}
	if b.prepare != nil {
		b.prepare(b.Broker)
	}
	b.group = lifecycle.New(context.Background())
	b.group.Go("broker", func(stopped context.Context) error {
		ctx, cancel := context.WithCancelCause(context.Background())
		context.AfterFunc(stopped, func() { cancel(b.stopCause) })
		return b.Run(ctx)
	})
	b.client = b.connect()
	return nil
}

func (b *testBroker) stop() {
	if b.group == nil {
		return
	}
	if err := b.group.Stop(); err != nil {
		b.t.Error(err)
	}
	b.group = nil
}

// restart stops the broker and starts it again on the same store.
func (b *testBroker) restart() {
	b.t.Helper()
	b.stop()
	b.start()
}

// restartAtLevel1 makes the store one that the first release has written.
func (b *testBroker) restartAtLevel1() {
	b.t.Helper()
	b.stop()
	oldstore.SetLevel(b.t, b.store.Dir(), format.Level1)
	b.start()
}

// peer is one client process: a connection, and what the broker sends on it.
type peer struct {
	*remoting.Client
	b      *testBroker
	pushed chan push
	user   auth.Credentials // They sign its requests, if it has logged in.
	// runningInfo, if it is set, is how it describes its consumers.
	runningInfo atomic.Pointer[body.ConsumerRunningInfo]
	infoDelay   atomic.Int64 // the time.Duration that it takes for that
}

// push is a request of the broker.
type push struct {
	code code.Request
	body string
	ext  func(name string) string
}

// connect returns a client with a connection of its own.
func (b *testBroker) connect() *peer {
	p := &peer{b: b, pushed: make(chan push, 1000)}
	p.Client = newClient(b.t, p)
	return p
}

func (p *peer) Opened(*remoting.Conn)    {}
func (p *peer) BurstEnd()                {}
func (p *peer) Answered(remoting.Answer) {}
func (p *peer) Closed(*remoting.Conn)    {}

// Serve notes a request of the broker and answers it.
func (p *peer) Serve(r *remoting.Request) {
	got := map[string]string{}
	for _, name := range []string{"consumerGroup", "topic", "properties", "bornHost", "storeHost", "queueId", "group", "timestamp"} {
		if v, ok := r.Ext(name); ok {
			got[name] = strings.Clone(v)
		}
	}
	select {
	case p.pushed <- push{code.Request(r.Code), string(r.Body), func(name string) string { return got[name] }}:
	default: // The test does not read them. Waiting would keep its replies back, and Close from returning.
	}
	if info := p.runningInfo.Load(); info != nil && code.Request(r.Code) == code.GetConsumerRunningInfo {
		ticket := r.Park()
		time.AfterFunc(time.Duration(p.infoDelay.Load()), func() {
			ticket.Reply(code.Success, "", nil, remoting.Bytes(textOf(info)))
		})
		return
	}
	_ = r.OK(nil, nil)
}

// call sends a request and returns the answer, whatever its code.
func (p *peer) call(rc code.Request, h header.Appender, body any) *remoting.Reply {
	p.b.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), check.Timeout)
	defer cancel()
	r, err := p.Call(ctx, p.b.Addr(), rc, h, textOf(body))
	if err != nil {
		p.b.t.Fatalf("%s: %v; the broker has logged %v", rc, err, p.b.logs.All())
	}
	return r
}

// textOf is the body of a request: bytes and strings as they are, anything else as JSON.
func textOf(body any) []byte {
	switch v := body.(type) {
	case nil:
		return nil
	case []byte:
		return v
	case string:
		return []byte(v)
	}
	return fastjson.Marshal(body)
}

// ok is call for an answer that must be a success.
func (p *peer) ok(rc code.Request, h header.Appender, body any) *remoting.Reply {
	p.b.t.Helper()
	r := p.call(rc, h, body)
	if err := r.Err(); err != nil {
		p.b.t.Fatalf("%s: %v", rc, err)
	}
	return r
}

// refused checks the code of an answer and a part of its remark.
func (p *peer) refused(rc code.Request, h header.Appender, body any, want code.Response, remark string) {
	p.b.t.Helper()
	r := p.call(rc, h, body)
	if code.Response(r.Code) != want || !strings.Contains(string(r.Remark), remark) {
		p.b.t.Fatalf("%s: answered %s %q, want %s %q", rc, code.Response(r.Code), r.Remark, want, remark)
	}
}

// send stores a message and returns what the broker says of it. props are names and values in turn.
func (p *peer) send(topic string, queue int32, body string, props ...string) header.SendMessageResponse {
	p.b.t.Helper()
	h := header.SendMessageRequestV2{ProducerGroup: "producers", Topic: topic, DefaultTopic: rocketmq.AutoCreateTopic,
		DefaultTopicQueueNums: 4, QueueID: queue,
		BornTimestamp: p.b.clk.NowMs(), Properties: propText(props...)}
	r := p.ok(code.SendMessageV2, &h, body)
	var resp header.SendMessageResponse
	check.NoError(p.b.t, r.Decode(&resp))
	return resp
}

func propText(props ...string) string {
	var text []byte
	for i := 0; i < len(props); i += 2 {
		text = message.AppendProp(text, props[i], props[i+1])
	}
	return string(text)
}

// pull reads a queue from offset on, without waiting, as a consumer of every message.
func (p *peer) pull(group, topic string, queue int32, offset int64) (code.Response, []message.View) {
	p.b.t.Helper()
	r := p.call(code.PullMessage, pullRequest(group, topic, queue, offset), nil)
	return code.Response(r.Code), p.records(r.Body)
}

// records parses the messages of a body.
func (p *peer) records(text []byte) (all []message.View) {
	p.b.t.Helper()
	for len(text) > 0 {
		var v message.View
		check.NoError(p.b.t, v.Parse(text))
		all = append(all, v)
		text = text[v.Size():]
	}
	return all
}

// all returns every message of a queue, straight from the store.
func (b *testBroker) all(topic string, queue int32) (list []message.View) {
	b.t.Helper()
	q := b.store.Queues.Get(topic, queue)
	if q == nil {
		return nil
	}
	for at := q.Min(); at < q.Max(); at++ {
		u, err := q.At(at)
		check.NoError(b.t, err)
		var v message.View
		if _, err := b.store.Log.Record(u.Phy, nil, &v); err != nil {
			b.t.Fatal(err)
		}
		list = append(list, v)
	}
	return list
}

// until waits for a condition, but not for as long as the broker's periodic registration takes.
func (b *testBroker) until(what string, ok func() bool) {
	b.t.Helper()
	check.Within(b.t, 25*time.Second, what, ok)
}

// bodies are the bodies of messages, for comparisons.
func bodies(list []message.View) (all []string) {
	for _, v := range list {
		all = append(all, string(v.Body()))
	}
	return all
}

// decode reads a body.
func decode[T any](t testing.TB, text []byte) T {
	t.Helper()
	var v T
	if err := fastjson.Unmarshal(text, &v); err != nil {
		t.Fatal(fmt.Errorf("%w in %s", err, text))
	}
	return v
}

func sorted(list []string) []string {
	list = slices.Clone(list)
	slices.Sort(list)
	return list
}

// pullRequest asks for every message of a queue from offset on.
func pullRequest(group, topic string, queue int32, offset int64) *header.PullMessageRequest {
	return &header.PullMessageRequest{ConsumerGroup: group, Topic: topic, QueueID: queue, QueueOffset: offset, MaxMsgNums: 32, SysFlag: pullSubscription,
		Subscription: "*", ExpressionType: session.TypeTag}
}

// Bits of a pull's sysFlag, and the requestSource of a proxy.
const (
	pullCommit       = 0x1
	pullSuspend      = 0x2
	pullSubscription = 0x4
	requestOfProxy   = 1
)

// commit changes the replicated state directly.
func (b *testBroker) commit(changes ...state.Change) error {
	b.until("the broker is master", func() bool { return b.journal.Active() != nil })
	return b.journal.Active().Commit(changes...)
}
