package messaging

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/listener"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/tracing"
)

const ms = time.Millisecond

// Tests write messages in the text format of protocol buffers, with these abbreviations.
var abbreviations = strings.NewReplacer(
	"$T", `topic{name:"t"}`, "$G", `group{name:"g"}`,
	"$Q", `message_queue{topic{name:"t"} id:1 broker{name:"a"}}`,
	"$M", `messages{topic{name:"t"} body:"x" system_properties{message_id:"id"}}`,
	"$OK", `status{code:OK message:"OK"}`,
)

const (
	consumer = `settings{subscription{$G subscriptions{$T}}}`
	producer = `settings{publishing{topics{name:"t"}}}`
)

// client is a gRPC client with a service of its own.
type client struct {
	*fake.World
	s        *Service
	stop     func()
	conn     *grpc.ClientConn
	ctx      context.Context
	observed *atomic.Value // The method and the code of the last call.
}

func run(t *testing.T, keys fake.Keys, test func(*client)) {
	t.Helper()
	fake.Run(t, keys, func(w *fake.World) {
		c := &client{World: w, ctx: w.Context(), observed: new(atomic.Value)}
		c.s = New(Options{
			Config: w.Config, Cluster: w.Cluster, Guard: w.Guard, Log: w.Logger,
			Transport: listener.NewTransport(w.TLS, w.Config.BufferBytes, nil, w.Logger),
			Requests:  &limits.Budget{Limit: w.Config.BufferBytes},
			Traces:    tracing.New(w.Config.GrpcTraceTopic, w.Cluster, w.Logger),
			Observe: func(method string, result mqv2.Code, _ time.Duration) {
				c.observed.Store(fmt.Sprint(method, " ", result))
			},
		})
		w.Cleanup(func() {
			check.Equal(w, "still reserved", c.s.Requests.Used()+c.s.Calls.Used()+c.s.Unread.Used()+c.s.Clients(), 0)
			check.Equal(w, "panics", w.Logged("panicked"), 0)
		})
		port := check.Must(w.Proxy.Listen(":8081"))
		c.stop = w.Start(func(ctx context.Context) error { return c.s.Run(ctx, port) })
		c.dial()
		test(c.with("x-mq-client-id", "me", "x-mq-language", "RUST"))
	})
}

// owner is that of the client's calls without a signature.
var owner = limits.Owner{Addr: netip.MustParseAddr(fake.ClientHost)}

func (c *client) dial() {
	conn := check.Must(grpc.NewClient("passthrough:///"+fake.ProxyHost+":8081",
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return c.Client.Dial(ctx, addr)
		})))
	c.conn = conn
	c.Cleanup(func() { _ = conn.Close() })
}

// with returns the client with other metadata.
func (c client) with(pairs ...string) *client {
	md, _ := metadata.FromOutgoingContext(c.ctx)
	md = metadata.Join(md)
	for i := 0; i < len(pairs); i += 2 {
		md.Set(pairs[i], pairs[i+1])
	}
	c.ctx = metadata.NewOutgoingContext(c.ctx, md)
	return &c
}

func (c *client) as(user string) *client {
	return c.with("x-mq-date-time", "now", "authorization", fake.Login(user).SignGRPC("now"))
}

// within returns the client with a deadline, and a function that ends its calls earlier.
func (c client) within(d time.Duration) (_ *client, cancel func()) {
	c.ctx, cancel = context.WithTimeout(c.ctx, d)
	c.Cleanup(cancel)
	return &c, cancel
}

// parse returns the request or the response of a method.
func parse(method, suffix, text string) proto.Message {
	if method == "Telemetry" {
		suffix = "Command"
	}
	name := protoreflect.FullName("castor.mqv2." + method + suffix)
	m := check.Must(protoregistry.GlobalTypes.FindMessageByName(name)).New().Interface()
	return check.Must(m, prototext.Unmarshal([]byte(abbreviations.Replace(text)), m))
}

type stream struct {
	grpc.ClientStream
	t      testing.TB
	method string
}

func (c *client) start(method string, req proto.Message) stream {
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: method == "Telemetry"}
	s := check.Must(c.conn.NewStream(c.ctx, desc, "/"+mqv2.ServiceName+"/"+method))
	_ = s.SendMsg(req) // RecvMsg reports the cause.
	c.Pass(0)
	return stream{s, c, method}
}

func (c *client) open(method, text string) stream {
	return c.start(method, parse(method, "Request", text))
}

func (s stream) write(text string) { check.NoError(s.t, s.SendMsg(parse(s.method, "Request", text))) }

func (s stream) next() proto.Message {
	s.t.Helper()
	m := parse(s.method, "Response", "")
	check.NoError(s.t, s.RecvMsg(m))
	return m
}

func (s stream) command() *mqv2.TelemetryCommand {
	s.t.Helper()
	return s.next().(*mqv2.TelemetryCommand)
}

// is compares the next response.
func (s stream) is(text string) {
	s.t.Helper()
	if got, want := s.next(), parse(s.method, "Response", text); !proto.Equal(got, want) {
		s.t.Fatalf("%s: got %v, want %v", s.method, got, want)
	}
}

// has compares the status of the next response.
func (s stream) has(want mqv2.Code) stream {
	s.t.Helper()
	got := s.next().(response).GetStatus()
	check.Equal(s.t, s.method+": "+got.GetMessage(), got.GetCode(), want)
	return s
}

// end returns the outcome of a stream that has no more responses.
func (s stream) end() error {
	s.t.Helper()
	m := parse(s.method, "Response", "")
	err := s.RecvMsg(m)
	if err == nil {
		s.t.Fatalf("%s: a further response: %v", s.method, m)
	} else if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// delivers reads a successful receive or pull, and returns the last response.
func (s stream) delivers(offsets ...int64) proto.Message {
	s.t.Helper()
	s.has(mqv2.Code_OK)
	for _, offset := range offsets {
		m := s.next().(interface{ GetMessage() *mqv2.Message }).GetMessage()
		check.Equal(s.t, "offset", m.GetSystemProperties().GetQueueOffset(), offset)
	}
	last := s.next()
	check.NoError(s.t, s.end())
	return last
}

func (c *client) expect(want mqv2.Code, method, text string) {
	c.Helper()
	c.open(method, text).has(want)
}

// join opens a telemetry stream and reads the server's settings.
func (c *client) join(settings string) stream {
	c.Helper()
	return c.open("Telemetry", settings).has(mqv2.Code_OK)
}

// record is a message in queue 1 of the topic t.
func record(offset int64, props ...string) string {
	return fake.Record(message.Draft{Topic: "t", QueueID: 1, Body: []byte("x")}, offset, props...)
}

// handle is the receipt handle of a record that popped has delivered.
func handle(offset int64) string {
	return fmt.Sprintf("%d 5 60000 0 0 a 1 %d %d", offset, offset, 100*offset)
}

func popped(records ...string) fake.Handler {
	return fake.Answer(fake.Fields{"popTime": "5", "invisibleTime": "60000", "reviveQid": "0", "restNum": "0"},
		strings.Join(records, ""))
}

var changed = fake.Answer(fake.Fields{"popTime": "6", "invisibleTime": "7", "reviveQid": "0"}, "")
