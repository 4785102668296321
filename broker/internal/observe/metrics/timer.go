package metrics

import (
	"strconv"

	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/stats"
)

var timerSection = section{status: timerStatus, metrics: []Metric{
	{
		Name: "rocketmq_timing_messages", Type: gauge, Stored: true, Labels: []string{"topic"},
		Help: "Pending timer messages.",
		Collect: func(s *scrape) {
			for topic, n := range s.timers().Pending {
				s.add(float64(n), topic)
			}
		},
	},
	{
		Name: "rocketmq_timer_enqueue_total", Type: counter, Stored: true, Labels: []string{"topic"},
		Help: "Timer messages accepted.",
		Collect: func(s *scrape) {
			for topic, t := range s.timers().Traffic {
				s.add(float64(t.Scheduled), topic)
			}
		},
	},
	{
		Name: "rocketmq_timer_dequeue_total", Type: counter, Stored: true, Labels: []string{"topic"},
		Help: "Timer messages delivered.",
		Collect: func(s *scrape) {
			for topic, t := range s.timers().Traffic {
				s.add(float64(t.Delivered), topic)
			}
		},
	},
	{
		Name: "rocketmq_timer_enqueue_lag", Type: gauge, Stored: true,
		Help:    "Always 0, because a timer message is indexed before it is acknowledged.",
		Collect: func(s *scrape) { s.add(0) },
	},
	{
		Name: "rocketmq_timer_enqueue_latency", Type: gauge, Unit: "milliseconds", Stored: true,
		Help:    "Always 0, because a timer message is indexed before it is acknowledged.",
		Collect: func(s *scrape) { s.add(0) },
	},
	{
		Name: "rocketmq_timer_dequeue_lag", Type: gauge, Stored: true,
		Help:    "Timer messages that are due and not yet delivered.",
		Collect: func(s *scrape) { s.add(float64(s.timers().Overdue)) },
	},
	{
		Name: "rocketmq_timer_dequeue_latency", Type: gauge, Unit: "milliseconds", Stored: true,
		Help:    "Time for which the oldest undelivered timer message has been due.",
		Collect: func(s *scrape) { s.add(float64(s.timers().BehindMs)) },
	},
	{
		Name: "rocketmq_timer_message_snapshot", Type: gauge, Stored: true, Labels: []string{"timer_bound_s"},
		Help: "Timer messages that are due between the previous bound and this one, in seconds from now.",
		Collect: func(s *scrape) {
			for i, n := range s.timers().DueWithin {
				s.add(float64(n), strconv.FormatInt(timer.DueBounds[i], 10))
			}
		},
	},
	{
		Name: "rocketmq_delay_message_latency", Type: histogram, Unit: "seconds", Stored: true,
		Labels:  []string{"topic"},
		Help:    "Delays that the producers of timer messages asked for.",
		Collect: collectTimerDelays,
	},
	{
		Name: "rocketmq_go_timer_events_total", Type: counter, Labels: []string{"event"},
		Help: "Timer messages recalled, rolled to the end of the log, or dropped as undeliverable.",
		Collect: func(s *scrape) {
			s.add(float64(s.timers().Recalled), "recalled")
			s.add(float64(s.timers().Rolled), "rolled")
			s.add(float64(s.timers().Dropped), "dropped")
		},
	},
}}

func collectTimerDelays(s *scrape) {
	for topic, t := range s.timers().Traffic {
		h := stats.Histogram{Count: uint64(t.Scheduled), Sum: t.DelaySeconds, Buckets: map[float64]uint64{}}
		for i, bound := range timer.DelayBounds {
			h.Buckets[float64(bound)] = t.DelaysUpTo[i]
		}
		s.addHistogram(h, topic)
	}
}

func timerStatus(s *figures, t statusTable) {
	report, err := s.timerReport()
	if err != nil {
		t["timerError"] = err.Error()
	}
	var pending int64
	for _, n := range report.Pending {
		pending += n
	}
	t.setInt("timerCongestNum", pending)
	t.setInt("timerReadBehind", report.BehindMs/1000)
	t.setInt("timerOffsetBehind", 0)
	t.setFloats("timerEnqueueTps", report.ScheduledPerSecond)
	t.setFloats("timerDequeueTps", report.DeliveredPerSecond)
}
