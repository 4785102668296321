package console

import (
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/past"
	"github.com/castor-mq/castor/app/admin/status"
)

// This file draws the last hour from the samples that the brokers keep.

// addClusterHour asks the replicas that have answered for a status.
func (r *request) addClusterHour(report *status.Status, marks []mark) {
	var replicas []adminclient.Broker
	var silent []string
	for _, g := range report.Groups {
		before := len(replicas)
		for _, replica := range g.Replicas {
			b := adminclient.Broker{Name: g.Name, Addr: replica.Addr}
			if !replica.Master {
				b.ID = max(replica.ID, 1)
			}
			if replica.Error == "" {
				replicas = append(replicas, b)
			}
		}
		if len(replicas) == before {
			silent = append(silent, g.Name)
		}
	}
	h := past.Read(r.ctx, r.bulkClient(), replicas, "")
	h.Silent = append(h.Silent, silent...)
	r.addHour(h,
		r.newPlot("Messages in per second", h.Times, h.In, marks),
		r.newPlot("Messages completed per second", h.Times, h.Out, marks),
		r.newCountPlot("Lag of all consumer groups", h.Times, h.Lag, marks),
		r.newCountPlot("Store latency, 99th percentile (ms)", h.Times, h.LatencyMs, marks))
}

// addGroupHour also asks the followers, because a master that has restarted lacks the time before.
func (r *request) addGroupHour(g *lag.Group) {
	replicas := slices.Clone(r.admin.WithoutNeighbors(g.Brokers))
	all, _ := r.admin.Brokers(r.ctx, r.admin.Cluster) // The masters suffice.
	for _, b := range all {
		if i := adminclient.IndexOf(g.Brokers, b.Name); i >= 0 && g.Brokers[i].Addr != b.Addr {
			replicas = append(replicas, b)
		}
	}
	h := past.Read(r.ctx, r.bulkClient(), replicas, g.Group)
	h.Unsupported = append(h.Unsupported, g.Beside...)
	for _, name := range g.Silent {
		if adminclient.IndexOf(replicas, name) < 0 { // A group without a master still has the samples of a replica.
			h.Silent = append(h.Silent, name)
		}
	}
	plots := []plot{
		r.newCountPlot("Lag", h.Times, h.Lag, nil),
		r.newPlot("Produced/s", h.Times, h.In, nil),
		r.newPlot("Completed/s", h.Times, h.Out, nil),
	}
	for i := range plots {
		plots[i].Latest = "" // The page has the present figures already, and its rates cover a longer time.
	}
	r.addHour(h, plots...)
}

// addHour adds the plots of an hour, and says which broker groups they leave out.
func (r *request) addHour(h *past.Hour, plots ...plot) {
	var remarks []string
	for _, part := range []struct {
		names []string
		text  label
	}{
		{h.Unsupported, "No samples from %s: Apache RocketMQ and Castor up to 0.7.0 keep none."},
		{h.Full, "No samples from %s, which lacks the memory for those of further consumer groups."},
		{h.Denied, "No samples from %s, which does not show them to this user."},
		{h.Silent, "No samples from %s, which does not answer."},
	} {
		if names := slices.Compact(slices.Sorted(slices.Values(part.names))); len(names) > 0 {
			remarks = append(remarks, r.T(part.text, strings.Join(names, ", ")))
		}
	}
	b := block{Heading: r.T("Last hour"), Remark: r.join(remarks...)}
	switch {
	case len(h.Times) > 1:
		b.Plots = plots
	case len(remarks) > 0:
	case h.IsUnanswered:
		b.Note = "No broker answers, so there are no samples."
	default:
		b.Note = "The brokers have only just begun to take samples. The graphs appear within a minute."
	}
	r.add(b)
}

// caughtUpCell says when a consumer group will have consumed its lag.
func (r *request) caughtUpCell(g *lag.Group) cell {
	needed, shrinks := g.CatchUpTime()
	isOnTime := g.Lag == 0 || g.Verdict().Severity == lag.Well
	switch {
	case !g.LagKnown():
		return unknownCell()
	case isOnTime:
		return cell{Label: "Now"}
	case g.Rates == nil, g.Rates.Early:
		return unknownCell()
	case !shrinks, !g.IsConsuming():
		return cell{Label: "Not at this rate"}
	}
	at := r.server.clock.Now().Add(needed).Truncate(time.Second)
	return cell{Text: r.T("In %s, at %s", r.durationCell(needed.Milliseconds()).Text, r.formatTime(at.UnixMilli()))}
}
