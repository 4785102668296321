package admin

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// awaitStatus repeats the status command until it has the given exit code and matching output.
func (c *cluster) awaitStatus(options string, wantExit int, pattern string) (out string) {
	c.t.Helper()
	what := fmt.Sprintf("status%s exits with %d and prints %s", options, wantExit, pattern)
	check.Until(c.t, what, func() (any, bool) {
		var exit int
		exit, out, _ = c.run("status" + options)
		return fmt.Sprintf("exit %d\n%s", exit, out), exit == wantExit && regexp.MustCompile(pattern).MatchString(out)
	})
	return out
}

func TestStatusFollowsFailures(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Controllers: 3, Brokers: 3})
		c := &cluster{t: t, names: servers.Names, words: strings.NewReplacer(), ran: map[string]bool{}}
		var s status.Status
		check.NoError(t, json.Unmarshal([]byte(c.awaitStatus(" --json", 0, "all 3 replicas")), &s))
		if len(s.Quorums) != 1 || len(s.Quorums[0].Members) != 3 || len(s.Groups[0].Replicas) != 3 {
			t.Fatalf("status %+v", s)
		}
		c.createTopic("T")
		c.until("a send", "sendMessage -t T -p x", "SEND_OK")
		c.until("the message", "printMsg -t T", "BODY: x")
		id := c.must("printMsg -t T", `msgId=(\w+)`)[0]

		replicas := s.Groups[0].Replicas
		first := slices.IndexFunc(replicas, func(r status.ReplicaStatus) bool { return r.Master })
		kill := func(i int) string {
			b := servers.Broker(replicas[(first+i)%3].Addr)
			servers.Crash(b)
			return b.Addr
		}
		c.awaitStatus("", 1, `(?s)leader.*`+kill(0)+` +absent.*cannot fail over.*all 2 replicas`)
		c.until("the dead master's message", "queryMsgById -t T -i "+id, "OffsetID: +"+id)
		kill(1)
		c.awaitStatus("", 1, "cannot take sends: .*too few replicas")
		kill(2)
		c.awaitStatus(" -a "+servers.Controllers[0], 1, `broker-a \(not registered\)\n(.*absent.*\n){3}`)
	})
}

func TestForgottenProxyCountsAsStopped(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Controllers: 1, Brokers: 2})
		c := &cluster{t: t, names: servers.Names, words: strings.NewReplacer(), ran: map[string]bool{}}
		c.awaitStatus("", 0, "all 2 replicas")
		tool, first := testcluster.NewClient(t, nil), servers.Brokers[0].Addr
		for _, name := range []string{"mq1", "mq11", "mq2"} {
			tool.OK(first, code.AnnounceProxy, nil, fmt.Appendf(nil, `{"host":%q,"port":8081}`, name))
		}
		c.must("forgetProxy -p MQ1", "proxies forgotten: 1")
		c.warns("forgetProxy -p mq2:8080", "no broker knows")
		for i, want := range []string{"mq11:8081 false, mq2:8081 false, mq1:8081 true", "mq1:8081 true"} {
			var got []string
			reply := tool.OK(servers.Brokers[i].Addr, code.GetAlertConditions, nil, nil)
			for _, p := range testcluster.Body[adminext.Conditions](t, reply).Processes {
				got = append(got, fmt.Sprint(p.Instance, " ", p.Stopped))
			}
			check.Equal(t, "the proxies", strings.Join(got, ", "), want)
		}
		c.must("forgetProxy -p 127.0.0.1", "proxies forgotten: 2")
	})
}

func TestStatusMissesAGroupWithoutControllers(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{Brokers: 1})
	c := &cluster{t: t, names: servers.Names, words: strings.NewReplacer(), ran: map[string]bool{}}
	second := servers.AddBroker(testcluster.Keys{"brokerName": "second"})
	c.awaitStatus("", 0, "second")
	servers.Crash(second)
	c.awaitStatus("", 0, `(?s)critical +CastorProcessDown: `+second.Addr+
		`.*- second has no master.*\nneeds attention: 1 alert`)
	if exit, _, warning := c.run("deleteKvConfig -s CASTOR_DEPARTED_BROKERS -k second"); exit != 0 || warning != "" {
		t.Errorf("deleteKvConfig: exit %d, %s", exit, warning)
	}
	if out := c.awaitStatus("", 0, ""); strings.Contains(out, "second") {
		t.Errorf("after the deletion:\n%s", out)
	}
}

func TestStatusText(t *testing.T) {
	const unknown = status.Unknown
	replicas := []status.ReplicaStatus{
		{ID: 1, Addr: "h", Master: true, LogEnd: unknown, UnconfirmedBytes: unknown},
		{ID: 2, Addr: "h", BehindBytes: unknown, Version: "Castor 7", OverriddenKeys: "settings"},
		{ID: 3, Addr: "h", Stale: true, Error: "taken", RemoveCommand: "command"},
		{ID: 4, Addr: "h", Refused: true, Error: "denied"},
	}
	var out strings.Builder
	mqadmin.WriteStatus(&out, &status.Status{
		Healthy: true, MoreFindings: map[string]int{"A": 5}, Unchecked: []status.Reason{{Text: "why"}},
		Findings: []status.Alert{
			{Name: "A", Severity: "warning", Summary: status.Reason{Text: "a\x1b[2J"}},
			{
				Name: "B", Severity: "warning", Summary: status.Reason{Text: "b"}, Remedy: status.Reason{Text: "act"},
				Effects: []status.Alert{{Summary: status.Reason{Text: "effect"}}}, MoreEffects: 2,
			},
		},
		Groups: []status.GroupStatus{{Name: "g", Cluster: "C", ControllerMode: true, Replicas: replicas}},
	})
	check.Equal(t, "text", regexp.MustCompile(" +").ReplaceAllString(out.String(), " "), `name servers
g (C)
 master 1 h log end unknown, confirmed part unknown
 replica 2 h log end 0, distance unknown, sync state unknown (Castor 7)
 replica 3 h stale: taken
 remove it with: command
 replica 4 h unknown: denied
 the broker group's value applies on h: settings
alerts
 warning A: a [2J
 warning A: and 5 more
 warning B: b
 - effect
 - and 2 more
 act
alerts that are unknown
 why
needs attention: 7 alerts, 1 check without a result
`)
	for want, s := range map[string]*status.Status{
		"all is well": {Healthy: true}, "not healthy: 1 problem": {Problems: []status.Reason{{Text: "p"}}},
		"needs attention: 2 notes on settings": {Healthy: true, Differences: []string{"a", "b"}},
		"h is drained, and its servers raise no alerts; start it if it is stopped, and `castor host resume h` " +
			"ends the drain\nall is well; h is drained": {
			Healthy: true, DrainedHosts: []string{"h"},
		},
	} {
		out.Reset()
		mqadmin.WriteStatus(&out, s)
		check.Equal(t, "the last line is "+want, strings.HasSuffix(out.String(), "\n"+want+"\n"), true)
	}
}

func TestStatusPrintsTheCommandThatRemovesAReplica(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Controllers: 1, Brokers: 3})
		c := &cluster{t: t, names: servers.Names, words: strings.NewReplacer(), ran: map[string]bool{}}
		learner := servers.AddBroker(testcluster.Keys{"asyncLearner": "true"})
		c.awaitStatus("", 0, `(?s)up \(Castor embedded\).*leader \(Castor embedded\).*`+learner.Addr+
			` +log end [^\n]*not in sync \(Castor embedded\)`)
		servers.Crash(learner)
		out := c.awaitStatus("", 0, "remove it with: mqadmin")
		if strings.Contains(out, "CastorReplicaOutOfSync") ||
			!strings.Contains(out, "CastorProcessDown: "+learner.Addr) {
			t.Errorf("with a dead learner:\n%s", out)
		}
		c.must(regexp.MustCompile("remove it with: mqadmin (.*)").FindStringSubmatch(out)[1], "success")
		if out := c.awaitStatus("", 0, ""); strings.Contains(out, learner.Addr) {
			t.Errorf("after the removal:\n%s", out)
		}
	})
}

func TestTheLastLineRepeatsNoAlert(t *testing.T) {
	s := &status.Status{
		Healthy: true, NameServers: make([]status.NameServerStatus, 20),
		Findings: []status.Alert{{
			Name: "A", Summary: status.Reason{Text: "It is down."}, Remedy: status.Reason{Text: "Start it."},
		}},
	}
	s.Alerts = s.Findings
	s.ChooseNext()
	var out strings.Builder
	mqadmin.WriteStatus(&out, s)
	_, last, _ := strings.Cut(out.String(), "\nneeds attention: ")
	check.Equal(t, "the last line", last, "1 alert; next: mend A as told above, then run `castor status -wait 2m`\n")
	check.Equal(t, "the step of the JSON", s.Next.Text, "It is down. What to do: Start it.")
}

func TestVerdictNamesAReplicaThatIsCatchingUp(t *testing.T) {
	var out strings.Builder
	mqadmin.WriteStatus(&out, &status.Status{Healthy: true, CatchingUp: []string{"mq3:10911"}})
	if !strings.HasSuffix(out.String(), "\nno fault found: 1 replica is catching up\n") {
		t.Errorf("got:\n%s", &out)
	}
}

func TestStatusNamesTheTopicsThatFillADisk(t *testing.T) {
	var out strings.Builder
	largest := []status.TopicSize{{Topic: "orders", Bytes: 3 << 20}, {Topic: "clicks", Bytes: 1 << 19}}
	mqadmin.WriteStatus(&out, &status.Status{
		Groups: []status.GroupStatus{{Replicas: []status.ReplicaStatus{{LargestTopics: largest}}}},
	})
	const want = "the largest topics take about: orders 3.0 MiB, clicks 512.0 KiB\n"
	if !strings.Contains(out.String(), want) {
		t.Errorf("%q is missing in:\n%s", want, out.String())
	}
}
