package proxy_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestInvalidRequests(t *testing.T) {
	c := start(t, shared, keys{
		"maxMessageSize": "100", "maxUserPropertySize": "10", "userPropertyMaxNum": "1", "maxMessageGroupSize": "3",
		"maxDelayTimeMills": "1000", "maxTransactionRecoverySecond": "1", "grpcMaxInboundMessageSize": "500000",
		"minInvisibleTimeMillsForRecv": "20000", "maxInvisibleTimeMills": "30000",
	})
	for want, sys := range map[mqv2.Code]*system{
		mqv2.Code_ILLEGAL_MESSAGE_TAG:          {Tag: new("a|b")},
		mqv2.Code_ILLEGAL_MESSAGE_KEY:          {Keys: []string{" "}},
		mqv2.Code_ILLEGAL_MESSAGE_ID:           {MessageId: "a\x02b"},
		mqv2.Code_ILLEGAL_MESSAGE_GROUP:        {MessageGroup: new("abc")},
		mqv2.Code_ILLEGAL_DELIVERY_TIME:        {DeliveryTimestamp: timestamppb.New(time.Now().Add(time.Hour))},
		mqv2.Code_BAD_REQUEST:                  {OrphanedTransactionRecoveryDuration: durationpb.New(time.Minute)},
		mqv2.Code_MESSAGE_PROPERTIES_TOO_LARGE: {Tag: new("eleven long")},
	} {
		c.expect(want, c.sending("x", sys))
	}
	req := c.sending("x", &system{})
	req.Messages[0].UserProperties = keys{"DELAY": "1"}
	c.expect(mqv2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, req)
	req.Messages[0].UserProperties["b"] = "2"
	c.expect(mqv2.Code_MESSAGE_PROPERTIES_TOO_LARGE, req)
	c.expect(mqv2.Code_MESSAGE_BODY_EMPTY, c.sending("", &system{}))
	c.expect(mqv2.Code_MESSAGE_BODY_TOO_LARGE, c.sending(strings.Repeat("x", 101), &system{}))
	c.expect(mqv2.Code_BAD_REQUEST, c.sending("x", &system{Keys: make([]string, 200_000)}))
	c.expect(mqv2.Code_INVALID_RECEIPT_HANDLE, c.acking("1 2"))
	c.expect(mqv2.Code_INVALID_TRANSACTION_ID, &mqv2.EndTransactionRequest{Topic: c.name})
	req.ProtoReflect().SetUnknown([]byte{0xff})
	c.expect(mqv2.Code_BAD_REQUEST, req)
	err := c.call(c.sending(strings.Repeat("x", 600_000), &system{})).RecvMsg(req)
	check.Equal(t, "oversized", status.Code(err), codes.ResourceExhausted)
	for _, seconds := range []int64{19, 31} {
		req := c.receiving(0)
		req.AutoRenew, req.InvisibleDuration = false, &durationpb.Duration{Seconds: seconds}
		c.expect(mqv2.Code_ILLEGAL_INVISIBLE_TIME, req)
	}
	for method := range strings.FieldsSeq(`QueryRoute QueryAssignment EndTransaction RecallMessage ReceiveMessage
		AckMessage ChangeInvisibleDuration ForwardMessageToDeadLetterQueue PullMessage UpdateOffset GetOffset`) {
		answer := next[mqv2.HeartbeatResponse](c.open(method, &mqv2.HeartbeatRequest{}))
		check.Equal(t, method, answer.Status.Code, mqv2.Code_ILLEGAL_TOPIC)
	}
	c.ctx = t.Context()
	c.expect(mqv2.Code_CLIENT_ID_REQUIRED, &mqv2.HeartbeatRequest{})
}

func TestTooManyCalls(t *testing.T) {
	c := start(t, shared, keys{"grpcMaxConcurrentCalls": "2"})
	first, _ := c.join(false)
	c.join(false)
	c.expect(mqv2.Code_TOO_MANY_REQUESTS, &mqv2.HeartbeatRequest{})
	check.Equal(t, "close", first.CloseSend(), nil)
	c.awaitMetric("grpc_calls.* 1")
	c.expect(ok, &mqv2.HeartbeatRequest{}) // The end of the older stream has not removed the newer.
}

func TestBuffersAreBounded(t *testing.T) {
	c := start(t, shared, keys{"proxyBufferBytes": "1000000"})
	for range 2 {
		c.expect(ok, c.sending(strings.Repeat("x", 300_000), &system{}))
	}
	unread := c.call(c.receiving(time.Minute))
	c.awaitMetric(`buffer_bytes{buffer="unread".* 3\d+`)
	c.expect(mqv2.Code_TOO_MANY_REQUESTS, c.receiving(0))
	c.dial(insecure.NewCredentials())
	c.receive()
	unreserved := &mqv2.HeartbeatRequest{Group: &mqv2.Resource{Name: strings.Repeat("x", 2_000_000)}}
	err := c.call(unreserved).RecvMsg(&mqv2.HeartbeatResponse{})
	check.Equal(t, "beyond the buffer", status.Code(err), codes.Unavailable)
	c.take(unread)
	for _, name := range []string{"partial", "requests", "unread"} {
		c.awaitMetric(`buffer_bytes{buffer="` + name + `".* 0`)
	}
}

func TestTLSAndHealth(t *testing.T) {
	c := start(t, shared, nil)
	trustAll := &tls.Config{InsecureSkipVerify: true}
	c.dial(credentials.NewTLS(trustAll))
	check.Eventually(t, "health", func() bool {
		answer := check.Must(grpc_health_v1.NewHealthClient(c.conn).Check(c.ctx, &grpc_health_v1.HealthCheckRequest{}))
		return answer.Status == grpc_health_v1.HealthCheckResponse_SERVING
	})
	c.tool = remoting.NewClient(nil, trustAll)
	defer c.tool.Close()
	h := &header.SendMessageRequest{Topic: c.name.Name, Properties: "TAGS\x01a\xff\x02"}
	check.Must(c.remote(code.SendMessage, h, []byte("x")))
	check.Equal(t, "tag", c.receive().GetTag(), "a\uFFFD")
}

func TestFile(t *testing.T) {
	load := func(text string) (*conf.Proxy, error) {
		path := filepath.Join(t.TempDir(), "rmq-proxy.json")
		cfg, _, err := conf.LoadTolerant[conf.Proxy](check.Must(path, os.WriteFile(path, []byte(text), 0o600)), nil,
			nil)
		return cfg, err
	}
	cfg := check.Must(load("\uFEFF" +
		`{"tlsCertPath": "c", "tlsKeyPath": "k", "tlsKeyPassword": "p", "grpcServerPort": null,
		"proxyMode": "local", "brokerConfigPath": "b", "rocketMQClusterName": "r"}`))
	check.Equal(t, "keys", fmt.Sprint(cfg.TLSServerCertPath, cfg.TLSServerKeyPath, cfg.TLSServerKeyPassword,
		cfg.GrpcServerPort, cfg.ProxyMode, cfg.BrokerConfigPath, cfg.RocketMQClusterName), "ckp8081LOCALbr")
	_, err := proxy.New(check.Must(load(`{"tlsTestModeEnable": false}`)), proxy.Options{})
	check.Equal(t, "missing certificate", errors.Is(err, os.ErrNotExist), true)
	for _, text := range []string{"", "a=b", "[]"} {
		_, err := load(text)
		check.Equal(t, "refused: "+text, err != nil, true)
	}
}

func TestAProxyFollowsItsBrokersLimits(t *testing.T) {
	t.Parallel()
	c := start(t, startCluster(t, 1, keys{"timerMaxDelaySec": "10d", "mappedFileSizeCommitLog": "16MB"}), nil)
	inDays := func(n int) *system { return &system{DeliveryTimestamp: timestamppb.New(time.Now().AddDate(0, 0, n))} }
	producer, _ := c.join(false)
	c.admin(code.UpdateBrokerConfig, nil, "maxMessageSize=5000000")
	check.Equal(t, "size", next[mqv2.TelemetryCommand](producer).GetSettings().GetPublishing().GetMaxBodySize(),
		5000000)
	c.expect(mqv2.Code_OK, c.sending(strings.Repeat("x", 5000000), &system{}))
	c.expect(mqv2.Code_OK, c.sending("x", inDays(9)))
	c.expect(mqv2.Code_ILLEGAL_DELIVERY_TIME, c.sending("x", inDays(11)))
}
