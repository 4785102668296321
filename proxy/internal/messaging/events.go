package messaging

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// questionTimeout bounds the wait for a client's answer on its telemetry stream.
	questionTimeout = 5 * time.Second
	// eventSize is the memory of a waiting event, besides its message.
	eventSize = 8 << 10
)

// answer receives a client's reply to a command.
type answer chan *mqv2.TelemetryCommand

// onEvent translates a broker's request to a client into a telemetry command.
func (ch *channel) onEvent(broker string, r *remoting.Request) {
	var serve func(record []byte) ([]byte, error)
	var err error
	rc := code.Request(r.Code)
	if r.Enc == header.Binary {
		rc = code.FromBinary(int16(r.Code))
	}
	switch rc {
	case code.CheckTransactionState:
		var h header.CheckTransactionStateRequest
		err = r.Decode(&h)
		half := convert.Transaction{Broker: broker, LogOffset: h.CommitLogOffset, QueueOffset: h.TranStateTableOffset}
		serve = func(record []byte) ([]byte, error) { return nil, ch.checkTransaction(half, record) }
	case code.GetConsumerRunningInfo:
		withStack, _ := r.Ext("jstackEnable")
		serve = func([]byte) ([]byte, error) { return ch.runningInfo(withStack == "true") }
	case code.ConsumeMessageDirectly:
		serve = ch.verifyMessage
	case code.NotifyUnsubscribeLite:
		var h header.NotifyUnsubscribeLiteRequest
		err = r.Decode(&h)
		evicted := &mqv2.TelemetryCommand{Command: &mqv2.TelemetryCommand_NotifyUnsubscribeLiteCommand{
			NotifyUnsubscribeLiteCommand: &mqv2.NotifyUnsubscribeLiteCommand{LiteTopic: strings.Clone(h.LiteTopic)},
		}}
		serve = func([]byte) ([]byte, error) { return nil, ch.send(evicted) }
	default:
		r.Reply(code.RequestCodeNotSupported, "gRPC clients do not serve this request", nil, nil)
		return
	}
	ticket := r.Park()
	size := eventSize + len(r.Body)
	unread := &ch.service.Unread
	if err != nil || !unread.Take(ch.call.owner, size) {
		ticket.Fail(cmp.Or(err, overLimit(ch.call.owner, limits.UnreadBytes)))
		return
	}
	record := bytes.Clone(r.Body)
	ch.service.Cluster.Go("event", func(context.Context) {
		defer unread.Release(ch.call.owner, size)
		var result []byte
		var err error
		broken := panics.Contain(ch.service.Log, func() { result, err = serve(record) })
		if err := cmp.Or(broken, err); err != nil {
			ticket.Fail(err)
		} else {
			ticket.Reply(code.Success, "", nil, remoting.Bytes(result))
		}
	})
}

func (ch *channel) translate(record []byte) (*mqv2.Message, error) {
	var d convert.Delivery
	if err := d.Record.Parse(record); err != nil {
		return nil, err
	}
	topic := &mqv2.Resource{Name: string(d.Record.Topic())}
	return convert.ToClient(&d, topic, ch.service.Limits().Config.MaxMessageSize), nil
}

func (ch *channel) checkTransaction(half convert.Transaction, record []byte) error {
	m, err := ch.translate(record)
	if err != nil || !ch.service.mayPublish(ch.call, m.Topic.Name) {
		return err
	}
	check := &mqv2.RecoverOrphanedTransactionCommand{Message: m, TransactionId: half.String()}
	return ch.send(&mqv2.TelemetryCommand{
		Command: &mqv2.TelemetryCommand_RecoverOrphanedTransactionCommand{RecoverOrphanedTransactionCommand: check},
	})
}

func (ch *channel) runningInfo(withStack bool) ([]byte, error) {
	ch.mu.Lock()
	p := ch.profile
	ch.mu.Unlock()
	if p.consumer == nil {
		return nil, errors.New("the client is not a consumer, so it has no running info")
	}
	info := body.ConsumerRunningInfo{SubscriptionSet: p.consumer.SubscriptionDataSet, Properties: map[string]string{
		"PROP_CONSUME_TYPE":             string(p.consumer.ConsumeType),
		"PROP_CLIENT_VERSION":           p.settings.UserAgent.GetVersion(),
		"PROP_CONSUMER_START_TIMESTAMP": strconv.FormatInt(ch.openedAt.UnixMilli(), 10),
	}}
	if withStack {
		question := &mqv2.PrintThreadStackTraceCommand{}
		reply, err := ch.ask(&question.Nonce, &mqv2.TelemetryCommand{
			Command: &mqv2.TelemetryCommand_PrintThreadStackTraceCommand{PrintThreadStackTraceCommand: question},
		})
		if err != nil {
			return nil, err
		}
		info.Jstack = reply.GetThreadStackTrace().GetThreadStackTrace()
	}
	return fastjson.Marshal(&info), nil
}

func (ch *channel) verifyMessage(record []byte) ([]byte, error) {
	m, err := ch.translate(record)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	question := &mqv2.VerifyMessageCommand{Message: m}
	reply, err := ch.ask(&question.Nonce, &mqv2.TelemetryCommand{
		Command: &mqv2.TelemetryCommand_VerifyMessageCommand{VerifyMessageCommand: question},
	})
	if err != nil {
		return nil, err
	}
	result := body.ConsumeMessageDirectlyResult{
		AutoCommit: true, ConsumeResult: body.CRReturnNull,
		Remark: reply.Status.GetMessage(), SpentTimeMills: time.Since(start).Milliseconds(),
	}
	switch reply.Status.GetCode() {
	case mqv2.Code_OK:
		result.ConsumeResult = body.CRSuccess
	case mqv2.Code_FAILED_TO_CONSUME_MESSAGE:
		result.ConsumeResult = body.CRLater
	}
	return fastjson.Marshal(&result), nil
}

// ask fills in the nonce of a command, sends it, and waits for the reply.
func (ch *channel) ask(nonce *string, command *mqv2.TelemetryCommand) (*mqv2.TelemetryCommand, error) {
	replies := make(answer, 1)
	ch.mu.Lock()
	ch.lastNonce++
	*nonce = strconv.Itoa(ch.lastNonce)
	ch.questions[*nonce] = replies
	ch.mu.Unlock()
	defer func() {
		ch.mu.Lock()
		defer ch.mu.Unlock()
		delete(ch.questions, *nonce)
	}()
	if err := ch.send(command); err != nil {
		return nil, err
	}
	select {
	case reply := <-replies:
		return reply, nil
	case <-ch.call.ctx.Done():
		return nil, code.New(code.SystemBusy, "the client has left without an answer")
	case <-time.After(questionTimeout):
		return nil, code.New(code.SystemBusy, "the client has not answered in %v", questionTimeout)
	}
}

func (ch *channel) onAnswer(reply *mqv2.TelemetryCommand) {
	nonce := cmp.Or(reply.GetThreadStackTrace().GetNonce(), reply.GetVerifyMessageResult().GetNonce())
	ch.mu.Lock()
	defer ch.mu.Unlock()
	select {
	case ch.questions[nonce] <- reply:
	default:
	}
}
