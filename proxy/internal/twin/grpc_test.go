package twin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

// grpcClient is a producer or a simple consumer.
type grpcClient struct {
	*side
	id        string
	telemetry grpc.ClientStream // Nil while it is disconnected.
	calls     context.Context   // It ends with the connection.
	hangUp    context.CancelFunc
}

func newGRPCProducer(s *side) *grpcClient {
	c := &grpcClient{side: s, id: s.group + "@producer"}
	c.configure(&mqv2.Settings{ClientType: mqv2.ClientType_PRODUCER.Enum(), PubSub: &mqv2.Settings_Publishing{
		Publishing: &mqv2.Publishing{Topics: []*mqv2.Resource{resource(s.topic)}},
	}})
	return c
}

func resource(name string) *mqv2.Resource { return &mqv2.Resource{Name: name} }

func (c *grpcClient) codeOf(status *mqv2.Status) string {
	if status.GetCode() == mqv2.Code_OK {
		return ok
	}
	isFromBroker := strings.HasSuffix(status.GetMessage(), "(NO_PERMISSION)")
	if isFromBroker && status.GetCode() == mqv2.Code_FORBIDDEN && !c.allows(refusalStatus) {
		return mqv2.Code_INTERNAL_SERVER_ERROR.String()
	}
	isIllegal := strings.HasSuffix(status.GetMessage(), "(ILLEGAL_OPERATION)")
	if isIllegal && status.GetCode() == mqv2.Code_BAD_REQUEST && !c.allows(refusalStatus) {
		return mqv2.Code_INTERNAL_SERVER_ERROR.String()
	}
	return status.GetCode().String()
}

func (c *grpcClient) open(ctx context.Context, method string) grpc.ClientStream {
	date := time.Now().UTC().Format("20060102T150405Z")
	ctx = metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", c.id, "x-mq-language", "JAVA",
		"x-mq-client-version", "5.0.8", "x-mq-date-time", date)
	if c.User.AccessKey != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", c.User.SignGRPC(date))
	}
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: method == "Telemetry"}
	return check.Must(c.proxy.NewStream(ctx, desc, "/"+mqv2.ServiceName+"/"+method))
}

// invoke makes the call that a request is named after, and returns its responses.
func invoke[T any](ctx context.Context, c *grpcClient, req proto.Message) (responses []*T) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stream := c.open(ctx, strings.TrimSuffix(string(proto.MessageName(req).Name()), "Request"))
	_ = stream.SendMsg(req) // RecvMsg reports the cause.
	for {
		response := new(T)
		err := stream.RecvMsg(response)
		if errors.Is(err, io.EOF) {
			return responses
		}
		responses = append(responses, check.Must(response, err))
	}
}

// status makes a call of whose response only the status matters.
func (c *grpcClient) status(req proto.Message) string {
	return c.codeOf(invoke[mqv2.HeartbeatResponse](c.ctx, c, req)[0].Status)
}

// hasPresentRoute reports whether the proxy has learned of the topic's last change.
func (c *grpcClient) hasPresentRoute() bool {
	var readable, writable int
	req := &mqv2.QueryRouteRequest{Topic: resource(c.topic), Endpoints: convert.Endpoints(c.Proxy)}
	for _, queue := range invoke[mqv2.QueryRouteResponse](c.ctx, c, req)[0].MessageQueues {
		readable += strings.Count(queue.Permission.String(), "READ")
		writable += strings.Count(queue.Permission.String(), "WRITE")
	}
	mayRead, mayWrite := c.permission>>2&1, c.permission>>1&1
	return readable == mayRead*c.readQueues && writable == mayWrite*c.writeQueues
}

// configure opens a new stream if Apache's proxy has waited too long for its broker, as a client does.
func (c *grpcClient) configure(settings *mqv2.Settings) {
	c.await("the settings", func() bool {
		err := c.sendSettings(settings)
		if err != nil && c.Name == apacheName {
			c.disconnect(false)
			return false
		}
		return check.Must(true, err)
	})
}

func (c *grpcClient) sendSettings(settings *mqv2.Settings) error {
	if c.telemetry == nil {
		c.calls, c.hangUp = context.WithCancel(c.ctx)
		c.telemetry = c.open(c.calls, "Telemetry")
	}
	defer time.AfterFunc(timeout, c.hangUp).Stop()
	settings.RequestTimeout = durationpb.New(3 * time.Second)
	_ = c.telemetry.SendMsg(&mqv2.TelemetryCommand{Command: &mqv2.TelemetryCommand_Settings{Settings: settings}})
	return c.telemetry.RecvMsg(new(mqv2.TelemetryCommand))
}

func (c *grpcClient) send(how string, queue int, list []outgoing) (string, func(string) string) {
	req := new(mqv2.SendMessageRequest)
	for _, m := range list[:1] { // The official clients send no batches.
		system := &mqv2.SystemProperties{
			MessageId: c.idOf(m.body), Keys: []string{"k", m.body}, BornTimestamp: timestamppb.Now(), BornHost: "shop",
			BodyEncoding: mqv2.Encoding_IDENTITY, MessageType: mqv2.MessageType_NORMAL,
		}
		properties := map[string]string{"city": "杭州"}
		if m.tag != "" {
			system.Tag, properties["lane"] = &m.tag, m.tag
		}
		switch {
		case how == "half":
			system.MessageType = mqv2.MessageType_TRANSACTION
		case !m.due.IsZero():
			system.MessageType, system.DeliveryTimestamp = mqv2.MessageType_DELAY, timestamppb.New(m.due)
		case c.kind == liteTopics:
			system.MessageType, system.LiteTopic = mqv2.MessageType_LITE, new(liteName(queue))
		case c.kind == fifo:
			system.MessageType, system.MessageGroup = mqv2.MessageType_FIFO, new("key")
		}
		req.Messages = append(req.Messages, &mqv2.Message{
			Topic: resource(c.topic), Body: []byte(m.body), SystemProperties: system, UserProperties: properties,
		})
	}
	sent := invoke[mqv2.SendMessageResponse](c.ctx, c, req)[0]
	isBusy := strings.HasSuffix(sent.Status.GetMessage(), "(SERVICE_NOT_AVAILABLE)") ||
		strings.HasSuffix(sent.Status.GetMessage(), "(SYSTEM_BUSY)")
	if isBusy && !c.allows(unconfirmedSend) { // As in side.call.
		panic(sent.Status.GetMessage() + void)
	}
	return c.codeOf(sent.Status), func(how string) string {
		entry := sent.Entries[0]
		if how == "recall" {
			return c.status(&mqv2.RecallMessageRequest{Topic: resource(c.topic), RecallHandle: entry.RecallHandle})
		}
		return c.status(&mqv2.EndTransactionRequest{
			Topic: resource(c.topic), MessageId: entry.MessageId, TransactionId: entry.TransactionId,
			Resolution: mqv2.TransactionResolution(mqv2.TransactionResolution_value[strings.ToUpper(how)]),
			Source:     mqv2.TransactionSource_SOURCE_CLIENT,
		})
	}
}

func (c *grpcClient) expression() *mqv2.FilterExpression {
	if c.filter.isSQL() {
		return &mqv2.FilterExpression{Type: mqv2.FilterType_SQL, Expression: string(c.filter)}
	}
	return &mqv2.FilterExpression{Type: mqv2.FilterType_TAG, Expression: string(c.filter)}
}

func (c *grpcClient) announce() {
	kind := mqv2.ClientType_SIMPLE_CONSUMER
	if c.kind == liteTopics {
		kind = mqv2.ClientType_LITE_SIMPLE_CONSUMER
	}
	c.configure(&mqv2.Settings{ClientType: &kind, PubSub: &mqv2.Settings_Subscription{
		Subscription: &mqv2.Subscription{Group: resource(c.group), Subscriptions: []*mqv2.SubscriptionEntry{
			{Topic: resource(c.topic), Expression: c.expression()},
		}},
	}})
}

func (c *grpcClient) disconnect(goodbye bool) {
	if goodbye {
		c.status(&mqv2.NotifyClientTerminationRequest{Group: resource(c.group)})
		_ = c.telemetry.CloseSend() // It always returns nil.
	}
	c.hangUp()
	c.telemetry = nil
}

// rebalance names one queue, because a receive reads them all.
func (c *grpcClient) rebalance() []int { return []int{0} }

func (c *grpcClient) poll(_, limit int, wait time.Duration) func() ([]delivery, string, bool) {
	calls, req := c.calls, &mqv2.ReceiveMessageRequest{
		Group: resource(c.group), FilterExpression: c.expression(), BatchSize: int32(limit),
		AttemptId:         new(rand.Text()),
		MessageQueue:      &mqv2.MessageQueue{Topic: resource(c.topic), Broker: &mqv2.Broker{Name: brokerName}},
		InvisibleDuration: durationpb.New(leaseTime), LongPollingTimeout: durationpb.New(wait),
	}
	return func() (got []delivery, status string, _ bool) {
		for _, response := range invoke[mqv2.ReceiveMessageResponse](calls, c, req) {
			if m := response.GetMessage(); m != nil {
				got = append(got, c.delivery(m, filter(req.FilterExpression.Expression)))
			} else if response.GetStatus() != nil {
				status = strings.Replace(c.codeOf(response.GetStatus()), mqv2.Code_MESSAGE_NOT_FOUND.String(), ok, 1)
			}
		}
		return got, status, len(got) > 0
	}
}

func (c *grpcClient) delivery(m *mqv2.Message, f filter) (d delivery) {
	d.filter = f
	system := m.SystemProperties
	if c.kind == liteTopics {
		d.queue = liteNumber(system.GetLiteTopic())
	} else if system.GetDeliveryAttempt() > 1 && c.kind != fifo {
		d.queue = retryQueue
	}
	d.text = fmt.Sprintf("%s at=%d/%d topic=%s type=%s id=%t tag=%s keys=%q group=%s host=%s due=%t attempt=%d%s",
		m.Body, system.QueueId, system.GetQueueOffset(), m.Topic.Name, system.MessageType,
		system.MessageId == c.idOf(string(m.Body)), system.GetTag(), system.Keys, system.GetMessageGroup(),
		system.BornHost, system.DeliveryTimestamp != nil, system.GetDeliveryAttempt(),
		c.describeProperties(string(m.Body), m.UserProperties))
	if system.LiteTopic != nil {
		d.text += " lite=" + system.GetLiteTopic()
	}
	group, topic, id, handle := resource(c.group), resource(c.topic), system.MessageId, system.GetReceiptHandle()
	d.finish = func(how string) string {
		switch how {
		case "ack":
			entries := []*mqv2.AckMessageEntry{{MessageId: id, ReceiptHandle: handle, LiteTopic: system.LiteTopic}}
			return c.status(&mqv2.AckMessageRequest{Group: group, Topic: topic, Entries: entries})
		case "bury":
			return c.status(&mqv2.ForwardMessageToDeadLetterQueueRequest{
				Group: group, Topic: topic, MessageId: id, ReceiptHandle: handle, LiteTopic: system.LiteTopic,
				DeliveryAttempt: system.GetDeliveryAttempt(), MaxDeliveryAttempts: 2,
			})
		}
		invisible := shortLease
		if how == "extend" {
			invisible = leaseTime
		}
		changed := invoke[mqv2.ChangeInvisibleDurationResponse](c.ctx, c, &mqv2.ChangeInvisibleDurationRequest{
			Group: group, Topic: topic, MessageId: id, ReceiptHandle: handle, LiteTopic: system.LiteTopic,
			InvisibleDuration: durationpb.New(invisible), Suspend: new(how == "postpone"),
		})[0]
		if changed.ReceiptHandle != "" {
			handle = changed.ReceiptHandle
		}
		return c.codeOf(changed.Status)
	}
	return d
}
