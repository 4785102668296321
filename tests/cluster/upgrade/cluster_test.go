package upgrade

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	firstRelease   = "95bb8e5"
	secondRelease  = "31f05da"
	thirdRelease   = "8eafd67"
	fourthRelease  = "38b974a"
	fifthRelease   = "3dbbdf5"
	sixthRelease   = "4918938"
	seventhRelease = "528bec6"
	repository     = "../../.."
	clusterName    = "DefaultCluster"
	groupName      = "broker-a"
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

// latestRelease returns the commit in the last line of scripts/releases.
func latestRelease() string {
	words := strings.Fields(string(check.Must(os.ReadFile(filepath.Join(repository, "scripts/releases")))))
	return words[len(words)-1]
}

// build returns the binary of a commit, or of the working tree if commit is empty. With -short it
// skips the test unless that is the latest release.
func build(t *testing.T, commit string) string {
	if testing.Short() && commit != latestRelease() {
		t.Skip("-short runs only the upgrades from the latest release")
	}
	if commit != "" {
		lines := strings.Split(strings.TrimSpace(run(t, repository, "scripts/released", commit, "castor")), "\n")
		return lines[len(lines)-1]
	}
	return testcluster.Binary(t)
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
	toolEnv              []string // The environment of mqadmin.
}

func startCluster(t *testing.T, binary string) *cluster {
	return (&cluster{Client: testcluster.NewClient(t, nil)}).start(binary)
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

// awaitRefusal waits until a broker of an old release logs a refusal by the controllers. Such a broker logs
// only the first of its failures, so it is restarted if that was a timeout.
func awaitRefusal(p *process, binary, text string) {
	const failure, timeout = "the controllers did not do what they were asked for", "none that can be reached"
	for range 3 {
		p.AwaitLog(failure, 1)
		if log := p.LatestLog(); strings.Contains(log, text) || !strings.Contains(log, timeout) {
			break
		}
		stopWithKeeper(p, syscall.SIGKILL)
		p.Launch(binary)
	}
	p.AwaitLog(text, 1)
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
func (c *cluster) awaitInSync() (master *process) {
	c.T.Helper()
	eventually(c.T, "all replicas are in sync", func() bool {
		for _, master = range c.brokers {
			var ha body.HARuntimeInfo
			r, err := c.call(master, code.GetBrokerHAStatus, nil, nil)
			if err == nil && fastjson.Unmarshal(r.Body, &ha) == nil && ha.Master &&
				int(ha.InSyncSlaveNums) == len(c.brokers)-1 {
				return true
			}
		}
		return false
	})
	return master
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
