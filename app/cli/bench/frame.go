package bench

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// opaqueBase gives every opaque ten digits, so that patching one never changes a frame's
	// length.
	opaqueBase = 1_000_000_000
	opaqueMax  = 1<<31 - 1
	// maxQueues bounds queue ids to five digits.
	maxQueues = 100_000
	// minBody has room for the timestamp: the scheduled send time, in ns since the load began.
	minBody = 8
	maxBody = 4 << 20
	// keyPrefix identifies client and process in a unique key (Java: MessageClientIDSetter).
	keyPrefix = "7F000001CA5708B20E2F"
	keyDigits = 12
	zeros     = "000000000000" // the digits of a key before they are patched
	group     = "castor-bench"
)

// outgoing holds the fields that vary between messages.
type outgoing struct {
	opaque int32
	queue  int32
	bornMs int64
	serial int64 // becomes the unique key; the further messages of a batch count on from it
	stamp  int64
}

// template is the encoded frame of a send with the positions of its variable fields. Queue ids
// with the same number of digits share a template.
type template struct {
	frame                            []byte
	opaque, queue, born, key, bodyAt int
	width                            int // digits of the queue id
	lite                             int // the digits in the name of a lite topic, if there is one
}

// frameEncoder encodes sends to one topic. It is immutable.
type frameEncoder struct {
	byWidth [6]template
	secret  *auth.Secret // Nil without credentials.
	// Positions in the body of a request: the timestamp, and the key of each message of a batch.
	stampAt    int
	itemKeys   []int
	liteTopics int64 // As in sendLoad.
}

// newFrameEncoder renders templates for queue ids below queues and bodies of size bytes. A request
// is a batch of so many messages, unless batch is 0.
func newFrameEncoder(topic, broker string, queues int32, size, batch int, moreProps ...byte) (*frameEncoder, error) {
	f := &frameEncoder{}
	body := make([]byte, size)
	fillBody(body)
	rc := code.SendMessageV2
	if batch > 0 {
		item := batchItem(body)
		key := bytes.LastIndex(item, []byte(keyPrefix)) + len(keyPrefix)
		for i := range batch {
			f.itemKeys = append(f.itemKeys, i*len(item)+key)
		}
		rc, f.stampAt, body = code.SendBatchMessage, bytes.Index(item, body), bytes.Repeat(item, batch)
	}
	for width, first := 1, int32(1); first <= max(queues, 2) && width < len(f.byWidth); width++ {
		t, err := newTemplate(rc, topic, broker, first, body, moreProps)
		if err != nil {
			return nil, err
		}
		f.byWidth[width] = t
		first *= 10
	}
	return f, nil
}

// fillBody writes bytes that do not compress, the same in every run.
func fillBody(b []byte) {
	x := uint64(0x9E3779B97F4A7C15)
	for i := range b {
		x ^= x << 13
		x ^= x >> 7
		x ^= x << 17
		b[i] = byte(x)
	}
}

// clientProps returns the properties that the Java client gives to every message.
func clientProps() []byte {
	props := message.AppendProp(nil, message.PropUniqueKey, keyPrefix+zeros)
	return message.AppendProp(props, message.PropWait, "true")
}

// batchItem encodes one message of a batch.
func batchItem(body []byte) []byte { return message.AppendBatchItem(nil, 0, body, clientProps()) }

func newTemplate(rc code.Request, topic, broker string, queue int32, body, moreProps []byte) (template, error) {
	const born = 1_000_000_000_000 // thirteen digits, like every present time in ms
	h := header.SendMessageRequestV2{
		ProducerGroup: group, Topic: topic, DefaultTopic: rocketmq.AutoCreateTopic, DefaultTopicQueueNums: 4,
		QueueID:       queue,
		BornTimestamp: born, Properties: string(append(clientProps(), moreProps...)),
		ReconsumeTimes: header.Some[int32](0), UnitMode: header.Some(false),
		Batch: header.Some(rc == code.SendBatchMessage), BName: broker,
	}
	cmd := remoting.Command{Code: int32(rc), Opaque: opaqueBase, Enc: header.JSON}
	t := template{frame: remoting.AppendCommand(nil, &cmd, &h, body)}
	if len(t.frame) > remoting.MaxFrame {
		return t, fmt.Errorf("a frame of %d bytes is too large", len(t.frame))
	}
	digits := strconv.Itoa(int(queue))
	t.width, t.bodyAt = len(digits), len(t.frame)-len(body)
	head := t.frame[:t.bodyAt]
	for _, patch := range []struct {
		at           *int
		before, mark string
	}{
		{&t.opaque, `"opaque":`, strconv.Itoa(opaqueBase)},
		{&t.queue, `"e":"`, digits},
		{&t.born, `"g":"`, strconv.Itoa(born)},
		{&t.key, keyPrefix, zeros},
	} {
		i := bytes.Index(head, []byte(patch.before+patch.mark))
		if i < 0 {
			return t, fmt.Errorf("build the send request: the frame has no %s", patch.before)
		}
		*patch.at = i + len(patch.before)
	}
	t.lite = bytes.LastIndex(head, []byte(litePrefix+liteZeros)) + len(litePrefix)
	return t, nil
}

// append appends the frame of one request.
func (f *frameEncoder) append(dst []byte, m *outgoing) []byte {
	t := &f.byWidth[decimalWidth(m.queue)]
	start := len(dst)
	dst = append(dst, t.frame...)
	b := dst[start:]
	putDecimal(b[t.opaque:t.opaque+10], int64(m.opaque))
	putDecimal(b[t.queue:t.queue+t.width], int64(m.queue))
	putDecimal(b[t.born:t.born+13], m.bornMs)
	putHex(b[t.key:t.key+keyDigits], m.serial)
	if f.liteTopics > 0 {
		putDecimal(b[t.lite:t.lite+len(liteZeros)], liteTopicOf(m.serial, f.liteTopics))
	}
	body := b[t.bodyAt:]
	binary.BigEndian.PutUint64(body[f.stampAt:], uint64(m.stamp))
	for i, at := range f.itemKeys {
		putHex(body[at:at+keyDigits], m.serial+int64(i))
	}
	return dst
}

func decimalWidth(n int32) int {
	w := 1
	for ; n >= 10; n /= 10 {
		w++
	}
	return w
}

// putDecimal fills b with the last digits of n.
func putDecimal(b []byte, n int64) {
	for i := len(b) - 1; i >= 0; i-- {
		b[i] = byte('0' + n%10)
		n /= 10
	}
}

// putHex fills b with the last hex digits of n, in upper case.
func putHex(b []byte, n int64) {
	for i := len(b) - 1; i >= 0; i-- {
		b[i] = "0123456789ABCDEF"[n&15]
		n >>= 4
	}
}
