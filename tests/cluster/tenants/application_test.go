package tenants

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	stepPause      = 150 * time.Millisecond
	heartbeatPause = 15 * time.Second
)

// application is the other team. In each step it sends a message of every style, and reads all its topics.
type application struct {
	cluster  *cluster
	service  protoreflect.ServiceDescriptor
	findings *findings
	known    known
	expected expectations
	grpc     *grpcClient

	// stepping is held during a step, and guards the fields below.
	stepping      sync.Mutex
	conns         map[door]*conn
	readers       []*reader
	open          []transaction
	steps, sent   int
	lastHeartbeat time.Time
	endSession    context.CancelFunc
	isFinishing   bool
}

// startApplication returns after the first step.
func startApplication(c *cluster, service protoreflect.ServiceDescriptor, all *findings) *application {
	app := &application{
		cluster: c, service: service, findings: all, readers: newReaders(),
		expected: expectations{
			findings: all, all: map[arrival]*expectation{}, due: map[arrival]*expectation{}, stuck: map[string]bool{},
		},
		grpc: &grpcClient{cluster: c, source: otherTeamsAddress},
	}
	app.connect()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	c.t.Cleanup(func() {
		cancel()
		running.Wait()
		app.disconnect()
	})
	app.step()
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(stepPause) {
			app.step()
		}
	})
	return app
}

func (app *application) connect() {
	app.conns = map[door]*conn{}
	for _, at := range []door{atMaster, atFollower, atProxy, atSecondGroup} {
		app.conns[at] = check.Must(dial(app.cluster.tls, otherTeamsAddress, app.cluster.addrOf(at), app.onEvent))
	}
	// A proxy learns users, routes and a new master a moment after the brokers.
	for _, topic := range otherTopics {
		for at, rc := range map[door]code.Request{atProxy: code.GetRouteInfoByTopic, atFollower: code.GetMaxOffset} {
			app.await(at, frameOf(rc, fields("topic", topic, "queueId", "0"), nil))
		}
	}
	app.await(atProxy, frameOf(code.GetMaxOffset, fields("topic", otherTopic, "queueId", "0", "bname", mainGroup), nil))
	for _, f := range registrations() {
		app.await(atFollower, f)
	}
	app.lastHeartbeat = time.Now()
	app.cluster.await("the session of gRPC", app.openSession)
}

func (app *application) await(at door, f frame) {
	app.cluster.await(code.Request(f.code).String(), func() error {
		a, err := app.conns[at].call(f.signed(login(otherUser)))
		if err == nil && a.status() != code.Success {
			return fmt.Errorf("%s answers %v", at, a)
		}
		return err
	})
}

func (app *application) disconnect() {
	app.endSession()
	app.grpc.close()
	for _, c := range app.conns {
		c.close()
	}
}

// without runs f while the application has no request under way and no connection.
func (app *application) without(f func()) {
	app.stepping.Lock()
	defer app.stepping.Unlock()
	app.disconnect()
	f()
	app.connect()
}

func (app *application) step() {
	app.stepping.Lock()
	defer app.stepping.Unlock()
	if time.Since(app.lastHeartbeat) > heartbeatPause {
		for _, f := range registrations() {
			app.send(atFollower, f)
		}
		app.callGRPC("Heartbeat", `{"group": {"name": %q}, "clientType": "SIMPLE_CONSUMER"}`, grpcGroup)
		app.lastHeartbeat = time.Now()
	}
	if !app.isFinishing {
		app.produce()
	}
	app.endTransactions()
	for _, r := range app.readers {
		app.read(r)
	}
	app.renewLock()
	app.expected.judgeOverdue()
}

// finish stops the sends, and waits until each message has arrived or is overdue.
func (app *application) finish() {
	app.stepping.Lock()
	app.isFinishing = true
	app.stepping.Unlock()
	for app.expected.isWaiting() {
		time.Sleep(stepPause)
	}
	app.cluster.t.Logf("the other team has sent %d messages, and %d of its requests were too slow",
		app.sent, app.expected.slow.Load())
	for _, r := range app.readers {
		if app.expected.arrivedAt(r.name()) == 0 {
			app.cluster.t.Errorf("%s has received nothing, so it has not been judged", r.name())
		}
	}
}

// registrations returns the heartbeat and the subscription to a lite topic.
func registrations() []frame {
	consumer := func(group string, how body.ConsumeType, topics ...string) body.ConsumerData {
		data := body.ConsumerData{GroupName: group, ConsumeType: how, MessageModel: "CLUSTERING"}
		for _, topic := range topics {
			data.SubscriptionDataSet = append(data.SubscriptionDataSet,
				body.SubscriptionData{Topic: topic, SubString: "*", ExpressionType: "TAG", SubVersion: 1})
		}
		return data
	}
	beat := &body.HeartbeatData{
		ClientID: otherClient, ProducerDataSet: []body.ProducerData{{GroupName: otherProducers}},
		ConsumerDataSet: []body.ConsumerData{
			consumer(pullGroup, "CONSUME_PASSIVELY", otherTopic, sharedTopic, publicTopic),
			consumer(popGroup, "CONSUME_POP", otherTopic, otherTopic+"-priority"),
			consumer(popGroup+"-lite", "CONSUME_POP", otherTopic+"-lite"),
		},
	}
	lite := &body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []body.LiteSubscriptionDTO{{
		Action: "COMPLETE_ADD", ClientID: otherClient, Group: popGroup + "-lite", Topic: otherTopic + "-lite",
		LiteTopicSet: []string{"session"},
	}}}
	return []frame{
		frameOf(code.HeartBeat, nil, fastjson.Marshal(beat)),
		frameOf(code.LiteSubscriptionCtl, nil, fastjson.Marshal(lite)),
	}
}

// renewLock keeps the lock that an orderly consumer would have.
func (app *application) renewLock() {
	lock := &body.LockBatchRequestBody{
		ClientID: otherClient, ConsumerGroup: pullGroup,
		MqSet: []body.MessageQueue{{BrokerName: mainGroup, Topic: otherTopic}},
	}
	a := app.call(atFollower, code.LockBatchMQ, nil, fastjson.Marshal(lock))
	if a != nil && len(decoded[body.LockBatchResponseBody](a.Body).LockOKMQSet) == 0 {
		app.complain("the other team has lost its lock", string(a.Body), pullGroup)
	}
}

func (app *application) complain(what, detail string, names ...string) {
	app.findings.add(&finding{judge: integrity, what: what, detail: detail, names: names})
}

// slowRemark matches the failures that a busy machine can cause.
var slowRemark = regexp.MustCompile(`(?i)time[d ]*out|deadline|in time|busy|no answer`)

// isSlow reports whether an answer says only that the request has not had its turn in time.
func isSlow(a *answer) bool {
	slow := []code.Response{
		code.SystemBusy, code.FlushDiskTimeout, code.FlushSlaveTimeout, code.PollingFull, code.PollingTimeout,
	}
	return slices.Contains(slow, a.status()) || a.status() != code.Success && slowRemark.Match(a.Remark)
}

func (app *application) call(
	at door, rc code.Request, h header.Appender, data []byte, allowed ...code.Response,
) *answer {
	return app.send(at, frameOf(rc, h, data), allowed...)
}

// send returns nil if the request has failed, and may or may not have been carried out. Any failure but a slow
// one is a finding.
func (app *application) send(at door, f frame, allowed ...code.Response) *answer {
	a, err := app.conns[at].call(f.signed(login(otherUser)))
	switch {
	case err != nil:
		app.complain(fmt.Sprintf("the other team's connection to %s fails", at), err.Error())
	case a.status() == code.Success || slices.Contains(allowed, a.status()):
		return a
	case isSlow(a):
		app.expected.slow.Add(1)
	default:
		app.complain(fmt.Sprintf("%s answers the other team's %v with %v", at, code.Request(f.code), a.status()),
			fmt.Sprintf("%v for %.600q", a, f.fields))
	}
	return nil
}

// onEvent takes replies, and complains about orders, which only the other team could have caused.
func (app *application) onEvent(c *conn, event *answer) {
	switch rc := code.Request(event.Code); rc {
	case code.PushReplyMessageToClient:
		app.expected.arrive(arrival{replies, string(event.Body)}, record{
			bornMs: event.number("bornTimestamp"), storedMs: event.number("storeTimestamp"),
			storeHost: event.field("storeHost"),
		})
	case code.NotifyConsumerIDsChanged, code.CheckTransactionState:
	default:
		app.complain("the other team has got the event "+rc.String(), fmt.Sprintf("%.600q", event.raw), otherClient)
	}
	if !event.IsOneway() {
		c.write(frame{flag: flagResponse}.encode(event.Opaque))
	}
}

func (app *application) startGRPC(
	ctx context.Context, name protoreflect.Name, format string, args ...any,
) (func() (response, error), error) {
	m := app.service.Methods().ByName(name)
	request := dynamicpb.NewMessage(m.Input())
	if err := protojson.Unmarshal(fmt.Appendf(nil, format, args...), request); err != nil {
		return nil, err
	}
	stream, err := app.grpc.start(ctx, m, login(otherUser), otherClient, check.Must(proto.Marshal(request)))
	return func() (response, error) { return receive(stream, m) }, err
}

func (app *application) openSession() error {
	ctx, cancel := context.WithCancel(context.Background())
	app.endSession = cancel
	next, err := app.startGRPC(ctx, "Telemetry", `{"settings": {"clientType": "SIMPLE_CONSUMER", "subscription": {
		"group": {"name": %q},
		"subscriptions": [{"topic": {"name": %q}, "expression": {"type": "TAG", "expression": "*"}}]
	}}}`, grpcGroup, otherTopic)
	if err != nil {
		return err
	}
	settings, err := next()
	if err != nil {
		return err
	}
	if code, text := settings.status(); code != statusOK {
		return errors.New(text)
	}
	go func() {
		if command, err := next(); ctx.Err() == nil {
			detail := fmt.Sprintf("%q, %v", command.raw, err)
			app.complain("the other team's session of gRPC has got a command or has ended", detail, otherClient)
		}
	}()
	return nil
}

// callGRPC sends a request that is given as JSON. As with send, a failure is a finding unless it is a slow one.
func (app *application) callGRPC(name protoreflect.Name, format string, args ...any) (all []response, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	next, err := app.startGRPC(ctx, name, format, args...)
	for err == nil {
		var r response
		if r, err = next(); err != nil {
			break
		}
		switch code, text := r.status(); {
		case code == statusOK || code == statusMessageNotFound:
			all = append(all, r)
		case code == statusTooManyRequests || code == statusRequestTimeout || slowRemark.MatchString(text):
			app.expected.slow.Add(1)
			return all, false
		default:
			app.complain(fmt.Sprintf("a proxy answers the other team's %s with %d", name, code), text)
			return all, false
		}
	}
	if !errors.Is(err, io.EOF) {
		app.complain(fmt.Sprintf("the other team's %s fails", name), err.Error())
	}
	return all, errors.Is(err, io.EOF)
}
