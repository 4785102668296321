package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// manager takes the notifications of servers, as systemd does.
type manager struct {
	t *testing.T
	// variable names its socket, at the start of a shell's command.
	variable string

	mu    sync.Mutex
	lines []string
}

func newManager(t *testing.T) *manager {
	name := fmt.Sprintf("@castor-test/%d/%s", os.Getpid(), t.Name())
	conn := check.Must(net.ListenPacket("unixgram", name))
	t.Cleanup(func() { _ = conn.Close() })
	m := &manager{t: t, variable: "export NOTIFY_SOCKET=" + name + "; "}
	go func() {
		for buffer := make([]byte, 4096); ; {
			n, _, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			m.mu.Lock()
			m.lines = append(m.lines, strings.Split(string(buffer[:n]), "\n")...)
			m.mu.Unlock()
		}
	}()
	return m
}

// await waits for a line that matches, and returns all lines that have come since the last call.
func (m *manager) await(pattern string) (lines []string) {
	m.t.Helper()
	check.Until(m.t, pattern, func() (any, bool) {
		m.mu.Lock()
		defer m.mu.Unlock()
		lines, m.lines = append(lines, m.lines...), nil
		return lines, slices.ContainsFunc(lines, regexp.MustCompile(pattern).MatchString)
	})
	return lines
}

// start runs a command as a service whose output goes to the journal. The file service.log stands
// for that.
func (m *manager) start(c *cluster, command string) {
	journal := ": >service.log; export JOURNAL_STREAM=$(stat -c %d:%i service.log); "
	cmd := c.shell(m.variable + journal + "exec " + command + " >>service.log 2>&1")
	check.NoError(m.t, cmd.Start())
	m.t.Cleanup(func() { _, _ = cmd.Process.Signal(syscall.SIGTERM), cmd.Wait() })
}

func TestAServiceIsActiveOnceItServes(t *testing.T) {
	s, m := newSingleServer(t), newManager(t)
	s.run("echo useEpollNativeSelector=true >>castor.conf", 0, "")
	m.start(s.cluster, "./castor server -c castor.conf")
	m.await("^READY=1$")
	check.Equal(t, "readiness", s.get("/readyz"), "ok\n")
	s.run("./mqadmin updateTopic -c DefaultCluster -t T && ./castor status -wait 1m", 0, "broker-a")

	log := s.log("service")
	check.Equal(t, "the warning", regexp.MustCompile(`(?m)^<4>warn\s.*has no effect`).MatchString(log), true)
	for line := range strings.Lines(log) {
		if !regexp.MustCompile(`^<[3467]>\D`).MatchString(line) {
			t.Errorf("a line lacks its priority, or begins with a time: %s", line)
		}
	}
}

func TestALastingMistakeEndsAServiceWithItsCause(t *testing.T) {
	s, m := newSingleServer(t), newManager(t)
	taken := check.Must(net.Listen("tcp", s.host+":0"))
	defer taken.Close()
	port := taken.Addr().(*net.TCPAddr).Port
	server := func(line string) string {
		return fmt.Sprintf("(cat castor.conf; echo %s) >bad.conf; timeout 20 ./castor server -c bad.conf", line)
	}
	namesrv := fmt.Sprintf("printf 'bindAddress=HOST\\nlistenPort=%d' >n.conf; ./castor namesrv -c n.conf", port)
	for _, c := range []struct{ command, cause string }{
		{server("storePathRootDir=$PWD/castor.conf/store"), "the broker cannot start: .*not a directory"},
		{server(fmt.Sprint("fastListenPort=", port)), "the broker cannot start: .*address already in use"},
		{server("retention=30"), "unknown setting"},
		{namesrv, "address already in use"},
		{"./castor console -n HOST:1 -listen " + taken.Addr().String(), "address already in use"},
	} {
		s.run(m.variable+c.command, 78, "")
		check.Equal(t, "active", slices.Contains(m.await("^STATUS=.*"+c.cause), "READY=1"), false)
	}
	s.run(namesrv, 1, "address already in use") // Without a service manager, the exit code is the released one.
}

func TestAServiceOutlastsAPassingFailure(t *testing.T) {
	s, m := newSingleServer(t), newManager(t)
	s.run("mkdir store; echo storePathRootDir=$PWD/store >>castor.conf", 0, "")
	lock := check.Must(vfs.OS{}.Lock(filepath.Join(s.dir, "store", "lock")))
	m.start(s.cluster, "./castor server -c castor.conf")
	check.Equal(t, "active", slices.Contains(m.await("^STATUS=.*broker.*locked"), "READY=1"), false)
	check.NoError(t, lock.Close())
	m.await("^READY=1$")
}

func TestTheFirstHostOfThreeIsActiveAndSaysWhatItAwaits(t *testing.T) {
	c, m := install(t), newManager(t)
	c.run("./castor init -set dataDir=data -set mappedFileSizeCommitLog=8m -set messageIndexEnable=false "+
		"-set console.listen=off HOST "+c.neighbour(1)+" "+c.neighbour(2), 0, "")
	m.start(c, "./castor server -c cluster/HOST/castor.conf")
	lines := m.await("^READY=1$")
	check.Equal(t, "the status", strings.Contains(strings.Join(lines, "\n"), "STATUS=not ready: broker: "), true)
	c.run("CASTOR_PROFILE=cluster/profile NAMESRV_ADDR= ./castor status -wait 1ms", 1, c.neighbour(1))
}

// A port that the server chose for a part could be one that another part is about to take.
func TestPartsListenOnlyOnTheirOwnPorts(t *testing.T) {
	s := newSingleServer(t)
	s.start()
	for _, part := range []string{"namesrv", "broker", "proxy"} {
		s.run(fmt.Sprintf("! ss -Hltunp | grep -F pid=%d, | grep -v -F ' HOST:'", s.pid(part)), 0, "")
	}
}
