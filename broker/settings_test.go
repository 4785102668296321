package broker

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/settings"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// edit restarts a broker with other values in its file.
func (b *testBroker) edit(lines ...string) {
	b.t.Helper()
	b.stop()
	for _, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		b.keys[key] = value
	}
	b.start()
}

func (b *testBroker) awaitRetention(hours int32) {
	b.t.Helper()
	b.until("the retention is the group's", func() bool { return b.conf.Load().FileReservedTime == hours })
}

func (b *testBroker) statusOf(key string) string {
	b.t.Helper()
	return decode[body.KVTable](b.t, b.client.ok(code.GetBrokerRuntimeInfo, nil, nil).Body).Table[key]
}

func (b *testBroker) wantStatus(key, part string) {
	b.t.Helper()
	if got := b.statusOf(key); !strings.Contains(got, part) || part == "" && got != "" {
		b.t.Errorf("%s is %q, want %q in it", key, got, part)
	}
}

func (b *testBroker) awaitMastership() {
	b.t.Helper()
	b.until("it is the master", func() bool { return b.journal.Writable() != nil && b.ha.CheckSend() == nil })
}

func (g *testGroup) awaitWhole() {
	g.master.t.Helper()
	g.master.until("both replicas are in sync", func() bool {
		if g.replica.ha.Role().IsMaster {
			g.master, g.replica = g.replica, g.master
		}
		return g.master.journal.Writable() != nil && len(g.master.ha.Status().Acked) == 1 &&
			len(g.master.ha.Assigned().SyncStateSet) == 2 && g.replica.ha.HearsMaster()
	})
	time.Sleep(2 * time.Second)
}

// rebuild replaces the replica by one with an empty store, and with other keys.
func (g *testGroup) rebuild(t *testing.T, keys map[string]string) {
	g.replica.stop()
	all := maps.Clone(g.replica.keys)
	maps.Copy(all, keys)
	delete(all, "storePathRootDir")
	g.replica = startBroker(t, all)
	g.awaitWhole()
}

func TestSettingReachesEveryReplicaAndOutlastsItsMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"fileReservedTime": "1"})
		g.replica.setKeys("fileReservedTime=720", "flushDiskType=ASYNC_FLUSH", "deleteFileBatchMax=3")
		for b, batch := range map[*testBroker]string{g.master: "10", g.replica: "3"} {
			shown := b.configText()
			got := [3]string{shown["fileReservedTime"], shown["flushDiskType"], shown["deleteFileBatchMax"]}
			check.Equal(t, "keys", got, [3]string{"720", "ASYNC_FLUSH", batch})
			b.setKeys("fileReservedTime=720")
		}
		g.replica.client.refused(code.UpdateBrokerConfig, nil, "fileReservedTime=5\ndeleteFileBatchMax=0",
			code.InvalidParameter, "deleteFileBatchMax")

		old := g.master
		old.prepare = func(b *Broker) { check.Equal(t, "hours before Run", b.conf.Load().FileReservedTime, 720) }
		old.restart()
		g.awaitWhole()
		g.rebuild(t, nil)
		g.master.awaitRetention(720)
		g.replica.awaitRetention(720)
		g.replica.wantStatus("settingsOfFile", `fileReservedTime is "720" in the broker group and "1" in the file`)
		check.Equal(t, "warnings", g.replica.logs.FilterMessageSnippet("override those of the file").Len(), 1)

		heal := g.replica.cutOff(g.master.Addr())
		g.replica.client.refused(code.UpdateBrokerConfig, nil, "fileReservedTime=5\ndeleteFileBatchMax=4",
			code.ServiceNotAvailable, "needs the master of b")
		check.Equal(t, "the key of the process", g.replica.conf.Load().DeleteFileBatchMax, 10)
		g.replica.setKeys("deleteFileBatchMax=4")
		heal()
	})
}

func TestStatusListsOnlySettingsThatTheFileNames(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		path := filepath.Join(t.TempDir(), "broker.conf")
		check.NoError(t, os.WriteFile(path, []byte("flushDiskType=SYNC_FLUSH\n"), 0o600))
		g.replica.edit("brokerConfigPath=" + path)
		g.awaitWhole()
		g.master.setKeys("fileReservedTime=720", "flushDiskType=ASYNC_FLUSH")
		g.replica.awaitRetention(720)
		check.Equal(t, "the note", g.replica.statusOf("settingsOfFile"),
			`flushDiskType is "ASYNC_FLUSH" in the broker group and "SYNC_FLUSH" in the file`)
	})
}

func TestSettingInAnEditedFileIsProposedOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.replica.edit("fileReservedTime=100", "traceTopicEnable=true")
		g.master.awaitRetention(100)
		g.master.wantStatus("settingsUnapplied",
			`traceTopicEnable is "false" here and "true" in the broker group, until`)

		g.master.setKeys("fileReservedTime=200")
		g.replica.restart()
		g.awaitWhole()
		g.replica.stop() // Without its memory, a replica cannot tell an edit from a stale file.
		check.NoError(t, os.Remove(g.replica.store.Dir("castor.settings")))
		g.replica.edit("fileReservedTime=1")
		g.awaitWhole()
		g.master.restart()
		g.awaitWhole()
		for _, b := range []*testBroker{g.master, g.replica} {
			check.Equal(t, "hours", b.conf.Load().FileReservedTime, 200)
			check.Equal(t, "a key that needs a restart", b.conf.Load().TraceTopicEnable, true)
			b.wantStatus("settingsUnapplied", "")
			b.wantStatus("settingsUnlogged", "")
		}
	})
}

// Only a restored store may propose a longer retention unasked.
func TestReplicaWithoutItsMemoryTakesTheShorterRetentionOfItsGroup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"fileReservedTime": "720"})
		g.awaitWhole()
		g.master.setKeys("fileReservedTime=48")
		g.replica.awaitRetention(48)
		g.replica.stop()
		check.NoError(t, os.Remove(g.replica.store.Dir("castor.settings")))
		g.replica.start()
		g.awaitWhole()
		time.Sleep(5 * time.Second)
		for _, b := range []*testBroker{g.master, g.replica} {
			check.Equal(t, "hours", b.conf.Load().FileReservedTime, 48)
		}
	})
}

// The broker writes a change into the file. Neither that value nor a new copy of the original is an edit.
func TestSettingThatTheBrokerWroteIsNoEdit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startWithFiles(t, 2)
		original := g[0].fileText()
		g[0].setKeys("fileReservedTime=100")
		check.Equal(t, "the file", strings.HasPrefix(g[0].fileText(), "fileReservedTime=100\n# The broker wrote"), true)
		g[1].setKeys("fileReservedTime=50")
		for _, text := range []string{g[0].fileText(), original} { // It may return after any number of starts.
			g[0].restartWithFile(text)
			wantHours(g, 50, 0)
		}
	})
}

func TestSettingsOfAReplicaThatWasAwayDeleteNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startFilledGroup(t)
		master, away := g[0], g[2]
		master.setKeys("fileReservedTime=0", "cleanFileForciblyEnable=false")
		away.awaitRetention(0)
		away.stop()
		master.until("the replica has left", func() bool { return len(master.ha.Assigned().SyncStateSet) == 2 })
		master.setKeys("fileReservedTime=720")
		heal := away.cutOff(master.Addr())
		away.edit("diskSpaceCleanForciblyRatio=10", "diskMaxUsedSpaceRatio=10")
		check.NoError(t, away.store.Clean(true))
		away.want("the start of the log", away.store.Log.Min(), int64(0))
		heal()
		away.awaitRetention(720)
		away.want("stale", away.settings.Stale(), false)
	})
}

func TestSettingOfTheRuleWorksBelowTheMinimum(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"minInSyncReplicas": "2"})
		g.replica.stop()
		g.master.until("it keeps progress aside", func() bool { return g.master.ha.Role().Aside })
		g.master.client.refused(code.UpdateBrokerConfig, nil, "fileReservedTime=5", code.ServiceNotAvailable, "too few")
		r := g.master.client.ok(code.UpdateBrokerConfig, nil, "minInSyncReplicas=1")
		check.Equal(t, "a remark", strings.Contains(string(r.Remark), "in force on the master"), true)
		g.master.until("it is logged", func() bool {
			return g.master.store.State.Settings()["minInSyncReplicas"] == "1"
		})
		g.replica.start()
		g.replica.until("the replica has it", func() bool { return g.replica.conf.Load().MinInSyncReplicas == 1 })
	})
}

func securedReplicas() map[string]string {
	return secured(map[string]string{
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"inner-password"}`,
	})
}

func TestSettingsKeepAWeakReplicaFromServing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, securedReplicas())
		g.master.login("root").send("T", 0, "private")
		g.rebuild(t, map[string]string{"authenticationEnabled": "false", "authorizationEnabled": "false"})
		weak, master := g.replica, g.master
		weak.client.refused(code.PullMessage, pullRequest("G", "T", 0, 0), nil, code.ServiceNotAvailable, "weaker")
		weak.client.refused(code.UpdateBrokerConfig, nil, "traceOn=false", code.ServiceNotAvailable, "weaker")
		weak.wantStatus("weakProtection", "authenticationEnabled, authorizationEnabled")
		check.Equal(t, "ready", weak.readiness.Ready() == nil, false)

		elect := &header.ElectMasterRequest{
			ClusterName: "DefaultCluster", BrokerName: "b", BrokerID: weak.ha.ReplicaID(), DesignateElect: true,
		}
		r := check.Must(weak.client.Call(t.Context(), g.controller, code.ControllerElectMaster, elect, nil))
		check.Equal(t, string(r.Remark), strings.Contains(string(r.Remark), "is not healthy"), true)
		master.awaitMastership()
		master.stop()
		time.Sleep(10 * time.Second)
		check.Equal(t, "elected", weak.ha.Role().IsMaster, false)
		weak.edit("authenticationEnabled=true", "authorizationEnabled=true")
		master.start()
		g.awaitWhole()
		_, list := weak.login("root").pull("G", "T", 0, 0)
		check.Equal(t, "messages", strings.Join(bodies(list), ","), "private")
	})
}

func TestSettingsLetProtectionChangeOneReplicaAtATime(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		keys := securedReplicas()
		keys["authLogOnly"] = "true"
		g := startGroup(t, keys)
		for _, value := range []string{"false", "true"} {
			for _, b := range []*testBroker{g.replica, g.master} {
				b.edit("authLogOnly=" + value)
				g.awaitWhole()
				g.master.login("root").send("T", 0, "x")
				g.replica.login("root").send("T", 0, "x")
			}
			time.Sleep(settleTime)
			check.Equal(t, "the row", g.master.store.State.Settings()["authLogOnly"], value)
			status := g.replica.settings.Status()
			check.Equal(t, "differences", len(status.Unapplied)+len(status.Unlogged), 0)
		}
	})
}

func TestSettingsDropACheckOnlyWhenMostFilesDo(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, securedReplicas())
		g.master.login("root").send("T", 0, "private")
		first, second := g.replica, g.master
		first.edit("authenticationEnabled=false", "authorizationEnabled=false")
		g.awaitWhole()
		time.Sleep(10 * time.Second)
		first.client.refused(code.PullMessage, pullRequest("G", "T", 0, 0), nil, code.ServiceNotAvailable, "weaker")
		check.Equal(t, "the row", second.store.State.Settings()["authenticationEnabled"], "true")
		second.edit("authenticationEnabled=false", "authorizationEnabled=false")
		for _, b := range []*testBroker{first, second} {
			b.until("it serves", func() bool { _, list := b.client.pull("G", "T", 0, 0); return len(list) == 1 })
		}
	})
}

func TestSettingsAreProposedOnlyByReplicas(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		const proposal = `{"group":"b","values":{"aclEnable":"true"}}`
		g.master.client.refused(code.SyncGroupSettings, nil, proposal, code.NoPermission, "only a replica")
		g.master.client.refused(code.SyncGroupSettings, nil, `{"group":"b","history":{"entry":{}}}`,
			code.NoPermission, "only a replica")
		g.master.client.refused(code.SyncGroupSettings, nil, "{", code.InvalidParameter, "malformed")
		g.master.client.refused(code.SyncGroupSettings, nil, `{"group":"c"}`, code.ServiceNotAvailable, "master")
		_, err := g.master.settings.Accept(settings.Proposal{Group: "b", Values: map[string]string{"listenPort": "1"}})
		check.Equal(t, "a key of the process is refused", err != nil, true)
	})
}

func TestSettingsOfASingleBroker(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, secured(nil))
		b.login("root").ok(code.UpdateBrokerConfig, nil, "fileReservedTime=720")
		b.stop() // A restore has no memory either.
		check.NoError(t, os.Remove(b.store.Dir("castor.settings")))
		b.edit("authenticationEnabled=false", "authorizationEnabled=false")
		b.client.send("T", 0, "x")
		check.Equal(t, "hours", b.conf.Load().FileReservedTime, 720)
		b.edit("fileReservedTime=9")
		check.Equal(t, "hours after an edit", b.conf.Load().FileReservedTime, 9)
	})
}

// The manual says to raise the retention in the file, because the messages of an old backup are old.
func TestSettingsOfABackupDoNotShortenTheRetention(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		old := startGroup(t, map[string]string{"fileReservedTime": "100", "traceOn": "false"})
		old.awaitWhole()
		for inFile, want := range map[string]int32{"5000": 5000, "72": 100} {
			b := startBroker(t, map[string]string{
				"enableControllerMode": "true", "controllerAddr": startController(t), "haListenPort": "0",
				"storePathRootDir": restoredStore(t, old.master, func() {}), "fileReservedTime": inFile,
			})
			for range 2 {
				b.awaitMastership()
				time.Sleep(time.Second)
				check.Equal(t, "hours", b.conf.Load().FileReservedTime, want)
				check.Equal(t, "another key", b.conf.Load().TraceOn, false)
				b.restart()
			}
		}
	})
}

func TestSettingsShowTheMajorityOfDLedger(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, map[string]string{
			"enableDLegerCommitLog": "true", "dLegerPeers": "n0-" + startController(t), "dLegerSelfId": "n0",
			"haListenPort": "0",
		})
		b.awaitMastership()
		check.Equal(t, "by default", b.configText()["allAckInSyncStateSet"], "false")
		b.setKeys("allAckInSyncStateSet=true")
		b.restart()
		check.Equal(t, "once it is set", b.configText()["allAckInSyncStateSet"], "true")
	})
}

func TestSettingsOfASyncMasterNeedNoSlave(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, map[string]string{"brokerRole": "SYNC_MASTER", "inSyncReplicas": "2", "haListenPort": "0"})
		b.setKeys("inSyncReplicas=1")
		time.Sleep(time.Second) // The master reads its rule at intervals.
		b.client.send("T", 0, "x")
	})
}
