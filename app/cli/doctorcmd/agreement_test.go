package doctorcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// TestAllToolsAgree shows every alert, every state of a broker and every reason of a consumer group to castor status,
// castor doctor, castor consumer and the console.
func TestAllToolsAgree(t *testing.T) {
	s := newStage(t)
	for _, rule := range alertrule.All() {
		s.checkAlert(rule)
	}
	s.checkBrokerStates()
	s.checkConsumerReasons()
	s.checkGivingUp()
	s.checkQuietLag()
	s.checkWithoutMaster()
	s.checkBrokerPermission()
}

// says checks that the text of each tool has some words, in any case.
func (s *stage) says(situation, want string, texts map[string]string) {
	s.t.Helper()
	for tool, text := range texts {
		if !strings.Contains(strings.ToLower(text), strings.ToLower(words(want))) {
			s.t.Errorf("%s: %s does not say %q:\n%s", situation, tool, want, text)
		}
	}
}

// ofCluster returns the texts of the tools that describe the cluster, and checks that they agree on its health.
func (s *stage) ofCluster(situation string) map[string]string {
	s.t.Helper()
	doctor, _ := s.doctor()
	texts := map[string]string{"status": s.castor("status"), "doctor": doctor, "the first page": s.page("/")}
	isWell := strings.HasSuffix(texts["status"], "all is well")
	check.Equal(s.t, situation+": "+doctor, strings.HasSuffix(doctor, "no problem found"), isWell)
	check.Equal(s.t, situation+": "+texts["the first page"],
		strings.Contains(texts["the first page"], "and no alert fires"), isWell)
	return texts
}

// ofGroup returns the texts of the tools that describe G.
func (s *stage) ofGroup() map[string]string {
	return map[string]string{"show": s.castor("consumer show G"), "the group's page": s.page("/group?group=G")}
}

func (s *stage) decode(line string, into any) {
	s.t.Helper()
	check.NoError(s.t, json.Unmarshal([]byte(s.castor(line)), into))
}

// keepingUp returns the script of a group with two members and two queues.
func keepingUp(change func(*adminext.Backlog, map[code.Request]any)) *script {
	b := adminext.Backlog{Group: "G", Topics: []string{"T"}, Clients: 2, QueueCount: 2, Rates: &adminext.Rates{}}
	b.Queues = []adminext.QueueBacklog{{Topic: "T", ID: 0}, {Topic: "T", ID: 1}}
	answers := map[code.Request]any{code.GetConsumerConnectionList: code.NoPermission}
	change(&b, answers)
	if answers[code.GetBacklogs] == nil {
		answers[code.GetBacklogs] = adminext.Backlogs{Groups: []adminext.Backlog{b}}
	}
	return &script{answers: answers}
}

func (s *stage) checkAlert(rule alertrule.Rule) {
	c := adminext.Condition{Name: rule.Name, Detail: "T", Value: 1}
	if alertrule.ConcernsConsumerGroup(c) {
		c.Subject = "G"
	}
	s.script.Store(keepingUp(func(_ *adminext.Backlog, answers map[code.Request]any) {
		answers[code.GetAlertConditions] = adminext.Conditions{Conditions: []adminext.Condition{c}}
		if rule.Name == adminext.DeadLetters {
			answers[code.GetDeadLetters] = map[string]adminext.DeadLetterCount{"G": {Total: 1, Open: 1}}
		}
	}))
	var report status.Status
	s.decode("status -json -no-probes", &report)
	i := slices.IndexFunc(report.Alerts, func(a status.Alert) bool { return a.Name == rule.Name })
	if i < 0 {
		s.t.Errorf("the status lacks %s", rule.Name)
		return
	}
	a := report.Alerts[i]
	texts := s.ofCluster(rule.Name)
	for _, part := range []string{a.Name, a.Summary.Text, a.Remedy.Text} {
		s.says(rule.Name, part, texts)
	}
	if c.Subject == "G" {
		check.Equal(s.t, rule.Name+" troubles its group", len(report.Consumers.Troubled), 1)
		texts = s.ofGroup()
		texts["the page of consumers"] = s.page("/groups")
		for _, verdict := range report.Consumers.Troubled {
			s.says(rule.Name, verdict.State, texts)
			s.says(rule.Name, verdict.Reason, texts)
		}
	}
}

func (s *stage) checkBrokerStates() {
	type table = map[string]string
	const used, cold = "commitLogDiskRatio", "coldStoreSegments"
	for _, c := range []struct {
		runtime     table
		state       status.State
		fault       string
		doctorFails bool
	}{
		{table{}, status.DiskHasRoom, "", false},
		{table{used: "0.78"}, status.DiskHasRoom, "", false},
		{table{used: "0.82"}, status.DiskFilling, "", false},
		{table{used: "0.87"}, status.DiskDeletesEarly, "", false},
		{table{used: "0.95"}, status.DiskRefusesSends, "", true},
		{table{"retentionHeld": "timers"}, status.DiskHeld, "", false},
		{table{"commitLogFailed_/a": "true"}, status.DiskFolderFailed, "a folder of its log has failed", false},
		{table{"dispatchBehindBytes": "99000000"}, status.DiskHasRoom, "94 MiB behind the log", true},
		{table{"sick": "why"}, status.DiskHasRoom, "the broker is unhealthy: why", true},
		{table{"notReady": "for a reason"}, status.DiskHasRoom, "for a reason", true},
		{table{"lostTail": "a tail is lost"}, status.DiskHasRoom, "a tail is lost", true},
		{table{cold: "1", "coldStoreFailing": "true"}, status.ColdFailing, "cold storage is failing", true},
		{table{cold: "1", "coldStoreCheck": "warning: why"}, status.ColdDoubtful, "needs attention: why", true},
		{table{cold: "1", "coldStoreCheck": "pending"}, status.ColdUnchecked, "has not answered", true},
		{table{cold: "1", "coldStoreConflict": "they differ"}, status.ColdConflict, "they differ", true},
	} {
		s.script.Store(&script{runtime: c.runtime})
		situation := fmt.Sprint(c.runtime)
		texts := s.ofCluster(situation)
		s.says(situation, c.fault, texts)
		s.says(situation, c.state.Name, map[string]string{"the page of disks": s.page("/disks")})
		if c.state.Level >= status.LevelWarning {
			s.says(situation, c.state.Name, texts)
		}
		doctor, fails := s.doctor()
		check.Equal(s.t, situation+": the doctor fails", fails, c.doctorFails)
		isDeletingAll := c.state == status.DiskDeletesEarly || c.state == status.DiskRefusesSends
		check.Equal(s.t, doctor, isDeletingAll && strings.Contains(doctor, "fileReservedTime"), false)
	}
}

type (
	backlog = adminext.Backlog
	answers = map[code.Request]any
)

// behind makes the first queues late.
func behind(b *backlog, lags ...int64) {
	b.Rates = &adminext.Rates{Produced: 8, Completed: 2}
	for i, n := range lags {
		b.Queues[i].Lag = n
		b.Lag += n
		b.LateQueues++
	}
}

func stuck(b *backlog, lags ...int64) {
	behind(b, lags...)
	b.StuckQueues = len(lags)
	for i := range lags {
		b.Queues[i].StillMs = 90_000
	}
}

// members lets the clients c0 and c1 hold a queue each, and take so long for a message.
func members(a answers, queues [2]int32, ms [2]float64) {
	a[code.GetConsumerConnectionList] = &body.ConsumerConnection{
		ConsumeType:   body.ConsumePassively,
		ConnectionSet: []body.Connection{{ClientID: "client0"}, {ClientID: "client1"}},
	}
	a[code.GetConsumerRunningInfo] = func(request []byte) any {
		i := bytes.Count(request, []byte("client1"))
		queue := body.MessageQueue{Topic: "T", BrokerName: "broker-a", QueueID: queues[i]}
		return &body.ConsumerRunningInfo{
			MqTable:     map[body.MessageQueue]body.ProcessQueueInfo{queue: {}},
			StatusTable: map[string]body.ConsumeStatus{"T": {ConsumeRT: ms[i]}},
		}
	}
}

func alerting(a answers, names ...string) {
	var list adminext.Conditions
	for _, name := range names {
		list.Conditions = append(list.Conditions, adminext.Condition{Name: name, Subject: "G", Detail: "T", Value: 1})
	}
	a[code.GetAlertConditions] = list
}

var quietLag = []adminext.Condition{{Name: adminext.QuietLag, Subject: "G", Detail: "T", Value: 3}}

var consumerSituations = []func(*backlog, answers){
	func(*backlog, answers) {},
	func(b *backlog, _ answers) { b.Clients = 0 },
	func(b *backlog, _ answers) { b.Disabled = true },
	func(b *backlog, _ answers) { b.Unreadable = "T" },
	func(b *backlog, _ answers) { b.Clients, b.Lag, b.Untaken, b.Uncommitted = 0, 9, 5, 4 },
	func(b *backlog, _ answers) { b.Rates = &adminext.Rates{Failed: 2, Completed: 1} },
	func(b *backlog, _ answers) { b.Rates = &adminext.Rates{Failed: 1, Completed: 2} },
	func(b *backlog, _ answers) { b.Failing = 7 },
	func(b *backlog, _ answers) { b.Disagree = true },
	func(b *backlog, _ answers) { b.Retries, b.Postponed, b.MoreRetries = 2, 3, true },
	func(b *backlog, _ answers) { b.StuckKeyCount, b.FullQueues = 1, 1 },
	func(b *backlog, _ answers) { b.Broadcast = true },
	func(b *backlog, _ answers) { b.Denied = true },
	func(b *backlog, _ answers) { b.Clients = lag.Unknown },
	func(b *backlog, _ answers) { b.AgeMs = adminext.UnknownAge },
	func(b *backlog, _ answers) { b.Unmatched = map[string]int64{"T": 30} },
	func(b *backlog, a answers) {
		b.Holds, b.Untaken, b.Queues[0].AgeMs = 3, 3, 1e9
		a[code.GetAlertConditions] = adminext.Conditions{Remarks: quietLag}
	},
	func(_ *backlog, a answers) { a[code.GetAlertConditions] = code.NoPermission },
	func(b *backlog, _ answers) { b.Queues[0].AwaitsReset, b.Queues[1].IgnoresReset = true, true },
	func(b *backlog, _ answers) { b.Queues[0].AwaitsReset, b.Clients = true, 0 },
	func(b *backlog, _ answers) { behind(b, 9) },
	func(b *backlog, _ answers) {
		behind(b, 9, 9)
		b.Quota, b.ColdReads = "Group:G", true
	},
	func(b *backlog, _ answers) {
		behind(b, 9, 9)
		b.Rates = nil
	},
	func(b *backlog, _ answers) {
		behind(b, 9, 9)
		b.Rates.Completed = 9
	},
	func(b *backlog, _ answers) {
		behind(b, 9, 9)
		b.Rates.Completed, b.Trend = 9, []int64{1, 2, 18}
	},
	func(b *backlog, _ answers) {
		stuck(b, 9)
		b.TracksResets = true
	},
	func(b *backlog, _ answers) { stuck(b, 9, 9) },
	func(b *backlog, _ answers) {
		stuck(b, 9, 9)
		b.Rates.Completed = 0
	},
	func(b *backlog, a answers) {
		behind(b, 9)
		members(a, [2]int32{1, 1}, [2]float64{})
	},
	func(b *backlog, a answers) {
		behind(b, 9)
		members(a, [2]int32{0, 1}, [2]float64{})
	},
	func(b *backlog, a answers) {
		behind(b, 9, 9)
		members(a, [2]int32{0, 1}, [2]float64{900, 2})
	},
	func(_ *backlog, a answers) { alerting(a, adminext.OrderIgnored, adminext.DeletionPending) },
	func(_ *backlog, a answers) {
		a[code.GetDeadLetters] = map[string]adminext.DeadLetterCount{"G": {Total: 1, Open: 1}}
	},
	func(_ *backlog, a answers) {
		a[code.GetDeadLetters], a[code.GetMissed] = code.SystemError, code.SystemError
	},
	func(_ *backlog, a answers) {
		a[code.GetMissed] = adminext.Misses{Misses: []adminext.Miss{{Group: "G", Topic: "T", Count: 3}}}
	},
}

// needsSecondGroup has the beginnings of the reasons about other broker groups. The console's tests have those.
var needsSecondGroup = []string{"No figures from", "The figures leave out", "Rates, scheduled retries and missed"}

func (s *stage) checkConsumerReasons() {
	var shown []string
	for _, change := range consumerSituations {
		s.script.Store(keepingUp(change))
		var group struct {
			State    string
			Findings []string
		}
		s.decode("consumer show G -json", &group)
		situation := fmt.Sprint(group)
		shown = append(shown, group.Findings...)
		texts := s.ofGroup()
		for _, finding := range group.Findings {
			s.says(situation, finding, texts)
		}
		lists := map[string]string{"list": s.castor("consumer list"), "the page of consumers": s.page("/groups")}
		s.says(situation, "G "+group.State, lists)
		s.says(situation, group.State, texts)
		isWell := group.State == "Keeping up"
		check.Equal(s.t, situation+" keeps up", strings.Contains(texts["the group's page"], "Keeping up"), isWell)

		isTroubled := slices.ContainsFunc(lag.Reasons, func(r *lag.Reason) bool {
			return r.State == group.State && r.Severity >= lag.Warning
		})
		texts = s.ofCluster(situation)
		check.Equal(s.t, situation+" is listed", strings.Contains(texts["status"], "not keeping up"), isTroubled)
		if isTroubled {
			s.says(situation, group.State, texts)
			s.says(situation, group.Findings[0], texts)
		}
	}
	for _, r := range lag.Reasons {
		sentence := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(r.Format), "%s", ".*") + "$")
		isExcused := slices.ContainsFunc(needsSecondGroup, func(begin string) bool {
			return strings.HasPrefix(r.Format, begin)
		})
		if r.Format != "" && !isExcused && !slices.ContainsFunc(shown, sentence.MatchString) {
			s.t.Errorf("no situation has the reason %q", r.Format)
		}
	}
}

func (s *stage) checkGivingUp() {
	for _, c := range []struct {
		waited            time.Duration
		diskFilling, want bool
	}{
		{30 * time.Second, false, false}, {23 * time.Hour, false, false},
		{25 * time.Hour, false, true}, {0, true, true},
	} {
		s.script.Store(keepingUp(func(b *backlog, a answers) {
			b.Lag, b.Untaken, b.Holds = 3, 3, 3
			b.AgeMs = c.waited.Milliseconds()
			b.Queues[0].AgeMs = b.AgeMs
			found := adminext.Conditions{Remarks: quietLag}
			for _, rule := range alertrule.All() {
				if rule.LastResort != "" {
					found.Conditions = append(found.Conditions, adminext.Condition{
						Name: rule.Name, Subject: "G", Detail: "T", Offline: rule.OfflineRemedy != "",
					})
				}
			}
			if c.diskFilling {
				full := adminext.Condition{Name: adminext.DiskAlmostFull, Value: .82}
				found.Conditions = append(found.Conditions, full)
			}
			a[code.GetAlertConditions] = found
		}))
		for _, texts := range []map[string]string{s.ofCluster(fmt.Sprint(c)), s.ofGroup()} {
			for tool, text := range texts {
				for _, command := range []string{"castor consumer unsubscribe G", "castor consumer delete G"} {
					check.Equal(s.t, fmt.Sprint(c, " ", tool, ": ", text), strings.Contains(text, command), c.want)
				}
				before, _, hasBoth := strings.Cut(text, "Enlarge the disk")
				check.Equal(s.t, tool+": "+text, hasBoth && strings.Contains(before, "unsubscribe G"), false)
			}
		}
	}
}

// checkQuietLag fills the disk while a group without members has a lag that raises no alert.
func (s *stage) checkQuietLag() {
	const command = "castor consumer unsubscribe G -topic T"
	for _, isPaused := range []bool{false, true} {
		s.script.Store(keepingUp(func(b *backlog, a answers) {
			b.Lag, b.Clients, b.Excused, b.Disabled = 3, 0, true, isPaused
			a[code.GetAlertConditions] = adminext.Conditions{
				Remarks: quietLag, Conditions: []adminext.Condition{{Name: adminext.DiskAlmostFull, Value: .87}},
			}
		}))
		for _, texts := range []map[string]string{s.ofCluster("quiet lag"), s.ofGroup()} {
			for tool, text := range texts {
				at := strings.Index(text, command)
				check.Equal(s.t, tool+": "+text, at > strings.Index(text, "Enlarge the disk"), !isPaused)
			}
		}
	}
}

// checkWithoutMaster lets the name server list the broker as a replica.
func (s *stage) checkWithoutMaster() {
	s.script.Store(keepingUp(func(b *backlog, a answers) {
		b.Lag, b.Clients = 3, 0
		a[code.GetConsumerConnectionList] = code.ConsumerNotOnline
		b.Queues[0].Lag = 3
		a[code.GetBrokerClusterInfo] = json.RawMessage(fmt.Sprintf(`{"clusterAddrTable":{"C":["broker-a"]},
			"brokerAddrTable":{"broker-a":{"cluster":"C","brokerName":"broker-a","brokerAddrs":{"2":%q}}}}`, s.broker))
	}))
	texts := s.ofGroup()
	texts["the page of consumers"] = s.page("/groups")
	s.says("no master", "No figures from broker-a", texts)
	for tool, text := range texts {
		check.Equal(s.t, tool+": "+text, strings.Contains(text, "No consumer"), false)
		check.Equal(s.t, tool+": "+text, strings.Contains(text, "No samples from"), false)
	}
}

func (s *stage) checkBrokerPermission() {
	s.script.Store(&script{})
	s.castor("topic create P -queues 1")
	s.castor("produce P")
	s.castor("consume P -group G")
	s.castor("produce P")
	for _, c := range []struct{ permission, group, part, page string }{
		{"2", "Cannot deliver", "no yes", "Permission Write"}, {"4", "Refuses sends", "yes no", "Permission Read Attr"},
	} {
		s.castor("config set brokerPermission=" + c.permission + " -yes")
		s.says(c.permission, "broker-a "+c.group, map[string]string{"the page of brokers": s.page("/brokers")})
		s.says(c.permission, c.part, map[string]string{"topic show": s.castor("topic show P")})
		s.says(c.permission, c.page, map[string]string{"the topic's page": s.page("/topic?topic=P")})
		for tool, text := range s.ofGroup() {
			check.Equal(s.t, tool+": "+text, strings.Contains(text, "Blocked"), c.permission == "2")
		}
	}
}
