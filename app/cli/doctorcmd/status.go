package doctorcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/printable"
	remote "github.com/castor-mq/castor/internal/cluster"
)

// printFigures prints the head of doctor's report.
func printFigures(w io.Writer, addr string, s adminclient.BrokerState) {
	text := func(value string) string { return printable.Blank(cmp.Or(value, "unknown")) }
	figure := func(n float64, format string) string {
		if n >= 0 {
			return fmt.Sprintf(format, n)
		}
		return "unknown"
	}
	t := s.Table
	up := "unknown"
	if hours := int(s.Uptime.Hours()); hours >= 24 {
		up = fmt.Sprintf("%dd%dh", hours/24, hours%24)
	} else if s.Uptime >= 0 {
		up = s.Uptime.String()
	}
	_, _ = fmt.Fprintf(w, "broker     %s %s, %s, up %s\n",
		text(s.Config["brokerName"]), addr, text(s.Version()), up)
	_, _ = fmt.Fprintf(w, "log        offsets %s to %s, %s to sync\n",
		text(t["commitLogMinOffset"]), text(t["commitLogMaxOffset"]), text(t["remainHowManyDataToFlush"]))
	_, _ = fmt.Fprintf(w, "disk       log %s, queues %s\n",
		figure(100*s.LogDiskRatio, "%.0f%% full"), figure(100*s.QueueDiskRatio, "%.0f%% full"))
	_, _ = fmt.Fprintf(w, "rates      in %s, out %s\n",
		figure(t.Float("putTps"), "%.1f messages/s"), figure(t.Float("getTransferredTps"), "%.1f messages/s"))
}

// examineCluster adds what the status of the broker's cluster shows, and returns the broker's own problems. addr is
// as in the routes.
func examineCluster(
	ctx context.Context, cfg remote.Config, addr string, config map[string]string, d *diagnosis,
) []string {
	cfg.NameServers, _ = conf.Addrs(config["namesrvAddr"])
	if len(cfg.NameServers) == 0 {
		return nil // That is a problem already.
	}
	cfg.Timeout = controllerTimeout
	admin := adminclient.New(cfg)
	s, err := status.Read(ctx, admin, status.Options{
		Cluster: config["brokerClusterName"], CompareSettings: true, JudgeConsumers: true, Prober: new(status.Prober),
	})
	if err != nil {
		d.addWarnings([]string{"the status of the cluster is unknown: " + err.Error()})
		return nil
	}
	problems, warnings := divideStatus(s, addr)
	d.addNotes(s)
	d.addWarnings(warnings)
	return problems
}

// divideStatus returns as problems only those of the status that lie with the broker at addr.
func divideStatus(s *status.Status, addr string) (problems, warnings []string) {
	var others []string
	for _, problem := range s.Problems {
		others = append(others, problem.Text)
	}
	for _, g := range s.Groups {
		isOwn := slices.ContainsFunc(g.Replicas, func(r status.ReplicaStatus) bool { return r.Addr == addr })
		if i := slices.Index(others, g.AddressProblem.Text); isOwn && i >= 0 {
			problems = append(problems, printable.Blank(others[i]))
			others = slices.Delete(others, i, i+1)
		}
	}
	for _, a := range s.Alerts {
		i := slices.Index(others, a.Summary.Text)
		if i >= 0 {
			others = slices.Delete(others, i, i+1)
		}
		line := strings.TrimSpace(a.Name + ": " + a.Summary.Text + " " + a.Remedy.Text)
		if i >= 0 && a.Subject == addr {
			problems = append(problems, printable.Blank(line))
		} else {
			warnings = append(warnings, line)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.MoreAlerts)) {
		warnings = append(warnings, fmt.Sprintf("%s: and %d more", name, s.MoreAlerts[name]))
	}
	for _, fault := range s.Faults {
		if !slices.Equal(fault.Addrs, []string{addr}) { // The broker's own have been printed with its verdict.
			warnings = append(warnings, fault.Text)
		}
	}
	for _, line := range s.UnknownSettings {
		warnings = append(warnings, line.Text)
	}
	for _, line := range s.Unchecked {
		warnings = append(warnings, "alerts are unknown: "+line.Text)
	}
	for _, line := range s.NotProbed {
		warnings = append(warnings, line.Text)
	}
	if len(s.UnfinishedUpgrades) > 0 {
		warnings = append(warnings, "an upgrade is not finished; see castor status")
	}
	if len(s.Differences) > 0 {
		warnings = append(warnings, "settings differ or could not be compared; see castor status")
	}
	return problems, append(others, warnings...)
}
