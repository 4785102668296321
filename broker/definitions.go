package broker

import (
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/reconcile"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// createReconciler creates the service that shares definitions with the other broker groups.
func (b *Broker) createReconciler() (err error) {
	b.reconciler, err = reconcile.New(reconcile.Deps{
		Config: b.conf.Load, Log: b.log, Journal: b.journal, Book: b.definitions, Gate: &b.server.Gate,
		Access: b.access, Meta: b.meta, Transport: b.client, NameServers: b.names.NameServers, Addr: b.addr,
		Inner: b.access.Inner(), Enforced: b.tls.MembershipEnforced, Password: b.access.Password,
		Guarded: func() bool { return b.access.Enabled() || b.access.HasUsers() },
		Leaving: func() bool { return b.derived.retirement.Stage() != adminext.Serving },
		Follows: b.ha.HearsMaster,
	})
	if err == nil {
		b.journal.Register("definitions", b.reconciler)
	}
	return err
}

// waitingTopics implements meta.Deps.Waiting. A kind that cannot tell counts for every topic.
func (b *Broker) waitingTopics() map[string]bool {
	topics, census := map[string]bool{}, kind.Census{Counts: map[adminext.Debt]int64{}}
	for _, k := range b.kinds {
		if k.Owes != nil && k.Owes(census) != nil {
			topics[""] = true
		}
	}
	for debt := range census.Counts {
		topics[debt.Topic] = true
	}
	return topics
}
