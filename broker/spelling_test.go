package broker

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

func TestHeartbeatsInOtherFormsAreServed(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.send("T", 0, "m")
	for group, text := range map[string]string{
		"capitals": `{"ClientID":"c","ConsumerDataSet":[{"GroupName":%q,"SubscriptionDataSet":[{"Topic":"T"}]}]}`,
		"lone":     `{"client_id":"c","consumerDataSet":{"groupName":%q,"subscriptionDataSet":{"topic":"T"}}}`,
		"lua": `{"clientID":"c","producerDataSet":{},` +
			`"consumerDataSet":[{"groupName":%q,"subscriptionDataSet":[{"topic":"T"}]}]}`,
	} {
		p := b.connect()
		p.ok(code.HeartBeat, nil, fmt.Sprintf(text, group))
		byMember := pullRequest(group, "T", 0, 0)
		byMember.SysFlag = 0
		check.Equal(t, group, len(p.records(p.ok(code.PullMessage, byMember, nil).Body)), 1)
	}
}

func TestMalformedOffsetOfAPullRewindsNothing(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.send("T", 0, "m")
	h := rawHeader{
		"consumerGroup": "G", "topic": "T", "queueId": "0", "queueOffset": "0", "maxMsgNums": "1",
		"subscription": "*", "commitOffset": "1.0", "sysFlag": fmt.Sprint(pullSubscription),
	}
	b.client.ok(code.PullMessage, h, nil)
	h["sysFlag"] = fmt.Sprint(pullSubscription | pullCommit)
	b.client.refused(code.PullMessage, h, nil, code.SystemError, "<commitOffset>")

	// Queue 0 of this static topic begins at the physical offset 1, and another group has queue 1.
	mapping := decode[body.TopicQueueMappingDetail](t, []byte(`{"topic":"T","bname":"b","totalQueues":2,
		"epoch":1,"hostedQueues":{0:[{"bname":"b","startOffset":1,"endOffset":-1}]}}`))
	check.NoError(t, b.commit(state.QueueMappingPut(&mapping)))
	for _, h["queueId"] = range []string{"0", "1"} {
		b.client.refused(code.PullMessage, h, nil, code.SystemError, "<commitOffset>")
	}
}

// lockThrough asks for a lock on a connection that begins with a PROXY header.
func (b *testBroker) lockThrough(via proxyproto.Header, h header.Appender, text string) code.Response {
	conn := check.Must(net.Dial("tcp", b.Addr()))
	defer conn.Close()
	via.Source = netip.MustParseAddrPort("192.0.2.7:1")
	lock := &remoting.Command{Code: int32(code.LockBatchMQ)}
	check.Must(conn.Write(append(via.Bytes(), remoting.AppendCommand(nil, lock, h, []byte(text))...)))
	var size int32
	check.NoError(b.t, binary.Read(conn, binary.BigEndian, &size))
	frame := make([]byte, size)
	check.Must(io.ReadFull(conn, frame))
	var reply remoting.Command
	check.NoError(b.t, reply.Parse(frame))
	return code.Response(reply.Code)
}

func TestBrokerServesNothingThatAnOlderProxyHasNotSeen(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.send("T", 0, "m")
	const (
		hidden   = `{"clientId":"c","consumerGroup":"G","MqSet":[{"topic":"T","brokerName":"b"}]}`
		harmless = `{"ClientID":"c","consumerGroup":"G","mqSet":[{"topic":"T","BrokerName":"b"}]}`
	)
	marked := rocketmq.WithFields(nil, rocketmq.SpellingField, "true")
	for _, tag := range []string{proxyproto.AdvisoryTag, handoff.RelayTag} {
		via := proxyproto.Header{Tag: tag}
		check.Equal(t, tag+", a hidden topic", b.lockThrough(via, nil, hidden), code.NoPermission)
		check.Equal(t, tag+", other members", b.lockThrough(via, nil, harmless), code.Success)
		check.Equal(t, tag+", a newer proxy", b.lockThrough(via, marked, hidden), code.Success)
	}
	check.Equal(t, "a load balancer", b.lockThrough(proxyproto.Header{}, nil, hidden), code.Success)
	keeper := proxyproto.Header{Tag: handoff.RelayTag, IsDirect: true}
	check.Equal(t, "a port keeper's own client", b.lockThrough(keeper, nil, hidden), code.Success)
}

func TestBrokerWithUsersServesNothingThatAnOlderProxyHasNotSeen(t *testing.T) {
	t.Parallel()
	b := startBroker(t, secured(nil))
	b.login("root").send("T", 0, "m")
	via := proxyproto.Header{Tag: proxyproto.AdvisoryTag}
	for member, want := range map[string]code.Response{"mqSet": code.Success, "MqSet": code.NoPermission} {
		text := fmt.Sprintf(`{"clientId":"c","consumerGroup":"G",%q:[{"topic":"T","brokerName":"b"}]}`, member)
		asProxy := credentialsOf("root").Sign(nil, []byte(text))
		check.Equal(t, member, b.lockThrough(via, asProxy, text), want)
	}
}

func TestAckNeedsOnlyTheLeaseOfItsReceipt(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a")
	ack := ackHeader(b.pop("a")[0].handle)
	words := strings.Fields(ack.ExtraInfo)
	ack.ExtraInfo = strings.Join(words[:3], " ")
	b.client.refused(code.AckMessage, ack, nil, code.SystemError, "field 4")
	ack.ExtraInfo = strings.Join(words[:4], " ") + " null"
	b.client.ok(code.AckMessage, ack, nil)
	b.skip(2 * popInvisible)
	b.pop("")
}

func TestLiteActionMayHaveAnyCase(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	const removal = `{"subscriptionSet":[{"action":"complete_remove","clientId":"c","group":"G","topic":"P"}]}`
	b.client.ok(code.LiteSubscriptionCtl, nil, removal)
}
