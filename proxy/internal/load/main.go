// Command load measures a proxy, Castor's or Apache's, for tests/bench.
//
//	load send|receive|idle|calls ADDRESS TOPIC COUNT [FLAGS]
//	load bare ADDRESS
//
// send and receive print messages per second. idle connects COUNT consumers, prints a line, and
// keeps them polling until its input ends. calls times each call of the protocol COUNT times. bare is a
// server that only decodes sends and acknowledges them.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

const (
	connections = 4
	senders     = 128
	receivers   = 16
	batchSize   = 32
	bodySize    = 1024
	// groupSize keeps the polls of a group below the brokers' popPollingSize.
	groupSize = 50
)

// shape holds the flags.
type shape struct {
	group            string
	keys, stuck      int
	receivers, batch int
	work             time.Duration
}

func parseShape(topic string, args []string) (s shape) {
	flags := flag.NewFlagSet("load", flag.ContinueOnError)
	flags.StringVar(&s.group, "group", topic, "the consumer group")
	flags.IntVar(&s.keys, "keys", 0, "send FIFO messages with this many message groups, in turn")
	flags.IntVar(&s.stuck, "stuck", 0, "never acknowledge the messages of this many message groups")
	flags.IntVar(&s.receivers, "receivers", receivers, "the number of receives in flight")
	flags.IntVar(&s.batch, "batch", batchSize, "the messages that a receive asks for")
	flags.DurationVar(&s.work, "work", 0, "the time that a receiver takes for each message")
	check(flags.Parse(args))
	return s
}

// isStuck reports whether a message group is among those that are never acknowledged.
func (s *shape) isStuck(key string) bool {
	if s.stuck == 0 {
		return false
	}
	number, err := strconv.Atoi(key)
	check(err)
	return number < s.stuck
}

func main() {
	if len(os.Args) == 3 && os.Args[1] == "bare" {
		port, err := net.Listen("tcp", os.Args[2])
		check(err)
		check(grpc.NewServer(grpc.UnknownServiceHandler(serveBare)).Serve(port))
	}
	if len(os.Args) < 5 {
		check(errors.New("usage: load send|receive|idle|calls ADDRESS TOPIC COUNT [FLAGS], or load bare ADDRESS"))
	}
	row := os.Args[1]
	addr := os.Args[2]
	topic := os.Args[3]
	count, err := strconv.Atoi(os.Args[4])
	check(err)
	switch row {
	case "idle":
		idle(addr, topic, count)
		return
	case "calls":
		timeCalls(addr, topic, count)
		return
	}
	shape := parseShape(topic, os.Args[5:])
	step := (*client).send
	workers := senders
	if row == "receive" {
		step = (*client).receive
		workers = shape.receivers
	}
	var clients [connections]*client
	for i := range clients {
		clients[i] = connect(addr, topic, shape, i)
	}
	var done atomic.Int64
	start := time.Now()
	finished := make(chan float64, workers)
	for i := range workers {
		go func() {
			for done.Load() < int64(count) {
				done.Add(step(clients[i%connections]))
			}
			finished <- float64(count) / time.Since(start).Seconds()
		}()
	}
	fmt.Printf("%.0f\n", <-finished)
}

// serveBare answers the first message of a call. Each response has its status in field 1.
func serveBare(_ any, stream grpc.ServerStream) error {
	var request proto.Message = new(mqv2.SendMessageRequest)
	if method, _ := grpc.MethodFromServerStream(stream); path.Base(method) == "Telemetry" {
		request = new(mqv2.TelemetryCommand)
	}
	if err := stream.RecvMsg(request); err != nil {
		return err
	}
	return stream.SendMsg(&mqv2.SendMessageResponse{Status: &mqv2.Status{Code: mqv2.Code_OK}})
}

// idle connects one group at a time.
func idle(addr, topic string, count int) {
	var connected sync.WaitGroup
	for i := range count {
		connected.Add(1)
		go func() {
			c := connect(addr, topic, shape{group: fmt.Sprint(topic, i/groupSize), batch: batchSize}, i)
			connected.Done()
			for {
				c.receive()
			}
		}()
		if (i+1)%groupSize == 0 || i+1 == count {
			connected.Wait()
		}
	}
	fmt.Println(count)
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

type client struct {
	ctx          context.Context
	conn         *grpc.ClientConn
	topic, group *mqv2.Resource
	shape        shape
}

func connect(addr, topic string, s shape, index int) *client {
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithNoProxy(),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	c := &client{conn: conn, topic: &mqv2.Resource{Name: topic}, group: &mqv2.Resource{Name: s.group}, shape: s}
	c.ctx = metadata.AppendToOutgoingContext(context.Background(),
		"x-mq-client-id", fmt.Sprint(os.Getpid(), "@", index), "x-mq-language", "GO")
	command := &mqv2.TelemetryCommand{Command: &mqv2.TelemetryCommand_Settings{Settings: &mqv2.Settings{
		ClientType: mqv2.ClientType_SIMPLE_CONSUMER.Enum(),
		PubSub: &mqv2.Settings_Subscription{Subscription: &mqv2.Subscription{
			Group: c.group, Subscriptions: []*mqv2.SubscriptionEntry{{Topic: c.topic, Expression: everything}},
		}},
	}}}
	check(c.open(c.ctx, "Telemetry", command).RecvMsg(command))
	checkStatus(command.Status)
	return c
}

var (
	everything = &mqv2.FilterExpression{Type: mqv2.FilterType_TAG, Expression: "*"}
	payload    = bytes.Repeat([]byte("x"), bodySize)
	lastID     atomic.Int64
)

func checkStatus(s *mqv2.Status) {
	if s.GetCode() != mqv2.Code_OK && s.GetCode() != mqv2.Code_MESSAGE_NOT_FOUND {
		check(errors.New(s.String()))
	}
}

func (c *client) open(ctx context.Context, method string, req proto.Message) grpc.ClientStream {
	desc := &grpc.StreamDesc{ServerStreams: method != "SendMessage" && method != "AckMessage"}
	desc.ClientStreams = method == "Telemetry"
	stream, err := c.conn.NewStream(ctx, desc, "/"+mqv2.ServiceName+"/"+method)
	check(err)
	check(stream.SendMsg(req))
	return stream
}

func newMessage(topic *mqv2.Resource, id int64) *mqv2.Message {
	return &mqv2.Message{Topic: topic, Body: payload, SystemProperties: &mqv2.SystemProperties{
		MessageId: fmt.Sprintf("01%032X", id), BornTimestamp: timestamppb.Now(), BornHost: "load",
	}}
}

func (c *client) send() int64 {
	id := lastID.Add(1)
	m := newMessage(c.topic, id)
	if c.shape.keys > 0 {
		m.SystemProperties.MessageType = mqv2.MessageType_FIFO
		m.SystemProperties.MessageGroup = new(strconv.FormatInt(id%int64(c.shape.keys), 10))
	}
	var answer mqv2.SendMessageResponse
	check(c.open(c.ctx, "SendMessage", &mqv2.SendMessageRequest{Messages: []*mqv2.Message{m}}).RecvMsg(&answer))
	checkStatus(answer.Status)
	return 1
}

func (c *client) receiveRequest(batch int) *mqv2.ReceiveMessageRequest {
	return &mqv2.ReceiveMessageRequest{
		Group: c.group, MessageQueue: &mqv2.MessageQueue{Topic: c.topic}, FilterExpression: everything,
		BatchSize: int32(batch), InvisibleDuration: durationpb.New(time.Hour),
		LongPollingTimeout: durationpb.New(time.Minute),
	}
}

// receive acknowledges each message with a call of its own, as the official clients do.
func (c *client) receive() int64 {
	ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
	defer cancel()
	stream := c.open(ctx, "ReceiveMessage", c.receiveRequest(c.shape.batch))
	var acks []grpc.ClientStream
	for {
		var part mqv2.ReceiveMessageResponse
		err := stream.RecvMsg(&part)
		if errors.Is(err, io.EOF) {
			break
		}
		check(err)
		sys := part.GetMessage().GetSystemProperties()
		if part.GetStatus() != nil {
			checkStatus(part.GetStatus())
		} else if sys != nil && !c.shape.isStuck(sys.GetMessageGroup()) {
			time.Sleep(c.shape.work)
			entries := []*mqv2.AckMessageEntry{{MessageId: sys.MessageId, ReceiptHandle: sys.GetReceiptHandle()}}
			req := &mqv2.AckMessageRequest{Group: c.group, Topic: c.topic, Entries: entries}
			acks = append(acks, c.open(ctx, "AckMessage", req))
		}
	}
	for _, ack := range acks {
		var answer mqv2.AckMessageResponse
		check(ack.RecvMsg(&answer))
		checkStatus(answer.Status)
	}
	return int64(len(acks))
}
