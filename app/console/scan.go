package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/content"
	"github.com/castor-mq/castor/internal/base/heap"
)

// One page examines about this much, however few messages match.
const (
	maxScanMessages = 20_000
	maxScanBytes    = 64 << 20
)

// A queue is read backwards in batches, which grow while they stay small.
const (
	firstBatch    = 4
	maxBatch      = 512
	maxBatchBytes = 1 << 20
)

// queueName names a queue of a known topic.
type queueName struct {
	broker string
	id     int32
}

func nameOf(q adminclient.Queue) queueName { return queueName{q.BrokerName, q.QueueID} }

func (q queueName) String() string { return fmt.Sprint(q.broker, "/", q.id) }

// cursor holds an offset for each queue. Offsets, unlike times, neither repeat nor skip a message
// when clocks differ or messages share a millisecond. A queue that is absent has the offset 0.
type cursor map[queueName]int64

// String returns a text such as "broker-a/0.17/1.20 broker-b/0.3", or "-" for an empty cursor.
func (c cursor) String() string {
	var text strings.Builder
	queues := slices.SortedFunc(maps.Keys(c), func(a, b queueName) int {
		return cmp.Or(cmp.Compare(a.broker, b.broker), cmp.Compare(a.id, b.id))
	})
	for i, q := range queues {
		if i == 0 || q.broker != queues[i-1].broker {
			text.WriteString(" " + brokerEscapes.Replace(q.broker))
		}
		fmt.Fprintf(&text, "/%d.%d", q.id, c[q])
	}
	return cmp.Or(strings.TrimPrefix(text.String(), " "), "-")
}

var (
	brokerEscapes   = strings.NewReplacer("%", "%25", " ", "%20", "/", "%2F")
	brokerUnescapes = strings.NewReplacer("%25", "%", "%20", " ", "%2F", "/")
)

func parseCursor(text string) (_ cursor, ok bool) {
	c := cursor{}
	if text == "-" {
		return c, true
	}
	for part := range strings.SplitSeq(text, " ") {
		broker, offsets, _ := strings.Cut(part, "/")
		for pair := range strings.SplitSeq(offsets, "/") {
			idText, offsetText, _ := strings.Cut(pair, ".")
			id, idErr := strconv.ParseUint(idText, 10, 31)
			offset, offsetErr := strconv.ParseUint(offsetText, 10, 63)
			if idErr != nil || offsetErr != nil {
				return nil, false
			}
			c[queueName{brokerUnescapes.Replace(broker), int32(id)}] = int64(offset)
		}
	}
	return c, true
}

// scanned is what a scan keeps of a message, whose body may be large.
type scanned struct {
	offset, storedMs int64
	bytes            int   // The size that was examined.
	row              []any // Nil unless the message matches.
	tally            content.Tally
}

// queueReader holds the messages of a queue that were read but not taken yet, oldest first.
type queueReader struct {
	unread adminclient.Span
	buffer []scanned
	batch  int64
}

func (q *queueReader) newest() scanned { return q.buffer[len(q.buffer)-1] }

// before puts the reader with the newest message first. An empty reader comes before all others,
// because its next message could be the newest.
func (q *queueReader) before(other *queueReader) bool {
	if len(q.buffer) == 0 || len(other.buffer) == 0 {
		return len(q.buffer) < len(other.buffer)
	}
	return q.newest().storedMs > other.newest().storedMs
}

// scanResult is one page of a scan.
type scanResult struct {
	rows     [][]any
	tally    content.Tally
	oldestMs int64              // The store time of the last message that was examined.
	rest     []adminclient.Span // What remains to examine.
	err      error              // Why some queues could not be read. They are part of rest.
}

// scanNewest merges spans from their ends until it has limit matches or has used its budget.
// read returns the messages of a span in their order.
func scanNewest(
	ctx context.Context, spans []adminclient.Span, limit int, read func(adminclient.Span) ([]scanned, error),
) (result scanResult) {
	var readers []*queueReader
	active := heap.New((*queueReader).before, func(*queueReader, int) {})
	for _, s := range spans {
		q := &queueReader{unread: s, batch: firstBatch}
		readers = append(readers, q)
		active.Push(q)
	}
	offsetsRead := int64(0)
	bytesRead := 0
	progress := false
	for active.Len() > 0 && len(result.rows) < limit {
		q := active.Items[0]
		if len(q.buffer) > 0 {
			m := q.newest()
			q.buffer = q.buffer[:len(q.buffer)-1]
			result.oldestMs = m.storedMs
			progress = true
			result.tally.Add(m.tally)
			if m.row != nil {
				result.rows = append(result.rows, m.row)
			}
			active.Fix(0)
			continue
		}
		if q.unread.Begin >= q.unread.End {
			active.Remove(0)
			continue
		}
		isOverBudget := offsetsRead >= maxScanMessages || bytesRead >= maxScanBytes || ctx.Err() != nil
		if progress && isOverBudget {
			break
		}
		offsets, bytes, err := q.fill(read)
		if err != nil {
			result.err = cmp.Or(result.err, err)
			active.Remove(0)
			continue
		}
		if progress { // The first batch of each queue is not charged, or many queues would use up the budget.
			offsetsRead = offsetsRead + offsets
			bytesRead = bytesRead + bytes
		}
		progress = progress || len(q.buffer) == 0
		active.Fix(0)
	}
	for _, q := range readers {
		if len(q.buffer) > 0 {
			q.unread.End = q.newest().offset + 1
		}
		if q.unread.Begin < q.unread.End {
			result.rest = append(result.rest, q.unread)
		}
	}
	return result
}

// fill reads the next batch, and returns its length and its size.
func (q *queueReader) fill(read func(adminclient.Span) ([]scanned, error)) (offsets int64, bytes int, _ error) {
	part := q.unread
	part.Begin = max(part.Begin, part.End-q.batch)
	buffer, err := read(part)
	if err != nil {
		return 0, 0, err
	}
	q.buffer = buffer
	q.unread.End = part.Begin
	for _, m := range buffer {
		bytes += m.bytes
	}
	if bytes < maxBatchBytes {
		q.batch = min(2*q.batch, maxBatch)
	}
	return part.End - part.Begin, bytes, nil
}
