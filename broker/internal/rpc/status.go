package rpc

import (
	"strconv"

	"github.com/castor-mq/castor/broker/internal/observe/alerts"
	"github.com/castor-mq/castor/broker/internal/observe/gather"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// StatusHandlers serves the broker's runtime figures.
type StatusHandlers struct {
	*Adapter
	Duplicates *DuplicateFilter
	Config     func() *conf.Broker
	Stats      *stats.Recorder
	// Status returns the table that mqadmin brokerStatus prints.
	Status func() map[string]string
	// Conditions returns the cases of the shipped alert rules on this broker.
	Conditions func() adminext.Conditions
	Processes  *alerts.Roster
	// LargestTopics is inspect.Service.Largest, and Visible is Guard.VisibleTopics.
	LargestTopics func() []inspect.TopicSize
	Visible       func(*remoting.Request) func(topic string) bool
}

// AlertConditions serves GET_ALERT_CONDITIONS.
func (x *StatusHandlers) AlertConditions(r *remoting.Request) error {
	report := x.Conditions()
	report.Processes = x.Processes.List()
	return replyJSON(r, &report)
}

// ReportMirror serves REPORT_MIRROR.
func (x *StatusHandlers) ReportMirror(r *remoting.Request) error {
	return replyEmpty(r, x.Processes.PutMirror(r.Body))
}

// Runtime serves GET_BROKER_RUNTIME_INFO.
func (x *StatusHandlers) Runtime(r *remoting.Request) error {
	table := adminext.StatusTable(x.Status())
	if max(table.Float("commitLogDiskRatio"), table.Float("consumeQueueDiskRatio")) > adminext.MaxDiskRatio {
		visible := x.Visible(r) // Any user may send this request.
		for _, t := range x.LargestTopics() {
			if visible(t.Topic) {
				table[adminext.TopicBytesPrefix+t.Topic] = strconv.FormatInt(t.Bytes, 10)
			}
		}
	}
	return replyJSON(r, &body.KVTable{Table: table})
}

// StatsItem serves VIEW_BROKER_STATS_DATA.
func (x *StatusHandlers) StatsItem(r *remoting.Request, h *header.ViewBrokerStatsDataRequest) error {
	cluster := x.Config().BrokerClusterName
	if h.StatsName == gather.MinutesName && isForReplica(r) {
		return replyJSON(r, x.Stats.Minutes(h.StatsKey, cluster))
	}
	var sum *body.BrokerStatsData
	var missing gather.Missing
	if isForReplica(r) || !x.Duplicates.IsDuplicate(r, h.StatsName, h.StatsKey) {
		if item, ok := x.Stats.Item(h.StatsName, h.StatsKey, cluster); ok {
			sum = &item
		}
		sum, missing = x.othersFor(r).Statistic(h, sum)
	}
	if sum == nil {
		return notFound(code.SystemError, "The stats <"+h.StatsName+"> <"+h.StatsKey+"> not exist", missing)
	}
	return replyGathered(r, sum, missing)
}
