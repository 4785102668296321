package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/server/daemon"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// TestMain lets the test binary act as castor when its first argument is a command.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") {
		main()
		return
	}
	check.Overlap(8)
	os.Exit(m.Run())
}

// cluster runs processes on a loopback address of its own.
type cluster struct {
	t         *testing.T
	dir, host string

	neighbours []string // See neighbour.
}

// env returns the environment of a process, in which the use of the real disk has no effect.
func (c *cluster) env(more ...string) []string {
	return append(more, "HOME="+c.dir, "ROCKETMQ_DISK_MAX_USED_SPACE_RATIO=100",
		"ROCKETMQ_DISK_SPACE_CLEAN_FORCIBLY_RATIO=100", "ROCKETMQ_DISK_SPACE_WARNING_LEVEL_RATIO=100")
}

func (c *cluster) start(name, command, keys string, wrapper ...string) *exec.Cmd {
	path := filepath.Join(c.dir, name)
	keys = strings.NewReplacer(" ", "\n", "HOST", c.host, "DIR", path).Replace("bindAddress=HOST " + keys)
	check.NoError(c.t, os.WriteFile(path+".conf", []byte(keys), 0o600))
	check.NoError(c.t, os.WriteFile(path+".disk", []byte("broken"), 0o600))
	log, err := os.Create(path + ".log")
	check.NoError(c.t, err)
	args := append(wrapper, os.Args[0], command, "-c", path+".conf")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = c.env("CASTOR_CHAOS_DISK=" + path + ".disk") // A broker must ignore it.
	check.NoError(c.t, cmd.Start())
	c.t.Cleanup(func() {
		_, _, _ = cmd.Process.Kill(), cmd.Wait(), log.Close()
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", name, c.log(name))
		}
	})
	return cmd
}

// startBroker sets a long heartbeat timeout, so that only a probe of its port can start an
// election.
func (c *cluster) startBroker(name string, port int, wrapper ...string) *exec.Cmd {
	return c.start(name, "broker", fmt.Sprintf("brokerName=a enableControllerMode=true controllerAddr=HOST:18870 "+
		"brokerIP1=HOST brokerIP2=HOST storePathRootDir=DIR mappedFileSizeCommitLog=8388608 "+
		"messageIndexEnable=false controllerHeartBeatTimeoutMills=60000 metricsExporterType=PROM "+
		"listenPort=%d haListenPort=%d metricsPromExporterPort=%d", port, port+1, port+2), wrapper...)
}

func (c *cluster) log(name string) string {
	text, _ := os.ReadFile(filepath.Join(c.dir, name+".log"))
	return string(text)
}

func (c *cluster) awaitLog(name, text string, times int) {
	c.t.Helper()
	check.Eventually(c.t, name+": "+text, func() bool { return strings.Count(c.log(name), text) >= times })
}

// findChild returns the child of parent that runs the given command, or 0.
func findChild(parent int, command string) int {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	for _, list := range lists {
		pids, _ := os.ReadFile(list)
		for text := range strings.FieldsSeq(string(pids)) {
			args, _ := os.ReadFile("/proc/" + text + "/cmdline")
			if pid, _ := strconv.Atoi(text); strings.Contains(string(args), "\x00"+command+"\x00") {
				return pid
			}
		}
	}
	return 0
}

func (c *cluster) child(parent int, command string) (pid int) {
	c.t.Helper()
	check.Eventually(c.t, "a child process "+command, func() bool { pid = findChild(parent, command); return pid != 0 })
	return pid
}

// join connects a consumer to a port.
func (c *cluster) join(port string) *remoting.Conn {
	client := remoting.NewClient(nil, nil)
	c.t.Cleanup(client.Close)
	conn, err := client.Conn(c.t.Context(), c.host+":"+port)
	check.NoError(c.t, err)
	c.call(conn, code.HeartBeat, nil, `{"clientID":"me","consumerDataSet":[{"groupName":"g",`+
		`"consumeType":"CONSUME_ACTIVELY","messageModel":"CLUSTERING"}]}`)
	return conn
}

func (c *cluster) call(conn *remoting.Conn, rc code.Request, h header.Appender, body string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	r, err := conn.Call(ctx, rc, h, []byte(body))
	check.NoError(c.t, err)
	return string(r.Body)
}

func TestSupervisedBrokerKeepsItsAddress(t *testing.T) {
	t.Parallel()
	t.Run("systemd", func(t *testing.T) {
		testSupervised(t, syscall.SIGKILL, "sh", "-c", `SYSTEMD_EXEC_PID=$$ exec "$@"`, "sh")
	})
	t.Run("process 1", func(t *testing.T) {
		if out, err := exec.Command("unshare", "-Urpf", "--mount-proc", "true").CombinedOutput(); err != nil {
			t.Skipf("no PID namespace: %v %s", err, out)
		}
		testSupervised(t, syscall.SIGSTOP, "unshare", "-Urpf", "--mount-proc", "--kill-child")
	})
}

func testSupervised(t *testing.T, fault syscall.Signal, wrapper ...string) {
	t.Parallel()
	c := &cluster{t: t, dir: t.TempDir(), host: newHost()}
	c.start("controller", "controller",
		"controllerDLegerGroup=g controllerDLegerPeers=n0-HOST:18870 controllerDLegerSelfId=n0 controllerStorePath=DIR")
	first := c.startBroker("first", 18911, wrapper...)
	c.awaitLog("first", "serving as master", 1)
	supervisor := first.Process.Pid
	if wrapper[0] == "unshare" {
		supervisor = c.child(supervisor, "broker")
	}
	c.join("18911")
	second := c.startBroker("second", 18921)
	c.awaitLog("controller", "SyncStateSet changed", 1)
	c.awaitLog("first", "relay targets", 1)

	// The watchdog may kill only after a beat has reported the replica, so a hang may need
	// repeating.
	broker := c.child(supervisor, "broker")
	failed := func() bool { return strings.Contains(c.log("first"), "the broker process failed") }
	check.Eventually(c.t, "the end of the broker", func() bool {
		_ = syscall.Kill(broker, syscall.SIGCONT)
		time.Sleep(300 * time.Millisecond)
		_ = syscall.Kill(broker, fault)
		retry := time.Now().Add(5 * time.Second)
		check.Eventually(c.t, "the watchdog", func() bool { return failed() || time.Now().After(retry) })
		return failed()
	})
	conns := []*remoting.Conn{c.join("18911"), c.join("18909")}
	c.awaitLog("second", "serving as master", 1)
	c.awaitLog("first", "took the port over", 2)
	c.awaitLog("first", "relay targets", 2)
	c.awaitLog("first", "following the master", 1)

	// systemd sends SIGTERM to every process of a service.
	broker = c.child(supervisor, "broker")
	keeper := c.child(broker, "portkeeper")
	check.Eventually(c.t, "the keeper ignores SIGTERM", func() bool {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", keeper))
		_, mask, _ := strings.Cut(string(status), "SigIgn:")
		var ignored uint64
		_, _ = fmt.Sscanf(mask, "%x", &ignored)
		return ignored&(1<<(syscall.SIGTERM-1)) != 0
	})
	for _, pid := range []int{keeper, broker, supervisor} {
		check.NoError(t, syscall.Kill(pid, syscall.SIGTERM))
	}
	c.awaitLog("first", "waiting for its port keeper", 1)
	check.NoError(t, syscall.Kill(supervisor, daemon.ShutdownSignal)) // A late mqshutdown must not end the keeper.
	for _, conn := range conns {
		check.Eventually(c.t, "the consumer's membership", func() bool {
			h := &header.GetConsumerConnectionListRequest{ConsumerGroup: "g"}
			return strings.Contains(c.call(conn, code.GetConsumerConnectionList, h, ""), conn.LocalAddr())
		})
	}
	page := testcluster.Client{T: t}.Get(c.host+":18923", "/metrics")
	_, series, found := strings.Cut(page, "rocketmq_go_relayed_connections{")
	if series, _, _ = strings.Cut(series, "\n"); !found || strings.HasSuffix(series, " 0") {
		t.Errorf("relayed connections: %q", series)
	}
	check.NoError(t, second.Process.Kill())
	check.NoError(t, first.Wait())
}
