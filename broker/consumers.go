package broker

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/added"
	"github.com/castor-mq/castor/broker/internal/consume/assignment"
	"github.com/castor-mq/castor/broker/internal/consume/coldread"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/consume/orderlock"
	"github.com/castor-mq/castor/broker/internal/consume/pull"
	"github.com/castor-mq/castor/broker/internal/kinds/lite"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

func (b *Broker) createConsumerServices() {
	skips := &account.Service{
		Tables: b.store.State, Journal: b.journal, Meta: b.meta, Clock: b.clk, Log: b.log, Keeper: lateUnread{b},
		UncleanEpoch: func() int32 { return b.ha.Status().Role.UncleanEpoch },
	}
	b.journal.OnGiveUp(skips.GiveUp)
	b.journal.Register("account", skips)
	b.offsets = offset.New(offset.Deps{
		Account: skips, Members: b.sessions, Config: b.conf.Load, Alone: func() bool { return !b.ha.Replicated() },
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, CommitLog: b.store.Log,
		Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta, Removals: b.store.Removals,
		Keeper: lite.Offsets{Table: b.derived.lmqs, Meta: b.meta}, Leased: b.derived.pop.Leased,
		Refusals: b.refusals,
		Wake:     func(q *queue.Queue) { b.polls.WakeQueue(q) },
		Used:     lateKinds{b}.Used,
		Rejected: func(group, topic string, n int64) { b.stats.RejectedElsewhere(group, topic, n) },
		LacksReplica: func() bool {
			role := b.ha.Assigned()
			return role.Rule.Copies != 1 && len(role.SyncStateSet) < role.Replicas
		},
		FollowsLoss: b.followsLoss, LossIsMarked: b.lossIsMarked,
		ReportLoss: func() []state.Change { return skips.ReportUnclean(b.lacksItsEnd(), b.store.Log.Appended()) },
		FirstKept:  lateUnread{b}.FirstKept,
	})
	b.journal.Register("offsets", b.offsets)
	b.journal.Register("added topics", added.New(added.Deps{
		Tables: b.store.State, Meta: b.meta, Offsets: b.offsets, Log: b.log,
		Transport: b.client, NameServers: b.names.NameServers,
	}))
	b.sessions.OnBroadcast(b.offsets.RecordExpired)
	b.ha.OnChange(func() {
		role := b.ha.Role()
		b.offsets.SetMasterAway(role.MasterAway && !role.Acting)
	})
	b.meta.Subscribe(meta.Listener{
		Deleting:     b.offsets.NoteReaders,
		TopicDeleted: b.offsets.ForgetTopic,
		GroupDeleted: func(name string, withOffsets bool) {
			if withOffsets {
				b.offsets.ForgetGroup(name)
			}
		},
	})
	b.broadcasts = offset.NewBroadcasts(b.offsets, b.conf.Load, func(group, clientID string) bool {
		_, online := b.sessions.Consumer(group, clientID)
		return online
	})

	b.locks = orderlock.New(orderlock.Config{
		Journal: b.journal, State: b.store.State, Log: b.log, Members: b.sessions, CheckGrant: b.checkLockGrant,
		Admit:    b.meta.AdmitRow,
		Lifetime: func() time.Duration { return time.Duration(b.conf.Load().LockMaxLiveTime) * time.Millisecond },
		Shared:   func() bool { return b.ha.Replicated() || b.conf.Load().EnableSlaveActingMaster },
	})
	b.journal.Register("order locks", b.locks)

	b.store.Log.SetReadAhead(b.conf.Load().DataReadAheadEnable)
	b.coldReads = coldread.New(coldread.Deps{
		Tables: b.store.State, CommitLog: b.store.Log,
		Config: b.conf.Load, Clock: b.clk, Journal: b.journal,
	})
	b.puller = pull.New(pull.Deps{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues,
		Config: b.conf.Load, Clock: b.clk, Journal: b.journal, Meta: b.meta, Stats: b.stats,
		Sessions: b.sessions, Offsets: b.offsets, Broadcasts: b.broadcasts, Polls: b.polls,
		HearsMaster: b.ha.HearsMaster, ColdReads: b.coldReads, Owners: b.owners,
		ForwardsStrangers: b.forwardsStrangers,
	})
	b.journal.Register("filtered messages", b.puller)
	b.leasing = &delivery.Env{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, CommitLog: b.store.Log,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta, Stats: b.stats,
		Refusals: b.refusals, Removals: b.store.Removals,
		Waiting: limits.Holdings{Memory: b.memory.pops}, Leases: b.memory.leases,
	}
	b.assigner = assignment.New(assignment.Deps{
		Tables: b.store.State,
		Config: b.conf.Load, Clock: b.clk, Sessions: b.sessions, Topic: b.meta.Topic,
		Client: b.client, NameServers: b.names.NameServers,
	})
}

// isTorn reports whether this log may lack acknowledged records, and no election has judged that.
func (b *Broker) isTorn() bool { return b.conf.Load().FixedRoles() && b.store.Torn() }

// lacksItsEnd reports whether this log may end before acknowledged records, for a reason other than an election.
func (b *Broker) lacksItsEnd() bool { return b.isTorn() || b.isRestored.Load() }

// followsLoss reports whether consumers may have received messages that this master's log lacks.
func (b *Broker) followsLoss() bool {
	endsInDoubt := b.conf.Load().FixedRoles() && b.store.EndsInDoubt()
	return b.lacksItsEnd() || endsInDoubt || b.ha.Status().FollowsLoss(b.store.Log)
}

func (b *Broker) lossIsMarked() error {
	b.isRestored.Store(false)
	if b.conf.Load().FixedRoles() {
		return b.store.Mended()
	}
	return nil
}

// checkLockGrant applies lockInStrictMode. The locks of a forked store are not replicated, so another
// broker may grant the same ones.
func (b *Broker) checkLockGrant() error {
	if c := b.conf.Load(); c.LockInStrictMode && b.journal.Forked() {
		return code.New(code.SystemError,
			"%s has too few replicas to grant a lock that holds after a failover (lockInStrictMode)", c.BrokerName)
	}
	return nil
}
