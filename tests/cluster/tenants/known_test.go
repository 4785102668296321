package tenants

import (
	"strconv"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
)

// known holds the facts of a team's latest messages. The zero value is ready for use.
type known struct {
	mu     sync.Mutex
	latest [128]facts
	added  int
}

func (k *known) add(f facts) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.latest[k.added%len(k.latest)] = f
	k.added++
}

// draw prefers a message that suits a kind of request, such as a timer for a recall.
func (k *known) draw(d *drawer, request *kind) facts {
	// Only the newest leases have not ended.
	age, needed := d.below(pick(d, 4, len(k.latest))), position
	for _, r := range []role{popTime, receiptHandle, recallHandle, transactionID} {
		if request.has(r) && !d.oneIn(8) {
			needed = r
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	count := max(1, min(k.added, len(k.latest)))
	at := func(age int) *facts { return &k.latest[max(0, k.added-1-age%count)%len(k.latest)] }
	for rest := count; rest > 0 && at(age)[needed] == ""; rest-- {
		age++
	}
	return *at(age)
}

// factsOfSend returns what the answer to a send says about its message.
func factsOfSend(a *answer) (f facts, ok bool) {
	id, _, _ := strings.Cut(a.field("msgId"), ",")
	_, offset, err := message.ParseID(id)
	return facts{
		position: strconv.FormatInt(offset, 10), queueID: a.field("queueId"), queueOffset: a.field("queueOffset"),
		recallHandle: a.field("recallHandle"),
	}, err == nil
}

// delivery is a message that a consumer has received.
type delivery struct {
	facts      facts
	body       string
	properties message.Props
	record     record
}

// deliveriesIn returns the messages in the answer to a pull or a pop. from names the group, the topic and the broker.
func deliveriesIn(a *answer, from facts) (all []delivery) {
	var v message.View
	for rest := a.Body; v.Parse(rest) == nil; rest = rest[v.Size():] {
		offset, lite := v.QueueOffset(), string(v.Properties().Lookup(rocketmq.PropLiteTopic))
		rocketmq.EachLMQ(&v, func(_ []byte, inLMQ int64) {
			if lite != "" {
				offset = inLMQ
			}
		})
		f := from.with(facts{
			position: strconv.FormatInt(v.PhyOffset(), 10), queueID: strconv.Itoa(int(v.QueueID())), liteTopic: lite,
			queueOffset: strconv.FormatInt(offset, 10), popTime: a.field("popTime"),
			messageID: string(v.Properties().Lookup(message.PropUniqueKey)),
		})
		if f[popTime] != "" {
			handle, err := receipt.Parse(string(v.Properties().Lookup(message.PropPopCK)))
			if err != nil {
				source, _ := receipt.SplitTopic(from[groupName], string(v.Topic()))
				handle = receipt.Handle{
					StartOffset: offset, PopTimeMs: a.number("popTime"), InvisibleMs: a.number("invisibleTime"),
					ReviveQueue: int32(a.number("reviveQid")), Source: source, BrokerName: from[brokerName],
					QueueID: v.QueueID(),
				}
			}
			handle.Offset = offset
			f[receiptHandle] = handle.String() + " " + f[position] // Only gRPC needs the position.
		}
		stored := record{
			id: f[messageID], position: f[position], offset: f[queueOffset], storeHost: v.StoreHost().String(),
			bornMs: v.BornTimestamp(), storedMs: v.StoreTimestamp(),
		}
		all = append(all, delivery{f, string(v.Body()), v.Properties(), stored})
	}
	return all
}
