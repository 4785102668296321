package lite

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/removal"
)

const (
	sweepInterval = time.Second
	// expireStep is the number of lite topics that are deleted together.
	expireStep = 1 << 14
)

// sweep removes silent clients and expired lite topics.
func (m *master) sweep(ctx context.Context) (_ time.Duration, err error) {
	c := m.Config()
	now := m.Clock.Now()
	if timeout := milliseconds(c.LiteSubscriptionCheckTimeoutMills); now.Sub(m.lastDrop) >= timeout/10 {
		m.lastDrop = now
		err = m.dropSilent(ctx, now.Add(-timeout))
	}
	if err == nil && now.Sub(m.lastExpiry) >= milliseconds(c.LiteTtlCheckInterval) {
		m.lastExpiry = now
		if err = m.passExpired(ctx); err == nil {
			err = m.Copies.WithoutCopying(func() error { return m.expire(ctx) })
		}
	}
	return sweepInterval, err
}

func milliseconds(n int64) time.Duration { return time.Duration(min(n, 1<<40)) * time.Millisecond }

// dropSilent removes the clients that have not been heard since a time.
func (m *master) dropSilent(ctx context.Context, since time.Time) error {
	var ops []lmq.Op
	var silent []clientKey
	defer func() { m.endChanges(silent) }()
	for _, group := range m.Table.Groups() {
		for _, id := range m.Table.Clients(group) {
			if k := (clientKey{group, id}); m.presenceOf(k).heard.Before(since) {
				m.beginChange(k)
				silent = append(silent, k)
				ops = append(ops, lmq.Op{Kind: lmq.Leave, GroupKey: group, Client: id})
			}
		}
	}
	m.mu.Lock()
	maps.DeleteFunc(m.clients, func(_ clientKey, p *presence) bool { return p.heard.Before(since) })
	m.mu.Unlock()
	if len(ops) == 0 {
		return nil
	}
	m.Log.Info("removing the lite topic subscriptions of clients that sent nothing for "+
		"liteSubscriptionCheckTimeoutMills", zap.Int("clients", len(ops)))
	return m.commit(ctx, ops...)
}

// expire deletes the lite topics that are old and have been read.
func (m *master) expire(ctx context.Context) error {
	defer m.recordExpired(m.expired.Load())
	var rows map[string]pulledRows
	for _, parent := range slices.Sorted(maps.Keys(m.Table.Parents())) {
		topic := m.Meta.Topic(parent)
		if topic == nil || meta.LiteMinutes(topic) <= 0 {
			continue
		}
		minutes := meta.LiteMinutes(topic)
		minMs := m.Config().MinLiteTTl
		if m.Lifetime != nil {
			if minutes, minMs = m.Lifetime(topic); minutes <= 0 {
				continue
			}
		}
		if rows == nil {
			rows = m.watchPulled()
		}
		ageMs := max(minutes*60_000, minMs)
		before := clock.ExpiryMs(m.Clock) - ageMs
		for more := true; more; {
			pulled := m.lowestOffsets(rows[parent], milliseconds(ageMs))
			var plain, withOffsets []lmq.Item
			for _, item := range m.Table.Expired(parent, before, m.patterns(parent), pulled, expireStep) {
				if _, ok := pulled[item.Name]; ok {
					withOffsets = append(withOffsets, item)
				} else {
					plain = append(plain, item)
				}
			}
			more = len(plain)+len(withOffsets) == expireStep
			if len(plain) > 0 {
				if err := m.commit(ctx, expiry(parent, plain)); err != nil {
					return err
				}
				m.expired.Add(int64(len(plain)))
			}
			if err := m.expirePulled(parent, withOffsets, rows[parent]); err != nil {
				return err
			}
		}
	}
	return nil
}

// recordExpired records the lite topics that have expired since their count was before.
func (m *master) recordExpired(before int64) {
	n := m.expired.Load() - before
	if n > 0 {
		m.Removals.Record("lite topics", removal.Expiry, "lite topics expired", zap.Int64("liteTopics", n))
	}
}

func expiry(parent string, items []lmq.Item) lmq.Op {
	return lmq.Op{Kind: lmq.Expire, GroupKey: lmq.GroupKey{Parent: parent}, Items: items}
}

// patterns returns the patterns of a parent's wildcard groups, by group.
func (s *Service) patterns(parent string) map[string]string {
	patterns := map[string]string{}
	for group, lite := range s.Meta.LiteGroups(parent) {
		if lite.Pattern != "" {
			patterns[group] = lite.Pattern
		}
	}
	return patterns
}
