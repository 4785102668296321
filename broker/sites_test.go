package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// siteKeys parses key=value pairs on top of the keys of controller mode.
func siteKeys(controller, pairs string) map[string]string {
	keys := map[string]string{
		"enableControllerMode": "true", "controllerAddr": controller, "haListenPort": "0",
		"autoCreateTopicEnable": "true", "syncBrokerMetadataPeriod": "50",
	}
	for _, pair := range strings.Fields(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		keys[key] = value
	}
	return keys
}

func (b *testBroker) awaitGuarantee(text string, takesSends bool) {
	b.t.Helper()
	b.until(text, func() bool {
		return strings.Contains(b.ha.Status().Guarantee.String(), text) &&
			(b.ha.CheckSend() == nil && b.journal.Accepting() != nil) == takesSends
	})
}

func TestSitesRequireTwoZonesAndPreferAMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		controller := startController(t)
		east := startBroker(t, siteKeys(controller, "brokerZone=east minInSyncZones=2"))
		east.awaitGuarantee("1 of the 2 required zones", false)
		west := startBroker(t, siteKeys(controller, "brokerZone=west minInSyncZones=2 "+
			"brokerElectionPriority=1 returnToPreferredMaster=true preferredMasterDelay=0"))
		west.awaitGuarantee("survives the loss of a zone", true)
		west.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))

		east.stop()
		west.awaitGuarantee("1 of the 2 required zones", false)
		west.client.ok(code.UpdateBrokerConfig, nil, "minInSyncZones=1")
		west.awaitGuarantee("the master alone", true)
		west.client.send("T", 0, "in one zone")
	})
}

func TestASiteGoesOnAloneUntilAnotherIsInSync(t *testing.T) {
	for _, promise := range []string{"minInSyncZones=2", "allAckInSyncStateSet=false inSyncReplicas=2"} {
		t.Run(promise, func(t *testing.T) { goOnAlone(t, promise) })
	}
}

func goOnAlone(t *testing.T, promise string) {
	inVirtualTime(t, func(t *testing.T) {
		controller := startController(t)
		keys := promise + " masterZone=East preferredMasterDelay=0 brokerZone="
		west := startBroker(t, siteKeys(controller, keys+"west"))
		west.awaitGuarantee("nothing is acknowledged", false)
		east := startBroker(t, siteKeys(controller, keys+"east"))
		east.awaitGuarantee("survives the loss of a zone", true)
		east.client.ok(code.UpdateBrokerConfig, nil, "masterZone=west")
		west.awaitGuarantee("survives the loss of a zone", true)
		west.wantStatus("settingsOfFile", "")

		for range 2 { // The second loss finds the promise in force again.
			east.stop()
			west.awaitGuarantee("nothing is acknowledged", false)
			time.Sleep(35 * time.Second)
			check.Equal(t, "east is behind", west.ha.Status().ZonesBehind["east"] > 30*time.Second, true)
			west.client.ok(code.UpdateBrokerConfig, nil, "soleZoneReplicas=1")
			west.awaitGuarantee("the master alone", true)
			time.Sleep(time.Minute)
			west.client.send("T", 0, "in one zone")
			east.start()
			west.until("the promise returns", func() bool { return west.configText()["soleZoneReplicas"] == "0" })
			west.awaitGuarantee("survives the loss of a zone", true)
		}
	})
}

func TestARunningConsumerSkipsNothingAfterALoss(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"autoCreateTopicEnable": "true", "brokerZone": "a"})
		lost, survivor := g.master, g.replica
		for range 3 {
			lost.client.send("T", 0, "in both logs")
		}
		groups := []string{"Ahead", "Committed", "Behind", "Split"}
		for _, group := range groups {
			lost.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup(group))
			lost.commitOffset(group, "T", 0, 1)
		}
		id := survivor.ha.ReplicaID()
		survivor.stop()
		lost.awaitGuarantee("the master alone", true)
		for range 3 {
			lost.client.send("T", 0, "lost")
		}
		lost.stop()
		survivor.start()
		elect := rocketmq.WithFields(&header.ElectMasterRequest{
			ClusterName: "DefaultCluster", BrokerName: "b", BrokerID: id, DesignateElect: true,
		}, election.FieldAcceptLoss, "true")
		survivor.until("the loss is accepted", func() bool {
			_, _ = survivor.client.Call(t.Context(), g.controller, code.ControllerElectMaster, elect, nil)
			return survivor.journal.Accepting() != nil
		})
		for range 5 {
			survivor.client.send("T", 0, "new")
		}
		survivor.restart()
		survivor.awaitGuarantee("the master alone", true)

		survivor.commitOffset("Committed", "T", 0, 6)
		read := func(group string, at int64) string { return survivor.client.read(pullRequest(group, "T", 0, at)) }
		check.Equal(t, "a consumer that is ahead", read("Ahead", 6), "PULL_OFFSET_MOVED 1")
		check.Equal(t, "one that has committed there", read("Committed", 6), "PULL_OFFSET_MOVED 3")
		check.Equal(t, "one that is behind", read("Behind", 3), "SUCCESS 8")
		survivor.restart()
		survivor.awaitGuarantee("the master alone", true)
		check.Equal(t, "while the former master may still serve it", read("Behind", 6), "PULL_OFFSET_MOVED 1")
		lost.start()
		survivor.until("both are in sync", func() bool { return len(survivor.ha.Assigned().SyncStateSet) == 2 })
		check.Equal(t, "after its return", read("Behind", 3), "SUCCESS 8")
		time.Sleep(time.Second)
		behind := offset.Key{Group: "Behind", Topic: "T"}
		check.Equal(t, "a doubt is left", survivor.offsets.MayBeOutdated(behind), false)

		// While a site is alone, a member of the group can still arrive from the other one.
		survivor.client.ok(code.UpdateBrokerConfig, nil, "soleZoneReplicas=1")
		check.Equal(t, "the member in this site", read("Split", 3), "SUCCESS 8")
		survivor.commitOffset("Split", "T", 0, 5)
		for range 5 {
			survivor.client.send("T", 0, "newer")
		}
		survivor.commitOffset("Split", "T", 0, 11)
		check.Equal(t, "the one from the other site", read("Split", 11), "PULL_OFFSET_MOVED 5")
		check.Equal(t, "its next pull", read("Split", 5), "SUCCESS 13")
		check.Equal(t, "and the one after", read("Split", 13), "PULL_NOT_FOUND 13")
	})
}

func TestSitesStartAReplicaAtTheLastSegment(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		controller := startController(t)
		master := startBroker(t, siteKeys(controller, ""))
		master.awaitGuarantee("the master alone", true)
		master.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		for range 10 {
			master.client.send("T", 0, strings.Repeat("x", 900<<10))
		}
		late := startBroker(t, siteKeys(controller, "syncFromLastFile=true"))
		late.until("the replica has caught up", func() bool {
			return late.store.Dispatched() == master.store.Log.End()
		})
		if got, want := late.store.Log.Min(), 2*master.store.Log.SegmentSize(); got != want {
			t.Fatalf("the log begins at %d, want %d", got, want)
		}
		for _, offset := range []int64{0, 9} {
			if rc, list := late.client.pull("G", "T", 0, offset); len(list) == 0 || list[0].QueueOffset() != offset {
				t.Errorf("a pull at %d got %s with %d messages", offset, rc, len(list))
			}
		}
		master.client.ok(code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{
			Topic: "T", Group: "G", IsForce: true, Offset: header.Some[int64](1), QueueID: header.Some[int32](0),
		}, nil)
		late.until("the reset reaches the replica's consumer", func() bool {
			rc, _ := late.client.pull("G", "T", 0, 10)
			return rc == code.PullOffsetMoved
		})
		if set := master.ha.Status().Role.SyncStateSet; len(set) != 1 {
			t.Fatalf("a replica without the earlier segments is in the set %v", set)
		}
		late.stop()
		delete(late.keys, "syncFromLastFile")
		late.start()
		master.awaitGuarantee("all 2 replicas", true)
	})
}

func TestSitesNameBothContradictoryKeys(t *testing.T) {
	for _, pairs := range []string{
		"minInSyncZones=2 brokerZone=",
		"minInSyncZones=2 enableControllerMode=false",
		"returnToPreferredMaster=true enableControllerMode=false",
		"returnToPreferredMaster=true asyncLearner=true",
		"masterZone=a enableControllerMode=false",
		"masterZone=a allAckInSyncStateSet=false",
		"returnToPreferredMaster=true allAckInSyncStateSet=false",
	} {
		_, _, err := conf.Load[conf.Broker]("", siteKeys("127.0.0.1:1", "brokerZone=a "+pairs), nil)
		for _, pair := range strings.Fields(pairs) {
			if err == nil || !strings.Contains(err.Error(), strings.TrimSuffix(pair, "=")) {
				t.Errorf("%s: got %v", pairs, err)
			}
		}
	}
}
