package upgrade

import (
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/tests/cluster/olddata"
)

const (
	repository  = "../../.."
	clusterName = "DefaultCluster"
	groupName   = olddata.BrokerName
)

func TestMain(m *testing.M) {
	check.Overlap(4) // The tests mostly wait for elections and restarts.
	m.Run()
}

func run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

// long marks a test that -short leaves out.
func long(t *testing.T) {
	if testing.Short() {
		t.Skip("-short runs only the rolling upgrades from the latest release")
	}
	t.Parallel()
}

func latestRelease(t *testing.T) olddata.Release {
	all := olddata.Releases(t)
	return all[len(all)-1]
}

func release(t *testing.T, number string) olddata.Release {
	all := olddata.Releases(t)
	return all[slices.IndexFunc(all, func(r olddata.Release) bool { return r.Number == number })]
}

// build returns the binary of a release.
func build(t *testing.T, r olddata.Release) string {
	lines := strings.Split(strings.TrimSpace(run(t, repository, "scripts/released", r.Commit, "castor")), "\n")
	return lines[len(lines)-1]
}

func eventually(t testing.TB, goal string, reached func() bool) {
	t.Helper()
	check.Within(t, 40*time.Second, goal, reached)
}

type (
	process = testcluster.Process
	keys    = testcluster.Keys
)

var keeperLine = regexp.MustCompile(`port keeper started\D*(\d+)`)

// stopWithKeeper also ends a broker's port keeper, and waits until the port is free.
func stopWithKeeper(p *process, signal syscall.Signal) {
	if !p.Running() {
		return
	}
	keepers := keeperLine.FindAllStringSubmatch(p.LatestLog(), -1)
	p.End(signal)
	if len(keepers) == 0 {
		return
	}
	pid := check.Must(strconv.Atoi(keepers[len(keepers)-1][1]))
	eventually(p.T, "the port keeper ends", func() bool {
		_ = syscall.Kill(pid, signal) // It may have ended already.
		l, err := net.Listen("tcp", p.Addr)
		return err == nil && l.Close() == nil
	})
}

// cluster is a name server, three controllers and three replicas.
type cluster struct {
	testcluster.Client
	namesrv              *process
	controllers, brokers []*process
	keys, brokerKeys     keys     // Additional ones of every process, and of every broker.
	toolEnv              []string // The environment of the tools.
}

func startCluster(t *testing.T, binary string) *cluster {
	return (&cluster{Client: testcluster.NewClient(t, nil)}).start(binary)
}

// startFullCluster starts a cluster of a release, and gives it every kind of state.
func startFullCluster(t *testing.T, r olddata.Release) (*cluster, *olddata.State) {
	c := &cluster{Client: olddata.NewClient(t, r.Level), brokerKeys: olddata.BrokerKeys(r.Level)}
	if olddata.HasUsersAndCold(r.Level) {
		c.toolEnv = []string{"ROCKETMQ_ACCESS_KEY=" + olddata.Admin, "ROCKETMQ_SECRET_KEY=" + olddata.AdminPassword}
		maps.Copy(c.brokerKeys, keys{
			"coldStorePath":        "s3://" + objstoretest.BucketName + "/castor",
			"objectStoreEndpoint":  objstoretest.NewBucket(t).URL,
			"objectStoreAccessKey": "castor", "objectStoreSecretKey": "bucket-pw",
		})
	}
	c.start(build(t, r)).awaitLevel(r.Level)
	return c, olddata.Write(c.group(), r.Level)
}

// group waits until all replicas serve.
func (c *cluster) group() *olddata.Group {
	g := &olddata.Group{Client: c.Client, Replicas: c.replicas(), Clock: clock.Real{}}
	g.AwaitReady()
	return g
}

func (c *cluster) replicas() (addrs []string) {
	for _, p := range c.brokers {
		addrs = append(addrs, p.Addr)
	}
	return addrs
}

// processes returns the servers in the order in which they start.
func (c *cluster) processes() []*process {
	return slices.Concat([]*process{c.namesrv}, c.controllers, c.brokers)
}

func (c *cluster) start(binary string) *cluster {
	c.namesrv = testcluster.NewProcess(c.T, "namesrv", "namesrv", c.keys).Launch(binary)
	for i := range 3 {
		c.controllers = append(c.controllers, testcluster.NewProcess(c.T, "controller", fmt.Sprint("n", i), c.keys))
	}
	for i, p := range c.controllers {
		c.startController(p, binary)
		c.brokers = append(c.brokers, c.startBroker(fmt.Sprint("b", i), binary))
	}
	c.awaitInSync()
	return c
}

func (c *cluster) peers() string {
	var peers []string
	for _, p := range c.controllers {
		peers = append(peers, p.Name+"-"+p.Addr)
	}
	return strings.Join(peers, ";")
}

func (c *cluster) startController(p *process, binary string) {
	p.Conf["controllerDLegerPeers"] = c.peers()
	p.Launch(binary)
}

func (c *cluster) startBroker(name, binary string) *process {
	var controllers []string
	for _, p := range c.controllers {
		controllers = append(controllers, p.Addr)
	}
	p := testcluster.NewProcess(c.T, "broker", name, testcluster.Merge(c.keys, keys{
		"brokerName": groupName, "namesrvAddr": c.namesrv.Addr, "mappedFileSizeConsumeQueue": "6000000",
		"maxIndexNum": "40000", "watchdogTimeoutMillis": "0", // The last is for busy machines.
		"recallMessageEnable": "true", "transactionTimeOut": "500", "transactionCheckInterval": "1000",
		"transactionCheckMax": "1000",
	}, c.brokerKeys))
	if len(controllers) > 0 {
		p.Conf["enableControllerMode"], p.Conf["controllerAddr"] = "true", strings.Join(controllers, ";")
	}
	c.T.Cleanup(func() { stopWithKeeper(p, syscall.SIGKILL) })
	return p.Launch(binary)
}

// call is Call with a short timeout, so that the load soon tries another replica.
func (c *cluster) call(p *process, rc code.Request, h header.Appender, data []byte) (*remoting.Reply, error) {
	return c.CallWithin(5*time.Second, p.Addr, rc, h, data)
}

// leader waits until all controllers agree on the members and the leader.
func (c *cluster) leader() (leader *process) {
	c.T.Helper()
	eventually(c.T, "the controllers agree", func() bool {
		leader = nil
		named := map[string]bool{}
		for _, p := range c.controllers {
			var h header.GetMetaDataResponse
			r, err := c.call(p, code.ControllerGetMetadataInfo, nil, nil)
			if err != nil || r.Decode(&h) != nil || h.Peers != strings.ReplaceAll(c.peers(), "-", ":")+";" {
				return false
			}
			if named[h.ControllerLeaderID] = true; h.IsLeader {
				leader = p
			}
		}
		return leader != nil && len(named) == 1
	})
	return leader
}

// awaitInSync waits until the master has every other broker connected and in its SyncStateSet.
func (c *cluster) awaitInSync() *process {
	c.T.Helper()
	replicas := c.replicas()
	return c.brokers[slices.Index(replicas, olddata.AwaitMaster(c.Client, replicas))]
}

func except(all []*process, p *process) []*process {
	return slices.DeleteFunc(slices.Clone(all), func(other *process) bool { return other == p })
}

func storedLevel(p *process) format.Level {
	text, err := os.ReadFile(filepath.Join(p.Dir, "store", "castor.level"))
	if os.IsNotExist(err) {
		return 1
	}
	check.NoError(p.T, err)
	level, err := format.Parse(strings.TrimSpace(string(text)))
	check.NoError(p.T, err)
	return level
}

func (c *cluster) awaitLevel(level format.Level) {
	c.T.Helper()
	for _, p := range c.brokers {
		eventually(c.T, fmt.Sprint(p.Name, " records level ", level), func() bool { return storedLevel(p) == level })
	}
}

// elect makes a broker the master.
func (c *cluster) elect(p *process) {
	c.T.Helper()
	identity, err := os.ReadFile(filepath.Join(p.Dir, "store", "brokerIdentity"))
	check.NoError(c.T, err)
	h := &header.ElectMasterRequest{ClusterName: clusterName, BrokerName: groupName, DesignateElect: true}
	_, err = fmt.Sscanf(string(identity), clusterName+"#"+groupName+"#%d", &h.BrokerID)
	check.NoError(c.T, err)
	eventually(c.T, p.Name+" is master", func() bool {
		_, _ = c.call(c.leader(), code.ControllerElectMaster, h, nil) // It fails once p is master.
		return c.awaitInSync() == p
	})
}
