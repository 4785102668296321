package masterslave

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// as returns the broker with a client that signs as a user, or not at all if the name is empty.
func (n *node) as(name string) *node {
	c := *n.Cluster
	c.Client = c.As(name, "pw")
	return &node{&cluster{&c}, n.Server}
}

func TestAccessControlWithFixedRoles(t *testing.T) {
	t.Run("users", func(t *testing.T) {
		simnet.InVirtualTime(t, func(t *testing.T) { testAccessControl(t, "") })
	})
	t.Run("users and secret", func(t *testing.T) {
		// The secret needs TLS, and so real time. Parallel tests would starve the servers.
		testAccessControl(t, testcluster.SecretFile(t))
	})
}

func testAccessControl(t *testing.T, secret string) {
	c := newCluster(t, keys{
		"enableSlaveActingMaster": "true", "enableRemoteEscape": "true", "clusterSecretFile": secret,
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser": `{"username":"root","password":"pw"}`,
	})
	c.Client = c.As("root", "pw")
	other := c.broker("b", "ASYNC_MASTER", 0, nil)
	other.create()
	master, slave := actingPair(c)
	other.holds(topic, "delay", "timer", "commit")
	master.start(nil)
	slave.awaitHandBack()
	master.awaitStatus("acknowledged", oneSlaveInSync)
	master.wantOffset(1)

	for _, name := range []string{"other", "app"} {
		check.NoError(t, master.call(code.AuthCreateUser, &header.CreateUserRequest{Username: name},
			[]byte(`{"password":"pw"}`)).Err())
	}
	check.NoError(t, master.call(code.AuthCreateACL, &header.CreateAclRequest{Subject: "User:app"},
		[]byte(`{"policies":[{"entries":[{"actions":["Pub","Sub"],"decision":"Allow","resource":"*"}]}]}`)).Err())
	app := slave.as("app")
	// The slave refuses the user until it has applied the rule.
	check.Succeeds(t, func() error { return app.pull(topic, 0).Err() }, testcluster.Refused(code.NoPermission))
	if got := code.Response(app.call(code.FetchLogTail, nil, []byte("{}")).Code); got != code.NoPermission {
		t.Errorf("a user's request for the slave's log: %v", got)
	}
	app.commit(0)
	master.wantOffset(0)
	master.kill()
	slave.awaitStatus("brokerActive", "true")
	check.NoError(t, app.pull(topic, 0).Err())
	for _, name := range []string{"", "other"} {
		if got := code.Response(slave.as(name).pull(topic, 0).Code); got != code.NoPermission {
			t.Errorf("a pull of the user %q from the slave: %v", name, got)
		}
	}
}
