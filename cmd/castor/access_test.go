package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/lifecycle"
	"github.com/castor-mq/castor/internal/tools/dev"
	"github.com/castor-mq/castor/proxy"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// protectedCluster has a secret, one broker, the super user root, and the user app without rules.
type protectedCluster struct {
	t                          *testing.T
	client                     *remoting.Client
	broker, brokerFile, secret string
}

func startProtectedCluster(t *testing.T) *protectedCluster {
	c := &protectedCluster{t: t, client: remoting.NewClient(nil, nil)}
	t.Cleanup(c.client.Close)
	c.secret = c.write("secret", strings.Repeat("s", 32))
	servers, err := dev.Start(context.Background(), dev.Options{
		Dir: t.TempDir(), Brokers: 1, Log: zap.NewNop(), SecretFile: c.secret, Keys: map[string]string{
			"authenticationEnabled": "true", "authorizationEnabled": "true", "mappedFileSizeCommitLog": "8388608",
			"initAuthenticationUser": `{"username":"root","password":"pw"}`,
		},
	})
	t.Cleanup(func() { c.check(servers.Stop()) })
	c.check(err)
	var text []byte
	for key, value := range servers.Brokers[0].Conf {
		text = fmt.Appendf(text, "%s=%s\n", key, filepath.ToSlash(value))
	}
	c.brokerFile = c.write("broker.conf", string(text))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c.broker, err = servers.Master(ctx, c.client, "")
	c.check(err)
	c.await(c.broker, code.AuthCreateUser, &header.CreateUserRequest{Username: "app"}, `{"password":"pw"}`)
	return c
}

func (c *protectedCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *protectedCluster) refused(err error, want string) {
	c.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		c.t.Fatalf("got %v, want an error with %q", err, want)
	}
}

func (c *protectedCluster) write(name, text string) string {
	path := filepath.Join(c.t.TempDir(), name)
	c.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (c *protectedCluster) call(user, addr string, rc code.Request, h header.Appender, text string) error {
	signed := auth.Credentials{AccessKey: user, SecretKey: "pw"}.Sign(h, []byte(text))
	reply, err := c.client.Call(c.t.Context(), addr, rc, signed, []byte(text))
	c.check(err)
	return reply.Err()
}

// await repeats a request of root until it succeeds.
func (c *protectedCluster) await(addr string, rc code.Request, h header.Appender, text string) {
	c.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		if err := c.call("root", addr, rc, h, text); err == nil || time.Now().After(deadline) {
			c.check(err)
			return
		}
	}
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
		return runBackup(t.Context(), append(args, "-o", file))
	}
	for _, args := range [][]string{{"-c", c.brokerFile}, {"-b", c.broker}} { // With and without the secret.
		c.refused(backUp("", "", args...), "username")
		c.refused(backUp("root", "wrong", args...), "signature failed")
		c.refused(backUp("app", "pw", args...), "super user")
		c.check(backUp("root", "pw", args...))
		c.check(os.Remove(file))
	}
}

func TestProtectedBrokerPassesItsChecksToTheLocalProxy(t *testing.T) {
	c := startProtectedCluster(t)
	t.Setenv("NAMESRV_ADDR", "")
	proxyFile := c.write("rmq-proxy.json", `{"grpcServerPort":0,"remotingListenPort":-1}`)
	flags, err := parseServerFlags("broker", []string{"--enable-proxy", "-c", c.brokerFile, "-pc", proxyFile})
	c.check(err)
	d := &daemon{flags: flags}
	_, _, err = loadBroker(d)
	c.check(err)
	p, err := proxy.New(d.proxy, proxy.Options{})
	c.check(err)
	running := lifecycle.New(t.Context())
	running.Go("proxy", p.Run)
	defer func() { c.check(running.Stop()) }()

	addr, route := p.Addr().String(), &header.GetRouteInfoRequest{Topic: "T"}
	c.await(addr, code.SendMessage, protectedSend, "text")
	// The proxy answers requests for routes itself, so these refusals are not the broker's.
	c.refused(c.call("", addr, code.GetRouteInfoByTopic, route, ""), "username")
	c.refused(c.call("app", addr, code.GetRouteInfoByTopic, route, ""), "has no permission")
}

func TestProtectedBrokerTakesNoRoleFromAMember(t *testing.T) {
	c := startProtectedCluster(t)
	member, err := remote.Connect(conf.TLS{TLSServerMode: "disabled", ClusterSecretFile: c.secret})
	c.check(err)
	defer member.Close()
	c.client = member.Conns
	c.check(c.call("", c.broker, code.NotifyBrokerRoleChanged, &header.NotifyBrokerRoleChangedRequest{
		MasterAddress: c.broker, MasterBrokerID: header.Some[int64](9),
		MasterEpoch: header.Some[int32](1000), SyncStateSetEpoch: header.Some[int32](1000),
	}, `{"syncStateSet":[9],"syncStateSetEpoch":1000}`))
	for range 100 {
		c.check(c.call("root", c.broker, code.SendMessage, protectedSend, "text"))
	}
}
