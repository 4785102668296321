package broker

import (
	"net/netip"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/assignment"
	"github.com/castor-mq/castor/broker/internal/consume/coldread"
	"github.com/castor-mq/castor/broker/internal/consume/deadletter"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/consume/orderlock"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/consume/pull"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/kinds/compact"
	"github.com/castor-mq/castor/broker/internal/kinds/delay"
	"github.com/castor-mq/castor/broker/internal/kinds/lite"
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/broker/internal/metadata/reconcile"
	"github.com/castor-mq/castor/broker/internal/metadata/registrar"
	"github.com/castor-mq/castor/broker/internal/observe/alerts"
	"github.com/castor-mq/castor/broker/internal/observe/backlog"
	"github.com/castor-mq/castor/broker/internal/observe/gather"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/broker/internal/observe/locate"
	"github.com/castor-mq/castor/broker/internal/observe/metrics"
	"github.com/castor-mq/castor/broker/internal/observe/samples"
	"github.com/castor-mq/castor/broker/internal/produce"
	"github.com/castor-mq/castor/broker/internal/produce/dedup"
	"github.com/castor-mq/castor/broker/internal/replication/acting"
	"github.com/castor-mq/castor/broker/internal/replication/grouptime"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/marks"
	"github.com/castor-mq/castor/broker/internal/replication/readiness"
	"github.com/castor-mq/castor/broker/internal/replication/settings"
	"github.com/castor-mq/castor/broker/internal/retention/archive"
	"github.com/castor-mq/castor/broker/internal/retention/expiry"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/broker/internal/retention/owed"
	"github.com/castor-mq/castor/broker/internal/retention/relocate"
	"github.com/castor-mq/castor/broker/internal/retention/unread"
	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/broker/internal/transfer/retire"
	"github.com/castor-mq/castor/broker/internal/transfer/saved"
	"github.com/castor-mq/castor/broker/internal/undelete"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/savedfile"
)

// services holds the parts of a broker that are independent of the clients' transport.
type services struct {
	journal  *journal.Journal
	stats    *stats.Recorder
	meta     *meta.Catalog
	sessions *session.Registry
	access   *access.Service
	refusals *limits.Refusals
	owners   *access.Owners
	memory   accounts
	settings *settings.Service

	definitions *definition.Writer
	conflicts   *record.Conflicts
	marks       *record.Marks
	refusedBy   *record.Refusals
	reconciler  *reconcile.Service

	groupClock *grouptime.Clock
	time       *grouptime.Watch
	ha         ha.Mode
	readiness  *readiness.Monitor
	names      *registrar.Registrar
	group      *gather.Group

	offsets    *offset.Service
	broadcasts *offset.Broadcasts
	locks      *orderlock.Service
	polls      *delivery.Pulls
	coldReads  *coldread.Service
	puller     *pull.Service
	leasing    *delivery.Env
	popper     *pop.Service
	lite       *lite.Service
	assigner   *assignment.Service
	static     *static.Service
	expiry     *expiry.Service
	undelete   *undelete.Service
	orphans    *orphan.Service

	producer     *produce.Service
	waiting      *waiting.Service
	unread       *unread.Service
	owed         *owed.Service
	grace        *grace.Service
	relocation   *relocate.Service
	delays       *delay.Service
	timers       *timer.Service
	transactions *txn.Service
	dedup        *dedup.Service
	retirement   *retire.Service

	compactionLimits *compact.Limiter

	kinds    kind.Table // One for each row of derivedState.kinds.
	progress kind.ProgressFunc

	account       *account.Reporter
	history       *history.Service
	join          join
	roster        *alerts.Roster
	deadLetters   *deadletter.Service
	locator       *locate.Service
	inspector     *inspect.Service
	backlog       *backlog.Service
	samples       *samples.Service
	archive       *archive.Service
	coldCheck     *archive.Checker
	backups       *backup.Service
	savedFiles    *savedfile.List
	savedMessages *saved.Service
	gauges        metrics.Sources
	alerts        *alerts.Watch
}

// createServices creates the services in dependency order.
func (b *Broker) createServices() error {
	b.createFoundation()
	if err := b.createClusterServices(); err != nil {
		return err
	}
	b.connectUsers()
	b.owners = &access.Owners{
		Access: b.access, IsGroup: func(name string) bool { return b.meta.Group(name) != nil },
	}
	b.createConsumerServices()
	b.orphans = &orphan.Service{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, Journal: b.journal, Meta: b.meta,
		Merged: undelete.Merged, Owners: b.owners,
		Copiers: map[orphan.Kind]orphan.Copier{
			orphan.Timer: timer.CopyOrphan, orphan.Delayed: delay.CopyOrphan, orphan.Transaction: txn.CopyOrphan,
		},
	}
	b.connectProjections()
	b.openGrace()
	b.createKinds()
	b.createUndelete()
	b.createSaved()
	b.expiry = &expiry.Service{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta,
		Replication: b.ha, Removals: b.store.Removals, KeepEmptied: b.undelete.KeepEmptied,
		Unread: b.unread,
	}
	b.roster = &alerts.Roster{
		Processes: alerts.NewProcesses(b.clk), Tables: b.store.State, Level: b.store.Level, Log: b.log,
		Began: b.clk.Now(),
	}
	b.journal.Register("proxies and mirrors", b.roster)
	b.journal.Register("members", b.sessions)
	b.journal.Register("retention by topic", b.expiry)
	b.journal.Register("retention of the group", &expiry.Group{
		Clock: b.clk, Log: b.log, Tables: b.store.State, CommitLog: b.store.Log, Pins: b.store.Pins,
		Replicated: b.ha.Replicated, Replicas: func() int { return b.ha.Status().Role.Replicas },
		Cold: func() bool { return b.store.ColdStatus().Catalog.Active }, Removals: b.store.Removals,
	})
	b.journal.Register("marks", &marks.Service{
		Log: b.log, Digests: b.store.Digests, LogEnd: b.store.Log.Appended,
		Writeable: b.store.Writeable,
	})
	b.archive = archive.New(&archive.Service{
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Store: b.store, Journal: b.journal,
		Replicated: b.ha.Replicated, WriteConfig: b.updateConfig,
		InForce:        b.retentionInForce,
		LongestReserve: b.longestReserve, Away: b.replicasAway, Removals: b.store.Removals,
		GiveUpRecord: func(phy int64) { b.account.Service.GiveUp(phy) },
	})
	b.journal.Register("cold storage", b.archive)
	b.coldCheck = &archive.Checker{
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Objects: b.store.Archiver("", "", nil).Objects,
	}
	b.backups = backup.NewService(b.store, b.fs, b.clk, b.log)
	b.inspector = inspect.New(&inspect.Service{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, Index: b.store.Index,
		Config: b.conf.Load, Clock: b.clk, Journal: b.journal, Positions: b.progress, Kinds: b.kinds,
		Meta: b.meta, Sessions: b.sessions, Stats: b.stats, Unread: b.unread, CopiedBytes: b.waiting.CopiedBytes,
	}, b.surveyBasis)
	b.account = &account.Reporter{
		Service: b.offsets.Account, Progress: b.progress, Topics: b.inspector.ConsumedTopics,
	}
	b.locator = &locate.Service{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, Index: b.store.Index,
		Config: b.conf.Load, Clock: b.clk, Journal: b.journal, Meta: b.meta, Sessions: b.sessions,
		Offsets: b.offsets, Timers: b.derived.timers, Transactions: b.transactions, Pops: b.popper,
		Lite: b.lite, Compaction: b.derived.compaction, DeadLetters: b.deadLetters,
		GroupsOf: b.inspector.GroupsOfTopic,
	}
	sampled := &sampledReplica{store: b.store, journal: b.journal, readiness: b.readiness, stats: b.stats}
	b.samples = samples.New(b.clk, sampled, b.refusals.Open(limits.SampleKind))
	b.backlog = &backlog.Service{
		Inspect: b.inspector, Pop: b.popper, Delays: b.delays, ColdReads: b.coldReads,
		Quotas: b.access.Quotas(), Resets: b.offsets, Skips: b.offsets.Account, Replica: sampled, Samples: b.samples,
	}
	b.createReconciler()
	return nil
}

func (b *Broker) createFoundation() {
	b.journal = journal.New(b.store, b.clk, func() netip.AddrPort { return b.storeHost })
	b.journal.ReportDamage(b.log, lateReplication{b}.Replicated)
	b.journal.Register("settings", b.settings) // The other services begin a term with its values.
	b.stats = stats.New(b.clk, func(name string) string { return meta.StatsName(b.conf.Load(), b.store.State, name) })
	b.refusals = b.server.Adapter.Refusals
	b.openAccounts()
	b.polls = delivery.NewPulls(b.clk, b.refusals, b.server.Adapter.Woken.Flush)
	b.definitions = &definition.Writer{
		Table: b.derived.definitions, Self: b.conf.Load().BrokerName, Clock: b.clk,
		Forked: b.store.Forked,
	}
	replication := lateReplication{b}
	b.meta = meta.New(meta.Deps{
		Definitions: b.definitions, Waiting: lateKinds{b}.WaitingTopics, Removals: b.store.Removals,
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues,
		Config: b.conf.Load, Clock: b.clk, Journal: b.journal, Stats: b.stats, Refusals: b.refusals,
		Unread: lateUnread{b}, AdmitReserve: func(hours int64) error { return expiry.Admit(b.conf.Load(), hours) },
		AdmitCompaction: replication.AdmitCompaction,
	})
	starter := offset.Starter{
		Store: b.store, Queues: b.store.Queues, CommitLog: b.store.Log, Config: b.conf.Load,
		FirstKept: lateUnread{b}.FirstKept,
	}
	b.sessions = session.New(session.Deps{
		Tables: b.store.State, CommitLog: b.store.Log,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta,
		Refusals:     b.refusals,
		FirstOffsets: starter.FirstOffsets,
	})
}

func (b *Broker) createClusterServices() (err error) {
	settlers := map[rocketmq.MarkKind]acting.Settler{}
	for _, k := range b.derived.kinds {
		if k.settler != nil {
			settlers[k.mark] = k.settler
		}
	}
	conflictsPath := filepath.Join(b.conf.Load().StorePathRootDir, record.ConflictsFile)
	b.conflicts = record.OpenConflicts(b.fs, conflictsPath, b.clk, b.log)
	b.savedFiles = savedfile.Open(b.fs, b.conf.Load().StorePathRootDir)
	lost := &saved.Lost{
		FS: b.fs, Dir: b.store.Dir(), CommitLog: b.store.Log, Files: b.savedFiles, Log: b.log,
		BrokerName: b.conf.Load().BrokerName, DelayOf: b.store.DelayOf,
	}
	b.join.begun = lifecycle.NewSignal()
	b.ha, err = ha.New(ha.Config{
		SaveLost: lost.Save,
		Marks:    b.marks,
		Joins:    b.beginJoin,
		TLS:      b.tls, Net: b.net, SendTimes: b.stats.SendTimes, Crowded: b.server.Crowded, Met: b.conflicts.Add,
		HasWaitingReaders: func() bool { return b.polls.Len() > 0 },
		Conf:              b.discovery.Config, Addr: b.addr, Store: b.store, Journal: b.journal, Client: b.client,
		FS: b.fs, Clock: b.clk, Log: b.log, Bootstrap: b.meta.CreateSystem, Protection: b.settings,
		Time:    ha.Time{Outvoted: b.groupClock.Outvoted, Await: b.time.Await},
		Cluster: b.derived.definitions,
		Progress: acting.New(acting.Deps{
			Queues: b.store.Queues, Store: b.store, Tables: b.store.State, CommitLog: b.store.Log,
			Config: b.discovery.Config, Journal: b.journal, Client: b.client, FS: b.fs, Log: b.log,
			Settlers: settlers,
		}),
	})
	if err != nil {
		return err
	}
	b.refusedBy = record.OpenRefusals(b.fs, b.store.Dir(record.RefusalsFile), b.clk, b.log)
	b.names = registrar.New(registrar.Options{
		Config: b.discovery.Config, Client: b.client, Clock: b.clk, Log: b.log, Refusals: b.refusedBy,
		Topics: b.store.State, TopicsVersion: b.meta.TopicsVersion, IsSystemTopic: b.meta.IsSystemTopic,
		Role: b.registeredRole, HAAddr: b.ha.HAAddr, BoundPort: int(b.storeHost.Port()),
		QueueMapping: b.meta.QueueMapping,
		UpdateTopics: func(list []body.TopicConfig) error {
			if err := b.ha.CheckSend(); err != nil { // The change would only wait for the missing replicas.
				return err
			}
			return b.meta.UpdateTopics(list)
		},
	})
	b.readiness = readiness.New(readiness.Deps{
		Config: b.conf.Load, HA: b.ha, Log: b.log, Active: func() bool { return b.journal.Active() != nil },
		Peers: b.Peers, Ask: readiness.AskWith(b.client), Abort: b.client.Abort, Dismiss: b.dismissClients,
		WriteDisk: readiness.WriteIn(b.fs, b.conf.Load().StorePathRootDir), Exposed: b.settings.Exposed,
		Holds: b.server.Gate.Check, Refused: b.names.Refusal,
		Applied: b.store.Dispatched, MasterGone: b.masterGone, LeaseEnded: b.endLease,
	})
	spool, spoolErr := history.OpenSpool(b.fs, b.conf.Load().StorePathRootDir)
	if spoolErr != nil {
		b.log.Warn("the history may lack changes that this replica has made without a master", zap.Error(spoolErr))
	}
	b.history = &history.Service{
		Spool:  spool,
		Tables: b.store.State, Journal: b.journal, Clock: b.clk, Wake: lifecycle.NewSignal(),
		Removals: journal.SampledRemovals{Ledger: b.store.Removals, Burst: 1, Period: time.Hour},
		ToMaster: rpc.HistoryToMaster(b.conf.Load().BrokerName, b.ha, b.client),
	}
	b.group = &gather.Group{
		Config: b.discovery.Config, Transport: b.client, Log: b.log, Addr: b.names.Addr, Replicated: b.ha.Replicated,
	}
	b.ha.OnChange(b.names.RoleChanged)
	b.connectTLS()
	b.meta.Subscribe(meta.Listener{TopicsChanged: b.names.TopicsChanged})
	return nil
}

// createKinds starts each row of the table of kinds, and then the services that ask all of them.
func (b *Broker) createKinds() {
	b.progress = b.offsets.Progress(lateKinds{b}.Table())
	b.dedup = dedup.New(dedup.Deps{
		Clock: b.clk, Log: b.store.Log, Journal: b.journal, Window: b.derived.dedup,
		Index: b.store.Index, Queues: b.store.Queues, Dispatched: b.store.Dispatched,
		IsOpenTransaction: func(offset int64) bool {
			_, isOpen := b.transactions.Lookup(offset)
			return isOpen
		},
	})
	b.deadLetters = &deadletter.Service{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, Journal: b.journal, Meta: b.meta,
		Account: b.offsets.Account, Clock: b.clk, KeptFrom: lateUnread{b}.FirstKept,
		FirstKept: func(q *queue.Queue) (int64, error) { return b.derived.retirement.FirstUncopied(b.store, q) },
	}
	var admits []func(*kind.Send) error
	for _, row := range b.derived.kinds {
		k := row.start(b)
		b.kinds = append(b.kinds, k)
		b.meta.Subscribe(k.Deleted)
		if k.Master != nil {
			b.journal.Register(row.name, k.Master)
		}
		if k.Admit != nil {
			admits = append(admits, k.Admit)
		}
	}
	b.connectRetention()
	b.relocation = &relocate.Service{
		Board: b.store.Pins, Journal: b.journal, Log: b.log, LogEnd: b.store.Log.Appended,
		Movers: b.kinds.Movers(), Unread: b.waiting,
		DeletesForSpace: func() bool { return retentionOf(b.conf.Load()).Force },
	}
	b.journal.Register("relocation", b.relocation)
	b.producer = produce.New(produce.Deps{
		Store: b.store, Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta,
		Timers: b.timers, Dedup: b.dedup, Admits: admits, AdmitTransaction: b.transactions.Admit,
		Sessions: b.sessions, Stats: b.stats, Durability: b.ha, HoldsLocks: b.locks.Held,
		Pipeline: store.NewPipeline(b.store), CheckOpen: b.retirement.CheckSend,
		OpenTransactions: b.transactions.OpenOf, Quotas: b.access.Quotas(), Refusals: b.refusals,
		AdmitWaiting: b.waiting.Admit, InTransit: b.static.InTransit, Account: b.offsets.Account,
		Owners: b.owners,
	})
}

// createUndelete creates the service that keeps deletions aside.
func (b *Broker) createUndelete() {
	b.undelete = undelete.New(undelete.Deps{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, CommitLog: b.store.Log,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta, Offsets: b.offsets,
		Removals: b.store.Removals, CompactAnew: compact.StartAnew,
		MayRead: b.sessions.MayRead, Progress: b.progress,
		SaveLeases: b.derived.pop.SaveLeases, Orphans: b.orphans, AwaitDeliveries: b.kinds.AwaitDeliveries,
		Pending: func(topic string) int64 {
			return b.derived.timers.Pending()[topic] + b.transactions.List(topic).Total
		},
		BeforeRemoval: b.unread.BeforeRemoval,
		Retiring:      func() bool { return b.derived.retirement.Stage() != adminext.Serving },
	})
	b.meta.Subscribe(meta.Listener{Deleting: b.undelete.Keep, TopicsConfigured: b.undelete.NoteConfigured})
	b.journal.Register("deletions", b.undelete)
}

// createSaved creates what serves the messages that castor site rejoin has saved.
func (b *Broker) createSaved() {
	b.savedMessages = &saved.Service{
		BrokerName: b.conf.Load().BrokerName, Clock: b.clk, Store: b.store, Meta: b.meta, Producer: b.producer,
		LogStart: b.store.Log.Min, LossOffset: func() (int64, bool) { return b.ha.Status().LossOffset() },
		IsOpen: func(offset int64) bool {
			_, isOpen := b.transactions.Lookup(offset)
			return isOpen
		},
		Indexed: func() bool {
			return b.store.Index != nil && b.conf.Load().MessageIndexEnable && b.store.Index.Dropped() == 0
		},
		Confirm: func() error {
			if term := b.journal.Writable(); term != nil {
				return term.Confirm()
			}
			return brokerapi.ErrNotMaster
		},
	}
}

// replicasAway counts the replicas of the group that do not report to this master.
func (b *Broker) replicasAway() int {
	replicas := b.ha.Status().Role.Replicas
	if c := b.conf.Load(); !c.EnableControllerMode && c.TotalReplicas > 1 {
		replicas = int(c.TotalReplicas)
	}
	return b.store.Pins.Away(replicas)
}

// reportQuotas describes the quotas whose subjects contain filter.
func (b *Broker) reportQuotas(filter string) []adminext.QuotaUse {
	return b.access.Quotas().Report(filter, func(user string, kind quota.Kind) int64 {
		switch owner := (limits.Owner{User: user}); kind {
		case quota.Timers:
			return b.timers.PendingOf(owner)
		case quota.Transactions:
			return b.transactions.OpenOf(owner)
		default:
			return int64(b.server.Connections.Held(owner))
		}
	})
}

// createReconciler creates the service that shares definitions with the other broker groups.
func (b *Broker) createReconciler() {
	b.reconciler = reconcile.New(reconcile.Deps{
		Config: b.conf.Load, Log: b.log, Journal: b.journal, Definitions: b.definitions, Gate: &b.server.Gate,
		Access: b.access, Meta: b.meta, Transport: b.client, NameServers: b.names.NameServers, Addr: b.addr,
		Inner: b.access.Inner, Enforced: b.tls.MembershipEnforced, Password: b.access.Password,
		Guarded: func() bool { return b.access.Enabled() || b.access.HasUsers() },
		Leaving: func() bool { return b.derived.retirement.Stage() != adminext.Serving },
		Follows: b.ha.HearsMaster,
	})
	b.journal.Register("definitions", b.reconciler)
}
