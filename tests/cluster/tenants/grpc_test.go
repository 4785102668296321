package tenants

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	reflection "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
)

const serviceName = "apache.rocketmq.v2.MessagingService"

// These are codes of the protocol's Status.
const (
	statusOK              = 20000
	statusUnauthorized    = 40100
	statusForbidden       = 40300
	statusMessageNotFound = 40401
	statusRequestTimeout  = 40800
	statusTooManyRequests = 42900
	statusInternalError   = 50000
	statusNotImplemented  = 50100
)

// grpcClient is a team's connection to a proxy.
type grpcClient struct {
	cluster *cluster
	source  string

	mu   sync.Mutex
	open *grpc.ClientConn
}

func (g *grpcClient) conn() *grpc.ClientConn {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open == nil {
		g.open = check.Must(grpc.NewClient("passthrough:///"+g.cluster.addrOf(atGRPC),
			grpc.WithTransportCredentials(credentials.NewTLS(g.cluster.tls)),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)),
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				return dialFrom(ctx, g.source, addr)
			})))
	}
	return g.open
}

func (g *grpcClient) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open != nil {
		_ = g.open.Close()
		g.open = nil
	}
}

// rawCodec passes bytes on, so that a request can hold what protobuf's encoder would refuse.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(v any) ([]byte, error) { return v.([]byte), nil }

func (rawCodec) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = append([]byte(nil), data...)
	return nil
}

// start opens a call and sends its first message.
func (g *grpcClient) start(
	ctx context.Context, m protoreflect.MethodDescriptor, user auth.Credentials, client string, data []byte,
) (grpc.ClientStream, error) {
	now := time.Now().UTC().Format("20060102T150405Z")
	pairs := metadata.Pairs("x-mq-client-id", client, "x-mq-language", "JAVA", "x-mq-date-time", now)
	if user.AccessKey != "" {
		pairs.Set("authorization", user.SignGRPC(now))
	}
	stream, err := g.conn().NewStream(metadata.NewOutgoingContext(ctx, pairs),
		&grpc.StreamDesc{ServerStreams: true, ClientStreams: m.IsStreamingClient()},
		"/"+serviceName+"/"+string(m.Name()), grpc.ForceCodec(rawCodec{}))
	if err != nil {
		return nil, err
	}
	if err := stream.SendMsg(data); err != nil && !errors.Is(err, io.EOF) { // After EOF, RecvMsg has the cause.
		return nil, err
	}
	return stream, nil
}

// response is a message from a proxy.
type response struct {
	protoreflect.Message
	raw []byte
}

func receive(stream grpc.ClientStream, m protoreflect.MethodDescriptor) (r response, err error) {
	if err := stream.RecvMsg(&r.raw); err != nil {
		return r, err
	}
	decoded := dynamicpb.NewMessage(m.Output())
	r.Message = decoded
	return r, proto.Unmarshal(r.raw, decoded)
}

// get follows a path of fields, and takes the first item of a list. It returns the invalid value if one is missing.
func (r response) get(path ...protoreflect.Name) protoreflect.Value {
	v := protoreflect.ValueOfMessage(r.Message)
	for _, name := range path {
		f := v.Message().Descriptor().Fields().ByName(name)
		if f == nil || !v.Message().Has(f) {
			return protoreflect.Value{}
		}
		if v = v.Message().Get(f); f.IsList() {
			v = v.List().Get(0)
		}
	}
	return v
}

func (r response) text(path ...protoreflect.Name) string {
	if v := r.get(path...); v.IsValid() {
		return v.String()
	}
	return ""
}

// timeMs returns a time among the system properties of a received message, or 0.
func (r response) timeMs(name protoreflect.Name) (ms int64) {
	if seconds := r.get("message", "system_properties", name, "seconds"); seconds.IsValid() {
		ms = seconds.Int() * 1e3
	}
	if nanos := r.get("message", "system_properties", name, "nanos"); nanos.IsValid() {
		ms += nanos.Int() / 1e6
	}
	return ms
}

// status returns statusOK for a message without a status.
func (r response) status() (code int, text string) {
	if v := r.get("status", "code"); v.IsValid() {
		return int(v.Enum()), fmt.Sprintf("%d %.300q", v.Enum(), r.text("status", "message"))
	}
	return statusOK, "OK"
}

// facts returns what a response says about a message that was sent or is delivered.
func (r response) facts() facts {
	const receiptFields = 9
	f := facts{
		messageID:     r.text("entries", "message_id") + r.text("message", "system_properties", "message_id"),
		receiptHandle: r.text("message", "system_properties", "receipt_handle"),
		recallHandle:  r.text("entries", "recall_handle"),
	}
	if words := strings.Split(r.text("entries", "transaction_id"), ":"); len(words) == 3 {
		f[position], f[queueOffset], f[brokerName], f[transactionID] = words[0], words[1], words[2], f[messageID]
	}
	if words := strings.Fields(f[receiptHandle]); len(words) >= receiptFields {
		f[popTime], f[queueOffset], f[position] = words[1], words[7], words[8]
	}
	return f
}

// describeService asks a proxy for the descriptors of its methods.
func describeService(t *testing.T, c *cluster) protoreflect.ServiceDescriptor {
	client := &grpcClient{cluster: c, source: otherTeamsAddress}
	defer client.close()
	stream := check.Must(reflection.NewServerReflectionClient(client.conn()).ServerReflectionInfo(t.Context()))
	check.NoError(t, stream.Send(&reflection.ServerReflectionRequest{
		MessageRequest: &reflection.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: serviceName},
	}))
	var set descriptorpb.FileDescriptorSet
	for _, data := range check.Must(stream.Recv()).GetFileDescriptorResponse().GetFileDescriptorProto() {
		file := new(descriptorpb.FileDescriptorProto)
		check.NoError(t, proto.Unmarshal(data, file))
		set.File = append(set.File, file)
	}
	files := check.Must(protodesc.NewFiles(&set))
	return check.Must(files.FindDescriptorByName(serviceName)).(protoreflect.ServiceDescriptor)
}

// sendGRPC calls then for each response. It keeps a session open for a while, and answers its commands.
func (team *firstTeam) sendGRPC(r *request, then func(reply)) {
	const callTime, mostAnswers = 5 * time.Second, 3
	ctx, cancel := context.WithTimeout(context.Background(), callTime)
	defer cancel()
	m, client := r.kind.method, ""
	for _, item := range r.head.items {
		client = item.flat()
	}
	stream, err := team.grpc.start(ctx, m, r.credentials(), client, r.body.appendProto(nil))
	for n := 0; err == nil; n++ {
		var got response
		if got, err = receive(stream, m); err != nil {
			break
		}
		then(replyOfResponse(r, got))
		if m.IsStreamingClient() && n < mostAnswers {
			team.coverage.addEvent(r.kind.name)
			next := team.drawWith(-team.events.Add(1), func(d *drawer) *request {
				d.setScene(r.kind, r.door, &styles[0])
				next := d.ordinary(r.kind, r.door, r.user)
				d.deviate(next)
				return next
			})
			_ = stream.SendMsg(next.body.appendProto(nil)) // RecvMsg reports a failure.
		}
	}
	if !errors.Is(err, io.EOF) {
		then(reply{result: resultsOfErrors[status.Code(err)], text: err.Error(), data: []byte(err.Error())})
	}
}

var resultsOfErrors = map[codes.Code]result{
	codes.Unimplemented: unsupported, codes.PermissionDenied: forbidden, codes.Unauthenticated: forbidden,
	codes.InvalidArgument: malformed, codes.Internal: malformed,
}

func replyOfResponse(r *request, got response) reply {
	code, text := got.status()
	answer := reply{result: declined, text: text, data: got.raw}
	switch {
	case code == statusOK:
		answer.result = served
	case code == statusUnauthorized, code == statusForbidden:
		answer.result = forbidden
	case code == statusNotImplemented:
		answer.result = unsupported
	case code > statusOK && code < statusUnauthorized:
		answer.result = malformed
	}
	if f := got.facts(); f[messageID] != "" {
		answer.learned = f.with(facts{topicName: r.scene[topicName], groupName: r.scene[groupName]})
	}
	return answer
}
