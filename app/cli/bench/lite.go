package bench

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// A lite topic's name is litePrefix and a number with as many digits as liteZeros.
	litePrefix, liteZeros = "session-", "00000000"
	maxLiteTopics         = 100_000_000
	// litePollMs is how long a pop waits, and so how late a consumer notices the end of the load.
	litePollMs = 200
)

func liteTopicsFlag(f *flag.FlagSet, o *options) {
	f.Int64Var(&o.liteTopics, "topics", 100_000, "`count` of lite topics in TOPIC")
}

func liteSendFlags(f *flag.FlagSet, o *options) {
	sendFlags(f, o)
	liteTopicsFlag(f, o)
}

func litePopFlags(f *flag.FlagSet, o *options) {
	liteTopicsFlag(f, o)
	f.StringVar(&o.group, "group", "bench-lite", "consumer `group`, which is created")
	f.IntVar(&o.inFlight, "consumers", 64, "consumers, each subscribed to its share of the lite topics")
	f.BoolVar(&o.wildcard, "wildcard", false, "the consumers share all lite topics, without subscribing to each")
	f.Int64Var(&o.messages, "messages", 0, "stop after `count` messages, which TOPIC must have")
}

func (o *options) checkLiteTopics() error {
	if o.liteTopics < 1 || o.liteTopics > maxLiteTopics {
		return fmt.Errorf("--topics is from 1 to %d", maxLiteTopics)
	}
	return nil
}

// liteTopicOf returns the number of a message's lite topic. Any n consecutive messages go to n
// different ones, in an order that is not that of their names.
func liteTopicOf(serial, n int64) int64 {
	const prime = 2654435761 // It exceeds maxLiteTopics.
	return serial % n * prime % n
}

// liteProps returns the encoded property that names a lite topic, if the load has any.
func (l *sendLoad) liteProps() []byte {
	if l.LiteTopics == 0 {
		return nil
	}
	return message.AppendProp(nil, rocketmq.PropLiteTopic, litePrefix+liteZeros)
}

func benchLiteSend(ctx context.Context, t *target, o *options) (outcome, error) {
	if err := o.checkLiteTopics(); err != nil {
		return nil, err
	}
	if err := t.createTopic(ctx, o.topic, int32(o.queues), "+message.type=LITE"); err != nil {
		return nil, err
	}
	return runSend(ctx, t, o.sendLoad(1))
}

// liteLoad is what the consumers of lite topics share.
type liteLoad struct {
	*options
	target *target
	conn   signedConn
	left   atomic.Int64 // Messages that are still to be acknowledged.
	// next holds the offset that each lite topic must deliver next, or 0 before its first delivery.
	next []atomic.Int64
}

func benchLitePop(ctx context.Context, t *target, o *options) (outcome, error) {
	if err := o.checkLiteTopics(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, duration(o.seconds)+4*adminTimeout)
	defer cancel()
	conn, err := t.connect(ctx)
	if err != nil {
		return nil, err
	}
	l := &liteLoad{options: o, target: t, conn: conn, next: make([]atomic.Int64, o.liteTopics)}
	l.left.Store(cmp.Or(o.messages, 1<<62))
	if err := l.createGroup(ctx); err != nil {
		return nil, err
	}
	if err := l.subscribe(ctx, "COMPLETE_ADD"); err != nil {
		return nil, err
	}
	result, err := l.run(ctx)
	return result, cmp.Or(err, l.subscribe(ctx, "COMPLETE_REMOVE"))
}

func (l *liteLoad) createGroup(ctx context.Context) error {
	var group body.SubscriptionGroupConfig
	group.SetDefaults()
	group.GroupName = l.group
	group.ConsumeMessageOrderly = true
	// Apache RocketMQ pauses a client whose lite topics have more events than this limit.
	limit := strconv.FormatInt(max(l.liteTopics, 10), 10)
	group.Attributes = map[string]string{
		"+lite.bind.topic": l.topic, "+lite.sub.client.quota": limit, "+lite.sub.client.max.event.cnt": limit,
	}
	if l.wildcard {
		group.Attributes["+lite.sub.wildcard"] = "true"
	}
	return l.target.Do(ctx, l.target.addr, cluster.Request{
		Code: code.UpdateAndCreateSubscriptionGroup, Body: fastjson.Marshal(&group), Timeout: adminTimeout,
	})
}

func liteClient(i int) string { return "bench-" + strconv.Itoa(i) }

// subscribe adds or removes the subscriptions of all consumers.
func (l *liteLoad) subscribe(ctx context.Context, action string) error {
	for i := range l.inFlight {
		change := body.LiteSubscriptionDTO{
			Action: action, ClientID: liteClient(i), Group: l.group, Topic: l.topic, LiteTopicSet: []string{},
		}
		for n := int64(i); n < l.liteTopics && !l.wildcard && action == "COMPLETE_ADD"; n += int64(l.inFlight) {
			change.LiteTopicSet = append(change.LiteTopicSet, fmt.Sprintf("%s%0*d", litePrefix, len(liteZeros), n))
		}
		reply, err := l.conn.Call(ctx, code.LiteSubscriptionCtl, nil,
			fastjson.Marshal(&body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []body.LiteSubscriptionDTO{change}}))
		if err == nil {
			err = reply.Err()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", action, err)
		}
	}
	return nil
}

// run measures until the last ack.
func (l *liteLoad) run(ctx context.Context) (*Result, error) {
	start := time.Now()
	total, spent, err := runConsumers(l.inFlight, l.pids, func(i int, counts *tally) error {
		defer l.left.Store(0) // The others stop too.
		return l.consume(ctx, liteClient(i), counts, start.Add(duration(l.seconds)))
	})
	return total.result(max(total.last.Sub(start), 0), spent), err
}

func (l *liteLoad) consume(ctx context.Context, client string, counts *tally, end time.Time) error {
	for began := time.Now(); l.left.Load() > 0 && began.Before(end); began = time.Now() {
		acks, err := l.pop(ctx, client, began)
		if err != nil {
			return err
		}
		outcomes := make(ackOutcomes, len(acks))
		for i := range acks {
			l.conn.Go(code.AckMessage, &acks[i], nil, outcomes.add)
		}
		if err := outcomes.await(ctx, len(acks)); err != nil {
			return err
		}
		if now, n := time.Now(), int64(len(acks)); n > 0 {
			counts.countMany(n, now.Sub(began), now)
			l.left.Add(-n)
		}
	}
	return nil
}

// pop checks the order of each lite topic, and returns the acks of the messages.
func (l *liteLoad) pop(ctx context.Context, client string, now time.Time) (acks []header.AckMessageRequest, _ error) {
	reply, err := l.conn.Call(ctx, code.PopLiteMessage, &header.PopLiteMessageRequest{
		ClientID: client, ConsumerGroup: l.group, Topic: l.topic, MaxMsgNum: rocketmq.MaxPopMessages,
		InvisibleTime: popInvisibleMs, PollTime: litePollMs, BornTime: now.UnixMilli(),
	}, nil)
	if err != nil || code.Response(reply.Code) == code.PollingTimeout {
		return nil, err
	}
	var h header.PopLiteMessageResponse
	if err := cmp.Or(reply.Err(), reply.Decode(&h)); err != nil {
		return nil, fmt.Errorf("pop from the lite topics: %w", err)
	}
	handle := receipt.Handle{
		PopTimeMs: h.PopTime, InvisibleMs: h.InvisibleTime, ReviveQueue: h.ReviveQid,
		BrokerName: cmp.Or(l.target.name, "broker"),
	}
	var v message.View
	for rest := reply.Body; len(rest) > 0; rest = rest[v.Size():] {
		if err := v.Parse(rest); err != nil {
			return nil, err
		}
		name := string(v.Properties().Lookup(rocketmq.PropLiteTopic))
		handle.Offset = -1
		rocketmq.EachLMQ(&v, func(_ []byte, offset int64) { handle.Offset = offset })
		if err := l.advance(name, handle.Offset); err != nil {
			return nil, err
		}
		acks = append(acks, header.AckMessageRequest{
			ConsumerGroup: l.group, Topic: l.topic, LiteTopic: name, ExtraInfo: handle.String(), Offset: handle.Offset,
		})
	}
	return acks, nil
}

// advance fails unless a delivery follows the previous one of its lite topic.
func (l *liteLoad) advance(name string, offset int64) error {
	n, err := strconv.ParseUint(name[min(len(litePrefix), len(name)):], 10, 63)
	if err != nil || int64(n) >= l.liteTopics || offset < 0 {
		return errors.New("popped a message that is not in one of the load's lite topics: " + strconv.Quote(name))
	}
	if next := l.next[n].Swap(offset + 1); next != 0 && next != offset {
		return fmt.Errorf("%s: popped offset %d instead of %d", name, offset, next)
	}
	return nil
}
