package broker

import (
	"context"
	"path/filepath"

	"github.com/castor-mq/castor/broker/internal/consume/deadletter"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/kinds/compact"
	"github.com/castor-mq/castor/broker/internal/kinds/delay"
	"github.com/castor-mq/castor/broker/internal/kinds/lite"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/produce"
	"github.com/castor-mq/castor/broker/internal/produce/dedup"
	"github.com/castor-mq/castor/broker/internal/replication/acting"
	"github.com/castor-mq/castor/broker/internal/retention/archive"
	"github.com/castor-mq/castor/broker/internal/retention/unread"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/broker/internal/transfer/retire"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/projection"
)

// kindRow registers a kind of message. docs/internals/architecture.md says how to add one.
type kindRow struct {
	name string
	// projection derives the kind's state from the log, and states its format level and its pin. It is
	// nil if the state is in the metadata, or in the projection of an earlier row.
	projection projection.Projection
	// converter takes its pending messages over from a Java store and back. It is nil if Java's
	// records need no change.
	converter store.JavaConverter
	// settler keeps its progress on an acting master, for the deliveries that have mark. It is nil if
	// progress is in ordinary state records, or if the kind delivers nothing on a fork.
	settler acting.Settler
	mark    rocketmq.MarkKind
	// start creates its service when the store is open. It may use the services of earlier rows.
	start func(*Broker) kind.Service
}

// derivedState holds the projections of the services. They are created before the store is opened.
type derivedState struct {
	kinds []kindRow

	waiting      waiting.Table
	delays       delay.Progress
	timers       *timer.State
	transactions *txn.Table
	dedup        *dedup.Window
	pop          *pop.State
	retirement   *retire.State
	users        *access.State
	definitions  *definition.Table
	lmqs         *lmq.Table
	lmqAppender  *lmq.Appender // It is nil until the store is open.
	compaction   *compact.State
}

func newDerivedState(c *conf.Broker) *derivedState {
	d := &derivedState{
		timers: timer.NewState(int64(c.MappedFileSizeCommitLog)), transactions: txn.NewTable(),
		dedup: dedup.NewWindow(), pop: pop.NewState(), users: access.NewState(), retirement: retire.NewState(),
		lmqs:       lmq.NewTable(filepath.Join(c.StorePathRootDir, lmq.FileName)),
		compaction: compact.NewState(), definitions: definition.NewTable(),
	}
	// The order matters. A static topic chooses a record's queue before LMQs number it. Timers are
	// exported after the delay levels, which add some, and before POP leases, so that Java also
	// schedules the timer records of those.
	d.kinds = []kindRow{{
		name: "waiting messages", start: startWaiting, projection: projection.InMemory("waiting", &d.waiting),
	}, {
		name: "static topics", start: startStaticTopics,
	}, {
		name: "light message queues", start: startLMQs, projection: d.lmqs, converter: lmq.JavaConverter{Table: d.lmqs},
	}, {
		name: "lite topics", start: startLiteTopics,
	}, {
		name: "delay levels", start: startDelayLevels, projection: projection.InMemory("delay", &d.delays),
		converter: delay.JavaConverter{Kept: &d.waiting, Progress: &d.delays, HasTimers: c.TimerWheelEnable},
	}, {
		name: "timers", start: startTimers, projection: d.timers,
		converter: d.timers, settler: d.timers, mark: rocketmq.MarkTimer,
	}, {
		name: "transactions", start: startTransactions, projection: projection.InMemory("transactions", d.transactions),
		converter: d.transactions, settler: d.transactions, mark: rocketmq.MarkTransaction,
	}, {
		name: "deduplication", start: startDeduplication, projection: projection.InMemory("dedup", d.dedup),
	}, {
		name: "pop", start: startPop, projection: d.pop.Projection(), settler: d.pop, mark: rocketmq.MarkPopRetry,
		converter: &pop.JavaConverter{State: d.pop, ClusterName: c.BrokerClusterName, BrokerName: c.BrokerName},
	}, {
		name: "retirement", start: startRetirement, projection: projection.InMemory("retirement", d.retirement),
		converter: d.retirement,
	}, {
		name: "compaction", start: startCompaction, projection: d.compaction,
		converter: &compact.JavaConverter{State: d.compaction, Config: c},
	}, {
		name: "dead letters", start: startDeadLetters,
	}, {
		name: "unread messages", start: startUnread,
		converter: unread.JavaConverter{Table: &d.waiting, OldestLease: d.pop.OldestLease},
	}, {
		name: "owed messages", start: startOwed,
	}, {
		name: "cold history", start: startColdHistory,
	}}
	return d
}

func startWaiting(b *Broker) kind.Service {
	b.waiting = waiting.New(waiting.Deps{
		Table: &b.derived.waiting, Store: b.store, Queues: b.store.Queues, CommitLog: b.store.Log, Pins: b.store.Pins,
		Journal: b.journal, Refusals: b.refusals, Clock: b.clk, Log: b.log, Removals: b.store.Removals,
		Unread: lateUnread{b}, Exclusively: b.meta.WhileTopicsStay,
	})
	return kind.Service{Master: b.waiting, Mover: b.waiting}
}

func startStaticTopics(b *Broker) kind.Service {
	b.static = static.New(static.Deps{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta,
		Sessions: b.sessions, Polls: b.polls, Locker: b.locks, Refusals: b.refusals,
		Client: b.client, NameServers: b.names.NameServers, Addr: b.names.Addr,
		IsDiverted: produce.IsDiverted, Kept: b.waiting, Removals: b.store.Removals,
		InheritKeys: b.dedup.Inherit,
	})
	return kind.Service{
		Master: b.static, Run: b.static.Run, Progress: b.static.Progress, Owes: b.static.Owes,
		Waiting: b.static.Waiting,
	}
}

func startLMQs(b *Broker) kind.Service {
	table := b.derived.lmqs
	b.derived.lmqAppender = lmq.NewAppender(table, b.store)
	lateKinds{b}.connectLMQs()
	admission := lmq.Admission{
		Config: b.conf.Load, Meta: b.meta, Table: table, Journal: b.journal, Level: b.store.Level,
	}
	return kind.Service{
		Run:   func(ctx context.Context) error { return table.RunTrim(ctx, b.clk, b.log, b.store) },
		Admit: admission.Admit,
		Owes:  (&lmq.Debts{Table: table, Tables: b.store.State, Record: b.store.Record, Clock: b.clk}).Owes,
	}
}

func startLiteTopics(b *Broker) kind.Service {
	b.lite = lite.New(lite.Deps{
		Env: b.leasing, Offsets: b.offsets, Table: b.derived.lmqs, Appender: b.derived.lmqAppender,
		Lifetime: b.liteLifetime, Copies: b.waiting,
	})
	return kind.Service{Master: b.lite, Progress: b.lite.Progress, Owes: b.lite.Owes}
}

func startDelayLevels(b *Broker) kind.Service {
	b.delays = delay.New(delay.Deps{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, CommitLog: b.store.Log,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Topic: b.meta.Topic,
		Progress: &b.derived.delays, Delivered: b.countDelayed, Kept: b.waiting, Removals: b.store.Removals,
		Orphans: b.orphans,
	})
	return kind.Service{
		Master: b.delays, Progress: b.delays.AddRetries, Owes: b.delays.Owes, HandOver: b.delays.HandOver,
		Waiting: b.delays.Waiting, Delivering: b.delays.Delivering(), Count: b.delays.Count, Run: b.delays.RunRetries,
	}
}

func startTimers(b *Broker) kind.Service {
	b.timers = timer.New(timer.Deps{
		Store: b.store, Queues: b.store.Queues, CommitLog: b.store.Log, Pins: b.store.Pins,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Topic: b.meta.Topic,
		State: b.derived.timers, Replication: b.ha, Delivered: b.countDelayed, Refusals: b.refusals,
		ForeignUntilMs: (&retire.Namesake{Config: b.discovery.Config, Transport: b.client}).TimersUntilMs,
		Removals:       b.store.Removals, Orphans: b.orphans, Owners: b.owners,
	})
	return kind.Service{
		Master: b.timers, Mover: b.timers, Owes: b.timers.Owes, HandOver: b.timers.HandOver,
		Deleted: meta.Listener{TopicDeleted: b.derived.timers.ForgetTopic}, Delivering: b.timers.Delivering(),
		Count: b.timers.Count,
	}
}

func (b *Broker) countDelayed(topic string, size int) { b.stats.Delivered(topic, stats.Delay, size) }

func startTransactions(b *Broker) kind.Service {
	s := txn.New(txn.Deps{
		Queues: b.store.Queues, CommitLog: b.store.Log, Pins: b.store.Pins,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta,
		Sessions: b.sessions, Stats: b.stats, HA: b.ha, Table: b.derived.transactions, Refusals: b.refusals,
		Removals: b.store.Removals, Orphans: b.orphans, Memory: b.memory.transactions, Owners: b.owners,
		Level: b.store.Level,
	})
	b.transactions = s
	return kind.Service{
		Master: s, Run: s.Run, Mover: s, Owes: s.Owes, Deleted: meta.Listener{TopicDeleted: s.ForgetTopic},
		Delivering: s.Delivering(), Count: s.Count,
	}
}

func startDeduplication(b *Broker) kind.Service {
	return kind.Service{Master: b.dedup, Deleted: meta.Listener{TopicDeleted: b.dedup.ForgetTopic}}
}

func startPop(b *Broker) kind.Service {
	b.popper = pop.New(pop.Deps{
		Env: b.leasing, Sessions: b.sessions, Offsets: b.offsets, State: b.derived.pop,
		MayPop: b.static.MayPop, Kept: b.waiting, Owners: b.owners,
	})
	return kind.Service{Master: b.popper, Progress: b.popper.Progress, Waiting: b.popper.Waiting}
}

func startRetirement(b *Broker) kind.Service {
	b.retirement = retire.New(retire.Deps{
		Store: b.store, Tables: b.store.State, Queues: b.store.Queues, CommitLog: b.store.Log,
		Config: b.discovery.Config, Clock: b.clk, Log: b.log, FS: b.fs, Journal: b.journal, Meta: b.meta,
		Replication: b.ha, State: b.derived.retirement, Transport: b.client, StageChanged: b.names.RegisterAll,
		Kinds: lateKinds{b}.Table(), Progress: b.progress, Subscribers: b.sessions.AllSubscribers,
		AdmitsTimers: b.timers.HasRoom, Static: b.static, Removals: b.store.Removals,
		Handled: func(group string) []deadletter.Range { return b.deadLetters.Marked(group).Handled },
	})
	return kind.Service{Master: b.retirement, Mover: b.retirement, Owes: b.derived.retirement.Owes}
}

func startCompaction(b *Broker) kind.Service {
	s := &compact.Service{
		Config: b.retentionInForce, Clock: b.clk, Log: b.log, Store: b.store, Meta: b.meta, State: b.derived.compaction,
		Tables: b.store.State, Queues: b.store.Queues, CommitLog: b.store.Log, Removals: b.store.Removals,
	}
	usage := func() (total, free int64, _ error) { return b.fs.Usage(b.store.Dir()) }
	b.compactionLimits = compact.NewLimiter(b.conf.Load, b.derived.compaction, usage)
	return kind.Service{
		Master: s, Admit: b.compactionLimits.Admit, AdmitRetirement: s.AdmitRetirement,
		Run: func(ctx context.Context) error { return b.compactionLimits.Run(ctx, b.clk, b.store.Sync) },
	}
}

func startDeadLetters(b *Broker) kind.Service {
	return kind.Service{Master: b.deadLetters, Leaves: b.deadLetters.Leaves}
}

func startColdHistory(b *Broker) kind.Service {
	return kind.Service{Leaves: func() []string { return archive.Leaves(b.store.ColdStatus().Catalog) }}
}
