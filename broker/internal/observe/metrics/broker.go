package metrics

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/version"
	"github.com/castor-mq/castor/remoting/code"
)

var brokerSection = section{status: brokerStatus, metrics: []Metric{
	{
		Name: "rocketmq_broker_permission", Type: gauge,
		Help:    "The broker's permission: 2 write, 4 read, 6 both.",
		Collect: func(s *scrape) { s.add(float64(s.Config().BrokerPermission)) },
	},
	{
		Name: "rocketmq_topic_number", Type: gauge,
		Help:    "Topics configured here.",
		Collect: func(s *scrape) { s.add(float64(len(s.topics()))) },
	},
	{
		Name: "rocketmq_consumer_group_number", Type: gauge,
		Help:    "Consumer groups configured here.",
		Collect: func(s *scrape) { s.add(float64(len(s.groups()))) },
	},
	{
		Name: "rocketmq_topic_create_execution_time", Type: histogram, Unit: "milliseconds",
		Labels:  []string{"invocation_status", "is_system"},
		Help:    "Duration of the creation or change of topics.",
		Collect: collectTopicUpdates,
	},
	{
		Name: "rocketmq_consumer_group_create_execution_time", Type: histogram, Unit: "milliseconds",
		Labels:  []string{"invocation_status"},
		Help:    "Duration of the creation or change of consumer groups.",
		Collect: collectGroupUpdates,
	},
	{
		Name: "rocketmq_go_broker_info", Type: gauge, Labels: []string{"version", "broker_id", "role"},
		Help:    "Always 1. The version is the one reported to clients.",
		Collect: collectBrokerInfo,
	},
}}

func collectTopicUpdates(s *scrape) {
	for class, h := range s.Stats.TopicUpdates.Snapshot() {
		s.addHistogram(h, class.Status, strconv.FormatBool(class.System))
	}
}

func collectGroupUpdates(s *scrape) {
	for class, h := range s.Stats.GroupUpdates.Snapshot() {
		s.addHistogram(h, class.Status)
	}
}

func collectBrokerInfo(s *scrape) {
	id, _ := s.HA.BrokerID()
	role := "slave"
	if s.Config().FixedRoles() {
		role = strings.ToLower(s.Config().BrokerRole)
	} else if id == 0 {
		role = "sync_master"
	}
	s.add(1, code.Current.String(), strconv.FormatInt(id, 10), role)
}

func brokerStatus(s *figures, t statusTable) {
	t["brokerVersionDesc"] = code.Current.String()
	t[version.Key] = version.Castor
	t.setInt("brokerVersion", int64(code.Current))
	boot := s.Store.BootTime()
	t.setInt("bootTimestamp", boot.UnixMilli())
	up := s.Clock.Now().Sub(boot)
	t["runtime"] = fmt.Sprintf(adminext.UptimeFormat,
		int(up.Hours())/24, int(up.Hours())%24, int(up.Minutes())%60, int(up.Seconds())%60)
	t.setInt("startAcceptSendRequestTimeStamp", s.Config().StartAcceptSendRequestTimeStamp)
}
