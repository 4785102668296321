package proxy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const ok = mqv2.Code_OK

func TestRoutesEchoEndpointsAndKeepQueueZeroWritable(t *testing.T) {
	c := start(t, shared, keys{"remotingAccessAddr": "::1", "proxyName": "p", "proxyClusterName": "c"})
	c.name = &mqv2.Resource{Name: c.name.Name + "x"}
	req := &mqv2.QueryRouteRequest{Topic: c.name, Endpoints: convert.Endpoints("[::1]:30081")}
	req.Endpoints.Addresses = append(req.Endpoints.Addresses, &mqv2.Address{Host: "::1", Port: 1})
	c.expect(mqv2.Code_TOPIC_NOT_FOUND, req)
	c.setTopic("FIFO", 3, 1)
	var queues []*mqv2.MessageQueue
	check.Eventually(t, "queues", func() bool {
		queues = next[mqv2.QueryRouteResponse](c.call(req)).MessageQueues
		return len(queues) == 3
	})
	check.Equal(t, "endpoints", proto.Equal(queues[2].Broker.Endpoints, req.Endpoints), true)
	check.Equal(t, "permissions", fmt.Sprint(queues[0].Permission, queues[1].Permission), "READ_WRITE READ")
	c.contains(check.Must(c.remote(code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: c.name.Name}, nil)),
		fmt.Sprintf(`"0":"[::1]:%d"`, c.server.Addr().Port))
	c.awaitMetric(`up{cluster="c",node_id="p",node_type="proxy",proxy_mode="cluster"} 1`)
	_, err := c.remote(code.GetBrokerConfig, nil, nil)
	check.Equal(t, "admin request refused", upstream.HasCode(err, code.RequestCodeNotSupported), true)

	c.expect(mqv2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, c.sending("x", &system{}))
	start(t, shared, keys{"enableTopicMessageTypeCheck": "false"}).expect(ok, c.sending("x", &system{}))
}

func TestHandlesWorkAtAnotherProxy(t *testing.T) {
	a, b := start(t, shared, nil), start(t, shared, keys{"enableProxyAutoRenew": "false"})
	b.name = a.name
	a.expect(ok, a.sending("x", &system{}))
	handle := a.receive().GetReceiptHandle()
	a.stop()
	b.expect(ok, b.acking(handle))
	changed := next[mqv2.ChangeInvisibleDurationResponse](
		b.call(&mqv2.ChangeInvisibleDurationRequest{Group: b.name, Topic: b.name, ReceiptHandle: handle}))
	check.Equal(t, "change after ack", changed.Status.Code, mqv2.Code_INVALID_RECEIPT_HANDLE)
	check.Equal(t, "echoed handle", changed.ReceiptHandle, handle)
	b.expect(mqv2.Code_INVALID_RECEIPT_HANDLE, b.acking(strings.Replace(handle, dev.Group, "other", 1)))
	b.expect(mqv2.Code_MESSAGE_NOT_FOUND, b.receiving(0))
	for range 2 { // These go to both queues, and the receives name queue 0 and no invisible time.
		b.expect(ok, b.sending("x", &system{}))
		b.receive()
	}
	b.awaitMetric("renewed_messages.* 0")
}

func TestOrderedAttemptsAndDeadLetters(t *testing.T) {
	c := start(t, shared, keys{
		"grpcClientConsumerLongPollingBatchSize": "7", "grpcClientConsumerMaxLongPollingTimeoutMillis": "19000",
		"metricCollectorMode": "on", "metricCollectorAddress": "127.0.0.1:1",
	})
	c.setGroup(`"consumeMessageOrderly":true,"retryMaxTimes":4`)
	c.expect(mqv2.Code_UNRECOGNIZED_CLIENT_TYPE, &mqv2.HeartbeatRequest{})
	_, s := c.join(true)
	sub := s.GetSubscription()
	check.Equal(t, "settings", fmt.Sprint(sub.GetFifo(), sub.GetReceiveBatchSize(), sub.LongPollingTimeout.Seconds,
		s.BackoffPolicy.MaxAttempts, s.Metric.Endpoints.Addresses[0].Port), "true 7 19 5 1")
	c.expect(ok, &mqv2.HeartbeatRequest{})
	req := c.receiving(0)
	req.AttemptId = new("attempt")
	c.expect(mqv2.Code_MESSAGE_NOT_FOUND, req)
	c.expect(ok, c.sending("x", &system{MessageId: "1", MessageGroup: new("g")}))
	c.expect(ok, c.sending("x", &system{MessageId: "2", MessageGroup: new("g")}))
	req.LongPollingTimeout = nil
	c.take(c.call(req))
	again := c.take(c.call(req)).SystemProperties
	check.Equal(t, "repeated attempt", again.MessageId, "1")
	c.expect(mqv2.Code_MESSAGE_NOT_FOUND, c.receiving(0))
	dead := &mqv2.ForwardMessageToDeadLetterQueueRequest{
		Group: c.name, Topic: c.name, ReceiptHandle: *again.ReceiptHandle,
	}
	c.expect(ok, dead)
	second := check.Must(convert.ParseHandle(c.receive().GetReceiptHandle()))
	second.LogOffset = check.Must(convert.ParseHandle(dead.ReceiptHandle)).LogOffset
	dead.ReceiptHandle = second.String()
	c.expect(mqv2.Code_INVALID_RECEIPT_HANDLE, dead)

	queue := c.queue()
	queue.Topic = &mqv2.Resource{Name: "%DLQ%" + c.name.Name}
	pull := c.call(&mqv2.PullMessageRequest{Group: c.name, MessageQueue: queue, BatchSize: 9})
	check.Equal(t, "pull", next[mqv2.PullMessageResponse](pull).GetStatus().Code, ok)
	check.Equal(t, "dead letter", next[mqv2.PullMessageResponse](pull).GetMessage().SystemProperties.MessageId, "1")
	check.Equal(t, "next offset", next[mqv2.PullMessageResponse](pull).GetNextOffset(), 1)
	get := &mqv2.GetOffsetRequest{Group: c.name, MessageQueue: queue}
	c.expect(mqv2.Code_OFFSET_NOT_FOUND, get)
	c.expect(ok, &mqv2.UpdateOffsetRequest{Group: c.name, MessageQueue: queue, Offset: 1})
	check.Equal(t, "offset", next[mqv2.GetOffsetResponse](c.call(get)).Offset, 1)
	end := &mqv2.QueryOffsetRequest{MessageQueue: queue, QueryOffsetPolicy: mqv2.QueryOffsetPolicy_END}
	check.Equal(t, "end", next[mqv2.QueryOffsetResponse](c.call(end)).Offset, 1)
}

func TestRenewalLastsUntilTheLeaseIsGone(t *testing.T) {
	t.Parallel()
	c := start(t, shared, keys{"defaultInvisibleTimeMills": "4000"})
	c.expect(ok, c.sending("x", &system{}))
	handle := c.receive().GetReceiptHandle()
	c.expect(mqv2.Code_MESSAGE_NOT_FOUND, c.receiving(5500*time.Millisecond))
	start(t, shared, nil).expect(ok, c.acking(handle))
	c.awaitMetric("renewed_messages.* 0")
}

func TestMessagesReturn(t *testing.T) {
	t.Parallel()
	c := start(t, shared, keys{"defaultInvisibleTimeMills": "1000", "renewMaxTimeMillis": "0"})
	c.expect(ok, c.sending("x", &system{}))
	c.receive()
	check.Equal(t, "attempt after the last renewal", c.receive().GetDeliveryAttempt(), 2)

	c = start(t, shared, nil)
	poll := c.call(c.receiving(time.Minute))
	c.awaitHeldPop()
	c.expect(ok, &mqv2.NotifyClientTerminationRequest{})
	check.Equal(t, "ended poll", next[mqv2.HeartbeatResponse](poll).Status.Code, mqv2.Code_MESSAGE_NOT_FOUND)
	c.expect(ok, c.sending("x", &system{}))
	check.Equal(t, "attempt after an ended poll", c.receive().GetDeliveryAttempt(), 1)
	c.expect(ok, &mqv2.NotifyClientTerminationRequest{})
	check.Equal(t, "attempt after termination", c.receive().GetDeliveryAttempt(), 1) // The first return is no retry.
}

func TestFailoverKeepsPollsSessionsAndTransactions(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3, nil)
	c, producer := start(t, cluster, nil), start(t, cluster, nil)
	c.join(true)
	checks, _ := producer.join(false)
	producer.expect(ok, c.sending("half", &system{MessageType: mqv2.MessageType_TRANSACTION}))
	question := next[mqv2.TelemetryCommand](checks).GetRecoverOrphanedTransactionCommand()
	poll := c.call(c.receiving(time.Minute))
	old := check.Must(cluster.Master(c.ctx, c.tool, ""))
	cluster.Kill(cluster.Broker(old))
	cluster.Ended(cluster.Broker(old))
	c.expect(ok, &mqv2.EndTransactionRequest{
		Topic: c.name, TransactionId: question.TransactionId, Resolution: mqv2.TransactionResolution_COMMIT,
	})
	check.Equal(t, "committed", string(c.take(poll).Body), "half")
	check.Must(cluster.Master(c.ctx, c.tool, old))
	h := &header.GetConsumerRunningInfoRequest{ConsumerGroup: c.name.Name, ClientID: t.Name()}
	c.contains(c.admin(code.GetConsumerConnectionList, h, ""), "CONSUME_POP", "RUST", t.Name())
	c.contains(c.admin(code.GetConsumerRunningInfo, h, ""), c.name.Name)
}

func (c *client) awaitHeldPop() {
	h := &header.PollingInfoRequest{ConsumerGroup: c.name.Name, Topic: c.name.Name, QueueID: -1}
	check.Eventually(c.T, "the poll", func() bool {
		n, _ := check.Must(c.tool.Call(c.ctx, shared.Brokers[0].Addr, code.PollingInfo, h, nil)).Ext("pollingNum")
		return n == "1"
	})
}
