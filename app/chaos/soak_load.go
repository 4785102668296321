package chaos

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/rocketmq"
)

const (
	// maxWait is how long a message may be overdue before it counts as lost. It is longer than any
	// fault and the lag of any consumer, so that a busy machine causes no failure.
	maxWait       = 2 * time.Minute
	sweepInterval = 5 * time.Second
	// longDelay is longer than a turn of the disks, which bulkBytes and bulkPause make about 25 s.
	longDelay = 45 * time.Second
	bulkFlow  = "plain"
	bulkBytes = 32 * kiB
	bulkPause = 40 * time.Millisecond
)

func (s *soak) config() workload.Config {
	cfg := workload.Config{
		Flows: workload.Flows(), Settings: workload.Settings(), RetryPause: retryPause,
		Excuse: s.excuse, Failed: s.countFailure, Sent: s.remember, Behind: s.behind, BrokerTime: s.ageing.brokerTime,
	}
	for i, f := range cfg.Flows {
		if f.Name == bulkFlow {
			cfg.Flows[i].Size = bulkBytes
			cfg.Flows[i].Pause = bulkPause
		}
	}
	for _, f := range workload.Flows("timer", "recall", "transaction") {
		f.Name += "-long"
		f.Consumers = []workload.Consumer{workload.Prompt}
		// A long delay that begins near the end would only prolong the run.
		f.Delay = longDelay
		f.For = s.duration - longDelay
		f.Pause = time.Second
		cfg.Flows = append(cfg.Flows, f)
	}
	cfg.Flows = append(cfg.Flows, workload.KeptFlow(3*s.cycle())) // Its backlog outlives the cold objects.
	for i, setting := range cfg.Settings {
		if setting.Name == "compacted" { // A key lasts three cycles, and so outlives the cold objects.
			cfg.Settings[i].Pause = 3 * s.cycle() / time.Duration(2*setting.Slots)
		}
	}
	return cfg
}

// excuse is that of the timeline, and notes the early messages for the report.
func (s *soak) excuse(b workload.Breach) workload.Exemption {
	exemption := s.cluster.timeline.excuse(b)
	if exemption != "" && b.Promise == workload.NotEarly {
		s.mu.Lock()
		defer s.mu.Unlock()
		flow := b.Message.Flow.Name
		if !slices.Contains(s.early[flow], b.Message.Number) {
			s.early[flow] = append(s.early[flow], b.Message.Number)
		}
	}
	return exemption
}

func (s *soak) countFailure(_ context.Context, r workload.Request) {
	reason := "no answer"
	if r.Code != 0 {
		reason = r.Code.String()
	}
	if rocketmq.BlamesDisk(r.Err) {
		reason += " (disk)"
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures[reason]++
}

// behind holds a lagging consumer back until its next few messages have left the master's disk.
func (s *soak) behind(position int64, age time.Duration) bool {
	return age < maxWait/3 && position+2*soakSegmentBytes >= s.coldEnd()
}

// consumedUpTo reports whether all consumers have the messages that were due before a time.
func (s *soak) consumedUpTo(t time.Time) (consumed bool) {
	s.clients.Inspect(func(h *workload.History) { consumed = h.Check(t, nil).Count(workload.Delivered) == 0 })
	return consumed
}

// sweep returns an error if a promise is broken, or if a producer has long had no acknowledgement.
func (s *soak) sweep() error {
	err := s.clients.Sweep(maxWait).Err()
	if err != nil || s.elapsed() < maxWait {
		return err
	}
	recent := func(m *workload.Message) bool {
		ack, ok := m.Acknowledgement()
		return ok && time.Since(ack.End) < maxWait
	}
	s.clients.Inspect(func(h *workload.History) {
		for _, l := range h.FlowLogs {
			if l.Kind != workload.Invalid && l.For == 0 && !slices.ContainsFunc(l.Messages, recent) {
				err = fmt.Errorf("%s: no send has succeeded for %v: %v",
					l.Name, maxWait, l.Messages[:min(1, len(l.Messages))])
			}
		}
	})
	return err
}
