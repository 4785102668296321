package mirror

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
)

// propOrigin is the property that marks a message as a copy.
const propOrigin = rocketmq.PropMirrorOrigin

// queueID identifies a queue of a given topic among all clusters.
type queueID struct {
	cluster, broker string
	id              int32
}

// hop is a position from which a message was copied.
type hop struct {
	queue    queueID
	offset   int64
	storedMs int64 // Distinguishes messages that have had the same offset.
	after    int64 // No message in [after, offset) could be and had to be copied.
	lost     loss  // The queue's total so far, which outlives a checkpoint that was not stored.
}

// origin lists the earlier positions of a message, oldest first. It is empty for a native message.
type origin []hop

// in returns the position that the message had in a cluster.
func (o origin) in(cluster string) (hop, bool) {
	for _, h := range o {
		if h.queue.cluster == cluster {
			return h, true
		}
	}
	return hop{}, false
}

// from returns the last hop, if the message was copied directly from q.
func (o origin) from(q queueID) (hop, bool) {
	if len(o) == 0 || o[len(o)-1].queue != q {
		return hop{}, false
	}
	return o[len(o)-1], true
}

// encode returns the value of propOrigin for a copy with the given topic and born time.
func (o origin) encode(topic string, bornMs int64) []byte {
	text := fmt.Appendf(nil, "%s,%d", topic, bornMs)
	for _, h := range o {
		text = fmt.Appendf(text, ";%s,%s,%d,%d,%d,%d", url.QueryEscape(h.queue.cluster),
			url.QueryEscape(h.queue.broker), h.queue.id, h.offset, h.storedMs, h.after)
		if h.lost.total() > 0 {
			text = fmt.Appendf(text, ",%d,%d", h.lost.Expired, h.lost.Skipped)
		}
	}
	return text
}

// parseOrigin returns nil for a malformed value, and for one with another topic or born time. An
// application that sends a received copy again has produced a new message.
func parseOrigin(text, topic string, bornMs int64) (o origin) {
	hops, ok := strings.CutPrefix(text, topic+","+strconv.FormatInt(bornMs, 10)+";")
	if !ok {
		return nil
	}
	for part := range strings.SplitSeq(hops, ";") {
		h, ok := parseHop(part)
		if !ok {
			return nil
		}
		o = append(o, h)
	}
	return o
}

// parseHop ignores additional fields, which later releases may add.
func parseHop(text string) (hop, bool) {
	fields := strings.Split(text, ",")
	if len(fields) < 6 {
		return hop{}, false
	}
	ok := true
	name := func(i int) string {
		s, err := url.QueryUnescape(fields[i])
		ok = ok && err == nil && s != ""
		return s
	}
	number := func(i, bits int) int64 {
		n, err := strconv.ParseUint(fields[i], 10, bits)
		ok = ok && err == nil
		return int64(n)
	}
	h := hop{queueID{name(0), name(1), int32(number(2, 31))}, number(3, 62), number(4, 62), number(5, 62), loss{}}
	if len(fields) >= 8 {
		h.lost = loss{number(6, 48), number(7, 48)}
	}
	return h, ok
}
