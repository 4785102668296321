package console

import (
	"fmt"
	"html"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestTheRightToReadATopicSufficesToBrowseIt(t *testing.T) {
	c, a, cfg := twoGroups(t, withUsers)
	root := logInAs(t, cfg, "root")
	root.expect("POST /users", "user=reader&password=reader-secret", "Done")
	root.expect("POST /rule?user=reader", "resource=Topic:orders&actions=Sub&decision=Allow&confirmed=yes", "Done")
	for i := range 3 {
		c.OK(a, code.SendMessage, testcluster.Send("orders", 0), fmt.Append(nil, "order-", i))
	}
	cfg.Credentials = auth.Credentials{AccessKey: "root", SecretKey: "root-secret"}
	admin := adminclient.New(cfg)
	c.OK(a, code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{
		Group: rocketmq.ToolsGroup, Topic: "orders", QueueID: header.Some[int32](0), Offset: header.Some[int64](2),
	}, nil)
	progress := func() string {
		q := adminext.BacklogQuery{Groups: []string{rocketmq.ToolsGroup}, Queues: true}
		queue := check.Must(admin.Backlogs(t.Context(), a, q))[0].Queues[0]
		return fmt.Sprint(queue.Offset, queue.InFlight, queue.AwaitsReset)
	}
	before := progress()

	reader := logInAs(t, cfg, "reader")
	reader.hides(reader.shows("/", "You are logged in as reader"), "Log in as")
	reader.hides(reader.shows("/messages?topic=orders", "order-2.*order-1.*order-0"), "no permission")
	reader.shows("/messages?topic=sessions", "no permission to access Topic:sessions")

	const look = rocketmq.PullSubscription
	for _, row := range []struct {
		group, topic string
		flags        int32
		want         code.Response
	}{
		{rocketmq.ToolsGroup, "orders", look, code.Success},
		{rocketmq.ToolsGroup, "sessions", look, code.NoPermission},
		{rocketmq.ToolsGroup, "%RETRY%billing", look, code.NoPermission},
		{rocketmq.ToolsGroup, "orders", look | rocketmq.PullCommit, code.NoPermission},
		{rocketmq.ToolsGroup, "orders", look | rocketmq.PullSuspend, code.NoPermission},
		{rocketmq.ToolsGroup, "orders", 0, code.NoPermission},
		{"billing", "orders", look, code.NoPermission},
	} {
		pull := testcluster.Pull(row.group, row.topic, 0, 2)
		pull.SysFlag = row.flags
		reply := c.As("reader", "reader-secret").Reply(a, code.PullMessage, pull, nil)
		check.Equal(t, fmt.Sprint(row), code.Response(reply.Code), row.want)
	}
	check.Equal(t, "the progress of the tools' group", progress(), before)

	// The broker keeps the position of a proxy's broadcasting consumer, and sends it back there.
	broadcast := func(user string, flags int32, offset int64) string {
		pull := testcluster.Pull(rocketmq.ToolsGroup, "orders", 0, offset)
		pull.SysFlag = flags
		pull.RequestSource = header.Some[int32](1)
		pull.ProxyFrowardClientID = "screen"
		next, _ := c.As(user, user+"-secret").Reply(a, code.PullMessage, pull, nil).Ext("nextBeginOffset")
		return next
	}
	c.OK(a, code.UpdateConsumerOffset, testcluster.Commit(rocketmq.ToolsGroup, "orders", 0, 2), nil)
	broadcast("root", look|rocketmq.PullSuspend, 2)
	broadcast("reader", look, 0)
	check.Equal(t, "the position of another's broadcast", broadcast("root", look|rocketmq.PullSuspend, -1), "2")
}

func TestASessionWhosePasswordHasChangedGetsTheLogin(t *testing.T) {
	_, _, cfg := twoGroups(t, withUsers)
	root := logInAs(t, cfg, "root")
	root.expect("POST /users", "user=shop&password=shop-secret&type=Super", "Done")
	shop := logInAs(t, cfg, "shop")
	shop.shows("/users", "shop a Super")
	root.expect("POST /user?user=shop", "password=another", "Done")
	shop.expect("GET /users", "", "<h1>Log in</h1>")
	root.expect("POST /user?user=root", "password=another&type=Super&status=enable", "<h1>Log in</h1>")
}

func TestATailKeepsABurstAndLeadsToTheRest(t *testing.T) {
	c, a, cfg := twoGroups(t, testcluster.Keys{"flushDiskType": "ASYNC_FLUSH"})
	v := visit(t, Config{Admin: cfg})
	const tail = "/messages?topic=orders&tail=1&after=a/0.0"
	send := func(from, to int) {
		for i := from; i < to; i++ {
			c.OK(a, code.SendMessage, testcluster.Send("orders", 0), fmt.Append(nil, "order-", i))
		}
	}
	send(0, 120)
	v.hides(v.shows(tail, "order-119 .* order-0 "), "passed over")
	send(120, 510)
	rest := captures(`<a href="([^"]*)">Messages that the tail`, v.shows(tail, "order-11 .*passed over here: 11"))
	v.hides(v.shows(html.UnescapeString(rest[0]), "order-10 .* order-0 "), "order-11")
}

func TestSettingsHaveTheirUnits(t *testing.T) {
	r := new(request)
	for want, got := range map[string]cell{
		"720 h (30 d)": r.settingCell("720", "h"), "25 h": r.settingCell("25", "h"), "-1": r.settingCell("-1", "h"),
		"4194304 B (4.0 MiB)": r.settingCell("4194304", "B"), "8": r.settingCell("8", ""), "–": r.settingCell("", "ms"),
		"75 %": r.settingCell("75", "%"),
	} {
		check.Equal(t, "the value", got.Text, want)
	}
}
