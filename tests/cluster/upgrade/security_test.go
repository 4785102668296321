package upgrade

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// roll restarts one process at a time with changed keys.
func (l *load) roll(binary string, changes keys) {
	l.T.Helper()
	for _, p := range l.processes() {
		maps.Copy(p.Conf, changes)
		l.restart(p, binary)
	}
}

// restart stops a process in order, starts it with a binary, and waits until the cluster serves.
func (l *load) restart(p *process, binary string) {
	l.T.Helper()
	p.End(syscall.SIGTERM)
	p.Launch(binary)
	p.AwaitLog("boot success", 1)
	l.leader()
	l.awaitInSync()
	l.awaitProgress()
}

// expectPlainReplicationRefused connects to the replication port without TLS.
func expectPlainReplicationRefused(p *process, reason string) {
	nc, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", p.Port+1))
	check.NoError(p.T, err)
	defer func() { _ = nc.Close() }()
	_, err = nc.Write([]byte{0})
	check.NoError(p.T, err)
	p.AwaitLog(reason, 1)
	if answer, _ := io.ReadAll(nc); len(answer) > 0 {
		p.T.Errorf("the replication port answered %q", answer)
	}
}

func (l *load) failOver(binary string) {
	master := l.awaitInSync()
	master.End(syscall.SIGKILL)
	l.awaitProgress()
	master.Launch(binary)
	l.awaitInSync()
}

// expectOutput runs a tool with one environment variable until it prints the text.
func expectOutput(t *testing.T, text, variable, binary string, args ...string) (out string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%q prints %q", args, text), func() bool {
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.Env = []string{variable}
		b, _ := cmd.CombinedOutput()
		out = string(b)
		return strings.Contains(out, text)
	})
	return out
}

func TestSecretIsTurnedOnAndRotatedUnderLoad(t *testing.T) {
	long(t)
	binary, file := testcluster.Binary(t), filepath.Join(t.TempDir(), "secret")
	first, second := rand.Text()+rand.Text()+"\n", rand.Text()+rand.Text()+"\n"
	install := func(text string) {
		check.NoError(t, os.WriteFile(file+".new", []byte(text), 0o600))
		check.NoError(t, os.Rename(file+".new", file))
	}
	l := startLoad(startCluster(t, binary))
	anonymous, member := "CASTOR_CLUSTER_SECRET_FILE=", "CASTOR_CLUSTER_SECRET_FILE="+file
	for _, p := range l.processes() {
		p.AwaitLog("anyone can act as a server", 1)
	}
	for _, text := range []string{"open       name server", "open       controller"} {
		expectOutput(t, text, anonymous, binary, "doctor", "-b", l.brokers[0].Addr)
	}

	install(first)
	l.roll(binary, keys{"clusterAuthMode": "permissive", "clusterSecretFile": file})
	l.roll(binary, keys{"clusterAuthMode": "enforcing"})
	for step, text := range []string{first + second, second + first, second} {
		install(text)
		for _, p := range l.processes() {
			p.AwaitLog("new connections use them", step+1)
		}
	}
	l.failOver(binary)
	for _, p := range l.processes() {
		if log := p.Log(); strings.Contains(log, `"refused": true`) || strings.Contains(log, first[:32]) {
			t.Errorf("%s refused a member or logged the secret", p.Name)
		}
	}

	master := l.awaitInSync()
	expectPlainReplicationRefused(master, "check its clusterSecretFile")
	for _, rc := range []code.Request{
		code.ExchangeBrokerHAInfo, code.NotifyBrokerRoleChanged, code.HandOver, code.FetchActingProgress,
		code.FetchLogTail,
	} {
		eventually(t, rc.String()+" is refused", func() bool {
			r, _ := l.call(master, rc, nil, nil)
			return r != nil && code.Response(r.Code) == code.NoPermission
		})
	}
	expectOutput(t, "only members", anonymous, binary, "admin", "getNamesrvConfig", "-n", l.namesrv.Addr)
	expectOutput(t, "listenPort", member, binary, "admin", "getNamesrvConfig", "-n", l.namesrv.Addr)
	out := expectOutput(t, "unencrypted", member, binary, "doctor", "-b", master.Addr)
	if strings.Contains(out, "act as a server") || strings.Contains(out, "open       controller") {
		t.Errorf("doctor reports protected servers as open:\n%s", out)
	}
	l.verify()
}

func TestUpgradeWithTLSEnforced(t *testing.T) {
	long(t)
	old, current := build(t, latestRelease(t)), testcluster.Binary(t)
	c := &cluster{
		Client: testcluster.NewClient(t, &tls.Config{InsecureSkipVerify: true}),
		keys:   keys{"tls.server.mode": "enforcing", "tls.enable": "true", "tls.test.mode.enable": "true"},
	}
	l := startLoad(c.start(old))
	l.roll(current, nil)
	l.failOver(current)
	expectPlainReplicationRefused(l.awaitInSync(), "refuses unencrypted replication")
	expectOutput(t, "listenPort", "JAVA_OPT=-Dtls.enable=true", current,
		"admin", "getNamesrvConfig", "-n", l.namesrv.Addr)
	l.verify()
}
