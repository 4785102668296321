package metrics

import (
	"cmp"
	"strings"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

var readySection = section{status: readyStatus, metrics: []Metric{
	{
		Name: "rocketmq_go_detoured_requests_total", Type: counter, Grouped: true,
		Help:    "Requests that reached the master through another replica, because this one could not reach it.",
		Collect: func(s *scrape) { s.add(float64(s.DetouredRequests())) },
	},
	{
		Name: "rocketmq_go_dismissed_connections_total", Type: counter, Grouped: true,
		Help:    "Connections whose clients were made to connect again, because this replica was not ready.",
		Collect: func(s *scrape) { s.add(float64(s.Readiness.Dismissed())) },
	},
}}

func readyStatus(s *figures, t statusTable) {
	if err := cmp.Or(s.Readiness.Trouble(), s.Readiness.Holds(), s.Readiness.Refused()); err != nil {
		t["notReady"] = err.Error()
	}
	if s.Readiness.IsCutOff() {
		t[adminext.CutOffKey] = "true"
	}
	if silent := s.SilentNameServers(); len(silent) > 0 {
		t["silentNameServers"] = strings.Join(silent, ";")
	}
	if err := s.checkTail(); err != nil {
		t["lostTail"] = err.Error()
	}
}

// checkTail returns the reason why a master by configuration may lack the end of its log, or nil.
func (s *Sources) checkTail() error {
	if master, ok := s.HA.(*ha.Master); ok {
		return master.CheckTail()
	}
	return nil
}
