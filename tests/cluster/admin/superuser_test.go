package admin

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Apache's tools can sign as a user, but cannot use the cluster secret.
func TestToolsWithoutTheClusterSecret(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{
		Controllers: 1, Brokers: 2, SecretFile: testcluster.SecretFile(t), Keys: testcluster.Keys{
			"authenticationEnabled": "true", "authorizationEnabled": "true",
			"initAuthenticationUser": `{"username":"admin","password":"admin-password"}`,
		},
	})
	master, admin, shop := c.AwaitMaster(""), c.As("admin", "admin-password"), c.As("shop", "shop-password")
	fields := func(pairs string) header.Appender { return rocketmq.WithFields(nil, strings.Fields(pairs)...) }
	admin.OK(master, code.AuthCreateUser, fields("username shop"), []byte(`{"password":"shop-password"}`))
	admin.OK(master, code.AuthCreateACL, nil, []byte(`{"subject":"User:shop","policies":[{"entries":[
		{"resource":"Topic:*","actions":["All"],"decision":"Allow"}]}]}`))
	rules := string(admin.OK(master, code.AuthListACL, nil, nil).Body)
	check.Equal(t, rules, strings.Contains(rules, `"sourceIps":[]`), true) // rocketmq-dashboard fails without it.

	refused := func(who testcluster.Client, addr string, rc code.Request, h header.Appender, data []byte) {
		t.Helper()
		check.Equal(t, rc.String(), code.Response(who.Reply(addr, rc, h, data).Code), code.NoPermission)
	}
	for _, topic := range []string{"Kept", "Own", "Other"} {
		admin.OK(master, code.UpdateAndCreateTopic, testcluster.NewTopic(topic, 1), nil)
		c.AwaitRoute(topic)
	}
	refused(shop, c.Names, code.DeleteTopicInNamesrv, fields("topic Kept"), nil)
	c.OK(c.Names, code.GetRouteInfoByTopic, fields("topic Kept"), nil)
	for topic, who := range map[string]testcluster.Client{"Own": shop, "Other": admin} {
		who.OK(master, code.DeleteTopicInBroker, fields("topic "+topic), nil)
		who.OK(c.Names, code.DeleteTopicInNamesrv, fields("topic "+topic), nil)
	}

	controller := c.Broker(master).Conf["controllerAddr"]
	for _, r := range []struct {
		addr   string
		code   code.Request
		fields string
	}{
		{c.Names, code.WipeWritePermOfBroker, "brokerName broker-a"},
		{c.Names, code.AddWritePermOfBroker, "brokerName broker-a"},
		{c.Names, code.PutKVConfig, "namespace n key k value v"},
		{c.Names, code.DeleteKVConfig, "namespace n key k"},
		{c.Names, code.GetNamesrvConfig, ""},
		{controller, code.GetControllerConfig, ""},
		{
			controller, code.ControllerElectMaster,
			"clusterName DefaultCluster brokerName broker-a brokerId 2 designateElect true",
		},
	} {
		for _, stranger := range []testcluster.Client{c.As("", ""), c.As("admin", "guessed"), shop} {
			refused(stranger, r.addr, r.code, fields(r.fields), nil)
		}
		admin.OK(r.addr, r.code, fields(r.fields), nil)
	}
	c.AwaitMaster(master)
	refused(admin, c.Names, code.GetNamesrvConfig, nil, make([]byte, 1<<20))
	refused(admin, c.Names, code.UnregisterBroker, nil, nil)
	refused(admin, controller, code.ControllerAlterSyncStateSet, nil, nil)
}

func TestAUserDeletesATopicWithTheRightDeleteAlone(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{
		Controllers: 1, Brokers: 1, SecretFile: testcluster.SecretFile(t), Keys: testcluster.Keys{
			"authenticationEnabled": "true", "authorizationEnabled": "true",
			"initAuthenticationUser": `{"username":"admin","password":"admin-password"}`,
		},
	})
	master, admin, shop := c.AwaitMaster(""), c.As("admin", "admin-password"), c.As("shop", "shop-password")
	admin.OK(master, code.AuthCreateUser, rocketmq.WithFields(nil, "username", "shop"),
		[]byte(`{"password":"shop-password"}`))
	admin.OK(master, code.AuthCreateACL, nil, []byte(`{"subject":"User:shop","policies":[{"entries":[
		{"resource":"Topic:*","actions":["Delete"],"decision":"Allow"}]}]}`))
	toolOf := func(who testcluster.Client) *adminclient.Client {
		return adminclient.New(adminclient.Config{NameServers: []string{c.Names}, Transport: who.Transport})
	}
	for _, topic := range []string{"Plain", "Listed"} {
		admin.OK(master, code.UpdateAndCreateTopic, testcluster.NewTopic(topic, 1), nil)
		c.AwaitRoute(topic)
	}
	ctx := t.Context()
	check.NoError(t, toolOf(admin).PutOrderList(ctx, "Listed", "broker-a:1"))

	check.NoError(t, toolOf(shop).DeleteTopic(ctx, "DefaultCluster", "Plain"))

	// Only a super user may change a list that exists, so its topic stays too.
	err := toolOf(shop).DeleteTopic(ctx, "DefaultCluster", "Listed")
	check.Equal(t, "the refusal", adminclient.Code(err), code.NoPermission)
	check.Equal(t, err.Error(), strings.HasPrefix(err.Error(), "the topic stays"), true)
	check.Must(toolOf(admin).TopicConfig(ctx, master, "Listed"))
	check.Equal(t, "the list", check.Must(toolOf(shop).KV(ctx, adminclient.OrderNamespace, "Listed")), "broker-a:1")
	check.NoError(t, toolOf(admin).DeleteKV(ctx, adminclient.OrderNamespace, "Listed"))

	err = toolOf(shop).DeleteKV(ctx, "other", "absent")
	check.Equal(t, "an absent key of another namespace", adminclient.Code(err), code.NoPermission)
}
