package adminclient

import (
	"bytes"
	"compress/zlib"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/packed"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// MaxSentBody is the largest body that fits into a request. A server closes the connection of a larger frame.
const MaxSentBody = remoting.MaxFrame - 64<<10

// Copy returns a message for sending it again, to a topic. Outside a group's own topics it gets a new
// id, because a deduplicating topic would drop the old one.
func (m *Message) Copy(topic string) Outgoing {
	content := rocketmq.Resend.Of(rocketmq.ContentOf(&m.Record))
	out := Outgoing{
		Body: content.Body, Flag: content.Flag, SysFlag: content.SysFlag, Properties: content.Properties.Map(),
		IsCopy: true,
	}
	if !rocketmq.IsGroupTopic(topic) {
		delete(out.Properties, message.PropUniqueKey)
	} else if origin := m.OriginalTopic(); origin != "" {
		out.Properties[message.PropRetryTopic] = origin
	}
	return out
}

// SendCompressing calls send, and again with a compressed body if a copy is refused. A line of 0.7.0 has only the
// unpacked body, which can be larger than a broker allows.
func SendCompressing(m Outgoing, send func(Outgoing) error) error {
	const leastBytes = 4 << 10 // Java's producer compresses no smaller body.
	if !m.IsCopy || m.SysFlag&message.FlagCompressed != 0 || len(m.Body) < leastBytes {
		return send(m)
	}
	if len(m.Body) <= MaxSentBody {
		if err := send(m); Code(err) != code.MessageIllegal {
			return err
		}
	}
	var compressed bytes.Buffer
	w, _ := zlib.NewWriterLevel(&compressed, zlib.BestCompression) // The level is valid, and a buffer does not fail.
	_, _ = w.Write(m.Body)
	_ = w.Close()
	m.Body = compressed.Bytes()
	m.SysFlag = m.SysFlag&^rocketmq.CompressionType | message.FlagCompressed | packed.Zlib
	return send(m)
}
