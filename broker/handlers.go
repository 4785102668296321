package broker

import (
	"runtime"

	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
)

// connectHandlers connects the remoting server to the services.
func (b *Broker) connectHandlers(cfg *conf.Broker) {
	adapter := b.server.Adapter
	config := b.conf.Load
	adapter.IsReplica = b.ha.HasReplicaAt
	adapter.NeedsProof = b.tls.RequiresUser
	adapter.Quotas = b.access.Quotas()
	adapter.Sessions = b.sessions
	adapter.Static = b.static
	adapter.Group = b.group
	if controlled, ok := b.ha.(*ha.Controlled); ok {
		adapter.IsPeer = controlled.HasPeerAt
	}
	b.store.AddArrivals(&arrivals{b.polls, &adapter.Replies, b.stats})
	b.store.SetWorkers(max(1, runtime.GOMAXPROCS(0)/2), func() {
		adapter.Replies.Flush() // Producers are acknowledged before long polls are resumed.
		b.polls.BatchEnd()
	})
	b.server.Forwarder = rpc.Forwarder{
		Adapter: adapter, HA: b.ha, Readiness: b.readiness, Journal: b.journal, Client: b.client,
		Lane: rpc.NewForwardLane(cfg), BrokerName: cfg.BrokerName, Config: config, Joining: b.store.Joining,
		ServedBeforeCommit: b.offsets.ServedBeforeCommit, Bounds: b.offsets.Bounds, Level: b.store.Level,
	}
	b.server.Ready = func() bool { return b.metrics.Ready() == nil }
	b.server.ReleasePolls = b.polls.AbortAll
	b.server.Guard = rpc.Guard{
		Tables: b.store.State, Adapter: adapter, Access: b.access, Config: config, Journal: b.journal, Meta: b.meta,
		TransactionTopic: b.transactions.TopicAt, NewestCopy: b.transactions.NewestCopy,
		History: b.history, Subjects: b.subjects(cfg), Addr: b.names.Addr,
		Refresh: b.reconciler.Refresh, IsController: b.membership.isController, IsBehind: b.isBehind,
	}
	var duplicates *rpc.DuplicateFilter
	if cfg.EnableControllerMode && cfg.StandbyRoute {
		duplicates = rpc.NewDuplicateFilter(adapter)
	}

	h := &b.server.Handlers
	h.Send = rpc.SendHandlers{Adapter: adapter, Config: config, Producer: b.producer, Forwarder: &b.server.Forwarder}
	h.Timers = rpc.TimerHandlers{Adapter: adapter, Config: config, Clock: b.clk, Timers: b.timers}
	h.Transactions = rpc.TransactionHandlers{Adapter: adapter, Transactor: b.transactions}
	h.Pending = rpc.PendingHandlers{Timers: b.timers, Transactions: b.transactions, Progress: b.progress}

	h.Pull = rpc.PullHandlers{
		Adapter: adapter, Config: config, Puller: b.puller, LogEnd: b.store.Log.End, SendTimes: b.stats.SendTimes,
	}
	h.Pop = rpc.PopHandlers{Adapter: adapter, Config: config, Popper: b.popper, Lite: b.lite}
	h.Lite = rpc.LiteHandlers{Adapter: adapter, Lite: b.lite}
	b.server.IsOnlyGroup = func() bool { return len(b.definitions.Members()) == 0 }
	h.Offsets = rpc.OffsetHandlers{
		Adapter: adapter, Offsets: b.offsets, MinOffset: b.offsets.SettledMin, AddServed: b.offsets.AddServed,
	}
	h.Reset = rpc.ResetHandlers{
		Meta: b.meta, Offsets: b.offsets, Sessions: b.sessions, Config: config, Log: b.log, Static: b.static,
		LimitedOwner: b.server.Guard.LimitedOwner,
	}
	h.Locks = rpc.LockHandlers{Adapter: adapter, Locker: b.locks}
	h.Assignment = rpc.AssignmentHandlers{Adapter: adapter, Assigner: b.assigner}
	h.ColdReads = rpc.ColdReadHandlers{ColdReads: b.coldReads, Config: config, UpdateConfig: b.updateConfig}

	h.Clients = rpc.ClientHandlers{Adapter: adapter, Forwarder: &b.server.Forwarder, LeaveBroadcast: b.popper.Leave}
	h.Relay = rpc.RelayHandlers{Adapter: adapter, Config: config, Journal: b.journal, Meta: b.meta}
	h.Topics = rpc.TopicHandlers{
		Meta: b.meta, Static: b.static, Expiry: b.expiry, LimitedOwner: b.server.Guard.LimitedOwner,
	}
	h.Users = rpc.UserHandlers{Access: b.access, Authenticate: b.server.Guard.Authenticate}
	h.Groups = rpc.GroupHandlers{
		Tables: b.store.State,
		Meta:   b.meta, Visible: b.server.Guard.VisibleGroups, LimitedOwner: b.server.Guard.LimitedOwner,
	}
	h.Deletions = rpc.DeletionHandlers{Meta: b.meta, Config: config, Clock: b.clk}
	h.Undelete = rpc.UndeleteHandlers{Service: b.undelete, Guard: &b.server.Guard}
	h.Definitions = rpc.DefinitionHandlers{Reconciler: b.reconciler, Guard: &b.server.Guard}
	h.Retirement = rpc.RetirementHandlers{Retirement: b.retirement, LMQs: b.derived.lmqs, Dedup: b.dedup}
	h.Samples = rpc.SampleHandlers{Samples: b.samples, Guard: &b.server.Guard}
	h.Backlogs = rpc.BacklogHandlers{Backlog: b.backlog, Guard: &b.server.Guard}
	h.Clients.Proxies = &h.Proxies
	h.Proxies.Clock = b.clk
	h.Proxies.Heard = b.roster.PutProxy
	h.Quotas = rpc.QuotaHandlers{Access: b.access, Report: b.reportQuotas}

	h.Replication = rpc.ReplicationHandlers{
		CommitLog: b.store.Log, Guard: &b.server.Guard,
		HA: b.ha, Readiness: b.readiness, Conf: config, Addr: b.addr, Time: b.time, Conflicts: b.conflicts,
	}
	h.Config = b.configHandlers()
	h.Settings = rpc.SettingsHandlers{Settings: b.settings, Guard: &b.server.Guard}
	h.Status = rpc.StatusHandlers{
		Config: config, Stats: b.stats, Status: b.gauges.Status, Conditions: b.alerts.Report,
		Adapter: adapter, Duplicates: duplicates, Processes: b.roster, Visible: b.server.Guard.VisibleTopics,
		LargestTopics: func() []inspect.TopicSize { return b.inspector.Largest(b.store.Log.Min()) },
	}
	h.Store = rpc.StoreHandlers{
		Store: b.store, Tables: b.store.State, Index: b.store.Index,
		Inspect: b.inspector, Duplicates: duplicates, Owners: b.owners, Call: adapter.Call,
		NewestCopy: b.transactions.NewestCopy,
	}
	h.Find = rpc.FindHandlers{Locator: b.locator, DeadLetters: b.deadLetters, Rights: b.server.Guard.Rights}
	h.Missed = rpc.MissedHandlers{Account: b.account, Surveys: b.inspector.Surveys, Guard: &b.server.Guard}
	h.History = rpc.HistoryHandlers{Guard: &b.server.Guard}
	h.ColdStore = rpc.ColdStoreHandlers{Archive: b.archive}
	h.Backup = rpc.BackupHandlers{
		Backups: b.backups, Cluster: cfg.BrokerClusterName, BrokerName: cfg.BrokerName,
		Members: func() []string { return b.derived.definitions.MembersBeside(cfg.BrokerName) },
	}
	h.Saved = rpc.SavedHandlers{Adapter: adapter, Files: b.savedFiles, Messages: b.savedMessages}
	h.Progress = rpc.ProgressHandlers{
		LimitedOwner: b.server.Guard.LimitedOwner,
		Adapter:      adapter, Inspect: b.inspector, Offsets: b.offsets, Duplicates: duplicates, Addr: b.names.Addr,
	}
}

// subjects gives the audit the state that administrative requests change.
func (b *Broker) subjects(cfg *conf.Broker) rpc.Subjects {
	return rpc.Subjects{
		BrokerName: cfg.BrokerName, Tables: b.store.State, Meta: b.meta, Access: b.access, Offsets: b.offsets,
		Settings: b.readConfig, Retirement: b.derived.retirement.Current, Level: b.store.Level,
	}
}

// arrivals passes the store's notifications about confirmed messages to the services.
type arrivals struct {
	*delivery.Pulls
	replies *rpc.ReplyBatch
	stats   *stats.Recorder
}

// BatchEnd implements store.Arrivals.
func (a *arrivals) BatchEnd() (soleClient bool) {
	a.stats.BatchEnd()
	return a.replies.SoleClient()
}
