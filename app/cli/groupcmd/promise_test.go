package groupcmd

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

func (g *growing) setting(group, key string) string {
	return check.Must(g.client.BrokerConfig(g.t.Context(), g.addr[group]))[key]
}

func TestAnAddedGroupGetsTheClustersSettings(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, testcluster.Keys{"flushDiskType": "ASYNC_FLUSH"}, "a", "b")
		g.setUp("updateTopic -b @a -t Payments",
			"updateBrokerConfig -b @a -k flushDiskType -v SYNC_FLUSH",
			"updateBrokerConfig -b @a -k fileReservedTime -v 720",
			"updateBrokerConfig -b @b -k cleanFileForciblyEnable -v false")
		g.add("b -dry-run", `fileReservedTime: "72" -> "720"`, `cleanFileForciblyEnable is "false" on b`)
		check.Equal(t, "after the dry run", g.setting("b", "fileReservedTime"), "72")
		g.add("b -yes", "b is added")
		for key, want := range map[string]string{
			"flushDiskType": "SYNC_FLUSH", "fileReservedTime": "720", "cleanFileForciblyEnable": "false",
		} {
			check.Equal(t, key, g.setting("b", key), want)
		}
		g.add("b", "b needs no change")
		g.setUp("updateBrokerConfig -b @a -k fileReservedTime -v 800")
		g.add("b -yes", "b is added")
		check.Equal(t, "a setting alone", g.setting("b", "fileReservedTime"), "800")
	})
}

func TestAddStopsAtSettingsThatItCannotCopy(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.addr["c"] = g.AddBroker(testcluster.Keys{"brokerName": "c", "messageDelayLevel": "1s 2s"}).Addr
		g.AwaitRoute("c")
		g.setUp("updateTopic -b @a -t T", "updateTopic -b @b -t T",
			"updateBrokerConfig -b @a -k fileReservedTime -v 720")
		g.add("c -yes", `fileReservedTime is "720" on a, "72" on b`, "failed: nothing was changed")
		g.add("c -yes -like a", `messageDelayLevel is "1s 2s" on c`, "failed: some settings cannot be copied")
		check.Equal(t, "topic", g.topic("c", "T").TopicName, "")
		g.add("c -yes -like a -incomplete", "c is added")
		check.Equal(t, "retention", g.setting("c", "fileReservedTime"), "720")
	})
}

func TestStatusNamesATopicWhoseGroupsPromiseDifferentThings(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		status := func() string {
			out, _ := g.mqadmin("status")
			return out
		}
		g.setUp("updateTopic -b @a -t OnlyA", "updateTopic -b @b -t OnlyB",
			"updateBrokerConfig -b @a -k fileReservedTime -v 720")
		g.expect(status(), "all is well")
		g.setUp("updateTopic -c DefaultCluster -t Payments")
		out := g.expect(status(), `the broker groups of "Payments" promise different things: fileReservedTime is `+
			"720 on a, 72 on b; run `castor config set fileReservedTime=720 -broker b`", "needs attention")
		check.Equal(t, "it names other topics", strings.Contains(out, "Only"), false)
		g.setUp("updateBrokerConfig -b @b -k fileReservedTime -v 720")
		g.expect(status(), "all is well")
	})
}

func TestAnInterruptedHoldEndsDespiteWhatCannotBeCopied(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startIdle(t)
		g.addr["c"] = g.AddBroker(testcluster.Keys{"brokerName": "c", "messageDelayLevel": "1s 2s"}).Addr
		g.AwaitRoute("c")
		g.leaveHold()
		g.add("c -yes", "Cannot be copied", "c is added")
		g.awaitSenders("Keys", "a c")
	})
}
