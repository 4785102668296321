package lite

import (
	"context"
	"maps"
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// A group may read millions of lite topics, so the account has only the number of messages that it has
// missed in all of them. It is owed the messages of a lite topic from its first pop there.

// count adds to what a group has missed.
func (m *master) count(k lmq.GroupKey, expired, damaged int64) error {
	if expired+damaged == 0 {
		return nil
	}
	return m.Offsets.Account.Write(m.batcher.Term, func(e *account.Entry) {
		e.Count(k.Group, k.Parent, expired, adminext.Retention)
		e.Count(k.Group, k.Parent, damaged, adminext.Damaged)
	})
}

// accountFor records the messages that the claims of a pop pass.
func (p *pop) accountFor() error {
	var expired, damaged int64
	for i := range p.claims {
		c := &p.claims[i]
		damaged += p.damaged[i]
		if advances(*c) && c.Started() {
			expired += c.Finish() - p.damaged[i]
		}
	}
	return p.m.count(p.who.GroupKey, expired, damaged)
}

// passExpired moves the offsets of groups past the messages that have left the log. Without it, no pop
// would count those of a lite topic that has nothing left.
func (m *master) passExpired(ctx context.Context) (err error) {
	for _, parent := range slices.Sorted(maps.Keys(m.Table.Parents())) {
		for more := true; more && err == nil; {
			claims, n := m.Table.ClaimOvertaken(parent, expireStep)
			for _, k := range m.Table.Groups() {
				if err == nil && len(claims[k]) > 0 {
					err = m.pass(ctx, k, claims[k])
				}
			}
			for _, list := range claims {
				m.Table.Release(list, -1, nil)
			}
			more = n == expireStep
		}
	}
	return err
}

// pass counts and commits the claims of an overtaken group.
func (m *master) pass(ctx context.Context, k lmq.GroupKey, claims []lmq.Claim) error {
	op := lmq.Op{Kind: lmq.Take, GroupKey: k, PopTime: m.Clock.NowMs()}
	var expired int64
	for _, c := range claims {
		expired += c.Finish()
		op.Items = append(op.Items, c.Item)
		op.PopTime = max(op.PopTime, c.PopTime+1)
	}
	if err := m.count(k, expired, 0); err != nil {
		return err
	}
	return m.commit(ctx, op)
}
