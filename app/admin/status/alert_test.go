package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/rules"
	"github.com/castor-mq/castor/internal/version"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// watched is a fakeCluster of the present release.
type watched struct {
	second adminext.ControllerHealth // That of c2.
	*fakeCluster
	answers   map[string]adminext.Conditions
	dead      map[string]adminext.DeadLetterCount
	elections []adminext.Election
	health    routeext.Health
	learners  map[string][]int64
	refusals  map[code.Request]code.Response

	shown      map[string]cluster.Handshake // By address.
	hangsInTLS string
	slow       string
	leaderRuns bool // If c1 is among those that are down, only the tool cannot reach it.

	mu sync.RWMutex // A test holds it to change the answers while a status is read.
}

func newWatched() *watched {
	w := &watched{
		fakeCluster: newFakeCluster(), answers: map[string]adminext.Conditions{}, health: routeext.Health{Version: "7"},
	}
	for _, addr := range w.registered {
		w.info[addr] = map[string]string{version.Key: "7", "commitLogMaxOffset": "100", "dispatchBehindBytes": "0"}
	}
	w.info["b1"]["brokerActive"] = "true"
	w.config = "enableControllerMode=true\ncontrollerAddr=c1;c2;c3\n"
	return w
}

type fields map[string]string

func (f fields) AppendFields(w *header.Writer) {
	for name, value := range f {
		w.String(name, value)
	}
}

func (w *watched) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if addr == w.slow {
		return nil, context.DeadlineExceeded
	}
	r, err := w.fakeCluster.Call(ctx, addr, rc, h, data)
	if err != nil {
		return nil, err
	}
	ext, data := fields{}, r.Body
	switch rc {
	case code.GetAlertConditions:
		data = fastjson.Marshal(w.answers[addr])
	case code.GetDeadLetters:
		data = check.Must(json.Marshal(w.dead))
	case code.GetRecentElections:
		data = fastjson.Marshal(adminext.Elections{Elections: w.elections})
	case code.GetBrokerClusterInfo:
		ext[routeext.HealthField] = string(check.Must(json.Marshal(w.health)))
	case code.ControllerGetSyncStateData:
		ext[adminext.LearnersField] = string(check.Must(json.Marshal(w.learners)))
	case code.ControllerGetMetadataInfo:
		ext = fields{"isLeader": fmt.Sprint(addr == "c1"), "peers": "n1:c1;n2:c2;n3:c3", version.Key: "7"}
		if addr == "c2" {
			ext[adminext.ControllerHealthField] = string(check.Must(json.Marshal(w.second)))
		}
		if (w.leaderRuns || !slices.Contains(w.down, "c1")) && (addr != "c2" || w.second.Trouble == "") {
			ext["controllerLeaderId"], ext["controllerLeaderAddress"] = "n1", "c1"
		}
	}
	out, command := &remoting.Reply{}, &remoting.Command{Flag: 1, Code: int32(w.refusals[rc])}
	return out, out.Parse(remoting.AppendCommand(nil, command, ext, data)[4:])
}

func (w *watched) status(t *testing.T) *Status {
	return check.Must(Read(t.Context(), newClient(w, "ns"), Options{}))
}

func (w *watched) says(addr, name, subject, detail string, value float64) {
	answer := w.answers[addr]
	answer.Conditions = append(answer.Conditions,
		adminext.Condition{Name: name, Subject: subject, Detail: detail, Value: value})
	w.answers[addr] = answer
}

func (w *watched) hears(addr string, reports ...adminext.ProcessReport) {
	w.answers[addr] = adminext.Conditions{Processes: reports}
}

func (w *watched) leavesSet(alive bool) {
	w.set.NotInSyncReplicas, w.set.InSyncReplicas = w.set.InSyncReplicas[2:], w.set.InSyncReplicas[:2]
	w.set.NotInSyncReplicas[0].Alive = alive
}

// brief lists the alerts by their names and arguments.
func brief(s *Status) string {
	var texts []string
	for _, a := range s.Alerts {
		texts = append(texts, strings.TrimPrefix(a.Name, "Castor")+" "+strings.Join(a.Args, "|"))
	}
	return strings.Join(texts, "; ")
}

type scenario struct {
	change func(*watched)
	want   string
	fails  bool // The status is not healthy.
}

func fromMaster(name, subject, detail string, value float64, args string, fails bool) scenario {
	return scenario{
		func(w *watched) { w.says("b1", name, subject, detail, value) },
		strings.TrimPrefix(name, "Castor") + " " + args, fails,
	}
}

func fromMirror(name, subject string, value float64, args string) scenario {
	report := adminext.ProcessReport{
		Instance: "m", Conditions: []adminext.Condition{{Name: name, Subject: subject, Value: value}},
	}
	return scenario{func(w *watched) { w.hears("b1", report) }, strings.TrimPrefix(name, "Castor") + " " + args, false}
}

func elections(n int32, oldest time.Duration) func(*watched) {
	return func(w *watched) {
		w.set.MasterEpoch = 10 + n
		w.elections = []adminext.Election{
			{Group: "g", MasterEpoch: 10, TimeMs: time.Now().Add(-16 * time.Minute).UnixMilli()},
			{Group: "g", MasterEpoch: 11, TimeMs: time.Now().Add(-oldest).UnixMilli()},
			{Group: "other", MasterEpoch: 1, TimeMs: time.Now().UnixMilli()},
		}
	}
}

func departs(d routeext.Departure) func(*watched) {
	return func(w *watched) { w.health.Departed = []routeext.Departure{d} }
}

// The conditions that brokers report are tested in broker/internal/observe/alerts.
var scenarios = []scenario{
	{func(*watched) {}, "", false},
	{func(w *watched) { w.down = []string{"b3"} }, "ProcessDown b3", false},
	{func(w *watched) { w.down = []string{"c3"} }, "ProcessDown c3", false},
	{func(w *watched) { w.down = []string{"ns"} }, "ProcessDown ns", true},
	{func(w *watched) { w.down = []string{"b1"} }, "GroupRefusesSends g; ProcessDown b1", true},
	{
		func(w *watched) { w.down = []string{"c1", "c2"} },
		"ControllersHaveNoLeader c1, c2, c3; ProcessDown c1; ProcessDown c2; " +
			"ProcessNotReady c3|no leader of the quorum is known", true,
	},
	{departs(routeext.Departure{Name: "h", Addr: "h1"}), "GroupRefusesSends h; ProcessDown h1", false},
	{departs(routeext.Departure{Name: "g", ID: 9, Addr: "removed"}), "", false}, // The controllers know better.
	{
		func(w *watched) { departs(routeext.Departure{Name: "g", ID: 9})(w); w.config = "" },
		"ProcessDown g/9", false,
	},
	{func(w *watched) {
		w.hears("b1", adminext.ProcessReport{Kind: "proxy", Instance: "silent:1", AgeMs: 61_000},
			adminext.ProcessReport{Kind: "proxy", Instance: "stopped:1", AgeMs: 61_000, Stopped: true},
			adminext.ProcessReport{Kind: "proxy", Instance: "running:1", AgeMs: 4000})
	}, "ProcessDown proxy silent:1", false},
	{shows("ns", "mq", 29, nil), "CertificateExpiring ns|" + inDays(29), false},
	{shows("b2", "mq", -1, nil), "CertificateInvalid b2|it ended on " + inDays(-1), true},
	{shows("b2", "mq", 99, errors.New("why")), "CertificateInvalid b2|why", true},
	{func(w *watched) { w.health.NotReady = "why" }, "ProcessNotReady ns|why", false},
	{func(w *watched) { w.info["b2"]["notReady"] = "why" }, "ProcessNotReady b2|why", false},
	{func(w *watched) { w.second.Trouble = "its disk hangs" }, "ProcessNotReady c2|its disk hangs", false},
	{func(w *watched) { w.second.DiskRatio, w.second.StorePath = new(.9), "/c" }, "DiskAlmostFull c2|/c|90%", false},
	{func(w *watched) { w.second.DiskRatio = new(.7) }, "", false},
	{func(w *watched) { w.leavesSet(true) }, "ReplicaOutOfSync g|3", false},
	{func(w *watched) { w.leavesSet(true); w.learners = map[string][]int64{"g": {3}} }, "", false},
	{floats("true", "true", "true"), "FloatingIPMisplaced b1|3", true},
	{elections(6, 14*time.Minute), "FrequentElections g|6", false},
	{elections(5, 14*time.Minute), "", false},
	{func(w *watched) { elections(6, 0)(w); w.set.MasterEpoch, w.elections[1].MasterEpoch = 6, 1 }, "", false},
	{elections(6, 16*time.Minute), "", false},
	fromMaster(adminext.UncleanElection, "", "", 1, "g", false),
	{func(w *watched) { w.says("b2", adminext.GroupRefusesSends, "", "", 0) }, "", false},
	{func(w *watched) { w.info["b2"]["commitLogDiskRatio"] = "0.85" }, "DiskAlmostFull b2|commitlog|85%", false},
	fromMaster(adminext.GroupRefusesSends, "", "", 0, "g", true),
	fromMaster(adminext.SecondHistory, "", "there", 1, "b1|there", false),
	{
		func(w *watched) { w.second.Conflicts = identity.Conflicts{identity.MetTwin("g", 2, "b9")} },
		"TwinReplica c2|g/2 [b9] 1970-01-01T00:00:00Z", false,
	},
	fromMaster(adminext.SavedMessages, "", "", 274, "b1|274", false),
	fromMaster(adminext.SingleCopy, "", "", 1, "g", false),
	fromMaster(adminext.ReplicaSlow, "", "2", 1, "g|2", false),
	fromMaster(adminext.SiteBehind, "", "west", 45, "g|west|45s", false),
	fromMaster(adminext.ClockSkew, "", "", 90, "b1|1m30s", false),
	fromMaster(adminext.DiskAlmostFull, "", "/data", .83, "b1|/data|83%", false),
	fromMaster(adminext.ReplicaLacksSegments, "", "", 8, "b1|8", false),
	fromMaster(adminext.RetentionHeld, "", "timers", 400, "b1|timers", true),
	fromMaster(adminext.MessageGivenUp, "", "", 2, "b1|2", false),
	fromMaster(adminext.LogDamaged, "", "", 1, "b1", true),
	fromMaster(adminext.StoreUnusable, "", "", 1, "b1", false),
	fromMaster(adminext.ReplicasDiffer, "", "", 1, "b1", true),
	fromMaster(adminext.ColdStorageFailing, "", "", 0, "b1", false),
	{func(w *watched) {
		w.says("b1", adminext.ColdObjectLost, "", "", 2)
		maps.Copy(w.info["b1"], fields{"coldStoreSegments": "5", "coldStoreBadObjects": "2"})
	}, "ColdObjectLost b1|2", true},
	fromMaster(adminext.ColdObjectArchived, "", "", 2, "b1|2", false),
	fromMaster(adminext.ColdStorageUnchecked, "", "", 2, "b1|2", false),
	fromMaster(adminext.ColdStorageDamage, "", "", 0, "b1", false),
	fromMaster(adminext.ColdRetentionDiffers, "", "", 1, "b1", false),
	fromMaster(adminext.DefinitionsUnchecked, "", "", 1, "b1", false),
	fromMaster(adminext.DefinitionConflict, "", "", 2, "b1|2", false),
	fromMaster(adminext.ForeignBrokerGroup, "", "test", 1, "b1|test", true),
	fromMaster(adminext.ColdStorageBehind, "", "", 5, "b1|5 B", false),
	fromMaster(adminext.SlowSends, "", "", 0, "b1", false),
	fromMaster(adminext.ConsumerLagging, "G", "T", 660_400, "G|11m0s|T", false),
	fromMaster(adminext.MessagesMissed, "G", "T\nreset", 3, "G|3|T|reset", false),
	fromMaster(adminext.MessagesExpiring, "G", "T", .809, "G|T|80%", false),
	fromMaster(adminext.QueuesUnreadable, "G", "T", 3, "G|3|T", false),
	fromMaster(adminext.SubscriptionsDiffer, "G", "T\nc1, c2", 2, "G|2|c1, c2|T", false),
	fromMaster(adminext.ClientIDShared, "G", "a\nb\nh:1, h:2", 1, `G|"a\nb"|h:1, h:2`, false),
	fromMaster(adminext.QueuesUnread, "G", "T", 20, "G|20|T", false),
	fromMaster(adminext.OrderIgnored, "G", "T", 1, "G|T", false),
	fromMaster(adminext.ConsumerFailing, "G", "", 12, "G|12", false),
	fromMaster(adminext.FilterFails, "G", "T", 2, "G|2|T", false),
	fromMaster(adminext.DeadLetters, "G", "", 3, "G|0|3", false),
	{func(w *watched) {
		w.dead = map[string]adminext.DeadLetterCount{"open": {Total: 5, Open: 4}, "handled": {Total: 5}}
	}, "DeadLetters open|4|0", false},
	{func(w *watched) {
		w.says("b1", adminext.DeadLetters, "G", "", 3)
		w.refusals = map[code.Request]code.Response{code.GetDeadLetters: code.SystemBusy}
	}, "DeadLetters G|≥0|3", false},
	fromMaster(adminext.TransactionUndecided, "T", "", 150, "T|2m30s", false),
	fromMaster(adminext.TransactionsDiscarded, "T", "", 3, "T|3", false),
	fromMaster(adminext.BacklogFillsDisk, "G", "T", .8, "G|T|80%", false),
	fromMaster(adminext.BacklogFillsDisk, "G", "T", 1.25, "G|T|125%", true),
	fromMaster(adminext.KeptShareFilling, "T", "G", .6, "T|60%|G", false),
	fromMaster(adminext.KeptShareFilling, "T", "G", 1.5, "T|150%|G", true),
	fromMaster(adminext.DeletionPending, "G", "noon", 2, "G|2|noon", false),
	fromMaster(adminext.CompactedTopicFull, "T", "", .996, "T|99%", false),
	fromMaster(adminext.MetricsIncomplete, "", "", 0, "b1", false),
	fromMirror(adminext.MirrorStalled, "", 0, "m"),
	fromMirror(adminext.MirrorLagging, "T", 700_000, "T|11m40s"),
	fromMirror(adminext.MirrorLostMessages, "T", 0, "T"),
}

func TestLeaderOutOfReachIsUnknownAndNotAbsent(t *testing.T) {
	w := newWatched()
	w.down, w.leaderRuns = []string{"c1"}, true
	s := w.status(t)
	check.Equal(t, "alerts", brief(s), "ProcessDown c1")
	check.Equal(t, "the quorum", s.Quorums[0].Error, leaderUnknown)
	check.Equal(t, "all is well", s.AllWell(), false)
}

func TestEveryShippedRuleShowsInTheStatus(t *testing.T) {
	seen := map[string]Alert{}
	for _, c := range scenarios {
		w := newWatched()
		c.change(w)
		s := w.status(t)
		if brief(s) != c.want || s.Healthy == c.fails || s.AllWell() != (c.want == "") {
			t.Errorf("want %q, got %q, problems %q, unchecked %q", c.want, brief(s), s.Problems, s.Unchecked)
		}
		for _, a := range s.Alerts {
			if seen[a.Name] = a; strings.Contains(a.Summary.Text, "%!") || a.Remedy.Text == "" {
				t.Errorf("%s: %s", a.Name, a.Summary)
			}
		}
	}
	shipped, manual := rules.Shipped(t), string(rules.ReadFile(t, "docs/operate/monitoring.md"))
	for _, r := range shipped {
		check.Equal(t, "the severity of the counterpart of "+r.Alert, seen[r.Alert].Severity, r.Labels.Severity)
		check.Equal(t, "the manual explains "+r.Alert, strings.Contains(manual, "| `"+r.Alert+"`"), true)
	}
	check.Equal(t, "formats", len(alertrule.All()), len(shipped))
}

func TestTheManualNamesEachCriticalAlertOfAHealthyCluster(t *testing.T) {
	_, manual, _ := strings.Cut(string(rules.ReadFile(t, "docs/reference/tools.md")), "A critical alert")
	exceptions, _, _ := strings.Cut(manual, "\n\n")
	for _, c := range scenarios {
		w := newWatched()
		c.change(w)
		s := w.status(t)
		for _, a := range s.Alerts {
			if s.Healthy && a.Severity == alertrule.Critical && !strings.Contains(exceptions, a.Name) {
				t.Errorf("%s leaves the cluster healthy, but the manual does not say so", a.Name)
			}
		}
	}
}

func TestAlertsOfOneNameAreMergedAndBounded(t *testing.T) {
	w := newWatched()
	for i := range 10_000 {
		w.says("b1", adminext.ConsumerLagging, fmt.Sprint("G", i), "T", float64(700_000+1000*i))
		w.says("b2", adminext.ConsumerLagging, fmt.Sprint("G", i), "T", 600_001)
	}
	w.says("b1", adminext.TransactionsDiscarded, "T", "", 1)
	w.says("b2", adminext.TransactionsDiscarded, "T", "", 2)
	w.says("b2", "CastorOfTomorrow", "", "", 2)
	s := w.status(t)
	check.Equal(t, "left out", fmt.Sprint(s.MoreAlerts), "map[CastorConsumerLagging:9980]")
	check.Equal(t, "the worst", s.Alerts[0].Summary.Text, "G9999 is 2h58m19s behind in T.")
	check.Equal(t, "the rest", brief(&Status{Alerts: s.Alerts[20:]}), "OfTomorrow b2; TransactionsDiscarded T|3")
}

func TestMirrorIsJudgedByItsNewestReport(t *testing.T) {
	conditions := []adminext.Condition{
		{Name: adminext.MirrorStalled}, {Name: adminext.MirrorLostMessages, Subject: "T"}, {Name: adminext.LogDamaged},
	}
	old := adminext.ProcessReport{Kind: "mirror", Instance: "m", Job: "j", AgeMs: 66_000, Conditions: conditions}
	const lost, down = "MirrorLostMessages T", "MirrorLostMessages T; MirrorStalled m; ProcessDown mirror m"
	for _, c := range []struct {
		other adminext.ProcessReport
		want  string
	}{
		{adminext.ProcessReport{Instance: "m", Job: "j", UptimeMs: 66_000}, ""},
		{adminext.ProcessReport{Instance: "m", AgeMs: 61_000, Stopped: true, Conditions: conditions}, lost},
		{adminext.ProcessReport{Instance: "successor", Job: "j", UptimeMs: 30_000}, lost},
		{adminext.ProcessReport{Instance: "standby", Job: "j", UptimeMs: 90_000}, down},
		{adminext.ProcessReport{Instance: "stranger", Job: "k", UptimeMs: 30_000}, down},
	} {
		w := newWatched()
		w.hears("b1", old)
		c.other.Kind = "mirror"
		w.hears("b2", c.other)
		check.Equal(t, fmt.Sprintf("with %+v", c.other), brief(w.status(t)), c.want)
	}
}

func TestWhatCannotBeCheckedIsNotWell(t *testing.T) {
	for want, change := range map[string]func(*watched){
		"b2: Apache RocketMQ 5.5.0 reports no alerts": func(w *watched) {
			w.info["b2"] = fields{"brokerVersionDesc": "V5_5_0"}
		},
		"b2: an older Castor reports no alerts": func(w *watched) {
			w.info["b2"] = fields{"brokerVersionDesc": "V5_5_0", "acknowledged": "x"}
		},
		"b1: ": func(w *watched) {
			w.refusals = map[code.Request]code.Response{code.GetAlertConditions: code.SystemBusy}
		},
		"the elections: ": func(w *watched) {
			w.refusals = map[code.Request]code.Response{code.GetRecentElections: code.SystemBusy}
		},
		"the replicas that c1 knows: ": func(w *watched) {
			w.refusals = map[code.Request]code.Response{code.ControllerGetSyncStateData: code.SystemBusy}
		},
	} {
		w := newWatched()
		change(w)
		if s := w.status(t); s.AllWell() || len(s.Alerts) > 0 || !strings.HasPrefix(fmt.Sprint(s.Unchecked), "["+want) {
			t.Errorf("want %q, got %q and %q", want, s.Unchecked, brief(s))
		}
	}
	w := newWatched()
	w.refusals = map[code.Request]code.Response{code.GetRecentElections: code.RequestCodeNotSupported}
	check.Equal(t, "with Apache's controllers", w.status(t).AllWell(), true)

	w.refusals = map[code.Request]code.Response{code.GetBrokerConfig: code.NoPermission}
	s := w.status(t)
	check.Equal(t, "alerts for a user without rights", brief(s), "")
	check.Equal(t, "the problem", strings.Contains(s.Problems[0].Text, "unknown, because the master refuses"), true)
	check.Equal(t, "the replica", s.Groups[0].Replicas[0].Refused, true)
}

func TestSlowMasterIsNotCalledDown(t *testing.T) {
	w := newWatched()
	w.slow = "b1"
	s := w.status(t)
	check.Equal(t, "alerts", brief(s), "")
	check.Equal(t, "the problem", strings.Contains(s.Problems[0].Text, "the master runs but has not answered"), true)
	check.Equal(t, "the replica", s.Groups[0].Replicas[0].Slow, true)
}

func TestAgesThatAreBeingReadAreNotWell(t *testing.T) {
	w := newWatched()
	w.answers["b1"] = adminext.Conditions{Remarks: []adminext.Condition{{Name: adminext.PendingAges, Value: 7}}}
	s := w.status(t)
	check.Equal(t, "alerts", brief(s), "")
	check.Equal(t, "all is well", s.AllWell(), false)
	check.Equal(t, "the reason", strings.Contains(fmt.Sprint(s.Unchecked), "the age of the lag in 7 queues"), true)
}

func TestUnknownFiguresAreNotZero(t *testing.T) {
	figures := func(w *watched) (text string) {
		for _, r := range w.status(t).Groups[0].Replicas {
			text += fmt.Sprint("[", r.LogEnd, r.BehindBytes, r.UnconfirmedBytes, " ", r.Version, "]")
		}
		return text
	}
	w := newWatched()
	w.info["b2"]["commitLogMaxOffset"] = "0"
	delete(w.info["b3"], "commitLogMaxOffset")
	check.Equal(t, "figures", figures(w), "[100 0 0 Castor 7][0 100 0 Castor 7][-1 -1 0 Castor 7]")
	w.down = []string{"b1", "b3"}
	check.Equal(t, "without a master", figures(w), "[-1 -1 -1 ][0 -1 0 Castor 7][-1 -1 -1 ]")
}

func TestALostHostIsReplacedAsAWhole(t *testing.T) {
	advice := func(id string, stale bool) string {
		q := QuorumStatus{Leader: "mq-1:9878", Members: []ControllerStatus{{ID: id, Addr: "mq-1:9878"}}}
		r := ReplicaStatus{ID: 3, Addr: "mq-0:10911", Stale: stale}
		return removeCommand(q, &GroupStatus{Name: "g", Cluster: "C"}, r)
	}
	const clean = "mqadmin cleanBrokerMetadata -a mq-1:9878 -c C -bn g -b 3"
	check.Equal(t, "a lost host", advice("mq_1", false), "castor host replace mq-0 NEW_HOST")
	check.Equal(t, "a host with a new disk", advice("mq_1", true), clean)
	check.Equal(t, "separate daemons", advice("n1", false), clean)
}

func TestReplicaThatGainsIsNamedWithoutAnAlert(t *testing.T) {
	w := newWatched()
	w.leavesSet(true)
	w.info["b3"]["notReady"] = "catching up with the master"
	w.info["b1"]["replicaGaining.3"] = "true"
	s := w.status(t)
	check.Equal(t, "alerts", brief(s), "")
	check.Equal(t, "attention, and all is well", fmt.Sprint(s.NeedsAttention(), s.AllWell()), "false false")
	var read Status
	check.NoError(t, json.Unmarshal(check.Must(json.Marshal(s)), &read))
	check.Equal(t, "the JSON", fmt.Sprint(read.CatchingUp, read.Findings, brief(&read)), "[b3] []ReplicaOutOfSync g|3")

	w.down = []string{"b3"}
	check.Equal(t, "after its end", brief(w.status(t)), "ProcessDown b3; ReplicaOutOfSync g|3")
}

func TestReplicaThatIsKeptOutForSlownessGetsThatAdvice(t *testing.T) {
	for _, isAlerted := range []bool{false, true} {
		w := newWatched()
		w.leavesSet(true)
		w.info["b3"]["notReady"] = "catching up with the master"
		w.info["b1"]["replicaSlow.3"] = "true"
		if isAlerted {
			w.says("b1", adminext.ReplicaSlow, "", "3", 1)
		}
		s := w.status(t)
		check.Equal(t, "alerts", strings.Count(brief(s), "ReplicaSlow g|3"), 1)
		check.Equal(t, "findings", len(s.Findings), 1)
		check.Equal(t, "the cause", s.Findings[0].Name, adminext.ReplicaSlow)
	}
}

func TestEachReplicaIDIsListed(t *testing.T) {
	replicas := func(w *watched) (lines []string) {
		for _, r := range w.status(t).Groups[0].Replicas {
			lines = append(lines, strings.TrimSpace(fmt.Sprintln(r.ID, r.Addr, r.Master, r.Stale, r.RemoveCommand)))
		}
		return lines
	}
	w := newWatched()
	w.leavesSet(false)
	w.set.InSyncReplicas = append(slices.Clip(w.set.InSyncReplicas),
		body.ReplicaIdentity{BrokerID: 4, BrokerAddress: "b3", Alive: true})
	check.Equal(t, "replicas", strings.Join(replicas(w)[2:], "; "),
		"3 b3 false true mqadmin cleanBrokerMetadata -a c1 -c C -bn g -b 3; 4 b3 false false")
	check.Equal(t, "alerts", brief(w.status(t)), "ReplicaOutOfSync g|3")

	w.down = []string{"b1"}
	check.Equal(t, "no advice without a master", replicas(w)[2], "3 b3 false true")

	w = newWatched() // The master has come back with an empty disk, and the controllers still name its old id.
	w.set.MasterBrokerID, w.set.InSyncReplicas[0].Alive = new(int64(1)), false
	w.set.NotInSyncReplicas = []body.ReplicaIdentity{{BrokerID: 4, BrokerAddress: "b1", Alive: true}}
	lines := replicas(w)
	check.Equal(t, "the old and the new id", lines[0]+"; "+lines[3], "1 b1 true true; 4 b1 false false")
}

func TestSecondQuorumThatIsSilentIsListed(t *testing.T) {
	w := newWatched()
	w.info["b3"]["controllers"], w.down = "x1;x2", []string{"x1", "x2"}
	check.Equal(t, "alerts", brief(w.status(t)), "ControllersHaveNoLeader x1, x2; ProcessDown x1; ProcessDown x2")
}

func TestControllerThatHasLeftItsQuorumIsNotMissed(t *testing.T) {
	w := newWatched()
	w.config, w.down = "enableControllerMode=true\ncontrollerAddr=c1;c2;replaced\n", []string{"replaced"}
	check.Equal(t, "alerts", brief(w.status(t)), "")
	w.down = append(w.down, "c3")
	check.Equal(t, "with its successor down", brief(w.status(t)), "ProcessDown c3")
}

func TestStatusListsTheLargestTopicsOfAFullDisk(t *testing.T) {
	w := newWatched()
	for i, topic := range strings.Fields("a b c d e f") {
		w.info["b1"][adminext.TopicBytesPrefix+topic] = fmt.Sprint(5 * (i + 1))
	}
	got := w.status(t).Groups[0].Replicas[0].LargestTopics
	check.Equal(t, "the largest topics", fmt.Sprint(got), "[{f 30} {e 25} {d 20} {c 15} {b 10}]")

	w.info["b1"][adminext.TopicBytesPrefix+"huge"] = "2500"
	got = w.status(t).Groups[0].Replicas[0].LargestTopics
	check.Equal(t, "those beside a huge one", fmt.Sprint(got), "[{huge 2500} {f 30} {e 25}]")
}

func TestRemediesNameTheirOwnOperands(t *testing.T) {
	f := func(name, subject, detail string, want ...string) {
		old := &brokerReport{waited: map[groupTopic]time.Duration{
			{"g", "t"}: 48 * time.Hour, {"g", "%DLQ%g"}: 48 * time.Hour,
		}}
		found := &findings{survey: survey{brokers: []*brokerReport{old}}}
		text := found.newAlert(adminext.Condition{Name: name, Subject: subject, Detail: detail}).Remedy.Text
		for _, part := range want {
			check.Equal(t, part+" in "+text, strings.Contains(text, part), true)
		}
	}
	f(adminext.MessagesMissed, "g", "t"+adminext.DetailSeparator+"retention", "unsubscribe g -topic t`")
	f(adminext.KeptShareFilling, "t", "g", "repair g,", "update t -keep-for OTHER_GROUPS`")
	f(adminext.MessagesExpiring, "g", "%DLQ%g", "=false`. As a last resort", "delete g`.")
	f(adminext.DeletionPending, "g", "2027-01-02T11:59:29Z", "update TOPIC -attribute")
}
