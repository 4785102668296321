package metrics

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

const (
	reportInterval = 30 * time.Second // The shortest time between two requests to a consumer.
	reportTimeout  = 5 * time.Second
)

var compatClientMetrics = []Metric{
	clientGauge("rocketmq_client_consume_fail_msg_count", "Messages that a consumer failed in the last hour.",
		func(c body.ConsumeStatus) float64 { return float64(c.ConsumeFailedMsgs) }),
	clientGauge("rocketmq_client_consume_fail_msg_tps", "Messages that a consumer fails per second.",
		func(c body.ConsumeStatus) float64 { return c.ConsumeFailedTPS }),
	clientGauge("rocketmq_client_consume_ok_msg_tps", "Messages that a consumer consumes per second.",
		func(c body.ConsumeStatus) float64 { return c.ConsumeOKTPS }),
	clientGauge("rocketmq_client_consume_rt", "Average time in a consumer's listener, in milliseconds.",
		func(c body.ConsumeStatus) float64 { return c.ConsumeRT }),
	clientGauge("rocketmq_client_consumer_pull_rt", "Average time of a consumer's pulls, in milliseconds.",
		func(c body.ConsumeStatus) float64 { return c.PullRT }),
	clientGauge("rocketmq_client_consumer_pull_tps", "Messages that a consumer pulls per second.",
		func(c body.ConsumeStatus) float64 { return c.PullTPS }),
}

func clientGauge(name, help string, value func(body.ConsumeStatus) float64) Metric {
	return telemetry.GaugeOf(name, help, []string{"clientAddr", "clientId", "group", "topic"}, func(s *scrape) {
		for _, r := range s.compat.reports {
			if topics := r.topics.Load(); topics != nil {
				for topic, status := range *topics {
					s.add(value(status), r.session.RemoteAddr(), r.clientID, r.group, topic)
				}
			}
		}
	})
}

// clientReports caches the statistics that only consumers know. A scrape serves the last answers
// and requests new ones without waiting for them.
type clientReports struct {
	mu      sync.Mutex
	reports map[consumerKey]*clientReport
}

type consumerKey struct {
	session         brokerapi.Session
	clientID, group string
}

type clientReport struct {
	consumerKey
	requested time.Time // Guarded by clientReports.mu.
	topics    atomic.Pointer[map[string]body.ConsumeStatus]
}

// refresh returns the reports of the given consumers, and forgets all others.
func (c *clientReports) refresh(
	sessions *session.Registry, tables *state.Tables, consumers map[string][]session.Member, now time.Time,
) (all []*clientReport) {
	due := map[brokerapi.Session][]*clientReport{}
	c.mu.Lock()
	previous := c.reports
	c.reports = make(map[consumerKey]*clientReport, len(previous))
	for group, members := range consumers {
		for _, m := range members {
			key := consumerKey{m.Session, m.ClientID, group}
			r := previous[key]
			if r == nil {
				r = &clientReport{consumerKey: key}
			}
			if now.Sub(r.requested) >= reportInterval {
				r.requested = now
				due[m.Session] = append(due[m.Session], r)
			}
			c.reports[key] = r
			all = append(all, r)
		}
	}
	c.mu.Unlock()
	for _, reports := range due {
		requestReports(sessions, tables, reports)
	}
	return all
}

// requestReports asks one client about its groups in turn, which leaves room for calls by tools.
func requestReports(sessions *session.Registry, tables *state.Tables, reports []*clientReport) {
	if len(reports) == 0 {
		return
	}
	r := reports[0]
	event := brokerapi.Event{
		Code:   code.GetConsumerRunningInfo,
		Header: &header.GetConsumerRunningInfoRequest{ConsumerGroup: r.group, ClientID: r.clientID},
	}
	sessions.Call(r.session, event, reportTimeout, func(reply *brokerapi.EventReply, err error) {
		if err != nil {
			for _, stale := range reports {
				stale.topics.Store(nil)
			}
			return
		}
		topics := decodeReport(sessions, reply, sessions.Group(r.group), tables)
		r.topics.Store(&topics)
		requestReports(sessions, tables, reports[1:])
	})
}

// decodeReport keeps only the subscribed topics that exist, because they become labels.
func decodeReport(
	sessions *session.Registry, reply *brokerapi.EventReply, group *session.Group, tables *state.Tables,
) map[string]body.ConsumeStatus {
	var info struct {
		StatusTable map[string]body.ConsumeStatus `json:"statusTable"`
	}
	release, err := sessions.DecodeReply(limits.Owner{}, reply, &info)
	defer release()
	if err != nil {
		return nil
	}
	kept := map[string]body.ConsumeStatus{} // The decoded map would keep its size.
	for topic, status := range info.StatusTable {
		if _, exists := tables.Topic(topic); exists && group.Subscription(topic) != nil {
			kept[topic] = status
		}
	}
	return kept
}
