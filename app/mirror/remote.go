package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// noOffset stands for the offset of a consumer group that has committed none.
const noOffset = -1

// remoteQueue sends the requests about one queue to the current master of its group.
type remoteQueue struct {
	queueID
	on    *cluster
	topic string
}

func (c *cluster) queue(topic, broker string, id int32) remoteQueue {
	return remoteQueue{queueID{c.id, broker, id}, c, topic}
}

func (q remoteQueue) read(ctx context.Context, offset int64, limit int) (p page, _ error) {
	err := q.on.onMaster(q.broker, func(addr string) error {
		r, err := q.on.call(ctx, addr, code.PullMessage, &header.PullMessageRequest{
			ConsumerGroup: identityGroup, Topic: q.topic, QueueID: q.id, QueueOffset: offset,
			MaxMsgNums: int32(limit), SysFlag: rocketmq.PullSubscription, Subscription: "*", ExpressionType: "TAG",
		}, nil)
		rc := adminclient.Code(err)
		if err != nil && rc != code.PullNotFound && rc != code.PullRetryImmediately && rc != code.PullOffsetMoved {
			return err
		}
		var h header.PullMessageResponse
		if err := r.Decode(&h); err != nil {
			return err
		}
		outsideQueue := offset < h.MinOffset || offset >= h.MaxOffset
		switch {
		case err != nil && outsideQueue:
			p = page{next: max(offset, h.MinOffset), end: h.MaxOffset}
			return nil
		case h.NextBeginOffset <= offset || rc == code.PullNotFound || rc == code.PullOffsetMoved:
			return fmt.Errorf("the message at queue offset %d cannot be read: code %d, %q", offset, r.Code, r.Remark)
		}
		p = page{next: h.NextBeginOffset, end: max(h.MaxOffset, h.NextBeginOffset)}
		p.records, err = parseRecords(r.Body)
		p.records = slices.DeleteFunc(p.records, func(r record) bool { return r.offset < offset })
		return err
	})
	return p, err
}

// send implements copier.send. Any status but SEND_OK is an error.
func (q remoteQueue) send(ctx context.Context, b batch) (int64, error) {
	first := b.items[0]
	rc := code.SendMessageV2
	data := first.Body
	h := &header.SendMessageRequestV2{
		ProducerGroup: identityGroup, Topic: q.topic, QueueID: q.id, BName: q.broker,
		DefaultTopic:  q.topic, // A deleted topic must not be created from a template.
		BornTimestamp: b.bornMs, SysFlag: b.sysFlag, ReconsumeTimes: header.Some(b.reconsumeTimes),
		Flag: first.Flag, Properties: string(first.Properties), UnitMode: header.Some(false), Batch: header.Some(false),
	}
	content := rocketmq.Content{Body: first.Body, Properties: first.Properties}
	if len(b.items) > 1 || content.NeedsBatch(q.topic, true, 0) { // A copy has no time of delivery.
		rc = code.SendBatchMessage
		data = nil
		h.Batch = header.Some(true)
		h.Properties = string(message.AppendProp(nil, message.PropWait, "true"))
		for _, item := range b.items {
			data = message.AppendBatchItem(data, item.Flag, item.Body, item.Properties)
		}
	}
	var fields header.Appender = h
	if b.isRepeated {
		fields = rocketmq.WithFields(h, rocketmq.ToolRepeatedField, "true")
	}
	var stored header.SendMessageResponse
	err := q.on.onMaster(q.broker, func(addr string) error {
		r, err := q.on.call(ctx, addr, rc, fields, data)
		if err != nil {
			return err
		}
		return r.Decode(&stored)
	})
	if stored.QueueID != q.id {
		return -1, err
	}
	return stored.QueueOffset, err
}

// extent also works for a queue that the topic's configuration does not include.
func (q remoteQueue) extent(ctx context.Context) (extent body.TopicOffset, _ error) {
	err := q.on.onMaster(q.broker, func(addr string) (err error) {
		queue := adminclient.Broker{Addr: addr}.Queue(q.topic, q.id)
		extent.MinOffset, err = q.on.admin.MinOffset(ctx, queue)
		if err == nil {
			extent.MaxOffset, err = q.on.admin.MaxOffset(ctx, queue)
		}
		return err
	})
	// A broker answers -1 for a queue that was never written.
	extent.MinOffset = max(0, extent.MinOffset)
	extent.MaxOffset = max(0, extent.MaxOffset)
	return extent, err
}

// committed returns a consumer group's offset, or noOffset.
func (q remoteQueue) committed(ctx context.Context, group string) (int64, error) {
	h := header.QueryConsumerOffsetResponse{Offset: noOffset}
	err := q.on.onMaster(q.broker, func(addr string) error {
		r, err := q.on.call(ctx, addr, code.QueryConsumerOffset, &header.QueryConsumerOffsetRequest{
			ConsumerGroup: group, Topic: q.topic, QueueID: q.id, SetZeroIfNotFound: header.Some(false),
		}, nil)
		if err != nil {
			return ignoring(err, code.QueryNotFound)
		}
		return r.Decode(&h)
	})
	return h.Offset, err
}

func (q remoteQueue) commit(ctx context.Context, group string, offset int64) error {
	return q.on.onMaster(q.broker, func(addr string) error {
		return q.on.admin.CommitOffset(ctx, adminclient.Broker{Addr: addr}.Queue(q.topic, q.id), group, offset)
	})
}

func unsupported(err error) bool { return adminclient.Code(err) == code.RequestCodeNotSupported }

// ignoring returns nil if err is a response with the given code.
func ignoring(err error, rc code.Response) error {
	if adminclient.Code(err) == rc {
		return nil
	}
	return err
}
