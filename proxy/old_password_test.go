package proxy_test

import (
	"encoding/json"
	"testing"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/code"
)

func TestAProxyAcceptsAnOldPasswordAndReportsItsUse(t *testing.T) {
	c := startGuarded(t)
	c.addUser("changing", "Normal", c.name.Name)
	update := func(action, user string) {
		c.admin(code.AuthUpdateUser, anyHeader{"username": "changing", adminext.OldPasswordField: action}, user)
	}
	isUsed := func() bool {
		var old adminext.OldPassword
		reply := c.admin(code.DescribeOldPassword, anyHeader{"username": "changing"}, "")
		check.NoError(t, json.Unmarshal([]byte(reply), &old))
		return old.Used
	}
	update(adminext.KeepOldPassword, `{"password":"new"}`)
	newer := c.with(auth.Credentials{AccessKey: "changing", SecretKey: "new"})
	newer.expect(mqv2.Code_OK, c.sending("new", &system{}))
	check.Equal(t, "used", isUsed(), false)

	// The proxy answers this request itself.
	c.as("changing").expect(mqv2.Code_OK, &mqv2.NotifyClientTerminationRequest{})
	check.Eventually(t, "the report of the use", isUsed)
	c.as("changing").expect(mqv2.Code_OK, c.sending("old", &system{}))

	update(adminext.EndOldPassword, "{}")
	check.Eventually(t, "the refusal", func() bool {
		call := c.as("changing").open("NotifyClientTermination", &mqv2.NotifyClientTerminationRequest{})
		return next[mqv2.HeartbeatResponse](call).Status.GetCode() == mqv2.Code_UNAUTHORIZED
	})
	newer.expect(mqv2.Code_OK, c.sending("new", &system{}))
}
