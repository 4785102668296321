package proxy_test

import (
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/proxy"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

type keys = map[string]string

var shared *dev.Cluster

func TestMain(m *testing.M) {
	check.Overlap(4)
	dir := check.Must(os.MkdirTemp("", "castor-proxy-"))
	// This cluster outlives every test, which one of package testcluster cannot.
	shared = check.Must(dev.Start(context.Background(), dev.Options{
		Dir: dir, Controllers: 1, Brokers: 1, Log: zap.NewNop(), FS: vfs.Unsynced{}, Keys: brokerKeys,
	}))
	result := m.Run()
	check.Must(0, errors.Join(shared.Stop(), os.RemoveAll(dir)))
	os.Exit(result)
}

var brokerKeys = keys{
	"mappedFileSizeCommitLog": "33554432", "transactionTimeOut": "100", "transactionCheckInterval": "100",
	"transactionCheckMax": "1000", "enableMixedMessageType": "true", "enablePropertyFilter": "true",
}

func startCluster(t *testing.T, brokers int, more keys) *dev.Cluster {
	return testcluster.Start(t, testcluster.Options{
		Controllers: 3, Brokers: brokers, Keys: testcluster.Merge(brokerKeys, more),
		SecretFile: more["clusterSecretFile"],
	}).Cluster
}

// client is a gRPC client with a proxy of its own. Its topic and its group have the same name.
type client struct {
	*testing.T
	ctx     context.Context
	cluster *dev.Cluster
	server  *proxy.Server
	logs    *observer.ObservedLogs
	stop    func()
	conn    *grpc.ClientConn
	tool    *remoting.Client
	name    *mqv2.Resource
}

var topics atomic.Int32

// start runs a proxy. The functions can change it before it serves.
func start(t *testing.T, cluster *dev.Cluster, more keys, changes ...func(*proxy.Server)) *client {
	all := keys{
		"namesrvAddr": cluster.Names, "bindAddress": "127.0.0.1", "grpcServerPort": "0", "remotingListenPort": "-1",
		"grpcClientConsumerMinLongPollingTimeoutMillis": "0",
		"metricsExporterType":                           "PROM", "metricsPromExporterPort": "0",
	}
	maps.Copy(all, more)
	cfg, _, err := conf.Load[conf.Proxy]("", all, nil)
	core, logs := observer.New(zap.InfoLevel)
	server := check.Must(proxy.New(check.Must(cfg, err), proxy.Options{Log: zap.New(core)}))
	for _, change := range changes {
		change(server)
	}
	c := &client{T: t, cluster: cluster, server: server, logs: logs}
	c.ctx = metadata.AppendToOutgoingContext(t.Context(), "x-mq-client-id", t.Name(), "x-mq-language", "RUST")
	g := lifecycle.New(context.Background())
	g.Go("proxy", c.server.Run)
	c.stop, c.tool = sync.OnceFunc(func() { check.Equal(t, "stop", g.Stop(), nil) }), remoting.NewClient(nil, nil)
	if cluster.Brokers[0].Conf["innerClientAuthenticationCredentials"] != "" || more["aclEnable"] == "true" {
		c.tool.SignWith(signUnlessSigned)
	}
	t.Cleanup(c.stop)
	t.Cleanup(c.tool.Close)
	c.dial(insecure.NewCredentials())
	c.name = &mqv2.Resource{Name: fmt.Sprint("t", topics.Add(1))}
	c.setTopic("MIXED", 2, 2)
	check.Eventually(t, "the route", func() bool {
		_, err := c.remote(code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: c.name.Name}, nil)
		return err == nil
	})
	return c
}

func (c *client) dial(creds credentials.TransportCredentials) {
	conn := check.Must(grpc.NewClient("passthrough:///"+c.server.Addr().String(), grpc.WithTransportCredentials(creds),
		grpc.WithNoProxy(), grpc.WithStaticStreamWindowSize(64<<10)))
	c.conn = conn
	c.Cleanup(func() { _ = conn.Close() })
}

// remote sends a remoting request through the proxy.
func (c *client) remote(rc code.Request, h header.Appender, data []byte) (string, error) {
	reply := check.Must(c.tool.Call(c.ctx, c.server.Addr().String(), rc, h, data))
	return string(reply.Body), reply.Err()
}

// admin repeats a request to the master until it succeeds.
func (c *client) admin(rc code.Request, h header.Appender, data string) (answer string) {
	check.Eventually(c.T, rc.String(), func() bool {
		reply := check.Must(c.tool.Call(c.ctx, check.Must(c.cluster.Master(c.ctx, c.tool, "")), rc, h, []byte(data)))
		answer = string(reply.Body)
		return reply.Err() == nil
	})
	return answer
}

func (c *client) setTopic(kind string, read, write int32) {
	c.admin(code.UpdateAndCreateTopic, &header.CreateTopicRequest{
		Topic: c.name.Name, ReadQueueNums: read, WriteQueueNums: write, Perm: 6, TopicFilterType: "SINGLE_TAG",
		Attributes: "+message.type=" + kind,
	}, "")
}

func (c *client) setGroup(members string) {
	c.admin(code.UpdateAndCreateSubscriptionGroup, nil, fmt.Sprintf(`{"groupName":%q,%s}`, c.name.Name, members))
}

func (c *client) open(method string, req proto.Message) grpc.ClientStream {
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: method == "Telemetry"}
	stream := check.Must(c.conn.NewStream(c.ctx, desc, "/"+mqv2.ServiceName+"/"+method))
	_ = stream.SendMsg(req) // RecvMsg reports the cause.
	return stream
}

func next[T any](stream grpc.ClientStream) *T {
	answer := new(T)
	return check.Must(answer, stream.RecvMsg(answer))
}

func (c *client) call(req proto.Message) grpc.ClientStream {
	return c.open(strings.TrimSuffix(string(proto.MessageName(req).Name()), "Request"), req)
}

func (c *client) expect(want mqv2.Code, req proto.Message) {
	c.Helper()
	got := next[mqv2.HeartbeatResponse](c.call(req)).Status
	check.Equal(c.T, got.Message, got.Code, want)
}

type system = mqv2.SystemProperties

func (c *client) sending(text string, sys *system) *mqv2.SendMessageRequest {
	sys.MessageId = cmp.Or(sys.MessageId, fmt.Sprint("id", time.Now().UnixNano()))
	return &mqv2.SendMessageRequest{
		Messages: []*mqv2.Message{{Topic: c.name, Body: []byte(text), SystemProperties: sys}},
	}
}

func (c *client) queue() *mqv2.MessageQueue {
	return &mqv2.MessageQueue{Topic: c.name, Broker: &mqv2.Broker{Name: dev.Group}}
}

func (c *client) receiving(wait time.Duration) *mqv2.ReceiveMessageRequest {
	return &mqv2.ReceiveMessageRequest{
		Group: c.name, MessageQueue: c.queue(), BatchSize: 1, LongPollingTimeout: durationpb.New(wait), AutoRenew: true,
	}
}

// take reads a status, one message and a timestamp.
func (c *client) take(stream grpc.ClientStream) *mqv2.Message {
	c.Helper()
	check.Equal(c.T, "status", next[mqv2.ReceiveMessageResponse](stream).GetStatus().Message, "OK")
	m := next[mqv2.ReceiveMessageResponse](stream).GetMessage()
	check.Equal(c.T, "timestamp", next[mqv2.ReceiveMessageResponse](stream).GetDeliveryTimestamp().IsValid(), true)
	check.Equal(c.T, "digest", m.SystemProperties.BodyDigest.Checksum, fmt.Sprintf("%X", md5.Sum(m.Body)))
	return m
}

func (c *client) receive() *system {
	c.Helper()
	return c.take(c.call(c.receiving(time.Minute))).SystemProperties
}

func (c *client) acking(handle string) *mqv2.AckMessageRequest {
	return &mqv2.AckMessageRequest{
		Group: c.name, Topic: c.name, Entries: []*mqv2.AckMessageEntry{{ReceiptHandle: handle}},
	}
}

// join opens a telemetry stream, as a consumer or as a producer without topics.
func (c *client) join(consumer bool) (grpc.ClientStream, *mqv2.Settings) {
	s := &mqv2.Settings{PubSub: &mqv2.Settings_Publishing{Publishing: &mqv2.Publishing{}}}
	if consumer {
		s.PubSub = &mqv2.Settings_Subscription{Subscription: &mqv2.Subscription{
			Group: c.name, Subscriptions: []*mqv2.SubscriptionEntry{{Topic: c.name}},
		}}
	}
	stream := c.open("Telemetry", &mqv2.TelemetryCommand{Command: &mqv2.TelemetryCommand_Settings{Settings: s}})
	return stream, next[mqv2.TelemetryCommand](stream).GetSettings()
}

func (c *client) awaitMetric(pattern string) {
	c.Helper()
	check.Eventually(c.T, pattern, func() bool {
		page := check.Must(http.Get("http://" + c.server.MetricsAddr().String() + "/metrics"))
		defer func() { _ = page.Body.Close() }()
		return check.Must(regexp.Match("(?m)^rocketmq_proxy_"+pattern+"$", check.Must(io.ReadAll(page.Body))))
	})
}

func (c *client) contains(text string, parts ...string) {
	c.Helper()
	for _, part := range parts {
		check.Equal(c.T, part+" in "+text, strings.Contains(text, part), true)
	}
}
