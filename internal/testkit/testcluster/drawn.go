package testcluster

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// DrawnQueues is the number of queues that a topic needs for drawn messages.
const DrawnQueues = 4

// Drawn is a message at the edges of what a broker accepts. Its flag is its number.
type Drawn struct {
	rocketmq.Content
	Queue   int32
	inBatch bool
}

const zlibFlags = message.FlagCompressed | 0x300

func packed(plain []byte) []byte {
	var out bytes.Buffer
	w := zlib.NewWriter(&out)
	_, _ = w.Write(plain) // A buffer does not fail.
	_ = w.Close()
	return out.Bytes()
}

// largeBody is above a broker's 4 MiB when it is unpacked.
var largeBody = sync.OnceValue(func() []byte { return packed(bytes.Repeat([]byte("large "), 750_000)) })

// Draw returns the messages of a seed. Each kind of body meets each kind of properties.
func Draw(seed uint64) (list []Drawn) {
	rng := rand.New(rand.NewPCG(seed, 0))
	bodies := []rocketmq.Content{
		{Body: []byte("text <é>\n")}, {Body: []byte{0, 0xFF, byte(rng.Uint32())}}, {},
		{Body: packed([]byte("small")), SysFlag: message.FlagCompressed}, {Body: []byte("no zlib"), SysFlag: zlibFlags},
	}
	properties := [][]string{
		{message.PropTags, "T"},
		{"not UTF-8 \xff", "\xe4", "separator", "a\x01b"},
		{rocketmq.PropPriority, "0", message.PropShardingKey, "row"},
		{"full", ""},
	}
	add := func(c rocketmq.Content, pairs []string) {
		m := Drawn{Content: c, Queue: rng.Int32N(DrawnQueues), inBatch: len(c.Body) == 0 || rng.IntN(2) == 0}
		m.Flag = int32(len(list) + 1)
		id := fmt.Sprintf("%0*d", []int{1, 20, 32}[rng.IntN(3)], m.Flag)
		m.Properties = message.AppendProp(nil, message.PropUniqueKey, id)
		blanks := []string{"", " ", "  x "}[rng.IntN(3)]
		m.Properties = message.AppendProp(m.Properties, message.PropKeys, id+blanks)
		for i := 0; i < len(pairs); i += 2 {
			m.Properties = message.AppendProp(m.Properties, pairs[i], pairs[i+1])
		}
		if pairs[0] == "full" { // The last separator may be missing.
			room := message.MaxProperties - len(m.Properties) - len("full\x01") - rng.IntN(2)*rng.IntN(40)
			m.Properties = append(m.Properties, "full\x01"+strings.Repeat("x", room)...)
		}
		list = append(list, m)
	}
	for _, body := range bodies {
		for _, pairs := range properties {
			add(body, pairs)
		}
	}
	add(rocketmq.Content{Body: largeBody(), SysFlag: zlibFlags}, properties[rng.IntN(len(properties))])
	rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

// SendDrawn stores messages in a topic.
func (c Client) SendDrawn(addr, topic string, list []Drawn) {
	for _, m := range list {
		h := Send(topic, m.Queue)
		h.Flag = m.Flag
		h.SysFlag = m.SysFlag
		if m.inBatch {
			h.Batch = header.Some(true)
			c.OK(addr, code.SendMessage, h, message.AppendBatchItem(nil, m.Flag, m.Body, m.Properties))
		} else {
			h.Properties = string(m.Properties)
			c.OK(addr, code.SendMessage, h, m.Body)
		}
	}
}

// Stored returns the records of a queue.
func (c Client) Stored(addr, topic string, queue int32) (list []*message.View) {
	for offset := int64(0); ; offset = list[len(list)-1].QueueOffset() + 1 {
		r := c.Reply(addr, code.PullMessage, Pull(rocketmq.ToolsGroup, topic, queue, offset), nil)
		if code.Response(r.Code) != code.Success {
			return list
		}
		for data := bytes.Clone(r.Body); len(data) > 0; {
			v := new(message.View)
			if err := v.Parse(data); err != nil {
				c.T.Fatal(err)
			}
			list = append(list, v)
			data = data[v.Size():]
		}
	}
}

// Describe says what every copy of a drawn message must keep. In a retry topic it can keep only UTF-8.
func Describe(v *message.View, asRetry bool) string {
	props := v.Properties().Map()
	if asRetry {
		props = message.Props(string([]rune(string(v.Properties())))).Map()
	}
	maps.DeleteFunc(props, func(name, _ string) bool {
		_, isSystems := rocketmq.Properties[name]
		isDrawn := name == message.PropKeys || name == message.PropTags || name == message.PropShardingKey
		return isSystems && !isDrawn
	})
	return fmt.Sprintf("message %d: flags %#x, body %x, properties %x", v.Flag(), v.SysFlag()&rocketmq.SenderFlags,
		crc32.ChecksumIEEE(v.Body()), crc32.ChecksumIEEE(fmt.Append(nil, props)))
}

// DescribeTopic describes the messages of a topic with DrawnQueues, each with its queue.
func (c Client) DescribeTopic(addr, topic string) (list []string) {
	for queue := range int32(DrawnQueues) {
		for _, v := range c.Stored(addr, topic, queue) {
			list = append(list, fmt.Sprint(Describe(v, false), ", queue ", queue))
		}
	}
	return list
}
