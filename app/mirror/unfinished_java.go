package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// requireFileStore fails if a key has moved some state to RocksDB, which no request reads.
func (c *census) requireFileStore(key string) error {
	if c.config[key] == "true" {
		return fmt.Errorf("a broker with %s=true cannot count its unfinished messages", key)
	}
	return nil
}

// countJavaTransactions counts the half messages that the checker has not passed and that have no
// outcome (TransactionalMessageServiceImpl). The body of an outcome lists offsets of half messages.
func (c *census) countJavaTransactions(ctx context.Context) error {
	if err := c.requireFileStore("transRocksDBEnable"); err != nil {
		return err
	}
	halves := c.queue(rocketmq.HalfTopic, c.broker, 0)
	outcomes := c.queue(rocketmq.OpTopic, c.broker, 0)
	firstOutcome, err := outcomes.committed(ctx, rocketmq.TransactionGroup)
	if err != nil {
		return err
	}
	firstHalf, err := halves.committed(ctx, rocketmq.TransactionGroup)
	if err != nil {
		return err
	}
	open := map[string]string{} // The topics by offset.
	if err := c.readFrom(ctx, halves, firstHalf, func(r *record) error {
		if topic := realTopic(r); slices.Contains(c.topics, topic) {
			open[strconv.FormatInt(r.offset, 10)] = topic
		}
		return nil
	}); err != nil || len(open) == 0 {
		return err
	}
	if err := c.readFrom(ctx, outcomes, firstOutcome, func(r *record) error {
		for offset := range strings.SplitSeq(string(r.body), ",") {
			delete(open, offset)
		}
		return nil
	}); err != nil {
		return err
	}
	for _, topic := range open {
		c.add(kindTransactions, topic, 1)
	}
	return nil
}

// javaTimers returns the number of timers of some topics (TimerMetrics). A broker without a timer
// wheel, such as Apache RocketMQ 4, has none.
func (c *census) javaTimers(ctx context.Context, topics ...string) (map[string]int64, error) {
	if err := c.requireFileStore("timerRocksDBEnable"); err != nil || c.config["timerWheelEnable"] != "true" {
		return nil, err
	}
	info, err := c.runtimeInfo(ctx)
	if err != nil {
		return nil, err
	}
	if behind := info.Table["timerOffsetBehind"]; behind != "0" {
		return nil, fmt.Errorf(
			"the broker has not counted its newest timers yet (timerOffsetBehind=%s); try again later", behind)
	}
	var metrics body.TimerMetricsSerializeWrapper
	if err := c.query(ctx, code.GetTimerMetrics, nil, &metrics); err != nil {
		return nil, err
	}
	// The counts are saved only now and then, so a crash of the broker can leave them too low.
	total := info.Table.Int("timerCongestNum")
	inWheel := total.V
	for _, metric := range metrics.TimingCount {
		inWheel -= max(0, metric.Count)
	}
	counts := map[string]int64{}
	wrong := !total.Ok || inWheel > 0
	for _, topic := range topics {
		counts[topic] = metrics.TimingCount[topic].Count
		wrong = wrong || counts[topic] < 0
	}
	if wrong && total.Or(-1) != 0 {
		return counts, errors.New("the broker's counts of timers do not match its timer wheel")
	}
	return counts, nil
}

// countJavaPops counts the popped messages that have no ack and have not become retries. Their
// records wait as timers, and then in the revive topic (PopReviveService).
func (c *census) countJavaPops(ctx context.Context) error {
	if err := c.requireFileStore("popConsumerKVServiceEnable"); err != nil {
		return err
	}
	queueCount, hasPop := c.config["reviveQueueNum"]
	if !hasPop { // Apache RocketMQ 4.
		return nil
	}
	queues, err := strconv.ParseInt(queueCount, 10, 16)
	if err != nil {
		return fmt.Errorf("parse the broker's reviveQueueNum: %w", err)
	}
	group, ok := (*c.view.Load())[c.broker] // The settings of release 5.0.0 can lack the cluster's name.
	if !ok {
		return fmt.Errorf("the name servers do not list %s", c.broker)
	}
	topic := rocketmq.RevivePrefix + group.clusterName
	pops := popAcks{}
	if err := c.readPopTimers(ctx, topic, pops); err != nil {
		return err
	}
	for id := range int32(queues) {
		q := c.queue(topic, c.broker, id)
		last, err := q.committed(ctx, rocketmq.ReviveGroup) // The last finished record, not the next one.
		if err == nil {
			err = c.readFrom(ctx, q, last+1, pops.add)
		}
		if err != nil {
			return err
		}
	}
	for p, acked := range pops {
		if _, topic := receipt.SplitTopic(p.Group, p.Topic); !acked && slices.Contains(c.topics, topic) {
			c.add(kindPops, p.Group, 1)
		}
	}
	return nil
}

func (c *census) readPopTimers(ctx context.Context, reviveTopic string, pops popAcks) error {
	timers, err := c.javaTimers(ctx, reviveTopic)
	if err != nil || timers[reviveTopic] <= 0 {
		return err
	}
	var deliveredMs int64 // The first field of TimerCheckpoint.
	if err := c.onMaster(c.broker, func(addr string) error {
		r, err := c.call(ctx, addr, code.GetTimerCheckPoint, nil, nil)
		if err == nil && len(r.Body) >= 8 {
			deliveredMs = int64(binary.BigEndian.Uint64(r.Body))
		}
		return err
	}); err != nil {
		return err
	}
	if err := c.readFrom(ctx, c.queue(rocketmq.TimerTopic, c.broker, 0), 0, func(r *record) error {
		dueMs, err := strconv.ParseInt(string(r.props.Lookup(message.PropTimerOutMs)), 10, 64)
		delivered := err == nil && dueMs < deliveredMs
		if realTopic(r) != reviveTopic || delivered {
			return nil
		}
		return pops.add(r)
	}); err != nil {
		return fmt.Errorf("%d records of pops and acks wait as timers and cannot be read: %w", timers[reviveTopic], err)
	}
	return nil
}

// poppedMessage identifies one delivery.
type poppedMessage struct {
	Group   string `json:"c,alias=consumerGroup"`
	Topic   string `json:"t,alias=topic"`
	QueueID int32  `json:"q,alias=queueId"`
	PopMs   int64  `json:"pt,alias=popTime"`
	Offset  int64  `json:"ao,alias=ackOffset"`
}

// popAcks tells whether deliveries are acknowledged. Records may come in any order, and twice.
type popAcks map[poppedMessage]bool

// add reads a PopCheckPoint, an AckMsg or a BatchAckMsg.
func (l popAcks) add(r *record) error {
	var p poppedMessage
	var rest struct {
		Start     int64   `json:"so,alias=startOffset"`
		Count     int32   `json:"n"`
		Distances []int64 `json:"d"` // From Start; absent if the offsets are consecutive.
		Acked     int32   `json:"bm"`
		Offsets   []int64 `json:"aol,alias=ackOffsetList"`
	}
	if err := errors.Join(fastjson.Unmarshal(r.body, &p), fastjson.Unmarshal(r.body, &rest)); err != nil {
		return fmt.Errorf("decode the POP record at offset %d: %w", r.offset, err)
	}
	switch tag := string(r.props.Lookup(message.PropTags)); tag {
	case "ack":
		l[p] = true
	case "bAck":
		for _, p.Offset = range rest.Offsets {
			l[p] = true
		}
	case "ck":
		const maxPopped = 32
		for i := range min(int(rest.Count), maxPopped) {
			p.Offset = rest.Start + int64(i)
			if i < len(rest.Distances) {
				p.Offset = rest.Start + rest.Distances[i]
			}
			l[p] = l[p] || rest.Acked>>i&1 == 1
		}
	default:
		return fmt.Errorf("the POP record at offset %d has the unknown tag %q", r.offset, tag)
	}
	return nil
}
