package clustersim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/format"
)

const (
	clusterName = "DefaultCluster"
	groupName   = "a"

	brokerPort     = 10911
	controllerPort = 9878
	namesrvPort    = 9876

	segmentSize   = 64 << 10
	flushInterval = 500 * time.Millisecond
)

// The hosts have addresses of the range for documentation. Replica i runs on host i+1.
var (
	namesrvHost  = host(100)
	clientHost   = host(101)
	operatorHost = host(102)
	namesrvAddr  = netip.AddrPortFrom(namesrvHost, namesrvPort).String()
)

func host(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }

// topology is the layout and the initial configuration of a cluster.
type topology struct {
	replicas          int
	controllers       int    // It is 0 with DLedger files, and for a broker without replicas.
	dledger           bool   // Each broker has a controller in its process.
	sharedHosts       bool   // Controller i runs on the host of replica i.
	zones             bool   // There are up to three zones, and minInSyncZones is 2.
	promise           string // If it is not empty, most hosts are in the site east, and the others in west.
	syncFlush         bool
	maxSync           time.Duration // Each sync takes a random time up to this.
	separateID        bool          // The id file is on another disk than the store.
	copies            int           // If it is not 0, it is inSyncReplicas, and allAckInSyncStateSet is false.
	maxDelay          time.Duration
	retention         *retention   // If it is nil, the disks are large and nothing is deleted.
	fixed             bool         // The first replica is a SYNC_MASTER that waits for copies, or else an ASYNC_MASTER.
	level             format.Level // If it is not 0, the replicas begin at this level and are upgraded.
	neighbourReplicas int          // It is the size of the second broker group.
	aged              bool         // Retention has deleted the start of the log before the clients begin.
	brokerName        string       // If it is empty, the first broker group is called groupName.

	diskFaults bool // Most faults are those of storeFault.
	lossless   bool // The faults are such that every promise holds, whatever the oracle would allow.
	someKinds  bool // The workload has only some kinds of message.
	level5     bool // The workload may order by key and broadcast.
	ownChecks  bool // The script has its own clients and checks.
	allServed  bool // Each flow and each setting of the workload must make progress.
	// kinds is set in a run with an operator's mistake. It names the flows and settings of the workload.
	kinds []string
}

// profiles says what each seed is about, by its remainder.
var profiles = []string{
	"retention", "elections", "disks", "elections", "retention", "fixed", "elections", "groups", "elections", "upgrade",
}

func drawTopology(rng *rand.Rand, profile string) topology {
	t := drawGroup(rng)
	switch profile {
	case "retention":
		t = drawRetention(rng, t)
	case "disks":
		t = topology{replicas: 3, controllers: 1, syncFlush: t.syncFlush, maxDelay: t.maxDelay}
		t.diskFaults, t.aged = true, rng.IntN(3) > 0
	case "fixed":
		t = topology{
			fixed: true, replicas: pick(rng, 2, 3), copies: pick(rng, 0, 2), syncFlush: t.syncFlush,
			maxDelay: t.maxDelay, neighbourReplicas: pick(rng, 0, 0, 1),
		}
	case "groups":
		t.neighbourReplicas = 1 + rng.IntN(min(2, 1+t.controllers))
	case "upgrade":
		t = topology{
			level: format.Oldest, replicas: pick(rng, 2, 3), controllers: 1,
			syncFlush: t.syncFlush, maxDelay: t.maxDelay,
		}
	}
	t.lossless, t.someKinds = profile != "elections", true
	t.level5 = true
	if t.syncFlush {
		t.maxSync = pick[time.Duration](rng, 0, 2, 10) * time.Millisecond
	}
	return t
}

func drawGroup(rng *rand.Rand) topology {
	t := topology{
		replicas: pick(rng, 2, 2, 3, 3, 3, 3, 5), controllers: pick(rng, 1, 1, 3),
		sharedHosts: rng.IntN(2) == 0, zones: rng.IntN(5) == 0, syncFlush: rng.IntN(3) > 0,
		separateID: rng.IntN(2) == 0, maxDelay: pick[time.Duration](rng, 1, 2, 5, 10, 10, 25) * time.Millisecond,
	}
	switch n := rng.IntN(5); {
	case t.replicas == 2:
	case n == 0:
		t.dledger, t.controllers, t.sharedHosts, t.zones = true, 0, false, false
	case n == 1:
		t.copies = majority(t.replicas)
	}
	return t
}

func (t topology) String() string {
	type fields topology
	r := t.retention
	t.retention = nil // Its address differs between two runs.
	return fmt.Sprintf("%+v %+v", fields(t), r)
}

func (t topology) controllerHost(i int) netip.Addr {
	if t.dledger || t.sharedHosts {
		return host(i + 1)
	}
	return host(i + 11)
}

func (t topology) controllerAddrs() (addrs []string) {
	n := t.controllers
	if t.dledger {
		n = t.replicas
	}
	for i := range n {
		addrs = append(addrs, netip.AddrPortFrom(t.controllerHost(i), controllerPort).String())
	}
	return addrs
}

func (t topology) peers() string {
	peers := t.controllerAddrs()
	for i, addr := range peers {
		peers[i] = fmt.Sprintf("n%d-%s", i, addr)
	}
	return strings.Join(peers, ";")
}

// The promises and the sites of a cluster with two sites.
const (
	bothSites, firstSite = "both-sites", "first-site"
	east, west           = "east", "west"
)

func (t topology) siteOf(i int) string {
	if i < majority(t.replicas) {
		return east
	}
	return west
}

// site returns the site of replica or controller i. With zones it is also the replica's zone.
func site(i int) int { return i % 3 }

// replicationKeys returns the keys that faults change at run time, with their initial values.
func (t topology) replicationKeys() map[string]string {
	keys := map[string]string{"minInSyncReplicas": "0"}
	if t.dledger {
		keys["minInSyncReplicas"] = fmt.Sprint(majority(t.replicas))
		return keys
	}
	keys["allAckInSyncStateSet"], keys["inSyncReplicas"] = fmt.Sprint(t.copies == 0), fmt.Sprint(max(1, t.copies))
	if t.zones {
		keys["minInSyncZones"] = "2"
	}
	switch t.promise { // These are the keys that castor init writes.
	case bothSites:
		keys["minInSyncZones"] = "2"
	case firstSite:
		keys["allAckInSyncStateSet"], keys["inSyncReplicas"] = "false", fmt.Sprint(majority(t.replicas))
	}
	return keys
}

func (t topology) brokerKeys(p *process) map[string]string {
	keys, i := t.replicationKeys(), p.index
	for line := range strings.FieldsSeq(`tls.server.mode=disabled bindAddress=127.0.0.1 fastListenPort=-1
		mappedFileSizeConsumeQueue=6000 maxHashSlotNum=64 maxIndexNum=2000 cleanFileForciblyEnable=false
		autoCreateTopicEnable=false transactionTimeOut=1000 transactionCheckInterval=1000 transactionCheckMax=1000
		compactionScheduleInternal=5000 compactionDeleteRetentionMs=8000 recallMessageEnable=true`) {
		key, value, _ := strings.Cut(line, "=")
		keys[key] = value
	}
	keys["brokerClusterName"], keys["namesrvAddr"] = clusterName, namesrvAddr
	keys["brokerName"] = cmp.Or(t.brokerName, groupName)
	keys["brokerIP1"], keys["brokerIP2"] = p.host.String(), p.host.String()
	keys["listenPort"], keys["storePathRootDir"] = fmt.Sprint(brokerPort), p.root
	keys["mappedFileSizeCommitLog"] = fmt.Sprint(segmentSize)
	keys["flushIntervalCommitLog"] = fmt.Sprint(flushInterval.Milliseconds())
	if t.dledger {
		keys["enableDLegerCommitLog"], keys["dLegerGroup"] = "true", groupName
		keys["dLegerPeers"], keys["dLegerSelfId"] = t.peers(), fmt.Sprint("n", i)
	} else if t.fixed {
		delete(keys, "minInSyncReplicas")
		delete(keys, "allAckInSyncStateSet")
		keys["brokerId"], keys["brokerRole"], keys["totalReplicas"] = fmt.Sprint(i), "SLAVE", fmt.Sprint(t.replicas)
		if i == 0 {
			keys["brokerRole"] = map[bool]string{false: "ASYNC_MASTER", true: "SYNC_MASTER"}[t.copies > 0]
		}
	} else if t.replicas > 1 {
		keys["enableControllerMode"], keys["controllerAddr"] = "true", strings.Join(t.controllerAddrs(), ";")
	}
	if t.zones {
		keys["brokerZone"] = fmt.Sprint("zone", site(i))
	}
	if t.promise != "" {
		keys["brokerZone"], keys["masterZone"] = t.siteOf(i), east
	}
	if !t.syncFlush {
		keys["flushDiskType"] = "ASYNC_FLUSH"
	}
	if t.lossless {
		keys["cleanFileForciblyEnable"], keys["cleanResourceInterval"] = "true", "1000"
	}
	if t.retention != nil {
		t.retention.addKeys(keys)
	}
	if t.separateID {
		keys["storePathBrokerIdentity"] = identityDir + "/brokerIdentity"
	}
	return keys
}

func (t topology) controllerKeys(i int, root string) map[string]string {
	return map[string]string{
		"tls.server.mode": "disabled", "controllerStorePath": root, "controllerDLegerGroup": "q",
		"controllerDLegerPeers": t.peers(), "controllerDLegerSelfId": fmt.Sprint("n", i),
	}
}

func majority(n int) int { return n/2 + 1 }

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}
