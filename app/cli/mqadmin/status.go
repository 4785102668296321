package mqadmin

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/format"
)

// statusCommands returns the commands that Apache's tool does not have.
func statusCommands() []command {
	return []command{{
		name: "status", brief: "Checks that every broker group can take sends and fail over. Castor only.",
		example: "-i 5",
		run:     watchStatus, json: true,
		options: []option{
			opt("c", "clusterName", kindText, "only this cluster"),
			opt("a", "controllerAddress", kindName, "controllers to ask besides those that the brokers name"),
			opt("", "noProbes", kindFlag, "send no messages to test the paths of clients"),
			intervalOption,
		},
	}, {
		name: "finishUpgrade", brief: "Raises controllers and brokers to this release's format level. Castor only.",
		example: "-c DefaultCluster",
		loss:    loses("No controller or broker can return to an earlier release afterwards."),
		run:     finishUpgrade,
		options: []option{
			opt("c", "clusterName", kindText, "only this cluster, and those that share its controllers"),
			opt("a", "controllerAddress", kindName, "controllers to ask besides those that the brokers name"),
		},
	}, {
		name: "joinCluster", brief: "Makes a broker group with another history join this cluster. Castor only.",
		example: "-b broker-c -t broker-a",
		loss:    loses("The users, quotas and settings of %s replace those with the same names on %s.", "t", "b"),
		run:     joinCluster,
		options: []option{
			required("b", "brokerName", kindName, "the broker group that gives up its history"),
			required("t", "to", kindName, "a broker group of the cluster that it joins"),
		},
	}, {
		name: "forgetProxy", brief: "Ends the alert about a proxy or mirror that is gone for good. Castor only.",
		example: "-p mq3",
		run:     forgetProxy,
		options: []option{
			required("p", "proxy", kindName, "a proxyName or IP address, or the name that the status shows"),
		},
	}}
}

func joinCluster(t *tool) error {
	yielding := t.opts.text("b")
	staying := t.opts.text("t")
	err := t.client.JoinCluster(t.ctx, yielding, staying)
	return t.confirm(err, "%s belongs to the cluster of %s\n", oneLine(yielding), oneLine(staying))
}

func forgetProxy(t *tool) error {
	found, err := t.client.ForgetProxies(t.ctx, t.opts.text("p"))
	if err == nil && found == 0 {
		t.warnf("no broker knows a proxy %q that has not stopped", t.opts.text("p"))
	}
	return t.confirm(err, "proxies forgotten: %d\n", found)
}

func finishUpgrade(t *tool) error {
	scope := status.Options{Cluster: t.opts.text("c"), Controllers: t.controllers()}
	groups, err := status.FinishUpgrade(t.ctx, t.client, scope)
	for _, name := range groups {
		t.printf("%s is at format level %d\n", oneLine(name), format.Current)
	}
	return t.confirm(err, "the upgrade is finished\n")
}

func watchStatus(t *tool) error {
	name := cmp.Or(t.opts.text("c"), t.getenv(cli.ClusterVariable))
	o := status.Options{Cluster: name, Controllers: t.controllers(), CompareSettings: true, JudgeConsumers: true}
	if !t.opts.has("noProbes") {
		o.Prober = new(status.Prober)
	}
	return repeating(func(t *tool) error { return showStatus(t, o) })(t)
}

func showStatus(t *tool, o status.Options) error {
	s, err := status.Read(t.ctx, t.client, o)
	if err != nil {
		return err
	}
	if t.wantsJSON() {
		encoder := json.NewEncoder(printable.Writer{W: t.out})
		encoder.SetIndent("", "  ")
		err = encoder.Encode(s)
	} else {
		t.printStatus(s)
	}
	return cmp.Or(s.Err(), err)
}

// WriteStatus prints the text form of a status.
func WriteStatus(w io.Writer, s *status.Status) {
	t := &tool{out: bufio.NewWriter(w)}
	t.printStatus(s)
	_ = t.out.Flush()
}

// printStatus ends with the verdict, which depends on the length of what comes before it.
func (t *tool) printStatus(s *status.Status) {
	var text strings.Builder
	body := &tool{out: bufio.NewWriter(&text)}
	body.printFindings(s)
	_ = body.out.Flush() // A builder does not fail.
	t.printText(text.String())
	t.printf("%s\n", statusVerdict(s, strings.Count(text.String(), "\n")+1))
}

func (t *tool) printFindings(s *status.Status) {
	t.printf("name servers\n")
	for _, n := range s.NameServers {
		state := "up"
		if n.Listener != "" {
			state += ", listener " + n.Listener
		}
		if n.Refused {
			state = "unknown: " + n.Error
			n.Error = ""
		}
		t.printServer("", n.Addr, state, n.Version, n.Error, n.Pod)
	}
	for _, q := range s.Quorums {
		t.printf("controllers\n")
		for _, m := range q.Members {
			role := "follower"
			if m.Leader {
				role = "leader"
			} else if m.Trouble != "" {
				role = oneLine(m.Trouble)
			} else if q.Leader == "" {
				role = "up"
			}
			t.printServer(m.ID, m.Addr, role, m.Version, m.Error, m.Pod)
		}
		t.printNote("cannot elect masters", q.Error)
	}
	for _, g := range s.Groups {
		t.printf("%s (%s)\n", oneLine(g.Name), oneLine(cmp.Or(g.Cluster, "not registered")))
		for _, r := range g.KnownReplicas() {
			t.printReplicaStatus(r, g.ControllerMode)
		}
		t.printNote("address for clients", cmp.Or(g.AddressProblem.Text, g.Address))
		t.printNote("the address is on", g.AddressNote())
		t.printNote("cannot take sends", g.SendProblem.Text)
		t.printNote("cannot deliver messages", g.ReadProblem.Text)
		t.printNote("cannot fail over", g.FailoverProblem.Text)
		if g.AcceptsSends {
			t.printNote("acknowledged means", g.Guarantee)
		}
		t.printNote("shares no definitions", g.DefinitionsNotShared)
		for _, r := range g.Replicas {
			t.printNote("the broker group's value applies on "+oneLine(r.Addr), r.OverriddenKeys)
		}
		t.printNote("cold storage", g.ColdStorage)
		t.printNote("elects as Apache RocketMQ does, until you replace", g.HeartbeatElection)
		if g.FormatLevel > 0 {
			t.printf("  format level %d\n", g.FormatLevel)
		}
	}
	t.printProxies(s.Proxies)
	t.printCertificates(s.Certificates)
	if names := strings.Join(s.UnfinishedUpgrades, ", "); names != "" {
		t.printf("the upgrade of %s is not finished: %v\n", oneLine(names), format.ErrUnfinished)
	}
	for _, note := range s.DrainNotes() {
		t.printf("%s\n", oneLine(note.Text))
	}
	t.printDifferences(s.Differences)
	for _, line := range s.UnknownSettings {
		t.printf("%s\n", oneLine(line.Text))
	}
	t.printConsumers(s.Consumers)
	for _, problem := range s.OtherProblems() {
		t.printf("problem: %s\n", oneLine(problem.Text))
	}
	for _, fault := range s.Faults {
		t.printf("fault: %s\n", oneLine(fault.Text))
	}
	t.printAlerts(s)
	for _, remark := range s.Remarks { // They may advise to give messages up, so they follow all other advice.
		t.printf("without an alert: %s\n", oneLine(remark.Text))
	}
	t.printProbes(s)
}

func (t *tool) printConsumers(c status.Consumers) {
	if len(c.Troubled) > 0 {
		t.printf("consumer groups that are not keeping up\n")
	}
	for _, verdict := range c.Troubled {
		t.printf("  %s\n", oneLine(verdict.String()))
	}
	if c.More > 0 {
		t.printf("  and %d more, which castor consumer list shows\n", c.More)
	}
}

func (t *tool) printProxies(proxies []status.ProxyStatus) {
	if len(proxies) > 0 {
		t.printf("proxies\n")
	}
	for _, p := range proxies {
		silence := (time.Duration(p.SilentMs) * time.Millisecond).Round(time.Second)
		state := "up"
		failure := ""
		switch {
		case p.Down:
			failure = fmt.Sprintf("no report for %v", silence)
		case p.NotReady != "":
			state = "not ready: " + p.NotReady
		case p.Error != "":
			state = fmt.Sprintf("reported %v ago, but does not answer here: %s", silence, p.Error)
		case !p.Answers:
			state = fmt.Sprintf("reported %v ago, not tried from here", silence)
		}
		t.printServer("", p.Name, state, p.Version, failure, p.Pod)
		if p.Down && !p.Drained {
			t.printNote("            if it is gone for good, remove it with", p.ForgetCommand())
		}
	}
}

// printCertificates names only the one that ends first. Those with a fault have alerts.
func (t *tool) printCertificates(all []status.CertificateStatus) {
	if len(all) > 0 {
		first := slices.MinFunc(all, func(a, b status.CertificateStatus) int { return a.End.Compare(b.End) })
		t.printf("certificates that clients see: %d checked, the first ends on %s\n",
			len(all), first.End.Format(time.DateOnly))
	}
}

// statusVerdict sums a status up in the last of so many lines.
func statusVerdict(s *status.Status, lines int) string {
	alerts := len(s.Findings)
	for _, n := range s.MoreFindings {
		alerts += n
	}
	var parts []string
	count := func(n int, one, many string) {
		if n == 1 {
			parts = append(parts, "1 "+one)
		} else if n > 1 {
			parts = append(parts, fmt.Sprint(n, " ", many))
		}
	}
	count(len(s.Problems), "problem", "problems")
	count(alerts, "alert", "alerts")
	count(len(s.Faults), "fault", "faults")
	count(len(s.Unchecked), "check without a result", "checks without a result")
	count(len(s.Differences)+len(s.UnknownSettings), "note on settings", "notes on settings")
	count(len(s.UnfinishedUpgrades), "unfinished upgrade", "unfinished upgrades")
	count(len(s.CatchingUp), "replica is catching up", "replicas are catching up")
	count(len(s.NotProbed), "path not probed", "paths not probed")
	var verdict string
	switch {
	case !s.Healthy:
		verdict = "not healthy: " + strings.Join(parts, ", ")
	case s.NeedsAttention():
		verdict = "needs attention: " + strings.Join(parts, ", ")
	case len(s.CatchingUp) > 0:
		verdict = "no fault found: " + strings.Join(parts, ", ")
	case s.ProbesOff:
		verdict = "all is well; no probes were sent"
	default:
		verdict = "all is well"
	}
	for _, host := range s.DrainedHosts {
		verdict += "; " + oneLine(host) + " is drained"
	}
	if s.EndsWithNext(lines) { // Scripts read the verdict from the last line, so the step shares it.
		verdict += "; next: " + oneLine(s.BriefNext())
	}
	return verdict
}

func (t *tool) printProbes(s *status.Status) {
	var passed []string
	for _, g := range s.Groups {
		if g.Probed {
			passed = append(passed, g.Name)
		}
	}
	for _, p := range s.Proxies {
		if p.Probed {
			passed = append(passed, "proxy "+p.Name)
		}
	}
	if len(passed) > 0 {
		t.printf("a message was sent and read back: %s\n", oneLine(strings.Join(passed, ", ")))
	}
	for _, line := range s.NotProbed {
		t.printf("%s\n", oneLine(line.Text))
	}
}

func (t *tool) printAlerts(s *status.Status) {
	if len(s.Findings) > 0 {
		t.printf("alerts\n")
	}
	for i, a := range s.Findings {
		t.printf("  %-8s  %s: %s\n", a.Severity, oneLine(a.Name), oneLine(a.Summary.Text))
		for _, e := range a.Effects {
			t.printf("%12s- %s\n", "", oneLine(strings.TrimSpace(e.Summary.Text+" "+e.Remedy.Text)))
		}
		if a.MoreEffects > 0 {
			t.printf("%12s- and %d more\n", "", a.MoreEffects)
		}
		if a.Remedy.Text != "" {
			t.printf("%12s%s\n", "", oneLine(a.Remedy.Text))
		}
		isLastOfName := !slices.ContainsFunc(s.Findings[i+1:], func(b status.Alert) bool { return b.Name == a.Name })
		if n := s.MoreFindings[a.Name]; n > 0 && isLastOfName {
			t.printf("  %-8s  %s: and %d more\n", a.Severity, oneLine(a.Name), n)
		}
	}
	if len(s.Unchecked) > 0 {
		t.printf("alerts that are unknown\n")
	}
	for _, line := range s.Unchecked {
		t.printf("  %s\n", oneLine(line.Text))
	}
}

func (t *tool) printDifferences(lines []string) {
	const maxShown = 20
	if len(lines) > 0 {
		t.printf("settings that differ between broker groups or replicas\n")
	}
	for _, line := range lines[:min(len(lines), maxShown)] {
		t.printf("  %s\n", oneLine(line))
	}
	if len(lines) > maxShown {
		t.printf("  and %d more, which --json lists\n", len(lines)-maxShown)
	}
}

// figure formats a number that may be status.Unknown.
func figure(n int64, format, unknown string) string {
	if n == status.Unknown {
		return unknown
	}
	return fmt.Sprintf(format, n)
}

func (t *tool) printReplicaStatus(r status.ReplicaStatus, controlled bool) {
	role := "replica"
	state := figure(r.LogEnd, "log end %d, ", "log end unknown, ")
	if r.Master {
		role = "master"
		state += figure(r.UnconfirmedBytes, "%d bytes not confirmed", "confirmed part unknown")
	} else {
		state += figure(r.BehindBytes, "%d bytes behind", "distance unknown")
	}
	switch {
	case r.Master:
	case r.InSync != nil && *r.InSync:
		state += ", in sync"
	case r.InSync != nil:
		state += ", not in sync"
	case controlled:
		state += ", sync state unknown"
	}
	if r.Zone != "" {
		state += ", zone " + r.Zone
	}
	if r.Note != "" {
		state += ", " + r.Note
	}
	if r.Retention != "" {
		state += ", " + r.Retention
	}
	if r.Unhealthy != "" {
		state += ", unhealthy: " + r.Unhealthy
	}
	verdict := r.Verdict()
	if verdict.Disk.Level >= status.LevelWarning {
		state += ", disk: " + strings.ToLower(verdict.Disk.Name)
	}
	if verdict.Cold.Level >= status.LevelWarning {
		state += ", cold storage: " + strings.ToLower(verdict.Cold.Name)
	}
	failure := r.Error
	advice := "if it is gone for good, remove it with"
	if r.Stale {
		state = "stale: " + r.Error
		failure = ""
		advice = "remove it with"
	} else if r.Refused || r.Slow {
		state = "unknown: " + r.Error
		failure = ""
	}
	t.printServer(fmt.Sprintf("%-7s %d", role, r.ID), r.Addr, state, r.Version, failure, r.Pod)
	t.printNote("            "+advice, r.RemoveCommand)
	var largest []string
	for _, size := range r.LargestTopics {
		largest = append(largest, size.Topic+" "+printable.Size(size.Bytes))
	}
	t.printNote("            its disk is almost full; the largest topics take about", strings.Join(largest, ", "))
}

func (t *tool) printServer(label, addr, state, version, failure string, in pod.Pod) {
	if state = oneLine(state); failure != "" {
		state = "absent: " + oneLine(failure)
	} else if version != "" {
		state += " (" + oneLine(version) + ")"
	}
	if in.Name != "" {
		state = oneLine(in.String()) + ": " + state
	}
	t.printf("  %-11s %-22s %s\n", oneLine(label), oneLine(addr), state)
}

func (t *tool) printNote(label, text string) {
	if text != "" {
		t.printf("  %s: %s\n", label, oneLine(text))
	}
}
