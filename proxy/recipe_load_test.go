package proxy_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	shop = "shop" // The user and the consumer group of the applications.
	// loadPause separates the rounds of an application, and its attempts to connect.
	loadPause = 20 * time.Millisecond
)

// load is a set of applications that send and consume. They start anew after every error, and a
// refusal fails the test.
type load struct {
	t       *testing.T
	apps    []*application
	user    atomic.Pointer[auth.Credentials]
	drain   atomic.Bool // The applications only consume.
	stop    func()
	refused atomic.Bool
}

// application has a topic of its own.
type application struct {
	name, topic string
	// session connects, and makes rounds of requests until one fails or more returns false.
	session func(ctx context.Context, user auth.Credentials, more func() bool) error
	rounds  atomic.Int64

	mu              sync.Mutex
	sent            int
	acked, received map[string]bool
	lastErr         error
}

func newLoad(t *testing.T) *load {
	l := &load{t: t}
	l.user.Store(new(auth.Credentials))
	return l
}

func (l *load) add(name string) *application {
	a := &application{
		name: name, topic: fmt.Sprint("orders", len(l.apps)), acked: map[string]bool{}, received: map[string]bool{},
	}
	l.apps = append(l.apps, a)
	return a
}

func hasStatus(err error, want mqv2.Code) bool {
	own, is := errors.AsType[*mqv2.Error](err)
	return is && own.Code == want
}

func isRefusal(err error) bool {
	return upstream.HasCode(err, code.NoPermission) || status.Code(err) == codes.PermissionDenied ||
		hasStatus(err, mqv2.Code_UNAUTHORIZED) || hasStatus(err, mqv2.Code_FORBIDDEN)
}

func (l *load) start() {
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	l.stop = func() { cancel(); running.Wait() }
	l.t.Cleanup(l.stop)
	for _, a := range l.apps {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(loadPause) {
				user := l.user.Load()
				err := a.session(ctx, *user, func() bool {
					a.rounds.Add(1)
					time.Sleep(loadPause)
					return user == l.user.Load()
				})
				a.locked(func() { a.lastErr = err })
				if isRefusal(err) && !l.refused.Swap(true) {
					l.t.Errorf("%s was refused: %v", a.name, err)
				}
			}
		})
	}
	l.awaitProgress()
}

// awaitProgress waits until every application has begun and completed a round.
func (l *load) awaitProgress() {
	l.t.Helper()
	before := map[*application]int64{}
	for _, a := range l.apps {
		before[a] = a.rounds.Load()
	}
	for _, a := range l.apps {
		check.Until(l.t, a.name+" makes progress", func() (lastErr any, ok bool) {
			if l.refused.Load() {
				l.t.FailNow()
			}
			a.locked(func() { lastErr = a.lastErr })
			return lastErr, a.rounds.Load() >= before[a]+2
		})
	}
}

// finish stops the load once every acknowledged message has been consumed.
func (l *load) finish() {
	l.t.Helper()
	l.drain.Store(true)
	l.awaitProgress()
	for _, a := range l.apps {
		check.Until(l.t, a.name+" has received what was acknowledged", func() (missing any, ok bool) {
			a.locked(func() {
				for text := range a.acked {
					if !a.received[text] {
						missing = fmt.Sprintf("message %s of %d is missing", text, a.sent)
					}
				}
			})
			return missing, missing == nil
		})
	}
	l.stop()
	l.drain.Store(false)
}

func (a *application) locked(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
}

// produce sends the next message, and records its acknowledgement.
func (l *load) produce(a *application, send func(text string) error) error {
	if l.drain.Load() {
		return nil
	}
	var text string
	a.locked(func() { a.sent++; text = fmt.Sprint(a.sent) })
	err := send(text)
	if err == nil {
		a.locked(func() { a.acked[text] = true })
	}
	return err
}

func (a *application) consumed(body []byte) { a.locked(func() { a.received[string(body)] = true }) }

// addRemoting adds an application that sends to and pulls from some groups, at a broker or a proxy.
func (l *load) addRemoting(name, addr string, groups ...string) {
	a, offsets := l.add(name), map[string]int64{}
	beat := fmt.Appendf(nil, `{"clientID":%q,"producerDataSet":[{"groupName":"p"}]}`, a.topic)
	a.session = func(ctx context.Context, user auth.Credentials, more func() bool) error {
		client := remoting.NewClient(nil, nil)
		defer client.Close()
		client.SignWith(user.Sign)
		call := func(rc code.Request, h header.Appender, data []byte) (*remoting.Reply, error) {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			reply, err := client.Call(ctx, addr, rc, h, data)
			if err != nil {
				return nil, err
			}
			return reply, reply.Err()
		}
		use := func(group string) error {
			send, pull := testcluster.Send(a.topic, 0), testcluster.Pull(shop, a.topic, 0, offsets[group])
			send.BName, pull.BName = group, group
			if err := l.produce(a, func(text string) error {
				_, err := call(code.SendMessage, send, []byte(text))
				return err
			}); err != nil {
				return err
			}
			reply, err := call(code.PullMessage, pull, nil)
			if upstream.HasCode(err, code.PullNotFound) {
				return nil
			} else if err != nil {
				return err
			}
			var v message.View
			for rest := reply.Body; len(rest) > 0; rest = rest[v.Size():] {
				if err := v.Parse(rest); err != nil {
					return err
				}
				a.consumed(v.Body())
				offsets[group] = v.QueueOffset() + 1
			}
			commit := testcluster.Commit(shop, a.topic, 0, offsets[group])
			commit.BName = group
			_, err = call(code.UpdateConsumerOffset, commit, nil)
			return err
		}
		_, err := call(code.HeartBeat, nil, beat)
		for i := 0; err == nil && (i == 0 || i%len(groups) != 0 || more()); i++ {
			err = use(groups[i%len(groups)])
		}
		return err
	}
}

// addGRPC adds an application that keeps a telemetry stream, sends, and receives from all groups.
func (l *load) addGRPC(name, addr string) {
	a := l.add(name)
	topic, group := &mqv2.Resource{Name: a.topic}, &mqv2.Resource{Name: shop}
	a.session = func(ctx context.Context, user auth.Credentials, more func() bool) error {
		conn := check.Must(grpc.NewClient("passthrough:///"+addr, grpc.WithNoProxy(),
			grpc.WithTransportCredentials(insecure.NewCredentials())))
		defer func() { _ = conn.Close() }()
		if ctx = metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", a.topic); user.AccessKey != "" {
			ctx = metadata.AppendToOutgoingContext(ctx, "x-mq-date-time", "now", "authorization", user.SignGRPC("now"))
		}
		use := func(broker string) error {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			if err := l.produce(a, func(text string) error {
				_, err := exchange(ctx, conn, "SendMessage", &mqv2.SendMessageRequest{Messages: []*mqv2.Message{
					{Topic: topic, Body: []byte(text), SystemProperties: &system{MessageId: text}},
				}})
				return err
			}); err != nil {
				return err
			}
			stream, err := exchange(ctx, conn, "ReceiveMessage", &mqv2.ReceiveMessageRequest{
				Group: group, MessageQueue: &mqv2.MessageQueue{Topic: topic, Broker: &mqv2.Broker{Name: broker}},
				BatchSize: 32, LongPollingTimeout: durationpb.New(0),
				InvisibleDuration: durationpb.New(2 * time.Second),
			})
			if hasStatus(err, mqv2.Code_MESSAGE_NOT_FOUND) {
				return nil
			}
			ack := &mqv2.AckMessageRequest{Group: group, Topic: topic}
			for err == nil {
				var answer mqv2.ReceiveMessageResponse
				if err = stream.RecvMsg(&answer); answer.GetMessage() != nil {
					a.consumed(answer.GetMessage().Body)
					handle := answer.GetMessage().SystemProperties.GetReceiptHandle()
					ack.Entries = append(ack.Entries, &mqv2.AckMessageEntry{ReceiptHandle: handle})
				}
			}
			if errors.Is(err, io.EOF) {
				_, err = exchange(ctx, conn, "AckMessage", ack)
			}
			return err
		}
		_, err := exchange(ctx, conn, "Telemetry", &mqv2.TelemetryCommand{
			Command: &mqv2.TelemetryCommand_Settings{Settings: &mqv2.Settings{PubSub: &mqv2.Settings_Subscription{
				Subscription: &mqv2.Subscription{Group: group,
					Subscriptions: []*mqv2.SubscriptionEntry{{Topic: topic}}},
			}}},
		})
		for i := 0; err == nil && (i == 0 || i%len(groups) != 0 || more()); i++ {
			err = use(groups[i%len(groups)])
		}
		return err
	}
}

// exchange begins a call, and returns its first status as an error unless it is OK.
func exchange(ctx context.Context, conn *grpc.ClientConn, method string, req proto.Message) (grpc.ClientStream, error) {
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: method == "Telemetry"}
	stream, err := conn.NewStream(ctx, desc, "/"+mqv2.ServiceName+"/"+method)
	if err != nil {
		return nil, err
	}
	_ = stream.SendMsg(req) // RecvMsg reports the cause.
	var answer mqv2.HeartbeatResponse
	if err = stream.RecvMsg(&answer); err == nil && answer.Status.Code != ok {
		err = answer.Status.Code.Errorf("%s: %s", method, answer.Status.Message)
	}
	return stream, err
}
