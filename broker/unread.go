package broker

import (
	"strconv"

	"github.com/castor-mq/castor/broker/internal/retention/archive"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/broker/internal/retention/unread"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

// This file connects the keeping of unread messages, and the grace of the changes that release them.

// openGrace reads the changes whose grace was running when this replica stopped.
func (b *Broker) openGrace() {
	b.grace = &grace.Service{
		Settings: b.retentionSettings, Tables: b.store.State, Journal: b.journal,
		Clock: b.clk, Log: b.log, FS: b.fs, Dir: b.store.Dir(),
	}
	b.grace.Load()
}

func startUnread(b *Broker) kind.Service {
	b.unread = unread.New(unread.Deps{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, Pins: b.store.Pins, Journal: b.journal,
		Meta: b.meta, Copies: b.waiting, Grace: b.grace, Refusals: b.refusals, Log: b.log,
		FirstUncommitted: b.offsets.FirstUncommitted, OldestLease: b.derived.pop.OldestLease,
		FirstOpenLetter: b.deadLetters.FirstOpen, TimerBytes: b.derived.timers.PendingBytes,
		OtherPins:    lateKinds{b}.PinnedBytes,
		DeletesBelow: func(c *conf.Broker, atMs int64) int64 { return b.store.DeletesBelow(retentionOf(c), atMs) },
	})
	return kind.Service{Master: b.unread, Run: b.unread.Run, Admit: b.unread.Admit, Waiting: b.unread.Waiting}
}

// retentionSettings returns the settings with the retention of cold storage that the catalog has.
func (b *Broker) retentionSettings() *conf.Broker {
	c := *b.conf.Load()
	catalog := b.store.Archiver("", "", nil).Log.Catalog() // ColdStatus would also survey the objects.
	c.ColdStoreReservedTime = int32(archive.ReservedHours(catalog, &c))
	return &c
}

func (b *Broker) retentionInForce() *conf.Broker {
	c, _ := b.grace.InForce()
	return c
}

// longestReserve returns the hours for which cold storage keeps segments for the sake of a topic.
func (b *Broker) longestReserve() int64 {
	hours := b.meta.LongestReserveHours()
	for _, c := range b.grace.Waiting() {
		if former, err := strconv.ParseInt(c.Former, 10, 64); err == nil && c.Name == schema.Reserve {
			hours = max(hours, former)
		}
	}
	return hours
}

func (b *Broker) liteLifetime(t *body.TopicConfig) (minutes, minMs int64) {
	return grace.Lifetime(t, schema.LiteExpiration, b.grace.Waiting()), b.retentionInForce().MinLiteTTl
}
