package daemon

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/cli/backupcmd"
	"github.com/castor-mq/castor/app/server/child"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/proxy"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// protectedCluster has a secret, one broker, the super user root, and the user app without rules.
type protectedCluster struct {
	testcluster.Client
	broker, brokerFile, secret string
}

func startProtectedCluster(t *testing.T) *protectedCluster {
	c := &protectedCluster{secret: testcluster.SecretFile(t), brokerFile: filepath.Join(t.TempDir(), "broker.conf")}
	servers := testcluster.Start(t, testcluster.Options{
		Controllers: 1, Brokers: 1, SecretFile: c.secret, Keys: testcluster.Keys{
			"authenticationEnabled": "true", "authorizationEnabled": "true",
			"initAuthenticationUser": `{"username":"root","password":"pw"}`,
		},
	})
	check.NoError(t, child.WriteConfig(c.brokerFile, servers.Brokers[0].Conf))
	c.Client, c.broker = servers.Client, servers.AwaitMaster("")
	c.await(c.broker, code.AuthCreateUser, &header.CreateUserRequest{Username: "app"}, `{"password":"pw"}`)
	return c
}

func (c *protectedCluster) refused(err error, want string) {
	c.T.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		c.T.Fatalf("got %v, want an error with %q", err, want)
	}
}

func (c *protectedCluster) write(name, text string) string {
	path := filepath.Join(c.T.TempDir(), name)
	check.NoError(c.T, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (c *protectedCluster) call(user, addr string, rc code.Request, h header.Appender, text string) error {
	signed := auth.Credentials{AccessKey: user, SecretKey: "pw"}.Sign(h, []byte(text))
	return c.Reply(addr, rc, signed, []byte(text)).Err()
}

// await repeats a request of root while the servers start.
func (c *protectedCluster) await(addr string, rc code.Request, h header.Appender, text string) {
	c.T.Helper()
	check.Succeeds(c.T, func() error { return c.call("root", addr, rc, h, text) }, testcluster.NoMaster)
}

var protectedSend = &header.SendMessageRequest{
	ProducerGroup: "p", Topic: "T", DefaultTopic: "TBW102", DefaultTopicQueueNums: 1,
}

func TestProtectedBackupNeedsASuperUser(t *testing.T) {
	c, file := startProtectedCluster(t), filepath.Join(t.TempDir(), "backup")
	t.Setenv("ROCKETMQ_HOME", t.TempDir())
	t.Setenv("NAMESRV_ADDR", "")
	backUp := func(user, password string, args ...string) error {
		t.Setenv("ROCKETMQ_ACCESS_KEY", user)
		t.Setenv("ROCKETMQ_SECRET_KEY", password)
		return backupcmd.Backup(t.Context(), append(args, "-o", file), io.Discard, io.Discard)
	}
	for _, args := range [][]string{{"-c", c.brokerFile}, {"-b", c.broker}} { // With and without the secret.
		c.refused(backUp("", "", args...), "username")
		c.refused(backUp("root", "wrong", args...), "signature failed")
		c.refused(backUp("app", "pw", args...), "super user")
		check.NoError(t, backUp("root", "pw", args...))
		check.NoError(t, os.Remove(file))
	}
}

func TestProtectedBrokerPassesItsChecksToTheLocalProxy(t *testing.T) {
	c := startProtectedCluster(t)
	t.Setenv("NAMESRV_ADDR", "")
	proxyFile := c.write("rmq-proxy.json", `{"grpcServerPort":0,"remotingListenPort":-1}`)
	flags, err := parseServerFlags("broker", []string{"--enable-proxy", "-c", c.brokerFile, "-pc", proxyFile})
	check.NoError(t, err)
	d := &daemon{flags: flags}
	_, _, err = loadBroker(d)
	check.NoError(t, err)
	p, err := proxy.New(d.proxy, proxy.Options{})
	check.NoError(t, err)
	testcluster.Run(t, p.Run)

	addr, route := p.Addr().String(), &header.GetRouteInfoRequest{Topic: "T"}
	c.await(addr, code.SendMessage, protectedSend, "text")
	// The proxy answers requests for routes itself, so these refusals are not the broker's.
	c.refused(c.call("", addr, code.GetRouteInfoByTopic, route, ""), "username")
	c.refused(c.call("app", addr, code.GetRouteInfoByTopic, route, ""), "has no permission")
}

func TestProtectedBrokerTakesNoRoleFromAMember(t *testing.T) {
	c := startProtectedCluster(t)
	member, err := remote.Connect(conf.TLS{TLSServerMode: "disabled", ClusterSecretFile: c.secret})
	check.NoError(t, err)
	defer member.Close()
	c.Transport = member.Conns
	check.NoError(t, c.call("", c.broker, code.NotifyBrokerRoleChanged, &header.NotifyBrokerRoleChangedRequest{
		MasterAddress: c.broker, MasterBrokerID: header.Some[int64](9),
		MasterEpoch: header.Some[int32](1000), SyncStateSetEpoch: header.Some[int32](1000),
	}, `{"syncStateSet":[9],"syncStateSetEpoch":1000}`))
	for range 100 {
		check.NoError(t, c.call("root", c.broker, code.SendMessage, protectedSend, "text"))
	}
}
