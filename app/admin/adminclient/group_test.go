package adminclient_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// rowCounter is a transport that counts the consumer groups in the last response.
type rowCounter struct {
	adminclient.Transport
	rows int
	// dropsFields makes the broker answer as Apache's does.
	dropsFields bool
}

func (c *rowCounter) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if c.dropsFields {
		h = nil
	}
	reply, err := c.Transport.Call(ctx, addr, rc, h, data)
	if err == nil {
		c.rows = strings.Count(string(reply.Body), `"groupName"`)
	}
	return reply, err
}

func defineGroups(t *testing.T, client *adminclient.Client, addr string, names ...string) {
	for _, name := range names {
		group := body.SubscriptionGroupConfig{}
		group.SetDefaults()
		group.GroupName = name
		check.NoError(t, client.PutGroup(t.Context(), addr, &group))
	}
}

func askForGroup(t *testing.T, client *adminclient.Client, addr, name string) string {
	return fmt.Sprint(slices.Collect(maps.Keys(check.Must(client.OneGroup(t.Context(), addr, name)))))
}

func TestOneGroupIsReadWithoutTheOthers(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Brokers: 1})
	addr := c.Brokers[0].Addr
	transport := &rowCounter{Transport: c.Transport}
	client := adminclient.New(adminclient.Config{Transport: transport, Timeout: check.Timeout})
	defineGroups(t, client, addr, "a", "b")
	check.Equal(t, "a consumer group", askForGroup(t, client, addr, "b"), "[b]")
	check.Equal(t, "rows", transport.rows, 1)
	for range 2 { // The first request has not created it.
		check.Equal(t, "a missing one", askForGroup(t, client, addr, "c"), "[]")
	}
	transport.dropsFields = true
	check.Equal(t, "from a whole table", askForGroup(t, client, addr, "b"), "[b]")
}

func TestATenantReadsOnlyItsOwnGroup(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Brokers: 1, Keys: testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser": `{"username":"root","password":"root-secret"}`,
	}})
	addr := c.Brokers[0].Addr
	as := func(user string) *adminclient.Client {
		return adminclient.New(adminclient.Config{
			Transport: c.Transport, Timeout: check.Timeout,
			Credentials: auth.Credentials{AccessKey: user, SecretKey: user + "-secret"},
		})
	}
	root := c.As("root", "root-secret")
	root.OK(addr, code.AuthCreateUser, &header.CreateUserRequest{Username: "shop"},
		[]byte(`{"username":"shop","password":"shop-secret"}`))
	root.OK(addr, code.AuthCreateACL, &header.CreateAclRequest{Subject: "User:shop"},
		[]byte(`{"subject":"User:shop","policies":[{"policyType":"Custom","entries":[`+
			`{"resource":"Group:own","actions":["Get"],"decision":"Allow"}]}]}`))
	defineGroups(t, as("root"), addr, "own", "other")
	check.Equal(t, "its own", askForGroup(t, as("shop"), addr, "own"), "[own]")
	check.Equal(t, "another", askForGroup(t, as("shop"), addr, "other"), "[]")
}
