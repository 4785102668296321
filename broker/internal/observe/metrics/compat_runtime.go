package metrics

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/telemetry"
)

// runtimeKeys maps the suffix of a rocketmq_brokeruntime_ metric to its key in brokerStatus.
var runtimeKeys = map[string]string{
	"commitlog_disk_ratio":                     "commitLogDiskRatio",
	"commitlog_maxoffset":                      "commitLogMaxOffset",
	"commitlog_minoffset":                      "commitLogMinOffset",
	"consumequeue_disk_ratio":                  "consumeQueueDiskRatio",
	"dispatch_behind_bytes":                    "dispatchBehindBytes",
	"dispatch_maxbuffer":                       "dispatchMaxBuffer",
	"earliest_message_timestamp":               "earliestMessageTimeStamp",
	"getmessage_entire_time_max":               "getMessageEntireTimeMax",
	"msg_gettotal_today_now":                   "msgGetTotalTodayNow",
	"msg_gettotal_todaymorning":                "msgGetTotalTodayMorning",
	"msg_gettotal_yesterdaymorning":            "msgGetTotalYesterdayMorning",
	"msg_put_total_today_now":                  "msgPutTotalTodayNow",
	"msg_puttotal_todaymorning":                "msgPutTotalTodayMorning",
	"msg_puttotal_yesterdaymorning":            "msgPutTotalYesterdayMorning",
	"pagecache_lock_time_mills":                "pageCacheLockTimeMills",
	"pull_threadpoolqueue_capacity":            "pullThreadPoolQueueCapacity",
	"pull_threadpoolqueue_headwait_timemills":  "pullThreadPoolQueueHeadWaitTimeMills",
	"pull_threadpoolqueue_size":                "pullThreadPoolQueueSize",
	"put_latency_99":                           "putLatency99",
	"put_latency_999":                          "putLatency999",
	"put_message_average_size":                 "putMessageAverageSize",
	"put_message_size_total":                   "putMessageSizeTotal",
	"putmessage_entire_time_max":               "putMessageEntireTimeMax",
	"putmessage_times_total":                   "putMessageTimesTotal",
	"query_threadpool_queue_capacity":          "queryThreadPoolQueueCapacity",
	"query_threadpoolqueue_headwait_timemills": "queryThreadPoolQueueHeadWaitTimeMills",
	"query_threadpoolqueue_size":               "queryThreadPoolQueueSize",
	"remain_transientstore_buffer_numbs":       "remainTransientStoreBufferNumbs",
	"send_threadpool_queue_size":               "sendThreadPoolQueueSize",
	"send_threadpoolqueue_capacity":            "sendThreadPoolQueueCapacity",
	"send_threadpoolqueue_headwait_timemills":  "sendThreadPoolQueueHeadWaitTimeMills",
	"start_accept_sendrequest_time":            "startAcceptSendRequestTimeStamp",
}

// runtimeRateKeys is the same for the keys with averages over 10, 60 and 600 seconds.
var runtimeRateKeys = map[string]string{
	"getfound_tps": "getFoundTps", "getmiss_tps": "getMissTps", "gettotal_tps": "getTotalTps",
	"gettransfered_tps": "getTransferredTps", "put_tps": "putTps",
}

// putTimeColumns names the columns of putMessageDistributeTime.
var putTimeColumns = []string{
	"0ms", "0to10ms", "10to50ms", "50to100ms", "100to200ms", "200to500ms", "500to1s",
	"1to2s", "2to3s", "3to4s", "4to5s", "5to10s", "10stomore",
}

func compatRuntimeMetrics() []Metric {
	all := []Metric{
		runtimeGauge("commitlogdir_capacity_total", "commitLogDirCapacity", func(s *scrape) (float64, error) {
			return float64(s.disks().total), s.disks().err
		}),
		runtimeGauge("commitlogdir_capacity_free", "commitLogDirCapacity", func(s *scrape) (float64, error) {
			return float64(s.disks().free), s.disks().err
		}),
		runtimeGauge("remain_howmanydata_toflush", "remainHowManyDataToFlush", func(s *scrape) (float64, error) {
			return float64(max(s.CommitLog.End()-s.CommitLog.Flushed(), 0)), nil
		}),
	}
	for suffix, key := range runtimeKeys {
		all = append(all, statusColumn(suffix, key, 0))
	}
	for suffix, key := range runtimeRateKeys {
		for column, seconds := range []string{"10", "60", "600"} {
			all = append(all, statusColumn(suffix+seconds, key, column))
		}
	}
	for column, name := range putTimeColumns {
		all = append(all, statusColumn("pmdt_"+name, "putMessageDistributeTime", column))
	}
	slices.SortFunc(all, func(a, b Metric) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// statusColumn reports a column of a brokerStatus figure: a number, or a title, colon and number.
func statusColumn(suffix, key string, column int) Metric {
	return runtimeGauge(suffix, key, func(s *scrape) (float64, error) {
		var text string
		if columns := strings.Fields(s.compat.status[key]); column < len(columns) {
			text = columns[column]
		}
		return strconv.ParseFloat(text[strings.LastIndexByte(text, ':')+1:], 64)
	})
}

func runtimeGauge(suffix, key string, value func(*scrape) (float64, error)) Metric {
	labels := []string{"cluster", "brokerIP", "brokerHost", "des", "boottime", "broker_version"}
	return telemetry.GaugeOf("rocketmq_brokeruntime_"+suffix, "From "+key+" of brokerStatus.", labels, func(s *scrape) {
		if v, err := value(s); err == nil {
			t := s.compat.status
			s.add(v, s.Config().BrokerClusterName, s.exporter.brokerAddr, "",
				t["brokerVersionDesc"], t["bootTimestamp"], t["brokerVersion"])
		}
	})
}
