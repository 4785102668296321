package main

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/app/cli/devcmd"
	"github.com/castor-mq/castor/app/server/daemon"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const smallBroker = "brokerName=a brokerIP1=HOST brokerIP2=HOST mappedFileSizeCommitLog=8m messageIndexEnable=false "

// install returns a cluster whose directory is a home with the mq* scripts in it.
func install(t *testing.T) *cluster {
	t.Parallel()
	c := &cluster{t: t, dir: filepath.Join(t.TempDir(), "a home"), host: newHost()}
	self, err := os.Executable()
	check.NoError(t, err)
	check.NoError(t, os.Mkdir(c.dir, 0o700))
	check.NoError(t, os.Symlink(self, filepath.Join(c.dir, "castor")))
	c.run("ln -s castor mqbroker && ./castor scripts -dir .", 0, "")
	return c
}

func (c *cluster) shell(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", strings.ReplaceAll(line, "HOST", c.host))
	cmd.Dir, cmd.Env = c.dir, c.env("PATH="+os.Getenv("PATH"))
	return cmd
}

func (c *cluster) run(line string, exitCode int, output string) {
	c.t.Helper()
	cmd := c.shell(line)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != exitCode || !strings.Contains(string(out), output) {
		c.t.Fatalf("%s: %v, want exit code %d and %q in:\n%s", line, err, exitCode, output, out)
	}
}

// boot starts a server on a file of the given keys and waits for its boot line.
func (c *cluster) boot(name, line, keys string) *exec.Cmd {
	c.t.Helper()
	keys = strings.NewReplacer(" ", "\n", "=", " = ", "HOST", c.host).Replace(keys + " bindAddress=HOST")
	check.NoError(c.t, os.WriteFile(filepath.Join(c.dir, name+".conf"), []byte(keys), 0o600))
	cmd := c.shell(fmt.Sprintf("exec %s -c%s.conf >%[2]s.log 2>&1", line, name))
	check.NoError(c.t, cmd.Start())
	c.t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", name, c.log(name))
		}
	})
	c.awaitLog(name, "boot success", 1)
	return cmd
}

func TestQuickStart(t *testing.T) {
	c := install(t)
	names := c.boot("names", "nohup sh mqnamesrv", "")
	check.NoError(t, names.Process.Signal(syscall.SIGHUP))
	broker := c.boot("broker", "env JAVA_OPT_EXT='-Xmx1g -Duser.home=data' sh mqbroker -n HOST:9876 traceOn=true",
		smallBroker)
	c.run("./castor doctor -b [::ffff:HOST]:10911", 0, "no problem found")
	c.run("cat broker.log", 0, fmt.Sprintf(
		"\nThe broker[a, %s:10911] boot success. serializeType=JSON and name server is %[1]s:9876\n", c.host))
	c.run("cat data/logs/rocketmqlogs/broker.log", 0, `"traceOn" is ignored`)
	c.run("sh mqshutdown broker", 0, fmt.Sprintf("mqbroker(%d) OK", broker.Process.Pid))
	c.run("./castor doctor -c broker.conf -dir data/store", 0, "last stop  in order")
	check.NoError(t, broker.Wait())

	// The id in the file of a killed broker now belongs to the name server.
	killed := c.boot("killed", "sh mqbroker", smallBroker)
	_, _ = killed.Process.Kill(), killed.Wait()
	c.run("cp .castor/run/namesrv-*.pid .castor/run/broker-*.pid && sh mqshutdown broker", 1, "No mqbroker running.")
	c.run("sh mqshutdown namesrv && rmdir .castor/run", 0, "OK")
	check.NoError(t, names.Wait())
}

func TestHangupAndTLSOption(t *testing.T) {
	c := install(t)
	const env = "env --default-signal=HUP JAVA_OPT=-Dtls.server.mode=enforcing "
	names := c.boot("names", env+"sh mqnamesrv", "")
	broker := c.boot("broker", env+"./castor broker -n HOST:9876", smallBroker)
	c.awaitLog("broker", "registered with a name server", 1)
	plain := remoting.NewClient(nil, nil)
	defer plain.Close()
	if _, err := plain.Call(t.Context(), c.host+":10911", code.GetBrokerConfig, nil, nil); err == nil {
		t.Error("a plain-text request was answered")
	}
	for _, server := range []*exec.Cmd{broker, names} {
		check.NoError(t, server.Process.Signal(syscall.SIGHUP))
		check.NoError(t, server.Wait())
	}
	c.run("test -e logs/rocketmqlogs/broker.log", 1, "")
}

// The three members share a home, and each has one of the forms of a controller's file.
func TestControllerModeOnOneHost(t *testing.T) {
	c := install(t)
	const quorum = "controllerDLegerGroup=g controllerDLegerPeers=n0-HOST:9801;n1-HOST:9802;n2-HOST:9803 "
	c.boot("n0", "sh mqnamesrv", "<!-- text --> "+quorum+"controllerDLegerSelfId=n0 enableControllerInNamesrv=true")
	c.boot("n1", "sh mqcontroller", quorum+"controllerDLegerSelfId=n1")
	c.boot("n2", "sh mqcontroller", "controllerType=jRaft jRaftGroupId=g jRaftServerId=HOST:3 "+
		"jRaftInitConf=HOST:1,HOST:2,HOST:3 jRaftControllerRPCAddr=HOST:9801,HOST:9802,HOST:9803")
	c.run("grep -c finding n0.log | grep -x 1", 0, "") // Only the XML comment.
	const replica = smallBroker + "brokerId=-1 brokerRole=SLAVE enableControllerMode=true namesrvAddr=HOST:9876 " +
		"controllerAddr=HOST:9801;HOST:9802;HOST:9803 controllerHeartBeatTimeoutMills=60000 "
	first := c.boot("first", "sh mqbroker", replica+"supervisorMode=ON watchdogTimeoutMillis=0")
	c.awaitLog("first", "serving as master", 1)
	second := c.boot("second", "sh mqbroker",
		replica+"listenPort=10921 storePathRootDir=second portKeeperMillis=0 watchdogTimeoutMillis=60000")
	c.awaitLog("logs/rocketmqlogs/broker.2", "registered with a name server", 1)
	check.Eventually(c.t, "a healthy replica", func() bool {
		return c.shell("./castor doctor -b HOST:10921").Run() == nil
	})
	supervised := c.child(first.Process.Pid, "mqbroker")
	c.child(supervised, "portkeeper")
	c.child(second.Process.Pid, "watchdog")
	if findChild(supervised, "watchdog") != 0 || findChild(second.Process.Pid, "portkeeper") != 0 {
		t.Error("a disabled watchdog or port keeper runs")
	}
	c.run("sh mqshutdown broker", 0, fmt.Sprintf("mqbroker(%d) OK", first.Process.Pid))
	check.NoError(t, first.Wait())
	check.NoError(t, second.Wait())
	c.run("sh mqshutdown controller | grep -c OK", 0, "2")
}

func TestNoArgumentIsDropped(t *testing.T) {
	c := install(t)
	for _, command := range []string{"doctor", "store export", "dev", "chaos", "version", "shutdown broker"} {
		c.run("./castor "+command+" stray", 1, "unexpected argument")
	}
	c.run("mkdir links && ln -s ../mqbroker links/b && links/b --version", 0, "castor ")
	c.run("echo listenport=1 >f; sh mqnamesrv -c f -p >/dev/null", 0, "did you mean listenPort?")
	c.run("sh mqnamesrv -c f -p --strict", 1, "did you mean listenPort?")
	c.run("test -e logs -o -e .castor", 1, "")
}

func TestCheckOfAFileNamesWhatATakeOverWouldHide(t *testing.T) {
	c := install(t)
	c.run("mkdir -p store/kvStore && echo x >store/kvStore/1.sst && echo enableLmq=true >f", 0, "")
	c.run("sh mqbroker -c f -p", 1, "folder kvStore")
	c.run("sh mqbroker -c f", 1, "folder kvStore")
	c.run("echo takeOverDespiteLosses=true >>f; sh mqbroker -c f -p --strict", 0, "")
	c.run(`test "$(ls store)" = kvStore`, 0, "")
}

// The binary gets a hard link, because its real place decides which installation it reads.
func TestProxyReadsTheFilesOfItsInstallation(t *testing.T) {
	c := install(t)
	c.run(`mkdir bin conf && { ln -L castor bin/castor || cp castor bin/castor; } && bin/castor scripts &&
		echo '{"grpcServerPort": 18081, "enableACL": true}' >conf/rmq-proxy.json &&
		printf 'brokerName=installed\nauthenticationEnabled=true\n' >conf/broker.conf`, 0, "")
	c.run("cd / && sh \"$HOME/bin/mqproxy\" -n HOST:9876 -p", 0, "\ngrpcServerPort=18081\n")
	c.run("sh bin/mqproxy -n HOST:9876", 1, "a home/conf/rmq-proxy.json")
	c.run("sh bin/mqbroker -n HOST:9876 --enable-proxy -p", 0, "\nbrokerName=installed\n")
	c.run("ROCKETMQ_HOME=/ sh bin/mqproxy -n HOST:9876 -p", 0, "\ngrpcServerPort=8081\n")
}

func TestLocalModeIsABrokerAndAProxy(t *testing.T) {
	c := install(t)
	c.boot("names", "sh mqnamesrv", "")
	const keys = smallBroker + "namesrvAddr=HOST:9876 bindAddress=HOST"
	c.run(`printf '%s\n' `+keys+` >b.conf`, 0, "")
	c.run(`echo '{"proxyMode": "local", "brokerConfigPath": "b.conf"}' >p.json`, 0, "")
	for i, way := range []struct{ line, stop string }{
		{"mqbroker --enable-proxy -c b.conf", "proxy"},
		{"mqproxy -pm local -bc b.conf", "broker"},
		{"mqproxy -pc p.json", "broker"},
	} {
		server := c.shell("exec sh " + way.line)
		check.NoError(t, server.Start())
		t.Cleanup(func() { _, _ = server.Process.Kill(), server.Wait() })
		for _, name := range []string{"broker", "proxy"} {
			c.awaitLog("logs/rocketmqlogs/"+name, "boot success", i+1)
			c.awaitLog("logs/rocketmqlogs/"+name, daemon.ProxyBootLine, i+1)
		}
		c.run("sh mqshutdown "+way.stop, 0, fmt.Sprintf("mq%s(%d) OK", way.stop, server.Process.Pid))
		check.NoError(t, server.Wait())
		c.run("ls .castor/run | grep -v namesrv", 1, "")
	}

	// Outside local mode, each has only its own name.
	broker := c.boot("alone", "sh mqbroker -n HOST:9876", smallBroker)
	c.run("sh mqshutdown proxy", 1, "No mqproxy running.")
	c.run("grep -c 'boot success' logs/rocketmqlogs/proxy.log", 0, "3")
	c.run("sh mqshutdown broker", 0, fmt.Sprintf("mqbroker(%d) OK", broker.Process.Pid))
}

func TestDevNamesTheOptionForATakenPort(t *testing.T) {
	c := install(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	check.NoError(t, err)
	defer func() { _ = taken.Close() }()
	line := fmt.Sprint(`TMPDIR="$HOME" ./castor dev -namesrv-port `, taken.Addr().(*net.TCPAddr).Port)
	c.run(line, 1, "choose other ports with -namesrv-port and -port")
	c.run(`test "$(ls castor-dev-*)" = castor.log`, 0, "") // Errors refer to this log.
}

func TestDevTakesTheLargestMessageWithLittleDisk(t *testing.T) {
	c := install(t)
	servers, err := devcmd.Start(t.Context(), c.dir, 0, 0)
	check.NoError(t, err)
	defer func() { check.NoError(t, servers.Stop()) }()
	check.NoError(t, servers.Demonstrate(t.Context(), t.Output()))
	const largest = "head -c 4194304 /dev/zero | tr '\\0' "
	for _, letter := range []string{"x", "y", "z"} {
		c.run(largest+letter+" | ./castor produce Large -key k -n "+servers.Names, 0, "")
	}
	// Delivery is at least once.
	c.run("./castor consume Large -n "+servers.Names+" | LC_ALL=C sort -u | wc -c", 0, fmt.Sprint(3*(4<<20+1)))
	if !testing.Short() { // The stores grow larger on a busy machine, so only the search checks their size.
		c.run("du -sm . && test $(du -sm . | cut -f1) -le 200", 0, "")
	}
}

func TestDevEndsQuietlyDuringItsDemonstration(t *testing.T) {
	c := install(t)
	dev := c.shell(`TMPDIR="$HOME" exec ./castor dev -namesrv-port 0 -port 0 -proxy-port 0 >dev.log 2>&1`)
	check.NoError(t, dev.Start())
	t.Cleanup(func() { _, _ = dev.Process.Kill(), dev.Wait() })
	c.awaitLog("dev", "up in", 1)
	check.NoError(t, dev.Process.Signal(syscall.SIGTERM))
	if err := dev.Wait(); err != nil {
		t.Errorf("%v:\n%s", err, c.log("dev"))
	}
	c.run("! ls castor-dev-*", 0, "")
}

func TestLocalProxyFollowsThePasswordOfTheFirstUser(t *testing.T) {
	c := install(t)
	c.boot("names", "sh mqnamesrv", "")
	const keys = smallBroker + "namesrvAddr=HOST:9876 authenticationEnabled=true authorizationEnabled=true " +
		`initAuthenticationUser={"username":"root","password":"first"}`
	server := c.boot("local", "sh mqbroker --enable-proxy", keys)
	const admin = "ROCKETMQ_ACCESS_KEY=root ROCKETMQ_SECRET_KEY=%s sh mqadmin %s -b HOST:10911"
	c.run(fmt.Sprintf(admin, "first", "updateUser -u root -p second"), 0, "success")
	tool := testcluster.NewClient(t, nil)
	for _, user := range []string{"before", "after"} { // The proxy knows only those that it has read from the broker.
		c.run(fmt.Sprintf(admin, "second", "createUser -t Super -p pw -u "+user), 0, "success")
		client, route := tool.As(user, "pw"), &header.GetRouteInfoRequest{Topic: "a"}
		check.Succeeds(t, func() error {
			_, err := client.Call(c.host+":8080", code.GetRouteInfoByTopic, route, nil)
			return err
		}, testcluster.Refused(code.NoPermission), testcluster.NoMaster, testcluster.NoRoute)
		if user == "before" {
			c.run("sh mqshutdown broker", 0, "OK")
			check.NoError(t, server.Wait())
			c.boot("again", "sh mqbroker --enable-proxy", keys)
		}
	}
}

func TestLocalModeWithAnAddressServerAndAnUnreachableBrokerIP1(t *testing.T) {
	c := install(t)
	c.boot("names", "sh mqnamesrv", "")
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintln(w, c.host+":9876")
	}))
	defer web.Close()
	// Nothing listens on brokerIP1.
	c.boot("local", "sh mqbroker --enable-proxy", smallBroker+"brokerIP1=127.0.198.1 "+
		"fetchNamesrvAddrByAddressServer=true rmqAddressServerDomain="+web.Listener.Addr().String())
	tool := testcluster.NewClient(t, nil)
	send := &header.SendMessageRequestV2{ProducerGroup: "P", Topic: "a", BName: "a"}
	check.Succeeds(t, func() error {
		_, err := tool.Call(c.host+":8080", code.SendMessageV2, send, []byte("a"))
		return err
	}, testcluster.NoMaster, testcluster.NoRoute)
}
