package upgrade

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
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

	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	firstRelease  = "95bb8e5"
	secondRelease = "31f05da"
	repository    = "../.."
	clusterName   = "DefaultCluster"
	groupName     = "broker-a"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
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

// build returns the binary of a commit, or of the working tree if commit is empty.
func build(t *testing.T, commit string) string {
	if testing.Short() {
		t.Skip("builds binaries and needs the git history")
	}
	if commit != "" {
		lines := strings.Split(strings.TrimSpace(run(t, repository, "scripts/released", commit, "castor")), "\n")
		return lines[len(lines)-1]
	}
	if dir := os.Getenv("CASTOR_BIN"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "castor")
	}
	binary := filepath.Join(t.TempDir(), "castor")
	run(t, repository, "go", "build", "-trimpath", "-buildvcs=false", "-o", binary, "./cmd/castor")
	return binary
}

func eventually(t *testing.T, goal string, reached func() bool) {
	t.Helper()
	for deadline := time.Now().Add(40 * time.Second); !reached(); time.Sleep(25 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", goal)
		}
	}
}

// freePort returns a port that is free together with a broker's fast port and replication port.
// They lie below the ephemeral range. As in tests/lib/ports.py, a UDP socket on each keeps
// other tests away while its server is down.
func freePort(t *testing.T) int32 {
	reserve := func(port int32) bool {
		addr := fmt.Sprint("127.0.0.1:", port)
		mark, err := net.ListenPacket("udp", addr)
		if err != nil {
			return false
		}
		t.Cleanup(func() { _ = mark.Close() })
		l, err := net.Listen("tcp", addr)
		return err == nil && l.Close() == nil
	}
	for range 1000 {
		if port := 10000 + rand.Int32N(22000); reserve(port-2) && reserve(port) && reserve(port+1) {
			return port
		}
	}
	t.Fatal("no port is free")
	return 0
}

// process is a server whose files and address survive restarts.
type process struct {
	t                     *testing.T
	kind, name, dir, addr string
	port                  int32
	cmd                   *exec.Cmd
	logStart              int // Where the output of cmd begins.
}

func newProcess(t *testing.T, kind, name string) *process {
	p := &process{t: t, kind: kind, name: name, dir: t.TempDir(), port: freePort(t)}
	p.addr = fmt.Sprint("127.0.0.1:", p.port)
	return p
}

func (p *process) configure(lines ...string) {
	text := "bindAddress=127.0.0.1\n" + strings.Join(lines, "\n") + "\n"
	must(p.t, os.WriteFile(filepath.Join(p.dir, "conf"), []byte(text), 0o600))
	p.t.Cleanup(func() {
		if text := p.log(); p.t.Failed() {
			p.t.Logf("%s at %s:\n%s", p.name, p.addr, text[max(0, len(text)-3000):])
		}
	})
}

func (p *process) log() string {
	text, _ := os.ReadFile(filepath.Join(p.dir, "log")) // It is missing before the first start.
	return string(text)
}

func (p *process) start(binary string) {
	log, err := os.OpenFile(filepath.Join(p.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(p.t, err)
	p.logStart = len(p.log())
	cmd := exec.Command(binary, p.kind, "-c", filepath.Join(p.dir, "conf"))
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, []string{"HOME=" + p.dir}
	must(p.t, errors.Join(cmd.Start(), log.Close()))
	p.cmd = cmd
	p.t.Cleanup(func() { p.stopWithKeeper(syscall.SIGKILL) })
}

// stop signals the process and waits for it.
func (p *process) stop(signal syscall.Signal) {
	if p.cmd == nil {
		return
	}
	must(p.t, p.cmd.Process.Signal(signal))
	if err := p.cmd.Wait(); err != nil && signal == syscall.SIGTERM {
		p.t.Errorf("%s did not stop cleanly: %v", p.name, err)
	}
	p.cmd = nil
}

var keeperLine = regexp.MustCompile(`port keeper started\D*(\d+)`)

// stopWithKeeper also ends a broker's port keeper, and waits until the port is free.
func (p *process) stopWithKeeper(signal syscall.Signal) {
	if p.cmd == nil {
		return
	}
	keepers := keeperLine.FindAllStringSubmatch(p.log()[p.logStart:], -1)
	p.stop(signal)
	if len(keepers) == 0 {
		return
	}
	pid, err := strconv.Atoi(keepers[len(keepers)-1][1])
	must(p.t, err)
	eventually(p.t, "the port keeper ends", func() bool {
		_ = syscall.Kill(pid, signal) // It may have ended already.
		l, err := net.Listen("tcp", p.addr)
		return err == nil && l.Close() == nil
	})
}

// cluster is a name server, three controllers and three replicas.
type cluster struct {
	t                    *testing.T
	client               *remoting.Client
	namesrv              *process
	controllers, brokers []*process
	keys                 string   // Additional lines in the file of every process.
	brokerKeys           string   // Lines that end the file of every broker.
	toolEnv              []string // The environment of mqadmin.
}

func startCluster(t *testing.T, binary string) *cluster {
	return (&cluster{t: t, client: remoting.NewClient(nil, nil)}).start(binary)
}

func (c *cluster) start(binary string) *cluster {
	t := c.t
	t.Cleanup(c.client.Close)
	c.namesrv = newProcess(t, "namesrv", "namesrv")
	c.namesrv.configure(c.keys, fmt.Sprint("listenPort=", c.namesrv.port))
	c.namesrv.start(binary)
	for i := range 3 {
		c.controllers = append(c.controllers, newProcess(t, "controller", fmt.Sprint("n", i)))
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
		peers = append(peers, p.name+"-"+p.addr)
	}
	return strings.Join(peers, ";")
}

func (c *cluster) startController(p *process, binary string) {
	p.configure(c.keys, "controllerDLegerGroup=castor", "controllerDLegerPeers="+c.peers(),
		"controllerDLegerSelfId="+p.name, "controllerStorePath="+filepath.Join(p.dir, "store"))
	p.start(binary)
}

func (c *cluster) startBroker(name, binary string) *process {
	var controllers []string
	for _, p := range c.controllers {
		controllers = append(controllers, p.addr)
	}
	p := newProcess(c.t, "broker", name)
	p.configure(c.keys, "brokerName="+groupName, "enableControllerMode=true", "namesrvAddr="+c.namesrv.addr,
		"controllerAddr="+strings.Join(controllers, ";"), "brokerIP1=127.0.0.1", "brokerIP2=127.0.0.1",
		fmt.Sprint("listenPort=", p.port), fmt.Sprint("haListenPort=", p.port+1),
		"storePathRootDir="+filepath.Join(p.dir, "store"), "mappedFileSizeCommitLog=16777216",
		"maxHashSlotNum=1000", "maxIndexNum=40000",
		"watchdogTimeoutMillis=0", "controllerHeartBeatTimeoutMills=3000", // For busy machines.
		c.brokerKeys)
	p.start(binary)
	return p
}

// call returns a refusal both as the reply and as an error.
func (c *cluster) call(p *process, rc code.Request, h header.Appender, data []byte) (*remoting.Reply, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	r, err := c.client.Call(ctx, p.addr, rc, h, data)
	if err != nil {
		return nil, err
	}
	return r, r.Err()
}

// leader waits until all controllers agree on the members and the leader.
func (c *cluster) leader() (leader *process) {
	c.t.Helper()
	eventually(c.t, "the controllers agree", func() bool {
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

// awaitInSync waits until the master has two connected replicas in its SyncStateSet.
func (c *cluster) awaitInSync() (master *process) {
	c.t.Helper()
	eventually(c.t, "all replicas are in sync", func() bool {
		for _, master = range c.brokers {
			var ha body.HARuntimeInfo
			r, err := c.call(master, code.GetBrokerHAStatus, nil, nil)
			if err == nil && fastjson.Unmarshal(r.Body, &ha) == nil && ha.Master && ha.InSyncSlaveNums == 2 {
				return true
			}
		}
		return false
	})
	return master
}

// elect makes a broker the master.
func (c *cluster) elect(p *process) {
	c.t.Helper()
	identity, err := os.ReadFile(filepath.Join(p.dir, "store", "brokerIdentity"))
	must(c.t, err)
	h := &header.ElectMasterRequest{ClusterName: clusterName, BrokerName: groupName, DesignateElect: true}
	_, err = fmt.Sscanf(string(identity), clusterName+"#"+groupName+"#%d", &h.BrokerID)
	must(c.t, err)
	eventually(c.t, p.name+" is master", func() bool {
		_, _ = c.call(c.leader(), code.ControllerElectMaster, h, nil) // It fails once p is master.
		return c.awaitInSync() == p
	})
}
