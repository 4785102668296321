package broker

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/broker/internal/retention/owed"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/queue"
)

func startOwed(b *Broker) kind.Service {
	b.owed = owed.New(owed.Deps{
		Store: b.store, CommitLog: b.store.Log, Pins: b.store.Pins, Copies: b.waiting, Refusals: b.refusals, Log: b.log,
		Applies: b.store.SparesOwed, EachBacklog: b.eachBacklog, OtherPins: lateKinds{b}.PinnedBytes,
		ExpiredMs: func() int64 { return clock.ExpiryMs(b.clk) - b.keep().Milliseconds() },
		KeptBytes: b.unread.KeptBytes,
	})
	return kind.Service{Master: b.owed, Admit: b.owed.Admit}
}

// keep returns the age at which a message expires, with the grace of a change.
func (b *Broker) keep() time.Duration { return retentionOf(b.retentionInForce()).Keep }

// eachBacklog calls f for the messages that a lack of space spares.
func (b *Broker) eachBacklog(f func(owed.Backlog)) {
	copiesLight := b.store.Level() >= format.Level8 // Below it, replicas read no copies of LMQs and lite topics.
	survey := b.inspector.Surveys.Exact(nil)
	keepMs := b.keep().Milliseconds()
	for _, group := range survey.Groups {
		config := b.meta.Group(group)
		if config == nil || rocketmq.IsSystemGroup(group) {
			continue
		}
		facts := b.backlog.Facts(config, survey.Of(group), nil)
		facts.NowMs = clock.ExpiryMs(b.clk)
		facts.Letters = b.deadLetters.Expiring(group)
		facts.IsImplied = b.meta.IsImpliedGroup(group)
		verdict.EachOwed(facts, keepMs, func(p *kind.Position, from int64) {
			if p.Queue.IsView() && !copiesLight {
				return
			}
			if stays, inPlace := b.meta.StaysWhileOwed(p.Queue.Topic); stays {
				f(owed.Backlog{Queue: p.Queue, From: from, Group: group, Topic: p.Queue.Topic, InPlace: inPlace})
			}
		})
		if copiesLight && facts.Holds(keepMs) {
			b.lite.EachBacklog(group, func(parent string, q *queue.Queue, from int64) {
				f(owed.Backlog{Queue: q, From: from, Group: group, Topic: parent})
			})
		}
	}
}
