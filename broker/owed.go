package broker

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/broker/internal/retention/owed"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/queue"
)

// maxLiteBacklogs bounds the memory and the time that the backlogs of lite topics take.
const maxLiteBacklogs = 100_000

func startOwed(b *Broker) kind.Service {
	b.owed = owed.New(owed.Deps{
		Store: b.store, CommitLog: b.store.Log, Pins: b.store.Pins, Copies: b.waiting, Refusals: b.refusals, Log: b.log,
		Applies: b.store.SparesOwed, Backlogs: b.backlogs, OtherPins: lateKinds{b}.PinnedBytes,
		ExpiredMs: func() int64 { return clock.ExpiryMs(b.clk) - b.keep().Milliseconds() },
	})
	return kind.Service{Master: b.owed, Admit: b.owed.Admit}
}

// keep returns the age at which a message expires, with the grace of a change.
func (b *Broker) keep() time.Duration { return retentionOf(b.retentionInForce()).Keep }

// backlogs lists the messages whose loss would raise an alert.
func (b *Broker) backlogs() (list []owed.Backlog) {
	survey := b.inspector.Surveys.Exact(nil)
	liteRoom := maxLiteBacklogs
	keepMs := b.keep().Milliseconds()
	for _, group := range survey.Groups {
		config := b.meta.Group(group)
		if config == nil || rocketmq.IsSystemGroup(group) {
			continue
		}
		facts := b.backlog.Facts(config, survey.Of(group), nil)
		facts.NowMs = clock.ExpiryMs(b.clk)
		facts.Letters = b.deadLetters.Expiring(group)
		verdict.EachOwed(facts, keepMs, func(p *kind.Position, from int64) {
			if stays, inPlace := b.meta.StaysWhileOwed(p.Queue.Topic); stays {
				list = append(list, owed.Backlog{Queue: p.Queue, From: from, Group: group, InPlace: inPlace})
			}
		})
		if facts.Holds(keepMs) {
			b.lite.EachBacklog(group, liteRoom, func(q *queue.Queue, from int64) {
				list = append(list, owed.Backlog{Queue: q, From: from, Group: group})
				liteRoom--
			})
		}
	}
	return list
}
