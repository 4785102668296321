package group

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// These tests follow the recipes of docs/operate/recovery.md and docs/operate/backup.md.

func TestAcceptingALoss(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startFixed(t, 3, nil)
		master, others := f.roles()
		behind, ahead := others[0], others[1]
		f.put(master, "kept")
		f.Crash(behind)
		f.put(master, "the surplus")
		f.until("the surplus is confirmed", func() bool { return len(f.texts(ahead.Addr, "T", 0)) == 2 })
		f.Crash(master, ahead)
		f.Restart(behind)

		f.awaitOutput("status", "the election waits for replica")
		command := f.wayOut()
		out, ok := f.mqadmin(strings.TrimSuffix(command, " --acceptLoss"))
		_, eligible, _ := strings.Cut(out, "eligible are")
		if ok || !strings.Contains(eligible, master.Addr) || !strings.Contains(eligible, ahead.Addr) {
			t.Fatalf("without the flag, want a refusal that names %s and %s: %s", master.Addr, ahead.Addr, out)
		}
		f.mustAdmin(command)
		f.Restart(master, ahead)
		f.healthy(3)
		f.put(behind, "new")
		f.wantEverywhere(f.Brokers, "kept", "new")

		for _, b := range []*dev.Server{master, ahead} {
			files, err := filepath.Glob(b.StorePath("truncated", "*"))
			check.NoError(t, err)
			if !slices.ContainsFunc(files, func(path string) bool {
				data, err := os.ReadFile(path)
				return err == nil && bytes.Contains(data, []byte("the surplus"))
			}) {
				t.Errorf("%s has not kept its surplus in %q", b.Addr, files)
			}
		}
	})
}

func TestUncleanElectionIsReportedUntilItIsDismissed(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startFixed(t, 3, withMetrics)
		master, others := f.roles()
		behind, ahead := others[0], others[1]
		f.put(master, "kept")
		f.Crash(behind)
		f.put(master, "lost")
		f.Crash(master, ahead)
		f.Restart(behind)
		for _, addr := range f.Controllers {
			f.mustAdmin("updateControllerConfig -a " + addr + " -k enableElectUncleanMaster -v true")
		}
		f.awaitOutput("status", "may have lost acknowledged messages")
		f.Wipe(master, ahead)
		f.Restart(master, ahead)
		f.AwaitInSync(3)
		restartAll := func() {
			for _, s := range slices.Concat(f.Quorum, f.Brokers) {
				f.Crash(s)
				f.Restart(s)
				f.AwaitInSync(3)
			}
		}
		restartAll()
		f.awaitOutput("status", "may have lost acknowledged messages")
		f.mustAdmin("dismissMissedMessages --all")
		restartAll()
		f.wantGauge(behind, "rocketmq_go_unclean_log", "0")
	})
}

func TestRevivingTheQuorum(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startFixed(t, 3, nil)
		master, _ := f.roles()
		f.put(master, "before")
		survivor, lost := f.Quorum[0], f.Quorum[1:3]
		revive := "reviveQuorum -a " + survivor.Addr
		if out, ok := f.mqadmin(revive); ok || !strings.Contains(out, "the quorum is not lost") {
			t.Fatalf("while a majority answers: %s", out)
		}
		for _, m := range lost {
			f.Shutdown(m)
		}
		f.awaitOutput("status", "no controller leads(?s:.*)castor admin reviveQuorum -a ")
		f.put(master, "meanwhile")
		f.until("the survivor has given up its leader", func() bool {
			out, ok := f.mqadmin(revive)
			if !ok && !strings.Contains(out, "the quorum is not lost") {
				t.Fatal(out)
			}
			return ok
		})
		f.healthy(3)
		f.awaitOutput("history", "revived in the zone: - -> any")

		setPeers := func(peers []string, last string) {
			list := strings.Join(peers, ";")
			f.mustAdmin("updateControllerConfig -a " + survivor.Addr + " -k controllerDLegerPeers -v " + list)
			f.until("the quorum is "+list, func() bool {
				out, _ := f.mqadmin("getControllerMetaData -a " + last)
				return strings.Count(out, "#Peer:") == len(peers)
			})
		}
		peers := []string{"n0-" + survivor.Addr}
		for i, m := range lost {
			peers = append(peers, fmt.Sprintf("n%d-%s", 3+i, m.Addr))
			check.NoError(t, f.AddController(peers[1+i], peers))
			setPeers(peers, m.Addr)
		}
		setPeers(peers[1:], lost[1].Addr) // The added controllers hold everything that a failover needs.
		f.Shutdown(survivor)
		f.Controllers = f.Controllers[1:]
		f.healthy(3)
		master, _ = f.roles()
		f.Crash(master)
		f.put(f.Broker(f.AwaitMaster(master.Addr)), "after")
		f.Restart(master)
		f.wantEverywhere(f.Brokers, "before", "meanwhile", "after")
	})
}

func TestRestoringOneOfTwoGroups(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startFixed(t, 3, nil)
		group := slices.Clone(f.Brokers)
		master, _ := f.roles()
		f.put(master, "saved")
		other := f.AddBroker(map[string]string{"brokerName": "broker-b"})
		f.put(other, "one")
		f.AddBroker(map[string]string{"brokerName": "broker-b"})
		const otherEpoch = `#MasterEpoch\s+\d+`
		describeOther := "getSyncStateSet -a " + f.Controllers[0] + " -b broker-b"
		epoch := f.awaitOutput(describeOther, otherEpoch)

		file := f.backUp()
		f.put(master, "not saved")
		f.Crash(group...)
		f.Wipe(group...)
		f.restore(group[0], file)

		command := f.wayOut()
		f.put(other, "two")
		f.mustAdmin(command)
		f.Restart(group[1:]...)
		f.awaitOutput("status", "all 3 replicas")
		f.put(group[0], "new")
		f.wantEverywhere(group, "saved", "new")
		if got := f.texts(other.Addr, "T", 0); !slices.Equal(got, []string{"one", "two"}) {
			t.Errorf("the other group holds %q", got)
		}
		if got := f.awaitOutput(describeOther, otherEpoch); got != epoch {
			t.Errorf("the other group went from %s to %s", epoch, got)
		}
	})
}

func TestStoreOfAnotherGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		elsewhere := startFixed(t, 1, nil)
		foreign := elsewhere.Brokers[0]
		elsewhere.put(foreign, "foreign 1", "foreign 2", "foreign 3")
		elsewhere.until("the store knows its group", func() bool {
			text, _ := os.ReadFile(foreign.StorePath("castor.identity"))
			return bytes.Contains(text, []byte(`"Group"`))
		})
		elsewhere.Crash(foreign)

		f := startFixed(t, 2, nil)
		master, others := f.roles()
		f.put(master, "own")
		misplaced := f.AddBroker(map[string]string{"storePathRootDir": foreign.StorePath()})
		wantNoRoute := func() {
			t.Helper()
			route := f.OK(f.Names, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: "T"}, nil).Body
			if bytes.Contains(route, []byte(misplaced.Addr)) {
				t.Errorf("the route names %s: %s", misplaced.Addr, route)
			}
		}
		f.awaitOutput("status", "this store holds the log of another group")
		wantNoRoute()
		f.Crash(master)
		if next := f.AwaitMaster(master.Addr); next != others[0].Addr {
			t.Fatalf("%s is master, want %s", next, others[0].Addr)
		}
		f.Restart(master)
		f.put(others[0], "later")
		wantNoRoute()

		f.Crash(misplaced)
		f.Wipe(misplaced)
		f.Restart(misplaced)
		f.wantEverywhere(f.Brokers, "own", "later")
	})
}
