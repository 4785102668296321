package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/app/cli/devcmd"
	"github.com/castor-mq/castor/app/server/dev"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// single is a running castor dev -single.
type single struct {
	devcmd.Ready
	cmd    *exec.Cmd
	stdin  io.Closer
	stdout io.Reader // What follows the first line.
}

func (c *cluster) startSingle(options string) *single {
	c.t.Helper()
	s := &single{cmd: c.shell(`TMPDIR="$HOME" exec ./castor dev -single ` + options)}
	stdout := bufio.NewReader(check.Must(s.cmd.StdoutPipe()))
	s.stdin, s.stdout, s.cmd.Stderr = check.Must(s.cmd.StdinPipe()), stdout, c.t.Output()
	check.NoError(c.t, s.cmd.Start())
	c.t.Cleanup(func() { _, _ = s.cmd.Process.Kill(), s.cmd.Wait() })
	line, err := stdout.ReadBytes('\n')
	check.NoError(c.t, err)
	check.NoError(c.t, json.Unmarshal(line, &s.Ready))
	return s
}

func (s *single) awaitEnd(t *testing.T) {
	t.Helper()
	check.Equal(t, "the output after the first line", string(check.Must(io.ReadAll(s.stdout))), "")
	check.NoError(t, s.cmd.Wait())
}

func TestDevSingleIsReadyAtItsLineAndLeavesNothing(t *testing.T) {
	c := install(t)
	for _, signal := range []os.Signal{syscall.SIGTERM, syscall.SIGINT, nil} {
		s := c.startSingle("-watch-stdin -listen HOST -topic Orders:normal:2 -set autoCreateTopicEnable=false")
		check.Equal(t, "pid", s.PID, s.cmd.Process.Pid)
		client := testcluster.NewClient(t, nil)
		for _, addr := range []string{s.Broker, s.Endpoint} {
			check.Equal(t, addr+" is on the host of -listen", strings.HasPrefix(addr, c.host+":"), true)
			client.OK(addr, code.SendMessage, testcluster.Send("Orders", 1), []byte("text"))
		}
		refusal := client.Reply(s.Broker, code.SendMessage, testcluster.Send("Other", 0), []byte("text"))
		check.Equal(t, "a send to another topic", code.Response(refusal.Code), code.TopicNotExist)
		c.run("./castor consume Orders -n "+s.NameServer, 0, "text\ntext\n")
		c.run(fmt.Sprintf("grep 'broker started' '%s' && ls '%s'", s.Log, s.Dir), 0, "store-1")
		if signal != nil {
			check.NoError(t, s.cmd.Process.Signal(signal))
		} else {
			check.NoError(t, s.stdin.Close())
		}
		s.awaitEnd(t)
		c.run("! ls castor-dev-*", 0, "")
	}
}

func TestDevSingleLeavesNothingIfItsRunnerHasEnded(t *testing.T) {
	c := install(t)
	c.run(`TMPDIR="$HOME" ./castor dev -single -watch-stdin </dev/null && ! ls castor-dev-*`, 0, "")

	reader, writer, err := os.Pipe()
	check.NoError(t, err)
	check.NoError(t, reader.Close())
	defer func() { _ = writer.Close() }()
	cmd := c.shell(`TMPDIR="$HOME" exec ./castor dev -single`)
	cmd.Stdout = writer
	check.NoError(t, cmd.Run())
	c.run("! ls castor-dev-*", 0, "")
}

// Nothing listens on the advertised host, as inside a container whose ports are published.
func TestDevSingleAdvertisesAHostThatItCannotReach(t *testing.T) {
	c := install(t)
	outside := c.neighbour(1)
	s := c.startSingle("-listen HOST -advertise " + outside + " -topic Orders")
	inside := func(addr string) string {
		host, port, err := net.SplitHostPort(addr)
		check.NoError(t, err)
		check.Equal(t, "the advertised host", host, outside)
		return net.JoinHostPort(c.host, port)
	}
	client := testcluster.NewClient(t, nil)
	route, err := remote.Via(client.Transport, check.Timeout, inside(s.NameServer)).Route(t.Context(), "Orders")
	check.NoError(t, err)
	check.Equal(t, "the route", remote.RouteMasters(route)[dev.Group], s.Broker)
	client.OK(inside(s.Broker), code.SendMessage, testcluster.Send("Orders", 0), []byte("direct"))
	client.OK(inside(s.Endpoint), code.SendMessage, testcluster.Send("Orders", 0), []byte("relayed"))
}

func TestDevSingleKeepsAGivenFolderAndOutlastsItsInput(t *testing.T) {
	c := install(t)
	for _, want := range []string{"text\n", "text\ntext\n"} {
		s := c.startSingle("-dir data -topic Orders")
		check.NoError(t, s.stdin.Close())
		c.run("echo text | ./castor produce Orders -n "+s.NameServer, 0, "")
		c.run("./castor consume Orders -n "+s.NameServer, 0, want)
		check.NoError(t, s.cmd.Process.Signal(syscall.SIGTERM))
		s.awaitEnd(t)
	}
}

func TestDevRefusesBadOptions(t *testing.T) {
	c := install(t)
	taken := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { _ = taken.Close() }()
	for options, want := range map[string]string{
		"-topic T":                  "-topic needs -single",
		"-single -once":             "-once ends after a failover",
		"-single -port 65536":       "-port is 65536",
		"-single -set traceOn":      "want key=value",
		"-single -set traceOm=true": `"traceOn"?`,
		fmt.Sprint("-single -proxy-port ", taken.Addr().(*net.TCPAddr).Port): "or change -namesrv-port",
	} {
		c.run(`TMPDIR="$HOME" ./castor dev `+options+" 2>&1 >out", 1, want)
		c.run("test ! -s out", 0, "")
	}
}

func TestDevNumbersReplicasAsTheControllersDo(t *testing.T) {
	c := install(t)
	// The stores keep their ids, so after this exchange the first broker cannot have the first id.
	c.run("./castor dev -once -dir data >first.log", 0, "")
	c.run("cd data && mv store-1 s && mv store-2 store-1 && mv s store-2", 0, "")
	cmd := c.shell("exec ./castor dev -dir data -namesrv-port 0 -port 0 -proxy-port 0 >dev.log 2>&1")
	check.NoError(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	c.awaitLog("dev", "up in", 1)
	controllers := strings.Fields(regexp.MustCompile(`controllers (.*)`).FindStringSubmatch(c.log("dev"))[1])
	client := remote.Via(testcluster.NewClient(t, nil).Transport, check.Timeout)
	info, err := client.Replicas(t.Context(), controllers, dev.Group)
	check.NoError(t, err)
	agreed := 0
	for _, r := range append(info.InSyncReplicas, info.NotInSyncReplicas...) {
		if strings.Contains(c.log("dev"), fmt.Sprintf("%s.%d   %s ", dev.Group, r.BrokerID, r.BrokerAddress)) {
			agreed++
		}
	}
	if agreed < dev.Replicas-1 { // The demonstration may have restarted one on another port.
		t.Errorf("the controllers have %+v, but castor dev says:\n%s", info, c.log("dev"))
	}
}
