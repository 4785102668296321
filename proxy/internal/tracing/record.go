// Package tracing writes the traces of gRPC clients, which write none themselves. They go to a topic in
// the format of the remoting clients, so that the same tools read them.
//
//	record.go  the format of the records (Java: TraceDataEncoder)
//	writer.go  the queue, and its way to the brokers
package tracing

import (
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
)

const (
	fieldEnd, recordEnd = 1, 2
	region              = "DefaultRegion"
	// maxFieldBytes bounds a user's text in a record.
	maxFieldBytes = 256
	// usualRecordBytes is the room on the stack in which a record is built.
	usualRecordBytes = 512
)

// Outcome is the end of a delivery. Java: ConsumeReturnType, which has no value for dead letters.
type Outcome int64

// The outcomes.
const (
	Consumed   Outcome = 0
	Failed     Outcome = 4
	DeadLetter Outcome = 5
)

// messageTypes holds the ordinals of Java's MessageType. Other messages are normal, which is 0.
var messageTypes = map[mqv2.MessageType]int64{
	mqv2.MessageType_TRANSACTION: 1, mqv2.MessageType_DELAY: 3, mqv2.MessageType_FIFO: 4,
}

// record is a list of fields, each followed by fieldEnd.
type record []byte

// text adds a field. It is shortened, and spaces replace the separators and other control characters.
func (r record) text(s string) record {
	start := len(r)
	if len(s) > maxFieldBytes {
		s = strings.ToValidUTF8(s[:maxFieldBytes], "")
	}
	r = append(r, s...)
	for i := start; i < len(r); i++ {
		r[i] = max(r[i], ' ')
	}
	return append(r, fieldEnd)
}

func (r record) number(n int64) record { return append(strconv.AppendInt(r, n, 10), fieldEnd) }

func (r record) flag(b bool) record { return append(strconv.AppendBool(r, b), fieldEnd) }

// begin adds the fields with which all records but SubAfter begin.
func (r record) begin(kind string, at time.Time, group string) record {
	return r.text(kind).number(at.UnixMilli()).text(region).text(group)
}

// client adds the address and the id of a client as one field.
func (r record) client(c *upstream.Caller) record {
	return append(record(c.Addr.Addr().AppendTo(r)), ' ').text(c.ClientID)
}

// request adds the field by which tools pair a delivery with its outcome. Both have it from the
// receipt handle, so they may pass through different proxies. The members of a broadcasting group
// often pop in the same millisecond, so theirs has the client id in place of the group.
func (r record) request(c *upstream.Caller, group string, h convert.Handle) record {
	r = append(record(strconv.AppendInt(r, h.PopTimeMs, 10)), '-')
	if h.Broadcast() {
		return r.text(c.ClientID)
	}
	return r.text(group)
}

// skips reports whether the messages of a topic are not traced. A nil Recorder skips all.
func (t *Recorder) skips(topic string) bool {
	return t == nil || topic == t.topic || topic == probe.Topic
}

// Sent records a message that a broker has stored, or has failed to store.
func (t *Recorder) Sent(
	c *upstream.Caller, sys *mqv2.SystemProperties, out *convert.Outgoing, began time.Time, stored bool,
) {
	topic := out.Header.Topic
	if t.skips(topic) {
		return
	}
	storeHost := out.Header.BName
	if host, _, err := message.ParseID(out.OffsetID); err == nil {
		storeHost = host.String()
	}
	r := make(record, 0, usualRecordBytes).begin("Pub", began, out.Header.ProducerGroup)
	r = r.text(topic).text(sys.MessageId).text(sys.GetTag()).text(strings.Join(sys.Keys, " ")).text(storeHost)
	r = r.number(int64(len(out.Body))).number(time.Since(began).Milliseconds()).number(messageTypes[out.Type])
	t.add(sys.MessageId, r.text(out.OffsetID).flag(stored).client(c))
}

// Delivered records a message that was written to a consumer.
func (t *Recorder) Delivered(c *upstream.Caller, group string, m *mqv2.Message) {
	if t.skips(m.Topic.GetName()) {
		return
	}
	now := time.Now()
	sys := m.SystemProperties
	h, err := convert.ParseHandle(sys.GetReceiptHandle())
	if err != nil { // Without a lease no outcome follows, and the number only has to differ.
		h.PopTimeMs = now.UnixNano()
	}
	r := make(record, 0, usualRecordBytes).begin("SubBefore", now, group).request(c, group, h)
	r = r.text(sys.MessageId).number(int64(sys.GetDeliveryAttempt() - 1)).text(strings.Join(sys.Keys, " "))
	t.add(sys.MessageId, r.client(c))
}

// Finished records the outcome of the delivery with a receipt handle.
func (t *Recorder) Finished(c *upstream.Caller, group, topic, handle, id string, o Outcome) {
	if t.skips(topic) {
		return
	}
	nowMs := time.Now().UnixMilli()
	h, err := convert.ParseHandle(handle)
	if err != nil {
		h.PopTimeMs = nowMs
	}
	// A client can write any time into a handle, and Java's readers fail on more than 32 bits.
	tookMs := min(max(nowMs-h.PopTimeMs, 0), 1<<31-1)
	r := make(record, 0, usualRecordBytes).text("SubAfter").request(c, group, h).text(id)
	t.add(id, r.number(tookMs).flag(o == Consumed).text("").number(int64(o)).number(nowMs).text(group))
}

// Ended records a producer's decision about a transaction.
func (t *Recorder) Ended(req *mqv2.EndTransactionRequest, broker string) {
	topic := req.Topic.GetName()
	if t.skips(topic) {
		return
	}
	state := "UNKNOW"
	switch req.Resolution {
	case mqv2.TransactionResolution_COMMIT:
		state = "COMMIT_MESSAGE"
	case mqv2.TransactionResolution_ROLLBACK:
		state = "ROLLBACK_MESSAGE"
	}
	const committedType = 2
	r := make(record, 0, usualRecordBytes).begin("EndTransaction", time.Now(), topic)
	r = r.text(topic).text(req.MessageId).text("").text("").text(broker).number(committedType)
	r = r.text(req.TransactionId).text(state).flag(req.Source == mqv2.TransactionSource_SOURCE_SERVER_CHECK)
	t.add(req.MessageId, r)
}

// Recalled records an attempt to recall a timer message.
func (t *Recorder) Recalled(topic, id string, succeeded bool) {
	if t.skips(topic) {
		return
	}
	r := make(record, 0, usualRecordBytes).begin("Recall", time.Now(), topic)
	t.add(id, r.text(topic).text(id).flag(succeeded))
}
