package metrics

import (
	"sync"

	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kinds/compact"
	"github.com/castor-mq/castor/broker/internal/kinds/lite"
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/broker/internal/produce/dedup"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/settings"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/projection/pins"
)

// figures holds what one scrape or one status has read of the services. Each function asks its service at most once,
// so the metrics that share a reading agree, and cost no more than one of them. A metric calls a service itself only
// for a figure that no other shares. The results must not be modified.
type figures struct {
	*Sources

	topics       func() []*body.TopicConfig
	groups       func() []*body.SubscriptionGroupConfig
	consumption  func() []stats.Consumption
	onlineGroups func() []string
	conflicts    func() map[string]session.Conflicts // By online group.
	quotas       func() []adminext.QuotaUse
	budgets      func() []flow.Usage // In the order of Budgets.

	transactions func() map[string]txn.TopicStats
	dedup        func() dedup.Stats
	popCounts    func() []pop.Counts
	popGauges    func() pop.Gauges
	lite         func() lite.Totals
	static       func() static.Stats
	timers       func() *timer.Report
	timerReport  func() (timer.Report, error)
	compacted    func() map[string]map[int32]compact.QueueStats // By topic and queue.
	kept         func() map[string]usage.Kept

	disks       func() disks
	pins        func() ([]pins.Pin, pins.AwaitedPin)
	oldestMs    func() int64
	comparison  func() digest.Verdict
	cold        func() store.ColdStatus
	coldFailure func() error
	replication func() ha.Status
	settings    func() settings.Status
}

// disks describes the partitions of the store.
type disks struct {
	folders                 []store.LogFolder
	logPercent, rootPercent int
	// These are the bytes of the log's partitions, unless err is set.
	total, free int64
	err         error
}

func newFigures(s *Sources) *figures {
	f := &figures{
		Sources: s,

		topics:       sync.OnceValue(s.Tables.Topics),
		groups:       sync.OnceValue(s.Tables.Groups),
		consumption:  sync.OnceValue(s.readConsumption),
		onlineGroups: sync.OnceValue(s.Sessions.ConsumerGroups),
		quotas:       sync.OnceValue(func() []adminext.QuotaUse { return s.Quotas("") }),
		budgets:      sync.OnceValue(s.readBudgets),

		transactions: sync.OnceValue(s.Transactions.Stats),
		dedup:        sync.OnceValue(s.Dedup.Stats),
		popCounts:    sync.OnceValue(s.Pop.Counts),
		popGauges:    sync.OnceValue(s.Pop.Gauges),
		lite:         sync.OnceValue(s.Lite.Totals),
		static:       sync.OnceValue(s.Static.Stats),
		timerReport:  sync.OnceValues(s.Timers.Report),
		compacted:    sync.OnceValue(s.readCompacted),
		kept:         sync.OnceValue(s.Kept),

		disks:       sync.OnceValue(s.readDisks),
		pins:        sync.OnceValues(s.Pins.Pins),
		oldestMs:    sync.OnceValue(s.Store.OldestTime),
		comparison:  sync.OnceValue(s.Digests.Verdict),
		cold:        sync.OnceValue(s.Store.ColdStatus),
		coldFailure: sync.OnceValue(s.ColdFailure),
		replication: sync.OnceValue(s.HA.Status),
		settings:    sync.OnceValue(s.Settings),
	}
	f.conflicts = sync.OnceValue(f.readConflicts)
	f.timers = sync.OnceValue(func() *timer.Report {
		report, _ := f.timerReport() // The service logs an unreadable index when it delivers.
		return &report
	})
	return f
}

func (s *Sources) readConsumption() (list []stats.Consumption) {
	s.Stats.EachGroup(func(c stats.Consumption) { list = append(list, c) })
	return list
}

func (f *figures) readConflicts() map[string]session.Conflicts {
	all := map[string]session.Conflicts{}
	for _, group := range f.onlineGroups() {
		all[group] = f.Sessions.Conflicts(group)
	}
	return all
}

func (s *Sources) readBudgets() (list []flow.Usage) {
	for _, b := range s.Budgets {
		list = append(list, b.Usage())
	}
	return list
}

func (s *Sources) readCompacted() map[string]map[int32]compact.QueueStats {
	all := map[string]map[int32]compact.QueueStats{}
	for _, topic := range s.Compaction.Topics() {
		all[topic] = s.Compaction.Queues(topic)
	}
	return all
}

func (s *Sources) readDisks() disks {
	d := disks{folders: s.Store.LogFolders()}
	d.logPercent, d.rootPercent = s.Store.DiskUsed()
	d.total, d.free, d.err = s.Store.LogCapacity()
	return d
}
