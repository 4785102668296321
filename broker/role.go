package broker

import (
	"context"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/registrar"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/internal/auth/membership"
)

// Crowded reports whether clients have recently come faster than this broker could serve them. If it is
// silent for a second, it is then more likely slow than hanging, and a successor would get the same load.
func (b *Broker) Crowded() bool { return b.server.Crowded() }

// Replaceable reports whether clients are better served by killing this broker than by waiting for
// it when it hangs: it is a master whose replicas can continue alone, or it is the standby.
func (b *Broker) Replaceable() bool {
	if s := b.ha.Status(); s.Master {
		return s.Replaceable()
	}
	return b.registeredRole().IsStandby()
}

// registeredRole returns the role that the name servers are told.
func (b *Broker) registeredRole() registrar.Role {
	role := registrar.Role{Epoch: b.ha.Role().Epoch, Active: b.journal.Active() != nil}
	role.ID, role.Known = b.ha.BrokerID()
	role.ReplicaID = b.ha.ReplicaID()
	role.Withheld = b.derived.retirement.Stage().Withheld()
	role.GroupID = b.ha.GroupID()
	if c, ok := b.ha.(*ha.Controlled); ok {
		role.YieldsTo = c.OtherGroup()
		role.WithoutTopics = !role.Known && c.AwaitsRole()
		role.Known = role.Known || role.WithoutTopics
	}
	if assigned := b.ha.Assigned(); b.conf.Load().StandbyRoute {
		role.StandbyID = registrar.StandbyID(assigned.Master, assigned.SyncStateSet)
	}
	return role
}

// Peers asks the controllers for the addresses of the group's other replicas, those in sync first.
// Outside controller mode there are none.
func (b *Broker) Peers(ctx context.Context) ([]string, error) {
	if c, ok := b.ha.(*ha.Controlled); ok {
		return c.Peers(ctx)
	}
	return nil, nil
}

// dismissClients makes the clients that arrived before a time connect again. A connection closes
// only when its requests are answered, so the held pulls are released.
func (b *Broker) dismissClients(before time.Time) int {
	dismissed := b.server.Dismiss(before)
	if dismissed > 0 {
		b.polls.AbortAll()
	}
	return dismissed
}

// masterGone implements readiness.Deps.MasterGone.
func (b *Broker) masterGone() bool {
	slave, ok := b.ha.(*ha.Slave)
	return ok && slave.MasterGone()
}

// isCaughtUp reports whether this replica follows a master, and is in sync with it.
func (b *Broker) isCaughtUp() bool { return b.ha.HearsMaster() && b.readiness.Trouble() == nil }

// isBehind implements rpc.Guard.IsBehind.
func (b *Broker) isBehind() bool {
	isOutOfSync := !b.ha.Role().IsMaster && !b.isCaughtUp()
	return isOutOfSync || b.store.Joining()
}

// endLease ends what rests on users that nothing has confirmed for too long. The pulls that a proxy or another
// replica has passed on share their connection, so they are answered instead.
func (b *Broker) endLease() {
	b.access.EndLease()
	if b.access.Enabled() {
		b.polls.AbortAll()
	}
}

// SyncStateSetEpoch returns the newest known epoch of the SyncStateSet, or 0 outside controller mode.
func (b *Broker) SyncStateSetEpoch() int32 {
	return b.ha.Assigned().SetEpoch
}

// ProxyPolicy returns the rules for PROXY headers, which the port keeper applies as well.
func (b *Broker) ProxyPolicy() membership.ProxyPolicy { return b.tls.ProxyPolicy() }
