package kubecmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

const (
	// upgrade is followed by the groups, and by flags that override these.
	upgrade = "kube check -exec EXEC -cluster DefaultCluster -controllers 3 -namesrvs 1 -proxies 0 -groups "
	passed  = "allow the change"
)

func TestReplicasShrinkOneByOne_Slow(t *testing.T) {
	simnet.AloneInVirtualTime(t, func(t *testing.T) {
		r := install(t, 3, nil)
		for i, pod := range r.Brokers[:2] {
			wanted := fmt.Sprint(upgrade, "broker-a=", 2-i)
			notes := r.expect(wanted, 0, "cleanBrokerMetadata")
			r.Shutdown(pod)
			r.sends()
			r.expect(wanted, 0)
			r.obey(notes)
			r.await(upgrade+"broker-a=1", passed)
			r.sends()
			if _, out := castor(t, r.variables, r.Net, "status"); strings.Contains(out, pod.Addr) {
				t.Errorf("the removed pod is missed:\n%s", out)
			}
		}
		r.Restart(r.Brokers[:2]...) // A rollback finds their volumes.
		r.AwaitInSync(3)
		r.await("status", "all is well")
	})
}

func TestReplicasShrinkAtOnceAfterTheAdvice_Slow(t *testing.T) {
	for _, keys := range []string{"traceOn=false", "allAckInSyncStateSet=false inSyncReplicas=2", "minInSyncZones=2"} {
		simnet.AloneInVirtualTime(t, func(t *testing.T) {
			r := install(t, 3, nil)
			r.expect("config set -yes "+keys, 0)
			r.expect("topic create Orders", 0)
			r.expect("produce Orders", 0)
			r.obey(r.expect(upgrade+"broker-a=1", 1, "every send would fail"))
			r.await(upgrade+"broker-a=1", passed)
			r.Crash(r.Brokers[:2]...)
			r.sends()
			r.expect("admin printMsg -t Orders", 0, "hello")
		})
	}
}

func TestTheOnlyPodInSyncStays(t *testing.T) {
	simnet.AloneInVirtualTime(t, func(t *testing.T) {
		r := install(t, 2, nil)
		config := r.config("controller", r.Quorum[0], nil)
		r.Crash(r.Brokers[1])
		r.AwaitInSync(1)
		r.expect(upgrade+"broker-a=1", 1, "1 must be in sync, and 0")
		r.Crash(r.Brokers[0])
		r.expect(upgrade+"broker-a=1"+config, 1, "1 must be in sync, and 0")
		r.expect(upgrade+"broker-a=2"+config, 0)
		r.expect(upgrade+"broker-b=2"+config, 1, "broker-a is down")
	})
}

func TestControllersShrinkAndGrowAfterTheAdvice_Slow(t *testing.T) {
	simnet.AloneInVirtualTime(t, func(t *testing.T) {
		r := install(t, 3, nil)
		r.obey(r.expect(upgrade+"broker-a=3 -controllers 1", 1, "lose its members n1, n2"))
		r.await(upgrade+"broker-a=3 -controllers 1", passed)
		r.Crash(r.Quorum...)
		r.Quorum[0].Conf[peersKey] = "n0-" + r.Quorum[0].Addr
		r.Restart(r.Quorum[0])
		r.Crash(r.Broker(r.AwaitMaster("")))
		r.sends()

		peers := r.Quorum[1].Conf[peersKey]
		notes := r.expect(upgrade+"broker-a=3"+r.config("controller", r.Quorum[0], settings{peersKey: peers}), 0, peers)
		for _, self := range strings.Split(peers, ";")[1:] { // They have new volumes.
			check.NoError(t, r.AddController(self, strings.Split(peers, ";")))
		}
		r.obey(notes)
		time.Sleep(time.Minute)
		r.Crash(r.Quorum[0])
		r.await("status", "leader (Castor")
	})
}

func TestAGroupGoesOnlyWhenItIsRetired_Slow(t *testing.T) {
	simnet.AloneInVirtualTime(t, func(t *testing.T) {
		r := install(t, 1, nil)
		second := r.addPod("broker-b", 0)
		r.await("status", "read back: broker-a, broker-b")
		time.Sleep(time.Minute) // The groups meet.
		r.Crash(second)
		r.await(upgrade+"broker-a=1", "broker-b is down")
		r.Crash(r.Quorum...)
		r.expect(upgrade+"broker-a=1", 1, "broker-b is down")
		r.expect(upgrade+"broker-a=1,broker-b=1", 0)
		r.expect(upgrade+"broker-a=1,broker-b=1 -controllers 1", 1, "cannot shrink")
		r.Restart(r.Quorum...)
		r.Restart(second)
		r.await("status", "read back: broker-a, broker-b")
		r.obey(r.expect(upgrade+"broker-a=1", 1, "broker-b would be deleted"))
		r.expect(upgrade+"broker-a=1", 0)
	})
}

func TestFilesAreComparedWithTheServers(t *testing.T) {
	simnet.AloneInVirtualTime(t, func(t *testing.T) {
		r := install(t, 1, nil)
		with := func(key, value string) string {
			return upgrade + "broker-a=1" + r.config("broker-a", r.Brokers[0], settings{key: value})
		}
		r.expect(with("flushDiskTyp", "SYNC_FLUSH"), 0, "did you mean flushDiskType")
		r.expect(with("haListenPort", "many"), 1, "broker-a would not start")
		r.expect(with("storePathRootDir", t.TempDir()), 1, "runs with storePathRootDir")
		r.expect(with("mappedFileSizeCommitLog", "2g"), 1, "the former size")
		for name, value := range (settings{
			"ROCKETMQ_FILE_RESERVED_TIME": "0", "JAVA_OPT_EXT": "-Drocketmq.broker.diskSpaceCleanForciblyRatio=0.1",
		}) {
			r.variables[name] = value
			r.expect(with("traceOn", "true")+" -env broker-a", 1, "would be deleted")
			delete(r.variables, name)
		}
		r.expect("config set fileReservedTime=30d -yes", 0)
		r.expect(with("fileReservedTime", "72"), 0) // The file is as before, so the command's value stays.
		r.expect(with("fileReservedTime", "73"), 1, "would be deleted")
		r.obey(r.expect(with("fileReservedTime", "1d"), 1, "would be deleted"))
		r.expect(with("fileReservedTime", "1d"), 0)
		r.expect(upgrade+"broker-a=0 -json", 1, `"EXEC castor group retire broker-a -yes"`)
		moved := r.config("controller", r.Quorum[0], settings{"controllerStorePath": t.TempDir()})
		r.expect(upgrade+"broker-a=1"+moved, 1, "runs with controllerStorePath")
		r.expect(upgrade+"broker-a=1 -n 127.0.0.1:"+r.FreePort(), 0, "does not answer")
	})
}

func TestEachAdvisedSettingLetsTheChangePass(t *testing.T) {
	simnet.AloneInVirtualTime(t, func(t *testing.T) {
		r := install(t, 1, settings{"enablePropertyFilter": "true"})
		changes := settings{
			"maxMessageSize": "4096", "timerMaxDelaySec": "3", "timerCongestNumEachSlot": "1", "slaveTimeout": "300",
			"transactionMaxOpen": "1", "transactionCheckMax": "0", "transactionCheckInterval": "30",
			"popPollingSize": "0", "minLiteTTl": "15", "compactionDeleteRetentionMs": "24",
			"timerWheelEnable": "false", "litePullMessageEnable": "false", "enablePropertyFilter": "false",
			"retrieveMessageFromPopRetryTopicV1": "false", "rejectPullConsumerEnable": "true",
			"timerStopDequeue": "true", "maxPopPollingSize": "0", "rejectTransactionMessage": "true",
		}
		line := upgrade + "broker-a=1" + r.config("broker-a", r.Brokers[0], changes)
		r.obey(r.expect(line, 1, slices.Collect(maps.Keys(changes))...))
		r.expect(line, 0)
	})
}

func TestANewGroupNeedsTheSettingsOfCommands(t *testing.T) {
	simnet.AloneInVirtualTime(t, func(t *testing.T) {
		r := install(t, 1, nil)
		with := func(changes settings) string {
			return upgrade + "broker-a=1,broker-b=1" + r.config("broker-b", r.Brokers[0], changes)
		}
		r.expect(with(nil), 0)
		r.expect("config set fileReservedTime=30d -yes", 0)
		r.expect(with(nil), 1, `broker-b gets fileReservedTime="72"`, `"720"`)
		r.expect(with(settings{"fileReservedTime": "30d"}), 0)
		r.expect(with(settings{"fileReservedTime": "7d"}), 0)
		second := r.addPod("broker-b", 0)
		r.await("status", "read back: broker-a, broker-b")
		r.Crash(second)
		r.expect(with(nil), 0) // A group that is down is not new.
	})
}

func TestARefusedLoginIsNotAnOutage(t *testing.T) {
	simnet.AloneInVirtualTime(t, func(t *testing.T) {
		r := install(t, 0, settings{
			"authenticationEnabled": "true", "initAuthenticationUser": `{"username":"root","password":"a-password"}`,
			"innerClientAuthenticationCredentials": `{"accessKey":"root","secretKey":"a-password"}`,
		})
		r.addPod("broker-a", 0)
		r.AwaitRoute("broker-a")
		r.expect(upgrade+"broker-a=1", 1, "does not admit this command")
		r.variables["ROCKETMQ_ACCESS_KEY"] = "root"
		r.variables["ROCKETMQ_SECRET_KEY"] = "a-password"
		r.await(upgrade+"broker-a=1", passed)
	})
}

func TestWrongFlags(t *testing.T) {
	for line, want := range map[string]string{
		"kube check -groups a=1": "-cluster is missing", upgrade + "a": "NAME=REPLICAS",
		upgrade + "a=1,a=2": "once for each", upgrade + "a=1 -proxies -1": "proxies",
		upgrade + "a=1 -config b=file": "neither a role", upgrade + "a=1 -config a": "SET=FILE",
	} {
		if exit, out := castor(t, nil, nil, line); exit != 2 || !strings.Contains(out, want) {
			t.Errorf("%s: got %d %q, want 2 %q", line, exit, out, want)
		}
	}
}

func FuzzParseGroups(f *testing.F) {
	f.Add("broker-a=3, broker-b=0,")
	f.Fuzz(func(t *testing.T, text string) {
		if groups, err := parseGroups(text); err == nil && len(groups) != strings.Count(text, "=") {
			t.Errorf("%q is read as %v", text, groups)
		}
	})
}
