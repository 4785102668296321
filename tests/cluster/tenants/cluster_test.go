package tenants

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/app/server/child"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	ownCluster  = "DefaultCluster"
	mainGroup   = "broker-a"
	secondGroup = "broker-b"
	// cappedKiB is the ulimit -d of each process, from which a server derives its limits.
	cappedKiB = 512 << 10
)

var (
	hosts = []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}
	// protectionKey matches the settings of a host that every broker of its cluster needs.
	protectionKey = regexp.MustCompile(`^(tls\.|clusterSecret|enforce)|^[a-zA-Z]*[aA]uth`)
)

// These are the distances of the ports from the first one. A broker also takes those at -2 and +1.
const (
	namesPort = iota
	proxyPort
	controllerPort
	metricsPort
	consolePort
	secondMetricsPort
	// deadEndPort is where the search itself listens. Drawn addresses lead there.
	deadEndPort
	brokerPort = deadEndPort + 3
	secondPort = brokerPort + 4
	keeperPort = secondPort + 4
	portCount  = keeperPort + 2
)

// cluster is three hosts, a broker group of one broker, and the port keeper of a fourth replica of the hosts' group.
type cluster struct {
	t           *testing.T
	binary, dir string
	firstPort   int
	tls         *tls.Config
	admin       auth.Credentials
	adminConns  connections
	processes   map[string]*child.Process
	logRead     map[string]int64 // The number of bytes of each log that have been judged.
	master      atomic.Int32     // It is an index of hosts.
}

func startCluster(t *testing.T, binary string) *cluster {
	c := &cluster{
		t: t, binary: binary, dir: folderKeptOnFailure(t), firstPort: freePorts(),
		processes: map[string]*child.Process{}, logRead: map[string]int64{},
	}
	t.Cleanup(c.stop)
	c.listenAtDeadEnd()
	c.writeFiles()
	for _, host := range hosts {
		c.start(host, "server", filepath.Join(c.dir, host, "castor.conf"))
	}
	c.startBroker(secondGroup, secondPort, map[string]string{
		"brokerName": secondGroup, "metricsExporterType": "PROM", "metricsPromExporterPort": c.port(secondMetricsPort),
	})
	c.await("the replicas", c.checkReplicas)
	c.createTeams()
	c.startKeeper()
	return c
}

// folderKeptOnFailure returns a temporary folder. A race may not recur, so a failure leaves the logs and stores there.
func folderKeptOnFailure(t *testing.T) string {
	dir := check.Must(os.MkdirTemp("", "tenants-"))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs and stores are in %s", dir)
		} else {
			check.NoError(t, os.RemoveAll(dir))
		}
	})
	return dir
}

// freePorts returns the first of portCount ports that are free on all hosts. They lie below those that the
// kernel gives to outgoing connections.
func freePorts() int {
	for {
		first, isFree := 12_000+portCount*rand.IntN(800), true
		for i := 0; isFree && i < portCount*len(hosts); i++ {
			l, err := net.Listen("tcp", net.JoinHostPort(hosts[i/portCount], strconv.Itoa(first+i%portCount)))
			isFree = err == nil && l.Close() == nil
		}
		if isFree {
			return first
		}
	}
}

func (c *cluster) port(distance int) string { return strconv.Itoa(c.firstPort + distance) }

func (c *cluster) addr(host string, port int) string { return net.JoinHostPort(host, c.port(port)) }

func (c *cluster) onAllHosts(port int) (addrs []string) {
	for _, host := range hosts {
		addrs = append(addrs, c.addr(host, port))
	}
	return addrs
}

func (c *cluster) listenAtDeadEnd() {
	l := check.Must(net.Listen("tcp", c.addr(hosts[0], deadEndPort)))
	c.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for socket, err := l.Accept(); err == nil; socket, err = l.Accept() {
			_ = socket.Close()
		}
	}()
}

// settings returns what all brokers get. It turns on the optional requests, shortens the delays, and keeps a busy
// machine or a full disk from causing an election or a refusal.
func (c *cluster) settings() map[string]string {
	return map[string]string{
		"traceTopicEnable": "true", "recallMessageEnable": "true", "enablePropertyFilter": "true",
		"transactionTimeOut": "500", "transactionCheckInterval": "1000", "transactionCheckMax": "300",
		"controllerHeartBeatTimeoutMills": "60000", "watchdogTimeoutMillis": "0",
		"mappedFileSizeCommitLog": strconv.Itoa(32 << 20), "diskMaxUsedSpaceRatio": "100",
		"diskSpaceCleanForciblyRatio": "100", "diskSpaceWarningLevelRatio": "100",
	}
}

func (c *cluster) writeFiles() {
	keys := c.settings()
	maps.Copy(keys, map[string]string{
		"dataDir": "data", "console.listen": "off", "namesrv.listenPort": c.port(namesPort),
		"broker.listenPort": c.port(brokerPort), "grpcServerPort": c.port(proxyPort),
		"controllerPort": c.port(controllerPort), "metricsPromExporterPort": c.port(metricsPort),
	})
	words := slices.Concat([]string{"init", "-dir", c.dir}, hosts)
	for key, text := range keys {
		words = append(words, "-set", key+"="+text)
	}
	check.NoError(c.t, c.castor(words...))
	for _, host := range hosts {
		path := filepath.Join(c.dir, host, "castor.conf")
		text := string(check.Must(os.ReadFile(path)))
		if host == hosts[0] {
			text = strings.Replace(text, "console.listen=off", "console.listen="+c.addr(host, consolePort), 1)
		}
		check.NoError(c.t, os.WriteFile(path, []byte(text), 0o600))
	}
	var admin struct{ Username, Password string }
	check.NoError(c.t, json.Unmarshal(check.Must(os.ReadFile(filepath.Join(c.dir, "admin.json"))), &admin))
	c.admin = auth.Credentials{AccessKey: admin.Username, SecretKey: admin.Password}
	c.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	c.tls.RootCAs.AppendCertsFromPEM(check.Must(os.ReadFile(filepath.Join(c.dir, "ca.pem"))))
}

// environment leaves out the caller's variables, which could name another cluster.
func (c *cluster) environment() []string {
	return []string{"HOME=" + c.dir, "TMPDIR=" + c.dir, "CASTOR_RUN_DIR=off"}
}

// castor runs a command with the cluster's profile.
func (c *cluster) castor(words ...string) error {
	cmd := exec.CommandContext(c.t.Context(), c.binary, words...)
	cmd.Env = append(c.environment(), "CASTOR_PROFILE="+filepath.Join(c.dir, "profile"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("castor %s: %w: %s", words, err, out)
	}
	return nil
}

func (c *cluster) logFile(name string) string { return filepath.Join(c.dir, name+".log") }

func (c *cluster) start(name, subcommand, file string) {
	script := fmt.Sprintf(`ulimit -d %d && exec "$@"`, cappedKiB)
	cmd := exec.Command("/bin/sh", "-c", script, "sh", c.binary, subcommand, "-c", file)
	cmd.Env, cmd.Dir = c.environment(), filepath.Dir(file)
	c.processes[name] = new(child.Process)
	check.NoError(c.t, c.processes[name].Start(name, cmd, c.logFile(name)))
}

// startBroker starts a further broker at the address of the first host, with that host's protection.
func (c *cluster) startBroker(name string, port int, more map[string]string) {
	folder, keys := filepath.Join(c.dir, hosts[0]), c.settings()
	for line := range strings.Lines(string(check.Must(os.ReadFile(filepath.Join(folder, "castor.conf"))))) {
		key, text, _ := strings.Cut(strings.TrimSpace(line), "=")
		if protectionKey.MatchString(key) {
			keys[key] = text
		}
	}
	maps.Copy(keys, map[string]string{
		"bindAddress": hosts[0], "brokerIP1": hosts[0], "brokerIP2": hosts[0], "listenPort": c.port(port),
		"namesrvAddr": strings.Join(c.onAllHosts(namesPort), ";"), "storePathRootDir": filepath.Join(c.dir, name),
	})
	maps.Copy(keys, more)
	file := filepath.Join(folder, name+".conf")
	check.NoError(c.t, child.WriteConfig(file, keys))
	c.start(name, "broker", file)
}

// startKeeper starts a replica and stops it, so that its port keeper remains.
func (c *cluster) startKeeper() {
	const name = "keeper"
	c.startBroker(name, keeperPort, map[string]string{
		"brokerName": mainGroup, "enableControllerMode": "true", "asyncLearner": "true", "supervisorMode": "ON",
		"controllerAddr": strings.Join(c.onAllHosts(controllerPort), ";"), "portKeeperMillis": "3600000",
	})
	c.await("the fourth replica", func() error {
		if !slices.Contains(slices.Collect(maps.Values(c.replicas(mainGroup))), c.addrOf(atKeeper)) {
			return errNoAnswer
		}
		return nil
	})
	// A keeper stays only if its broker has had a client.
	send := frameOf(code.SendMessage, sendHeader(facts{topicName: firstTopic, messageID: "1"}, &styles[0]), []byte("x"))
	c.order(atKeeper, send)
	c.await("the end of the fourth replica", func() error {
		log := string(check.Must(os.ReadFile(c.logFile(name))))
		if !strings.Contains(log, "port keeper started") {
			return errNoAnswer
		}
		return c.processes[name].OS.Signal(syscall.SIGTERM)
	})
	c.await("the port keeper", func() error {
		if slices.Contains(slices.Collect(maps.Values(c.replicas(mainGroup))), c.addrOf(atKeeper)) {
			return errNoAnswer
		}
		return nil
	})
	c.order(atKeeper, send)
}

// stop kills the processes that the cluster has started, and their descendants.
func (c *cluster) stop() {
	c.adminConns.close()
	for _, p := range c.processes {
		if !p.Running() {
			continue
		}
		descendants := descendantsOf(p.OS.Pid)
		_ = p.Stop(syscall.SIGKILL, timeout) // The judge of survival has reported one that had ended.
		for _, pid := range descendants {
			_ = syscall.Kill(pid, syscall.SIGKILL) // Most have ended with their parent.
		}
		check.Eventually(c.t, "the end of the servers", func() bool {
			return !slices.ContainsFunc(descendants, isAlive)
		})
	}
}

func descendantsOf(pid int) (all []int) {
	for _, path := range check.Must(filepath.Glob("/proc/[0-9]*/stat")) {
		if status := statusOf(path); len(status) > 1 && status[1] == strconv.Itoa(pid) {
			found := check.Must(strconv.Atoi(filepath.Base(filepath.Dir(path))))
			all = append(append(all, found), descendantsOf(found)...)
		}
	}
	return all
}

func isAlive(pid int) bool {
	status := statusOf(fmt.Sprintf("/proc/%d/stat", pid))
	return len(status) > 0 && status[0] != "Z"
}

// statusOf returns the state of a process, its parent and further numbers, or nothing if it has ended.
func statusOf(path string) []string {
	text, _ := os.ReadFile(path)
	return strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
}
