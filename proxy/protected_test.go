package proxy_test

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// startProtected returns a cluster with a secret and access control, and the keys of its proxies.
func startProtected(t *testing.T) (*dev.Cluster, keys) {
	secret := testcluster.SecretFile(t)
	common := keys{
		"clusterSecretFile": secret, "authenticationEnabled": "true", "authorizationEnabled": "true",
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"pw"}`,
	}
	return startCluster(t, dev.Replicas, common), common
}

// sendTo sends a message over remoting, on a connection that proves no membership.
func (c *client) sendTo(addr string, user auth.Credentials) error {
	tool := remoting.NewClient(nil, nil)
	defer tool.Close()
	tool.SignWith(user.Sign)
	h := &header.SendMessageRequest{ProducerGroup: "p", Topic: c.name.Name, DefaultTopic: "TBW102"}
	return check.Must(tool.Call(c.ctx, addr, code.SendMessage, h, []byte("text"))).Err()
}

// allowFrom limits a user's rights on the client's topic to one source address.
func (c *client) allowFrom(name, source string) {
	c.admin(code.AuthCreateACL, anyHeader{"subject": "User:" + name}, fmt.Sprintf(
		`{"policies":[{"entries":[{"actions":["All"],"decision":"Allow","resource":"Topic:%s","sourceIps":[%q]}]}]}`,
		c.name.Name, source))
}

func TestAccessTogetherWithTheClusterSecret(t *testing.T) {
	cluster, common := startProtected(t)
	common["trustedProxyAddresses"] = "127.0.0.1"
	c := start(t, cluster, common)
	c.addUser("other", "Normal", "other")
	c.addUser("far", "Normal", "other")
	c.allowFrom("far", "192.0.2.7")
	c.addUser("owner", "Normal", c.name.Name)
	verify := func(addr string) {
		check.Eventually(t, "a send to "+addr, func() bool { return c.sendTo(addr, login("owner")) == nil })
		c.contains(fmt.Sprint(c.sendTo(addr, auth.Credentials{})), "cannot be null")
		c.contains(fmt.Sprint(c.sendTo(addr, login("other"))), "has no permission")
		c.contains(fmt.Sprint(c.sendTo(addr, login("far"))), "has no permission")
	}
	verify(c.server.Addr().String())
	for _, b := range cluster.Brokers { // Two of them forward.
		verify(b.Addr)
		marked := login("far").Sign(anyHeader{"topic": c.name.Name, "castorHop": "192.0.2.7:1"}, nil)
		reply := check.Must(c.tool.Call(c.ctx, b.Addr, code.SendMessage, marked, nil))
		check.Equal(t, "a client's forwarding mark", code.Response(reply.Code), code.NoPermission)
	}
	owner := c.as("owner")
	owner.expect(mqv2.Code_OK, c.acking(owner.receive().GetReceiptHandle()))

	cluster.Kill(cluster.Broker(check.Must(cluster.Master(c.ctx, c.tool, ""))))
	verify(c.server.Addr().String())
	c.as("far").expect(mqv2.Code_UNAUTHORIZED, c.sending("text", &system{}))
	c.dialAs("192.0.2.7:1")
	c.as("far").expect(mqv2.Code_OK, c.sending("text", &system{}))
}

func TestAccessOfBrokersHoldsBehindAProxyWithFewerChecks(t *testing.T) {
	cluster, common := startProtected(t)
	for _, off := range []string{"authorizationEnabled", "authenticationEnabled"} {
		t.Run(off, func(t *testing.T) {
			own := maps.Clone(common)
			own[off] = "false"
			c := start(t, cluster, own)
			addr, far, near := c.server.Addr().String(), "far"+off, "near"+off
			c.addUser(far, "Normal", "other")
			c.allowFrom(far, "192.0.2.7")
			c.addUser(near, "Normal", "other")
			c.allowFrom(near, "127.0.0.1")
			check.Eventually(t, "a permitted send", func() bool { return c.sendTo(addr, login(near)) == nil })
			c.contains(fmt.Sprint(c.sendTo(addr, login(far))), "has no permission")
			wrong := auth.Credentials{AccessKey: "inner", SecretKey: "wrong"}
			c.contains(fmt.Sprint(c.sendTo(addr, wrong)), "check signature failed")
		})
	}
}

func TestAProxyWithoutCredentialsDoesNotLendItsAddress(t *testing.T) {
	t.Parallel()
	const inside, outside = "127.0.0.2:1", "192.0.2.7:1"
	files := aclFile(t)
	path := filepath.Join(files["rocketmqHome"], "acl.yml")
	text := append(check.Must(os.ReadFile(path)), "globalWhiteRemoteAddresses: [127.0.0.*]\n"...)
	check.NoError(t, os.WriteFile(path, text, 0o600))
	c := start(t, startCluster(t, 1, files), keys{"trustedProxyAddresses": "127.0.0.1"})

	c.dialAs(inside)
	c.expect(mqv2.Code_OK, c.sending("text", &system{}))
	c.dialAs(outside)
	c.expect(mqv2.Code_FORBIDDEN, c.sending("text", &system{}))

	sendFrom := func(source string) error {
		tool := remoting.NewClient(nil, nil)
		defer tool.Close()
		tool.Represent(remoting.Origin{Addr: netip.MustParseAddrPort(source), Version: code.Current})
		h := &header.SendMessageRequest{ProducerGroup: "p", Topic: c.name.Name, DefaultTopic: "TBW102"}
		return check.Must(tool.Call(c.ctx, c.server.Addr().String(), code.SendMessage, h, []byte("text"))).Err()
	}
	check.NoError(t, sendFrom(inside))
	c.contains(fmt.Sprint(sendFrom(outside)), "cannot be null")
}
