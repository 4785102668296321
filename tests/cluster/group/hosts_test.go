package group

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/hostcmd"
	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// A name server that knew only the new replica would give it to consumers as the master.
func TestReplicasLearnTheNameServerOfANewOne(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startBrokers(t, 2, nil)
		other := testcluster.Start(t, testcluster.Options{})
		f.AddBroker(testcluster.Keys{"namesrvAddr": other.Names + ";" + f.Names})
		f.whole()
		master, _ := f.roles()
		f.put(master, "m")
		f.until("the new name server knows all replicas", func() bool {
			route, err := cluster.Via(f.Transport, 0, other.Names).Route(t.Context(), "T")
			return err == nil && len(route.BrokerDatas) == 1 && len(route.BrokerDatas[0].BrokerAddrs) == 3 &&
				route.BrokerDatas[0].BrokerAddrs[0] == master.Addr
		})
	})
}

// startHosts starts one controller, and three replicas with an address each.
func startHosts(t *testing.T) *fixture {
	f := &fixture{testcluster.Start(t, testcluster.Options{Controllers: 1, Keys: withMetrics, FixedPorts: true})}
	for _, h := range []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"} {
		f.AddBroker(testcluster.Keys{"bindAddress": h, "brokerIP1": h, "brokerIP2": h})
	}
	f.whole()
	return f
}

func hostOf(b *dev.Server) string { return b.Conf["brokerIP1"] }

// host runs a subcommand of castor host on the host of a replica. An error holds all the output.
func (f *fixture) host(verb string, b *dev.Server, more ...string) error {
	var out strings.Builder
	program := cli.Command{Name: "host", Sub: hostcmd.Commands(f.env(&out))}
	if program.Main(f.T.Context(), append([]string{verb, hostOf(b), "-n", f.Names}, more...), &out, &out) != 0 {
		return fmt.Errorf("%s", &out)
	}
	return nil
}

// Only the controllers' leader lists a replica that is down.
func TestALostHostIsNotCalledUnknownWhileTheControllersHaveNoLeader(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startHosts(t)
		_, others := f.roles()
		lost := others[0]
		f.Crash(lost)
		f.AwaitInSync(2)
		f.Crash(f.Quorum...)
		const brief = "-timeout=5s"
		for _, err := range []error{
			f.host("drain", lost, brief), f.host("resume", lost, brief), f.host("replace", lost, "new", brief),
		} {
			if !strings.Contains(fmt.Sprint(err), "nothing was changed, because the controllers have not listed") {
				t.Errorf("without a leader: %v", err)
			}
		}
		drained := make(chan error)
		go func() { drained <- f.host("drain", lost) }()
		time.Sleep(20 * time.Second) // Two looks at a silent host take that long.
		f.Restart(f.Quorum...)
		check.NoError(t, <-drained)
	})
}

func TestDrainLastsOverRestartsAndCostsNoFailover(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startHosts(t)
		awaitReadiness := func(b *dev.Server, want int) {
			f.until(fmt.Sprint("/readyz answers ", want), func() bool {
				status, _ := f.GetWithStatus(b.Metrics(), "/readyz")
				return status == want
			})
		}
		drained, others := f.roles()
		f.healthy(3)
		check.NoError(t, f.host("drain", drained))
		f.AwaitMaster(drained.Addr)
		awaitReadiness(drained, http.StatusServiceUnavailable)
		check.Equal(t, "a second drain", strings.Contains(fmt.Sprint(f.host("drain", others[0])), "drained already"),
			true)
		out, _ := f.mqadmin("updateBrokerConfig -k drainedHost -v " + hostOf(others[0]) + " -b " + others[0].Addr)
		check.Equal(t, "a drain that has looked too early", strings.Contains(out, "drained already"), true)

		f.Shutdown(drained)
		f.Restart(drained)
		f.whole()
		awaitReadiness(drained, http.StatusServiceUnavailable)
		f.Crash(others[0])
		f.Restart(others[0])
		f.whole()
		f.put(drained, "forwarded")
		f.AwaitMaster(drained.Addr)

		check.NoError(t, f.host("resume", drained))
		awaitReadiness(drained, http.StatusOK)
		check.Equal(t, "notes on the file", f.Status(drained.Addr)["settingsOfFile"], "")
	})
}

// The group's own value would override the setting as soon as this replica has joined.
func TestReplicaThatHasNotJoinedRefusesASettingOfTheGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startBrokers(t, 0, nil)
		f.Crash(f.Quorum...)
		b := f.AddBroker(nil)
		f.until("the refusal", func() bool {
			out, ok := f.mqadmin("updateBrokerConfig -k fileReservedTime -v 720 -b " + b.Addr)
			check.Equal(t, "accepted", ok, false)
			return strings.Contains(out, "needs the master of")
		})
	})
}
