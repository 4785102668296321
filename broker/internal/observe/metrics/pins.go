package metrics

import (
	"fmt"
	"time"
)

var pinSection = section{status: pinStatus, metrics: []Metric{
	{
		Name: "rocketmq_go_log_pinned_offset", Type: gauge, Labels: []string{"service"},
		Help: "Log offset from which a service keeps the log from being deleted.",
		Collect: func(s *scrape) {
			pins, _ := s.pins()
			for _, pin := range pins {
				s.add(float64(pin.Offset), pin.Service)
			}
		},
	},
	{
		Name: "rocketmq_go_retention_held_seconds", Type: gauge, Labels: []string{"service"},
		Help: "Time for which the oldest segment has been due for deletion and pinned by a service.",
		Collect: func(s *scrape) {
			pins, hold := s.pins()
			if len(pins) == 0 {
				s.add(0, "none")
			}
			for _, pin := range pins {
				if pin == hold.Pin {
					s.add(hold.For.Seconds(), pin.Service)
				} else {
					s.add(0, pin.Service)
				}
			}
		},
	},
	{
		Name: "rocketmq_go_log_lacking_segments", Type: gauge,
		Help:    "Segments before the start of this replica's log that have not expired in its broker group.",
		Collect: func(s *scrape) { s.add(float64(s.Pins.Lacking.Load() / s.CommitLog.SegmentSize())) },
	},
	{
		Name: "rocketmq_go_log_records_lost_total", Type: counter,
		Help:    "Messages that a service gave up because their records are damaged.",
		Collect: func(s *scrape) { s.add(float64(s.Journal.LostRecords())) },
	},
	{
		Name: "rocketmq_go_transactions_dropped_total", Type: counter,
		Help:    "Open transactions that were ended as unreadable, as repeated, or with their topic.",
		Collect: func(s *scrape) { s.add(float64(s.Transactions.Dropped())) },
	},
}}

func pinStatus(s *figures, t statusTable) {
	pins, hold := s.pins()
	for _, pin := range pins {
		t.setInt("pinnedOffset_"+pin.Service, pin.Offset)
	}
	if hold.Service != "" {
		t.setInt("retentionHeldMillis_"+hold.Service, hold.For.Milliseconds())
		t["retentionHeld"] = fmt.Sprintf("retention has waited %v for %s at offset %d",
			hold.For.Round(time.Second), hold.Service, hold.Offset)
	}
}
