package workload

import (
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// One member of Keyed acts as an SDK's push consumer does (Java's ProcessQueueImpl). It goes on
// receiving while messages wait in its cache, processes each however late, and repeats a failed
// ack. Its proxy marks each of those messages and is then lost, so only KEEP_CONSUMER renews them.

const (
	pushClient = "push-consumer"
	// cacheTime is how long a message stays in the cache after its first lease would have ended.
	cacheTime = InvisibleTime
	// keepFor exceeds the error of any wrong clock.
	keepFor = 100 * 365 * 24 * time.Hour
)

// cached is a message in the cache.
type cached struct {
	lease
	processAt time.Time
	marked    bool
}

// settleFromCache puts some new messages into the cache, and processes those whose turn has come.
func (p *popper) settleFromCache(leases []lease) {
	var prompt []lease
	for _, l := range leases {
		if l.earlier > 0 || l.message.Number%7 != 5 {
			prompt = append(prompt, l)
			continue
		}
		marked := p.change(l, InvisibleTime, true).Succeeded()
		p.cache = append(p.cache, cached{l, l.expires.Add(cacheTime), marked})
	}
	p.settleByKey(prompt)
	p.cache = slices.DeleteFunc(p.cache, func(c cached) bool {
		late := time.Since(c.processAt)
		if late < 0 {
			return false
		}
		return p.ack(c.lease, true) || late > cacheTime // The message itself may be lost.
	})
	if len(p.cache) > 0 {
		p.keepCache()
	}
}

// keepCache renews the leases without naming them. Those that were still running must stay hidden.
func (p *popper) keepCache() {
	h := rocketmq.WithFields(&header.PopMessageRequest{
		ConsumerGroup: p.consumer.group(), Topic: p.flowLog.Topic, InvisibleTime: InvisibleTime.Milliseconds(),
	}, receipt.MemberField, pushClient, receipt.JoinedField, "1",
		receipt.KeepForField, strconv.FormatInt(keepFor.Milliseconds(), 10))
	_, request := p.w.call(p.w.cfg.Target(), cluster.Request{Code: code.KeepConsumer, Header: h})
	for i := range p.cache {
		if c := &p.cache[i]; c.marked {
			p.noteExtension(&c.lease, request, InvisibleTime)
		}
	}
}
