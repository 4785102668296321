package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// terminal is a pseudo-terminal in which a shell runs.
type terminal struct {
	t      *testing.T
	master *os.File
	unread string
}

func openTerminal(t *testing.T, cmd *exec.Cmd) *terminal {
	fd := check.Must(unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0))
	check.NoError(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	check.NoError(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 200}))
	name := fmt.Sprint("/dev/pts/", check.Must(unix.IoctlGetUint32(fd, unix.TIOCGPTN)))
	master, slave := os.NewFile(uintptr(fd), "ptmx"), check.Must(os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	check.NoError(t, cmd.Start())
	t.Cleanup(func() { _, _, _, _ = cmd.Process.Kill(), cmd.Wait(), slave.Close(), master.Close() })
	return &terminal{t: t, master: master}
}

// expect types keys, waits for a text, and returns what the terminal has shown before it.
func (term *terminal) expect(keys, text string) (before string) {
	term.t.Helper()
	check.Must(term.master.WriteString(keys))
	check.NoError(term.t, term.master.SetReadDeadline(time.Now().Add(check.Timeout)))
	for buffer := make([]byte, 4096); !strings.Contains(term.unread, text); {
		n, err := term.master.Read(buffer)
		if term.unread += string(buffer[:n]); err != nil {
			term.t.Fatalf("after %q, want %q: %v:\n%q", keys, text, err, term.unread)
		}
	}
	before, term.unread, _ = strings.Cut(term.unread, text)
	return before
}

func TestTerminal(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{Brokers: 1})
	servers.AwaitRoute(dev.Group)
	check.NoError(t, runMqadmin(t, "updateTopic -c DefaultCluster -t Orders -n "+servers.Names))
	check.NoError(t, runMqadmin(t, "updateSubGroup -c DefaultCluster -g billing -n "+servers.Names))
	servers.AwaitRoute("Orders")
	c := install(t)
	check.NoError(t, os.WriteFile(filepath.Join(c.dir, "topics.json"), nil, 0o600))
	open := func(t *testing.T, shell string) *terminal {
		name := strings.Fields(shell)[0]
		if _, err := exec.LookPath(name); err != nil && (name == "zsh" || name == "fish") {
			t.Skip(err)
		}
		return openTerminal(t, c.shell(`PATH="$PWD:$PATH" TERM=xterm NAMESRV_ADDR=`+servers.Names+" exec "+shell))
	}
	for shell, setup := range map[string]string{
		"bash --norc":      "source <(castor completion bash)",
		"zsh -f":           "bindkey -e; autoload compinit; compinit -u -D; source <(castor completion zsh)",
		"fish --no-config": "castor completion fish | source",
	} {
		t.Run(shell, func(t *testing.T) { testShellCompletion(t, open(t, shell), setup, servers.Names) })
	}
	t.Run("questions", func(t *testing.T) { testQuestions(t, open(t, "bash --norc")) })
	t.Run("no question in a session of its own, as under ssh -t or docker run -t", func(t *testing.T) {
		open(t, "mqadmin emptyTopic -c DefaultCluster -t Orders").expect("", "Hid ")
	})
}

func testShellCompletion(t *testing.T, term *terminal, setup, nameServer string) {
	term.expect(setup+"; printf '%s.' ready\r", "ready.")
	for typed, want := range map[string]string{
		"castor stat": "status", "castor consume Orders -gr": "-group", "mqadmin topicRou": "topicRoute",
		"castor consume Ord": "Orders", "mqadmin updateTopicList -f topics.j": "topics.json",
		"mqadmin consumerProgress -n '" + nameServer + "' -g bil": "billing",
	} {
		// After the tab, Ctrl-A goes back to make the line the arguments of printf.
		check.Eventually(t, typed+" becomes "+want, func() bool {
			return strings.Contains(term.expect(typed+"\t\x01printf '<%s>' \x05 end\r", "<end>"), "<"+want+">")
		})
	}
}

func testQuestions(t *testing.T, term *terminal) {
	const done = `; echo "exit=$?."` + "\r"
	term.expect(`printf 'a\033[2Jb\n' | castor produce Orders`+done, "exit=0.")
	term.expect("castor consume Orders"+done, `a\u001b[2Jb`)
	term.expect("mqadmin updateTopic -c DefaultCluster -t Orders -r 2"+done, "has 8 read queues")
	term.expect("\r", "exit=1.")
	term.expect("castor consume Orders -group billing >/dev/null; "+
		"mqadmin resetOffsetByTime -g billing -t Orders -s -1h"+done, "skips 0 messages and receives up to 1 again")
	term.expect("n\r", "exit=1.")
	const empty = "mqadmin emptyTopic -c DefaultCluster -t Orders"
	term.expect(empty+done, "Orders has 1 messages")
	term.expect("n\r", "nothing was changed")
	term.expect(empty+done, "[y/n]")
	term.expect("y\r", "Hid 1 messages")
	term.expect("", "exit=0.")
	term.expect("sh "+empty+done, "[y/n]")
	term.expect("n\r", "exit=1.")
	for _, line := range []string{
		empty + " --yes", empty + " </dev/null", empty + " >/dev/null", empty + " | cat", empty + " & wait $!",
		"echo '" + empty + "' >job; bash job", "sh job", "echo | xargs -o " + empty,
		// Like sudo, this parent gives its child a foreground group of its own.
		`ln -s "$BASH" sudo; ./sudo -mc '` + empty + "; exit'",
	} {
		check.Equal(t, line+" asks", strings.Contains(term.expect(line+done, "exit=0."), "[y/n]"), false)
	}
}
