package broker

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// coldGroup is a group under a controller whose replicas share a folder.
type coldGroup struct {
	t      *testing.T
	folder string
	keys   map[string]string
	live   []*testBroker
}

func newColdGroup(t *testing.T) *coldGroup {
	g := &coldGroup{t: t, folder: t.TempDir()}
	g.keys = map[string]string{
		"coldStorePath": g.folder, "enableControllerMode": "true", "controllerAddr": startController(t),
		"minInSyncReplicas": "1",
	}
	for pair := range slices.Chunk(coldStoreKeys, 2) {
		g.keys[pair[0]] = pair[1]
	}
	return g
}

// join starts a replica with further keys, and waits until it is in sync.
func (g *coldGroup) join(pairs ...string) popBroker {
	keys := maps.Clone(g.keys)
	for pair := range slices.Chunk(pairs, 2) {
		keys[pair[0]] = pair[1]
	}
	g.live = append(g.live, startKillable(g.t, keys))
	g.awaitMaster()
	return popBroker{testBroker: g.live[len(g.live)-1]}
}

func (g *coldGroup) awaitMaster() *testBroker {
	i := -1
	g.live[0].until("a master with all replicas in sync", func() bool {
		i = slices.IndexFunc(g.live, func(b *testBroker) bool {
			return b.journal.Accepting() != nil && len(b.ha.Status().Role.SyncStateSet) == len(g.live)
		})
		return i >= 0
	})
	return g.live[i]
}

func (g *coldGroup) kill(b *testBroker) *testBroker {
	b.stop()
	g.live = slices.DeleteFunc(g.live, func(other *testBroker) bool { return other == b })
	return g.awaitMaster()
}

func (b *testBroker) awaitStatus(key, part string) {
	b.t.Helper()
	b.until(key+" has "+part, func() bool { return strings.Contains(b.gauges.Status()[key], part) })
}

func TestColdStoreRetentionBelongsToTheGroup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := newColdGroup(t)
		first := g.join("coldStoreReservedTime", "5")
		follower := g.join("coldStoreReservedTime", "5")
		first.client.send("T", 0, "a")
		follower.awaitColdOnly(first.sealSegment())
		groupHours := func(b popBroker) int64 { return b.store.ColdStatus().Catalog.Retention.Hours }
		first.until("the first master's value is the group's", func() bool { return groupHours(first) == 5 })
		follower.setKeys("coldStoreReservedTime=-1")
		first.equal("hours after a command to a follower", groupHours(first), int64(-1))
		follower.until("the command is followed", func() bool {
			return follower.conf.Load().ColdStoreReservedTime == -1
		})

		check.Must(follower.updateConfig([]byte("coldStoreReservedTime=1"))) // This stands for a stale file.
		follower.awaitStatus("coldStoreConflict", "coldStoreReservedTime is 1 here and -1 for the group")
		check.Must(follower.updateConfig([]byte("coldStoreDeleteAll=true")))
		follower.awaitStatus("coldStoreConflict", "coldStoreDeleteAll")
		master := popBroker{testBroker: g.kill(first.testBroker)}
		whole := string(master.client.ok(code.GetBrokerConfig, nil, nil).Body)
		master.client.ok(code.UpdateBrokerConfig, nil, whole)
		master.awaitColdOnly(master.sealSegment())
		master.awaitPulled("a")
		master.equal("hours", master.gauges.Status()["coldStoreReservedHours"], "-1")

		master.setKeys("coldStoreReservedTime=1") // The same value is now a command.
		master.equal("hours", groupHours(master), int64(1))
		master.equal("active", master.store.ColdStatus().Catalog.Active, true)
		last := g.join("coldStoreReservedTime", "1")
		master.setKeys("coldStoreDeleteAll=true")
		master.until("all objects are deleted", func() bool { return len(coldObjects(g.folder)) == 0 })
		last.until("the command is followed", func() bool { return last.conf.Load().ColdStoreDeleteAll })
	})
}

func TestColdStoreWithALostObjectAfterFailover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := newColdGroup(t)
		first := g.join()
		var lost string
		for _, body := range []string{"a", "lost", "c"} {
			at := first.store.Log.End()
			first.client.send("T", 0, body, message.PropKeys, "k "+body)
			first.client.send("Only"+body, 0, body)
			first.awaitColdOnly(first.sealSegment())
			if body == "lost" {
				lost = first.store.ColdStatus().Catalog.Find(at).Key
			}
		}
		first.client.refused(code.GiveUpColdObject, nil, lost, code.SystemError, "is intact")
		first.equal("removal", os.Remove(g.folder+"/"+lost), nil)
		first.awaitStatus("coldStoreBadObjectKeys", lost+" is missing")
		found := func(b popBroker) string {
			return strings.Join(bodies(b.client.records(b.client.ok(code.QueryMessage, &queryForKeyK, nil).Body)), " ")
		}
		first.equal("by key", found(first), "a c")

		g.join()
		b := popBroker{testBroker: g.kill(first.testBroker)}
		b.awaitStatus("coldStoreRestoring", "false")
		b.awaitStatus("coldStoreBadObjectKeys", lost+" is missing")
		b.equal("by key", found(b), "a c")
		for offset, want := range map[int64]string{0: "[a]", 2: "[c]"} {
			reply := b.client.ok(code.PullMessage, pullRequest("Pullers", "T", 0, offset), nil)
			b.equal("pulled", fmt.Sprint(bodies(b.client.records(reply.Body))), want)
		}
		for topic, offset := range map[string]int64{"T": 1, "Onlylost": 0} {
			b.client.refused(code.PullMessage, pullRequest("Pullers", topic, 0, offset), nil,
				code.SystemBusy, "is missing")
			b.client.ok(code.GetMinOffset, &header.GetMinOffsetRequest{Topic: topic}, nil)
		}
		b.client.refused(code.GiveUpColdObject, nil, lost, code.SystemError, "offline replicas")
		removal := &header.CleanControllerBrokerDataRequest{
			ClusterName: "DefaultCluster", BrokerName: b.conf.Load().BrokerName, BrokerControllerIdsToClean: "1",
		}
		b.until("the replica is removed", func() bool {
			reply, err := b.client.Call(t.Context(), g.keys["controllerAddr"], code.CleanBrokerData, removal, nil)
			return err == nil && reply.Err() == nil
		})
		b.until("the master knows of that", func() bool { return b.replicasAway() == 0 })
		b.client.ok(code.GiveUpColdObject, nil, lost)
		b.awaitPulled("a c")
		b.equal("bad objects", b.gauges.Status()["coldStoreBadObjects"], "0")
	})
}

// startColdSlave starts a slave that keeps its segments.
func startColdSlave(t *testing.T, master popBroker, keys ...string) popBroker {
	master.client.ok(code.ExchangeBrokerHAInfo, &header.ExchangeHAInfoRequest{}, nil) // It opens the port.
	slave := popBroker{testBroker: newTestBroker(t, master.clk, map[string]string{})}
	for pair := range slices.Chunk(slices.Concat(coldStoreKeys, keys, []string{
		"coldStorePath", master.keys["coldStorePath"], "brokerRole", "SLAVE", "brokerId", "1",
		"haMasterAddress", master.ha.HAAddr(), "fileReservedTime", "72",
	}), 2) {
		slave.keys[pair[0]] = pair[1]
	}
	slave.start()
	slave.until("the slave has the log", func() bool { return slave.store.Dispatched() >= master.store.Log.End() })
	return slave
}

func TestColdObjectIsNotGivenUpWhileASlaveHasItsSegment(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	b := startColdStoreBroker(t, "coldStorePath", folder, "haListenPort", "0")
	slave := startColdSlave(t, b, "coldStoreScrubBytesPerSecond", "0")
	b.fill(0, "a")
	b.awaitColdOnly(b.sealSegment())
	object := b.store.ColdStatus().Catalog.Segments[0]
	b.equal("damage", os.WriteFile(folder+"/"+object.Key+".new", make([]byte, object.ObjectBytes()), 0o600), nil)
	b.equal("damage", os.Rename(folder+"/"+object.Key+".new", folder+"/"+object.Key), nil)
	b.until("the slave has reported", func() bool { _, found := b.store.Pins.Holder(0); return found })
	b.client.refused(code.GiveUpColdObject, nil, object.Key, code.SystemError, "replica 1 still has")
	slave.setKeys("coldStoreScrubBytesPerSecond=1000000")
	b.awaitPulled("a")
}

func TestDisconnectedSlaveUploadsNoDeletedObject(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	b := startColdStoreBroker(t, "coldStorePath", folder, "haListenPort", "0")
	slave := startColdSlave(t, b, "cleanFileForciblyEnable", "false")
	b.fill(0, "a")
	b.awaitColdOnly(b.sealSegment())
	slave.until("the slave has found the object", func() bool {
		s := slave.store.ColdStatus()
		return len(s.Catalog.Segments) == 1 && len(s.Objects.Unchecked) == 0
	})
	b.stop()
	slave.until("the link is gone", func() bool { return slave.store.Pins.MasterEnd.Load() == 0 })
	b.equal("removal", os.Remove(coldObjects(folder)[0]), nil) // As the master would on expiry.
	slave.awaitStatus("coldStoreFailing", "true")
	slave.equal("the status has a cause", slave.gauges.Status()["coldStoreFailure"] != "", true)
	b.equal("objects", len(coldObjects(folder)), 0)
}

func TestRestoredCopyLeavesTheOriginalsObjects(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		folder := t.TempDir()
		b := startColdStoreBroker(t, "coldStorePath", folder)
		b.fill(0, "a b")
		b.awaitColdOnly(b.sealSegment())
		b.client.refused(code.TakeOverColdObjects, nil, nil, code.SystemError, "no inherited objects")
		oldest := folder + "/" + b.store.ColdStatus().Catalog.Segments[0].Key
		restore := func(keys ...string) popBroker {
			root := restoredStore(t, b.testBroker, func() {})
			return startColdStoreBroker(t, append(keys, "coldStorePath", folder, "storePathRootDir", root)...)
		}
		deleteAll := func(b popBroker) {
			b.setKeys("coldStoreDeleteAll=true")
			b.until("the deletion is done", func() bool {
				c := b.store.ColdStatus().Catalog
				return !c.Active && len(c.Garbage) == 0
			})
		}
		trial := restore()
		trial.awaitPulled("a b")
		deleteAll(trial)
		b.awaitPulled("a b")

		renamed := restore("brokerName", "copy")
		renamed.client.refused(code.TakeOverColdObjects, nil, nil, code.SystemError, "brokerName")
		heir := restore()
		heir.client.ok(code.TakeOverColdObjects, nil, nil)
		deleteAll(heir)
		heir.equal("the oldest object is left", slices.Contains(coldObjects(folder), oldest), false)
	})
}

func TestFlippedBitDoesNotStopASingleBroker(t *testing.T) {
	t.Parallel()
	b := startColdStoreBroker(t, "coldStorePath", t.TempDir())
	b.fill(0, "a damaged c")
	victim := b.awaitPulled("a damaged c")[1]
	f, err := os.OpenFile(b.store.Dir("commitlog", fmt.Sprintf("%020d", 0)), os.O_WRONLY, 0)
	b.equal("open", err, nil)
	_, err = f.WriteAt([]byte("D"), victim.PhyOffset()+int64(strings.Index(string(victim.Bytes()), "damaged")))
	b.equal("write", err, nil)
	b.equal("close", f.Close(), nil)
	b.skip(time.Second)
	b.awaitColdOnly(b.sealSegment())
	b.awaitPulled("a c")
	b.equal("given up", b.gauges.Status()["coldStoreGivenUpBytes"], fmt.Sprint(victim.Size()))
	b.equal("errors", b.logs.FilterMessageSnippet("are given up").Len(), 1)
}

func TestSlaveAsksWhereColdStorageBegins(t *testing.T) {
	t.Parallel()
	b := startColdStoreBroker(t, "coldStorePath", t.TempDir(), "haListenPort", "0")
	slave := startColdSlave(t, b)
	b.fill(0, "a")
	b.awaitColdOnly(b.sealSegment())
	b.setKeys("coldStoreDeleteAll=true")
	slave.until("the master names its start", func() bool {
		ask, start := slave.store.Pins.AskColdStart.Load(), b.store.ColdStatus().Catalog.Start
		if ask == nil {
			return false
		}
		got, answered := (*ask)(t.Context())
		return answered && start > 0 && got == start
	})
}
