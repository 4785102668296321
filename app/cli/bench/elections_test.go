package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// startControlPlane runs a name server and three controllers, and returns the flags that name them.
func startControlPlane(t *testing.T) string {
	c := testcluster.Start(t, testcluster.Options{Controllers: 3})
	return fmt.Sprintf("-n %s --controllers %s", c.Names, strings.Join(c.Controllers, ";"))
}

func TestElections(t *testing.T) {
	for flags, lost := range map[string]int{
		"--groups 100 --heartbeat 1s --timeout 1h": 34, // Only probes can find these masters dead.
		"--groups 6 --timeout 3s --silent --share": 2,
	} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			args := strings.Fields("elections --json --seconds 1 " + flags + " " + startControlPlane(t))
			var out strings.Builder
			var r ElectionResult
			status := runBench(t.Context(), args, &out, &out)
			if json.Unmarshal([]byte(out.String()), &r) != nil || status != 0 || r.Lost != lost || r.Seconds <= 0 {
				t.Fatalf("exit code %d: %s", status, &out)
			}
			if runBench(t.Context(), args, &out, &out) != 1 || !strings.Contains(out.String(), "has brokers") {
				t.Errorf("a cluster in use was not refused: %s", &out)
			}
		})
	}
}

// answers is a controller that answers with these codes in turn.
type answers []code.Response

func (a *answers) Call(context.Context, string, code.Request, header.Appender, []byte) (*remoting.Reply, error) {
	reply, frame := &remoting.Reply{}, remoting.AppendCommand(nil, &remoting.Command{Code: int32((*a)[0])}, nil, nil)
	*a = (*a)[1:]
	return reply, reply.Parse(frame[4:])
}

func TestASimulatedReplicaWaitsForAControllerThatLacksItsRegistration(t *testing.T) {
	f := &fleet{controllers: []string{"a", "b"}}
	lagging := &answers{code.ControllerBrokerNeedToBeRegistered, code.Success}
	_, err := f.callLeader(t.Context(), &cluster.Tool{Client: cluster.Via(lagging, 0)}, code.BrokerHeartbeat, nil, nil)
	check.NoError(t, err)

	leader := &cluster.Tool{Client: cluster.Via(&answers{code.ControllerBrokerNeedToBeRegistered, code.Success}, 0)}
	_, err = f.callLeader(t.Context(), leader, code.ControllerElectMaster, nil, nil)
	check.Equal(t, "the refusal of the leader", cluster.Code(err), code.ControllerBrokerNeedToBeRegistered)
}

func TestElectionsDoNotCountAStandIn(t *testing.T) {
	for addrs, elected := range map[string]bool{`"0":"new"`: true, `"0":"new","2":"new"`: false, `"0":"old"`: false} {
		var route body.TopicRouteData
		text := `{"brokerDatas":[{"brokerName":"g","brokerAddrs":{` + addrs + `}}]}`
		check.NoError(t, fastjson.Unmarshal([]byte(text), &route))
		err := checkRoute(&route, 1, map[string]*simReplica{"g": {id: 2, addr: "new"}})
		if (err == nil) != elected {
			t.Errorf("%s: %v", addrs, err)
		}
	}
}

// A profile reaches the commands as variables.
func TestEveryLoadTakesTheNameServersOfTheProfile(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Controllers: 1})
	run := func(names, line string) string {
		var out strings.Builder
		runBenchWith(t.Context(), map[string]string{"NAMESRV_ADDR": names}, strings.Fields(line), &out, &out)
		return out.String()
	}
	expect := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("want %q, got %s", want, got)
		}
	}
	noMaster := "name server " + c.Names + " knows no master"
	for _, l := range loads() {
		if l.name != "elections" {
			expect(run(c.Names, l.name+" -t T"), noMaster)
		}
	}
	expect(run("no address", "send -t T -n "+c.Names), noMaster)
	expect(run("", "send -t T"), "CASTOR_PROFILE")

	c.AddBroker(testcluster.Keys{"brokerName": "a"})
	c.AwaitRoute("a")
	expect(run(c.Names+";"+c.Names, "elections -groups 1 -controllers "+c.Controllers[0]), "has brokers")
}
