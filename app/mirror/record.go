package mirror

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// pageSize is the number of messages in a read. Brokers return no more by default.
const pageSize = 32

// record is a stored message. Its body is never decompressed.
type record struct {
	offset, storedMs, bornMs      int64
	flag, sysFlag, reconsumeTimes int32
	body                          []byte
	props                         message.Props
	origin                        origin
	damaged                       bool // The body does not match its checksum.
	addedBytes                    int  // So many bytes of props are an id that was made up.
	bodySum                       uint32
}

// content returns the message as it is stored.
func (r *record) content() rocketmq.Content {
	return rocketmq.Content{Body: r.body, Flag: r.flag, SysFlag: r.sysFlag, Properties: r.props[r.addedBytes:]}
}

// fingerprint identifies a message by properties that brokers store unchanged. It is never zero.
func fingerprint(props message.Props) uint32 {
	sum := crc32.ChecksumIEEE(props.Lookup(propOrigin))
	return max(1, crc32.Update(sum, crc32.IEEETable, props.Lookup(message.PropUniqueKey)))
}

// parseRecords decodes the response to a pull. The results alias data.
func parseRecords(data []byte) (list []record, _ error) {
	const bodyCRCPosition = 8
	for len(data) > 0 {
		var v message.View
		if err := v.Parse(data); err != nil {
			return nil, fmt.Errorf("the broker sent a malformed message: %w", err)
		}
		r := record{
			offset: v.QueueOffset(), storedMs: v.StoreTimestamp(), bornMs: v.BornTimestamp(),
			sysFlag: v.SysFlag(), reconsumeTimes: v.ReconsumeTimes(),
			bodySum: message.BodyCRC(v.Body()),
		}
		r.damaged = binary.BigEndian.Uint32(data[bodyCRCPosition:]) != r.bodySum
		items, err := unwrap(&v)
		if err != nil {
			return nil, fmt.Errorf("unpack the message at offset %d: %w", r.offset, err)
		}
		for i, item := range items {
			r.flag = item.Flag
			r.body = item.Body
			r.props = item.Properties
			r.origin = parseOrigin(string(r.props.Lookup(propOrigin)), string(v.Topic()), r.bornMs)
			if r.props.Lookup(message.PropUniqueKey) == nil { // Consumers then see the offset id.
				id := message.AppendID(nil, v.StoreHost(), v.PhyOffset()+int64(i))
				r.props = append(message.AppendProp(nil, message.PropUniqueKey, id), r.props...)
			}
			r.addedBytes = len(r.props) - len(item.Properties)
			list = append(list, r)
			r.offset++
		}
		data = data[v.Size():]
	}
	return list, nil
}

// unwrap returns the messages of a record. Only the records of BatchCQ topics hold several.
func unwrap(v *message.View) (items []message.BatchItem, _ error) {
	if v.SysFlag()&message.FlagNeedUnwrap == 0 {
		return []message.BatchItem{{Flag: v.Flag(), Body: v.Body(), Properties: v.Properties()}}, nil
	}
	for batch := message.Batch(v.Body()); ; {
		item, ok, err := batch.Next()
		if !ok || err != nil {
			return items, err
		}
		items = append(items, item)
	}
}

// page is the result of a read.
type page struct {
	records []record
	next    int64 // Greater than the requested offset, if that is less than end.
	end     int64 // The offset of the queue's next message.
}

// at returns the record with the given offset, or nil.
func (p page) at(offset int64) *record {
	for i := range p.records {
		if p.records[i].offset == offset {
			return &p.records[i]
		}
	}
	return nil
}

// reader reads one queue.
type reader interface {
	// read returns up to limit messages from offset on. It returns none for an expired offset.
	read(ctx context.Context, offset int64, limit int) (page, error)
}

// scan visits the messages in [from, to) that exist when it starts, until visit returns false or an
// error. It returns the offset at which it stopped.
func scan(ctx context.Context, q reader, from, to int64, visit func(*record) (bool, error)) (int64, error) {
	for from < to {
		p, err := q.read(ctx, from, int(min(pageSize, to-from)))
		if err != nil {
			return from, err
		}
		to = min(to, p.end)
		for i := range p.records {
			if r := &p.records[i]; r.offset < to {
				if more, err := visit(r); !more || err != nil {
					return r.offset, err
				}
			}
		}
		from = p.next
	}
	return to, nil
}

// findLast returns the last matching message below an offset, without its body, or nil.
func findLast(ctx context.Context, q reader, below int64, match func(*record) (bool, error)) (*record, error) {
	first, err := q.read(ctx, 0, 1)
	if err != nil {
		return nil, err
	}
	oldest := first.next
	if len(first.records) > 0 {
		oldest = first.records[0].offset
	}
	for below = min(below, first.end); below > oldest; below -= pageSize {
		var window []*record
		_, err := scan(ctx, q, max(oldest, below-pageSize), below, func(r *record) (bool, error) {
			light := *r
			light.body = nil
			light.props = slices.Clone(r.props)
			window = append(window, &light)
			return true, nil
		})
		if err != nil {
			return nil, err
		}
		for _, r := range slices.Backward(window) {
			if ok, err := match(r); ok || err != nil {
				return r, err
			}
		}
	}
	return nil, nil
}
