package group

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// floatingIP exists only in the simulated network.
	floatingIP      = "192.0.2.10"
	floatingAddress = floatingIP + ":10911"
	// followTime is longer than a master needs to follow its address.
	followTime = 12 * time.Second
)

// inFloatingGroup runs a test with a group on three hosts, whose master has the floating IP.
func inFloatingGroup(t *testing.T, test func(f *fixture, master *dev.Server, others []*dev.Server)) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		keys := testcluster.Merge(withMetrics, testcluster.Keys{
			"groupAddress": floatingAddress, "groupAddressFloats": "true", "listenPort": "10911",
		})
		f := &fixture{testcluster.Start(t, testcluster.Options{Controllers: 1, Keys: keys})}
		for _, h := range []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"} {
			f.AddBroker(testcluster.Keys{"bindAddress": h, "brokerIP1": h, "brokerIP2": h})
		}
		f.whole()
		master, others := f.roles()
		f.float(master)
		f.makeTopic(master.Addr, "T")
		test(f, master, others)
	})
}

func hostIP(b *dev.Server) netip.Addr { return netip.MustParseAddr(b.Conf["brokerIP1"]) }

func (f *fixture) float(holders ...*dev.Server) {
	var hosts []netip.Addr
	for _, b := range holders {
		hosts = append(hosts, hostIP(b))
	}
	simnet.Of(f.T).Float(netip.MustParseAddr(floatingIP), hosts...)
}

// mastersDuring returns the successive masters of a time, beginning with the present one.
func (f *fixture) mastersDuring(d time.Duration) (masters []string) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		masters = append(masters, f.AwaitMaster(""))
	}
	return slices.Compact(masters)
}

func (f *fixture) wantMasters(what string, d time.Duration, want ...*dev.Server) {
	f.T.Helper()
	var addrs []string
	for _, b := range want {
		addrs = append(addrs, b.Addr)
	}
	check.Equal(f.T, "the masters "+what, fmt.Sprint(f.mastersDuring(d)), fmt.Sprint(addrs))
}

func (f *fixture) wantInStatus(text string, isWell bool) {
	f.T.Helper()
	if out, ok := f.mqadmin("status --noProbes"); ok != isWell || !strings.Contains(out, text) {
		f.T.Errorf("want %q and success %t, got:\n%s", text, isWell, out)
	}
}

func TestMasterFollowsTheFloatingIPAndNoSendFails(t *testing.T) {
	inFloatingGroup(t, func(f *fixture, master *dev.Server, others []*dev.Server) {
		f.wantMasters("of a healthy group", followTime, master)
		holder := others[1]
		f.float(holder)
		time.Sleep(time.Second)
		f.wantInStatus("the address is on: "+hostIP(holder).String()+", which forwards to the master", true)
		var sent []string
		var longest time.Duration
		for end := time.Now().Add(followTime); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
			text, began := fmt.Sprint(len(sent)), time.Now()
			check.NoError(f.T, f.send(floatingAddress, "T", 0, text))
			sent, longest = append(sent, text), max(longest, time.Since(began))
		}
		f.T.Logf("the longest of %d sends took %v of virtual time", len(sent), longest)
		check.Equal(f.T, "the master", f.AwaitMaster(""), holder.Addr)
		check.Equal(f.T, "each message is there once", slices.Equal(f.texts(holder.Addr, "T", 0), sent), true)
		f.wantInStatus(hostIP(holder).String()+", with the master", true)
		has := regexp.MustCompile(`rocketmq_go_has_group_address\{.*floating="true".*\} 1`).MatchString
		check.Equal(f.T, "the holder's metric", has(f.Get(holder.Metrics(), "/metrics")), true)
		check.Equal(f.T, "another's metric", has(f.Get(master.Metrics(), "/metrics")), false)
	})
}

func TestFloatingIPOnTwoHostsOrNoneMovesNothingAndIsFound(t *testing.T) {
	inFloatingGroup(t, func(f *fixture, master *dev.Server, others []*dev.Server) {
		for _, holders := range [][]*dev.Server{others, f.Brokers, nil} {
			f.float(holders...)
			f.wantMasters(fmt.Sprint("with holders: ", len(holders)), followTime, master)
			f.wantInStatus(fmt.Sprintf("%s is on %d hosts instead of one", floatingIP, len(holders)), false)
		}
	})
}

func TestJumpingFloatingIPCausesFewSwitches(t *testing.T) {
	inFloatingGroup(t, func(f *fixture, master *dev.Server, others []*dev.Server) {
		for i := range 4 {
			f.float(others[i%2])
			f.wantMasters("while it jumps fast", 5*time.Second, master)
		}
		var masters []string
		for i := range 7 {
			f.float(others[i%2])
			masters = append(masters, f.mastersDuring(followTime)...)
		}
		check.Equal(f.T, "the switches after seven slow jumps", len(slices.Compact(masters))-1, 2)
	})
}

func TestHolderOfTheFloatingIPMustBeInSync(t *testing.T) {
	inFloatingGroup(t, func(f *fixture, master *dev.Server, others []*dev.Server) {
		holder, n := others[0], simnet.Of(f.T)
		f.put(master, "before")
		f.Crash(holder)
		f.Wipe(holder)
		n.Cut(hostIP(holder), hostIP(master))
		f.float(holder)
		f.Restart(holder)
		f.put(master, "meanwhile")
		f.wantMasters("while the wiped holder cannot copy", 2*followTime, master)
		n.Restore(hostIP(holder), hostIP(master))
		f.whole()
		f.wantMasters("once it has", followTime, master, holder)
		check.Equal(f.T, "the messages", fmt.Sprint(f.texts(holder.Addr, "T", 0)), "[before meanwhile]")
	})
}

func TestOperatorsChoiceStandsAgainstTheFloatingIP(t *testing.T) {
	inFloatingGroup(t, func(f *fixture, holder *dev.Server, others []*dev.Server) {
		time.Sleep(time.Second)
		f.elect(others[0])
		f.wantMasters("after the choice", followTime, others[0])
		f.Crash(f.Quorum...)
		f.Restart(f.Quorum...)
		f.wantMasters("after the controller's restart", 2*followTime, others[0])
		f.float(others[1])
		time.Sleep(2 * time.Second)
		f.float(holder)
		f.wantMasters("after a move", followTime, others[0], holder)
	})
}

func TestMasterFollowsNoFloatingIPDuringADrainOrAgainstTheSetting(t *testing.T) {
	inFloatingGroup(t, func(f *fixture, drained *dev.Server, _ []*dev.Server) {
		f.OK(drained.Addr, code.UpdateBrokerConfig, nil, []byte("drainedHost="+hostIP(drained).String()))
		master := f.Broker(f.AwaitMaster(drained.Addr))
		f.wantMasters("while the drained host has the address", followTime, master)
		isThird := func(b *dev.Server) bool { return b != master && b != drained }
		holder := f.Brokers[slices.IndexFunc(f.Brokers, isThird)]
		f.float(holder)
		f.wantMasters("during the drain", followTime, master)
		f.OK(master.Addr, code.UpdateBrokerConfig, nil, []byte("masterFollowsAddress=false"))
		f.OK(master.Addr, code.UpdateBrokerConfig, nil, []byte("drainedHost="))
		f.wantMasters("against the setting", followTime, master)
		f.OK(master.Addr, code.UpdateBrokerConfig, nil, []byte("masterFollowsAddress=true"))
		f.wantMasters("afterwards", followTime, master, holder)
	})
}

func TestStoppingMasterHandsOverToTheFloatingIP(t *testing.T) {
	for i := range 2 { // One of the two would have been the successor anyway.
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			inFloatingGroup(t, func(f *fixture, master *dev.Server, others []*dev.Server) {
				f.float(others[i])
				time.Sleep(time.Second)
				f.Shutdown(master)
				check.Equal(f.T, "the successor", f.AwaitMaster(master.Addr), others[i].Addr)
				f.float(others[1-i])
				f.wantMasters("of two replicas", followTime, others[i], others[1-i])
			})
		})
	}
}

// The hand-over of a master is no operator's choice.
func TestMasterFollowsTheFloatingIPAfterAHandOverElsewhere(t *testing.T) {
	inFloatingGroup(t, func(f *fixture, holder *dev.Server, _ []*dev.Server) {
		time.Sleep(time.Second)
		f.OK(holder.Addr, code.UpdateBrokerConfig, nil, []byte("drainedHost="+hostIP(holder).String()))
		master := f.Broker(f.AwaitMaster(holder.Addr))
		f.whole()
		f.OK(master.Addr, code.UpdateBrokerConfig, nil, []byte("drainedHost="))
		f.wantMasters("after the drain", followTime, master, holder)
	})
}

// clockAhead is a machine's clock that is a day ahead.
type clockAhead struct{ clock.Real }

func (c clockAhead) NowMs() int64 { return c.Real.NowMs() + (24 * time.Hour).Milliseconds() }

func TestMasterFollowsNoFloatingIPToAWrongClock(t *testing.T) {
	inFloatingGroup(t, func(f *fixture, master *dev.Server, others []*dev.Server) {
		holder := others[0]
		f.Shutdown(holder)
		holder.Clock = clockAhead{}
		f.Restart(holder)
		f.whole()
		f.float(holder)
		f.wantMasters("beside a wrong clock", 2*followTime, master)
	})
}
