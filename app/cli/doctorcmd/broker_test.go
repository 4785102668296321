package doctorcmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/conf"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

func TestDoctorReportsColdStorage(t *testing.T) {
	got := newDiagnosis(true).addVerdict(status.JudgeBroker(stateOf(map[string]string{"coldStoreFailing": "true"})))
	if len(got) != 1 || !strings.Contains(got[0], "cold storage") {
		t.Errorf("problems: %q", got)
	}
}

func TestDoctorPrintsRoundedFiguresOrUnknown(t *testing.T) {
	var out strings.Builder
	printFigures(&out, "h:1", stateOf(map[string]string{
		"castorVersion": "1.2\x1b", "runtime": "[ 0 days, 2 hours, 3 minutes, 4 seconds ]", "commitLogDiskRatio": "0.2",
		"consumeQueueDiskRatio": "-1.0", "getTransferredTps": "0.19990004997501248 0.0 0.0", "putTps": "",
		"commitLogMinOffset": "0", "commitLogMaxOffset": "9",
	}))
	check.Equal(t, "figures", out.String(), `broker     a h:1, Castor 1.2 , up 2h3m4s
log        offsets 0 to 9, unknown to sync
disk       log 20% full, queues unknown
rates      in unknown, out 0.2 messages/s
`)
}

func TestDoctorsJSONHasNumbersOrNull(t *testing.T) {
	d := newDiagnosis(true)
	d.addBroker("h:1", stateOf(map[string]string{
		"commitLogDiskRatio": "0.2", "consumeQueueDiskRatio": "-1.0", "getTransferredTps": "0.5 0.0 0.0", "putTps": "",
		"castorVersion": "1.2", "commitLogMinOffset": "0", "remainHowManyDataToFlush": "1.5 KiB",
	}))
	check.Equal(t, "figures", cli.JSONLine(d.Broker), `{"addr":"h:1","inPerSecond":null,"logDiskRatio":0.2,`+
		`"maxOffset":null,"minOffset":0,"name":"a","outPerSecond":0.5,"queueDiskRatio":null,"toSyncBytes":1536,`+
		`"uptimeSeconds":null,"version":"Castor 1.2"}`+"\n")
	for _, text := range []string{"", "7", "7 kg", "-1 B", "NaN B"} {
		check.Equal(t, text, parseSize(text), nil)
	}
}

func TestDoctorShowsAllThatTheStatusShows(t *testing.T) {
	problems, warnings := divideStatus(&status.Status{
		Problems:  []status.Reason{{Text: "g cannot fail over"}, {Text: "mine"}, {Text: "its"}},
		Unchecked: []status.Reason{{Text: "old"}},
		Alerts: []status.Alert{
			{Name: "A", Subject: "h:1", Summary: status.Reason{Text: "mine"}},
			{Name: "A", Subject: "h:2", Summary: status.Reason{Text: "its"}},
			{Name: "B", Subject: "h:1", Summary: status.Reason{Text: "full"}},
		},
		MoreAlerts: map[string]int{"B": 3}, Differences: []string{"d"},
	}, "h:1")
	check.Equal(t, "problems", strings.Join(problems, "; "), "A: mine")
	check.Equal(t, "warnings", strings.Join(warnings, "; "),
		"g cannot fail over; A: its; B: full; B: and 3 more; alerts are unknown: old; "+
			"settings differ or could not be compared; see castor status")
}

func stateOf(table map[string]string) adminclient.BrokerState {
	return adminclient.BrokerState{
		BrokerStatus: adminext.DecodeBrokerStatus(table),
		Config:       map[string]string{"brokerName": "a", "brokerPermission": "6"},
	}
}

func TestDoctorFailsForTheAddressOfItsOwnGroup(t *testing.T) {
	s := &status.Status{}
	for _, addr := range []string{"h:1", "h:2"} {
		problem := status.Reason{Text: "nothing answers for " + addr}
		s.Problems = append(s.Problems, problem)
		s.Groups = append(s.Groups,
			status.GroupStatus{AddressProblem: problem, Replicas: []status.ReplicaStatus{{Addr: addr}}})
	}
	problems, warnings := divideStatus(s, "h:1")
	check.Equal(t, "problems", strings.Join(problems, "; "), "nothing answers for h:1")
	check.Equal(t, "warnings", strings.Join(warnings, "; "), "nothing answers for h:2")
}

func TestDoctorExcusesTheServersOfADrainedHost(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{
		Brokers: 1, Keys: testcluster.Keys{"mappedFileSizeCommitLog": "8388608"},
	})
	broker := servers.Brokers[0].Addr
	stopped := fmt.Sprint("localhost:", check.Must(freeport.Range("127.0.0.1", 1)))
	servers.AwaitRoute("broker-a")
	set := func(key, value string) {
		args := []string{"updateBrokerConfig", "-b", broker, "-k", key, "-v", value}
		check.Equal(t, "the exit code for "+key, mqadmin.Main(t.Context(), args, io.Discard, t.Output()), 0)
	}
	examine := func() string {
		var out strings.Builder
		d := newDiagnosis(false)
		d.text = &out
		_ = examineBroker(t.Context(), broker, d) // The text has the problems.
		return out.String()
	}
	set("namesrvAddr", servers.Names+";"+stopped)
	if out := examine(); !strings.Contains(out, stopped+" does not answer") {
		t.Errorf("without a drain: %s", out)
	}
	set("drainedHost", "localhost")
	if out := examine(); strings.Contains(out, stopped) {
		t.Errorf("with a drain: %s", out)
	}

	tool := check.Must(remote.Connect(conf.TLS{}))
	defer tool.Close()
	s := stateOf(nil)
	s.Config["enableControllerMode"], s.Config["controllerAddr"] = "true", stopped
	for host, want := range map[string]bool{"other": true, "localhost": false} {
		s.Config["drainedHost"] = host
		problems := fmt.Sprint(examineQuorum(t.Context(), tool.Config, s))
		check.Equal(t, problems, strings.Contains(problems, stopped+" does not answer"), want)
	}
}

func TestDoctorAsksTheNameServersThatABrokerHasDiscovered(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{})
	examine := func(name, list string) string {
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintln(w, list)
		}))
		t.Cleanup(web.Close)
		b := servers.AddBroker(testcluster.Keys{
			"brokerName": name, "namesrvAddr": "", "fetchNamesrvAddrByAddressServer": "true",
			"rmqAddressServerDomain": web.Listener.Addr().String(),
		})
		if list != "" {
			servers.AwaitRoute(name)
		}
		var out strings.Builder
		d := newDiagnosis(false)
		d.text = &out
		_ = examineBroker(t.Context(), b.Addr, d) // The text has the problems.
		return out.String()
	}
	if out := examine("a", servers.Names); strings.Contains(out, "clients cannot find") ||
		!strings.Contains(out, "name server "+servers.Names) {
		t.Errorf("with a list: %s", out)
	}
	if out := examine("b", ""); !strings.Contains(out, "the address server has named no name server") {
		t.Errorf("without one: %s", out)
	}
}
