package mirror

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// alertTicks is the number of ticks between two reports to the brokers.
	alertTicks = 5
	// alertTimeout bounds a report, so that the last one does not hold up a stop.
	alertTimeout = 2 * time.Second
	// refusalPause is the time for which a broker that does not know the request gets no reports.
	refusalPause = 10 * time.Minute
	// lossMemory is the window of the rule CastorMirrorLostMessages.
	lossMemory = time.Hour
	// maxStalledTopics bounds the names in a report.
	maxStalledTopics = 200
)

// alertReporter evaluates the shipped rules about mirrors and tells the brokers of both clusters,
// from which `castor status` reads the result.
type alertReporter struct {
	*mirror
	started time.Time
	losses  map[*shard]lastLoss
}

type lastLoss struct {
	count int64
	at    time.Time
}

// reportAlerts reports until ctx ends, and then says that the mirror has stopped. Each cluster has
// its own reporter, so that one that is down does not delay the other.
func (m *mirror) reportAlerts(ctx context.Context, to *cluster) {
	r := alertReporter{mirror: m, started: time.Now(), losses: map[*shard]lastLoss{}}
	refused := map[string]time.Time{}
	logged := ""
	for running := true; running; {
		running = clock.Pause(ctx, alertTicks*m.tick)
		report := r.report(time.Now())
		report.Stopped = !running
		err := to.sendReport(context.WithoutCancel(ctx), report, refused)
		logChange(m.log, "castor status at the "+to.side+" may not show this mirror's alerts", &logged, err)
	}
}

func (r *alertReporter) report(now time.Time) adminext.ProcessReport {
	var stalled []string
	if r.missingTopics.Load() > 0 {
		stalled = r.topicNames()
	}
	lags := map[string]float64{}
	lost := map[string]bool{}
	for _, h := range *r.shards.Load() {
		if stalledQueues(h) > 0 && !slices.Contains(stalled, h.topic) {
			stalled = append(stalled, h.topic)
		}
		if seconds := lagSeconds(h); seconds > int64(adminext.MaxLag.Seconds()) {
			lags[h.topic] = max(lags[h.topic], float64(1000*seconds))
		}
		if count := h.counts.expired.Load(); count > r.losses[h].count {
			r.losses[h] = lastLoss{count, now}
		}
		if loss, ok := r.losses[h]; ok && now.Sub(loss.at) <= lossMemory {
			lost[h.topic] = true
		}
	}
	var list []adminext.Condition
	if len(stalled) > 0 {
		list = append(list, adminext.Condition{Name: adminext.MirrorStalled})
	}
	for _, topic := range slices.Sorted(maps.Keys(lost)) {
		list = append(list, adminext.Condition{Name: adminext.MirrorLostMessages, Subject: topic})
	}
	for _, topic := range slices.Sorted(maps.Keys(lags)) {
		list = append(list, adminext.Condition{Name: adminext.MirrorLagging, Subject: topic, Value: lags[topic]})
	}
	job := sha256.Sum256(fmt.Append(nil, r.source.id, r.target.id, r.topicNames()))
	return adminext.ProcessReport{
		Instance: r.instance, Job: fmt.Sprintf("%x", job[:8]), UptimeMs: now.Sub(r.started).Milliseconds(),
		Conditions: list[:min(len(list), adminext.MaxMirrorConditions)],
		From:       strings.Join(r.from, ";"), To: strings.Join(r.to, ";"),
		Topics: strings.Join(stalled[:min(len(stalled), maxStalledTopics)], ","),
	}
}

// sendReport sends to every replica, so that the report outlasts a master, and no former master is
// left with an old one. It fails if none has taken the report, unless they do not know the request.
func (c *cluster) sendReport(ctx context.Context, report adminext.ProcessReport, refused map[string]time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, alertTimeout)
	defer cancel()
	data, err := json.Marshal(report)
	if err != nil {
		return err
	}
	var addrs []string
	for _, g := range *c.view.Load() {
		addrs = append(append(addrs, g.addr), g.others...)
	}
	maps.DeleteFunc(refused, func(_ string, at time.Time) bool { return time.Since(at) > refusalPause })
	addrs = slices.DeleteFunc(addrs, func(addr string) bool { return !refused[addr].IsZero() })
	errs := make([]error, len(addrs))
	remote.Parallel(addrs, func(i int, addr string) { _, errs[i] = c.call(ctx, addr, code.ReportMirror, nil, data) })
	for i, failure := range errs {
		if adminclient.Code(failure) == code.RequestCodeNotSupported {
			refused[addrs[i]] = time.Now()
		} else if failure != nil && !slices.Contains(errs, nil) {
			err = failure
		}
	}
	return err
}
