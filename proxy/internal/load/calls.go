package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

// stopwatch makes one call at a time, and keeps the seconds that each has taken, by method.
type stopwatch struct {
	*client
	seconds map[string][]float64
}

// timeCalls makes each call of the protocol in each round, and prints their times as JSON. It needs a topic and a
// consumer group called NAME, and the same for NAME-DELAY, NAME-TRANSACTION and NAME-LITE, with those types.
func timeCalls(addr, name string, rounds int) {
	w := &stopwatch{seconds: map[string][]float64{}}
	lastID.Store(time.Now().UnixNano()) // The brokers would drop a message with the id of an earlier run.
	for round := range rounds {
		began := time.Now()
		w.client = connect(addr, name, shape{group: name}, round)
		w.record("Telemetry", began)
		queue := w.route(addr)
		w.produce()
		w.consume()
		w.pull(queue)
		lite := w.named(mqv2.MessageType_LITE)
		call[mqv2.SyncLiteSubscriptionResponse](w, &mqv2.SyncLiteSubscriptionRequest{
			Topic: lite, Group: lite, LiteTopicSet: []string{"session"},
		})
		call[mqv2.NotifyClientTerminationResponse](w, &mqv2.NotifyClientTerminationRequest{Group: w.group})
		check(w.conn.Close())
	}
	check(json.NewEncoder(os.Stdout).Encode(w.seconds))
}

func (w *stopwatch) record(method string, began time.Time) {
	w.seconds[method] = append(w.seconds[method], time.Since(began).Seconds())
}

// named returns the topic or the consumer group for a type of message.
func (w *stopwatch) named(kind mqv2.MessageType) *mqv2.Resource {
	return &mqv2.Resource{Name: fmt.Sprint(w.topic.Name, "-", kind)}
}

// call sends a request to the method of its name, and returns the parts of the response, which must be a success.
func call[R any, P interface {
	*R
	GetStatus() *mqv2.Status
}](w *stopwatch, request proto.Message) (parts []P) {
	method := strings.TrimSuffix(string(proto.MessageName(request).Name()), "Request")
	defer w.record(method, time.Now())
	stream := w.open(w.ctx, method, request)
	for {
		part := P(new(R))
		err := stream.RecvMsg(part)
		if errors.Is(err, io.EOF) {
			return parts
		}
		check(err)
		if status := part.GetStatus(); status != nil && status.Code != mqv2.Code_OK {
			check(fmt.Errorf("%s: %s", method, status))
		}
		parts = append(parts, part)
	}
}

// route makes the calls of a client that starts, and returns the first queue of the topic.
func (w *stopwatch) route(addr string) *mqv2.MessageQueue {
	at := netip.MustParseAddrPort(addr)
	proxy := &mqv2.Endpoints{
		Scheme: mqv2.AddressScheme_IPv4, Addresses: []*mqv2.Address{{Host: at.Addr().String(), Port: int32(at.Port())}},
	}
	route := call[mqv2.QueryRouteResponse](w, &mqv2.QueryRouteRequest{Topic: w.topic, Endpoints: proxy})
	call[mqv2.QueryAssignmentResponse](w, &mqv2.QueryAssignmentRequest{
		Topic: w.topic, Group: w.group, Endpoints: proxy,
	})
	call[mqv2.HeartbeatResponse](w, &mqv2.HeartbeatRequest{Group: w.group, ClientType: mqv2.ClientType_SIMPLE_CONSUMER})
	return route[0].MessageQueues[0]
}

func (w *stopwatch) sendOne(topic *mqv2.Resource, amend func(*mqv2.SystemProperties)) *mqv2.SendResultEntry {
	m := newMessage(topic, lastID.Add(1))
	amend(m.SystemProperties)
	return call[mqv2.SendMessageResponse](w, &mqv2.SendMessageRequest{Messages: []*mqv2.Message{m}})[0].Entries[0]
}

func (w *stopwatch) produce() {
	topic := w.named(mqv2.MessageType_TRANSACTION)
	half := w.sendOne(topic, func(p *mqv2.SystemProperties) { p.MessageType = mqv2.MessageType_TRANSACTION })
	call[mqv2.EndTransactionResponse](w, &mqv2.EndTransactionRequest{
		Topic: topic, MessageId: half.MessageId, TransactionId: half.TransactionId,
		Resolution: mqv2.TransactionResolution_COMMIT,
	})
	topic = w.named(mqv2.MessageType_DELAY)
	timer := w.sendOne(topic, func(p *mqv2.SystemProperties) {
		p.MessageType = mqv2.MessageType_DELAY
		p.DeliveryTimestamp = timestamppb.New(time.Now().Add(time.Hour))
	})
	call[mqv2.RecallMessageResponse](w, &mqv2.RecallMessageRequest{Topic: topic, RecallHandle: timer.RecallHandle})
}

// receiveOne sends a message and receives it.
func (w *stopwatch) receiveOne() *mqv2.SystemProperties {
	w.sendOne(w.topic, func(*mqv2.SystemProperties) {})
	parts := call[mqv2.ReceiveMessageResponse](w, w.receiveRequest(1))
	hasMessage := func(part *mqv2.ReceiveMessageResponse) bool { return part.GetMessage() != nil }
	return parts[slices.IndexFunc(parts, hasMessage)].GetMessage().SystemProperties
}

func (w *stopwatch) consume() {
	m := w.receiveOne()
	changed := call[mqv2.ChangeInvisibleDurationResponse](w, &mqv2.ChangeInvisibleDurationRequest{
		Group: w.group, Topic: w.topic, MessageId: m.MessageId, ReceiptHandle: m.GetReceiptHandle(),
		InvisibleDuration: durationpb.New(time.Hour),
	})
	entries := []*mqv2.AckMessageEntry{{MessageId: m.MessageId, ReceiptHandle: changed[0].ReceiptHandle}}
	call[mqv2.AckMessageResponse](w, &mqv2.AckMessageRequest{Group: w.group, Topic: w.topic, Entries: entries})
	m = w.receiveOne()
	call[mqv2.ForwardMessageToDeadLetterQueueResponse](w, &mqv2.ForwardMessageToDeadLetterQueueRequest{
		Group: w.group, Topic: w.topic, MessageId: m.MessageId, ReceiptHandle: m.GetReceiptHandle(),
	})
}

// pull reads as another consumer group, because it moves the offset.
func (w *stopwatch) pull(queue *mqv2.MessageQueue) {
	group := w.named(mqv2.MessageType_DELAY)
	first := call[mqv2.QueryOffsetResponse](w, &mqv2.QueryOffsetRequest{MessageQueue: queue})[0].Offset
	call[mqv2.PullMessageResponse](w, &mqv2.PullMessageRequest{
		Group: group, MessageQueue: queue, Offset: first, BatchSize: 1, FilterExpression: everything,
		LongPollingTimeout: durationpb.New(time.Minute),
	})
	call[mqv2.UpdateOffsetResponse](w, &mqv2.UpdateOffsetRequest{Group: group, MessageQueue: queue, Offset: first + 1})
	call[mqv2.GetOffsetResponse](w, &mqv2.GetOffsetRequest{Group: group, MessageQueue: queue})
}
